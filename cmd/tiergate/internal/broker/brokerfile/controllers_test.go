// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package brokerfile

import (
	"slices"
	"testing"
)

func TestControllersHaveTheirOwnLogin(t *testing.T) {
	const common = `node.id=3
remote.log.storage.system.enable=true
controller.listener.names=control
controller.quorum.voters=1@a:1, 2@[::1]:2
inter.broker.listener.name=INNER
sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512
sasl.mechanism.controller.protocol=PLAIN
listener.name.inner.scram-sha-512.sasl.jaas.config=a.ScramLoginModule required username="inner" password="i";
listener.name.control.plain.sasl.jaas.config=a.PlainLoginModule required username="control" password="c";
listener.security.protocol.map=INNER:SASL_PLAINTEXT`
	for protocol, want := range map[string]string{",CONTROL:SASL_PLAINTEXT": "c", ",CONTROL:PLAINTEXT": "", "": ""} {
		source := Source{File: write(t, "server.properties", common+protocol+"\nlog.dirs="+t.TempDir())}
		b, err := source.Read(func(string) {})
		if err != nil {
			t.Fatal(err)
		}

		var password string
		if sasl := b.ForControllers().Client.SASL; sasl != nil {
			password, _ = sasl.Password()
		}
		voters := []Controller{{ID: 1, Address: "a:1"}, {ID: 2, Address: "[::1]:2"}}
		if password != want || !slices.Equal(b.Controllers(), voters) {
			t.Errorf("%q: got the password %q for %v", protocol, password, b.Controllers())
		}
	}
}
