// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/security"
)

// kerberosForm is a way to log in as the user tool.
type kerberosForm struct {
	name string
	// config is a krb5.conf without its first lines. After a form feed comes the next file of KRB5_CONFIG.
	config string
	// principal and keytab have defaults.
	principal, keytab string
	// controls are the clients that must accept it too: kinit, Java or both.
	controls string
}

// kerberosForms are those of krb5.conf(5), and of sun.security.krb5.Config.
func kerberosForms() []kerberosForm {
	const (
		realm  = "[realms]\nREALM = {\n"
		usual  = realm + "kdc = KDC\n}\n"
		mapped = usual + "FAR = {\nkdc = FAR_KDC\n}\nNEAR = {\nkdc = NEAR_KDC\n}\n[domain_realm]\nlocalhost = REALM\n"
		both   = "kinit Java"
		kinit  = "kinit"
	)
	return []kerberosForm{
		{name: "the first KDC is silent", config: realm + "kdc = SILENT\nkdc = KDC\n}", controls: kinit},
		// kinit waits for 10 s here, which this KDC mistakes for a wrong clock.
		{name: "the first KDC is silent, with TCP", config: "udp_preference_limit = 1\n" + realm + "kdc = SILENT\nkdc = KDC\n}"},
		{name: "the first KDC is down", config: realm + "kdc = 127.0.0.1:1\nkdc = KDC\n}", controls: kinit},
		{name: "UDP is dropped", config: realm + "kdc = TCP_ONLY\n}", controls: kinit},
		{name: "requests above the limit of UDP", config: "udp_preference_limit = 2\n" + realm + "kdc = TCP_ONLY\n}", controls: kinit},
		{name: "another key version", config: usual, principal: "directory@REALM", keytab: "directory.keytab", controls: both},
		{name: "a replica with an old key", config: realm + "kdc = STALE_KDC\nprimary_kdc = localhost:PORT\n}", controls: kinit},
		{name: "a nested subsection", config: realm + "auth_to_local_names = {\ntool = root\n}\nkdc = KDC\n}", controls: both},
		{name: "a realm in two sections", config: usual + "[domain_realm]\n.test = REALM\n" + realm + "admin_server = 127.0.0.1:1\n}", controls: both},
		{name: "a realm in two files", config: realm + "kdc = 127.0.0.1:1\n}\f" + usual, controls: kinit},
		{name: "a final realm", config: realm + "kdc = KDC\n}*\f[libdefaults]\ndefault_realm = OTHER\n" + realm + "kdc = SILENT\n}", controls: kinit},
		{name: "a final section", config: "[realms]*\nREALM* = {\nkdc = KDC\n}", controls: kinit},
		{name: "the brace on the next line", config: "[realms]\nREALM =\n{\nkdc = KDC\n}", controls: kinit},
		{name: "quotes", config: realm + `kdc = "KDC"` + "\n}", controls: kinit},
		{name: "a host name", config: realm + "\tkdc=localhost:PORT\n}", controls: kinit},
		{name: "an address in brackets", config: realm + "kdc = [::ffff:127.0.0.1]:PORT\n}", controls: kinit},
		{name: "comments", config: "; kdc = {\n" + realm + "  # }\nkdc = KDC\n}", controls: kinit},
		{name: "braces in a rule", config: realm + "auth_to_local = RULE:[2:$1;$2](^.{1,8};admin$)s/;admin$//\nkdc = KDC\n}", controls: kinit},
		{name: "defaults of one realm", config: "OTHER = {\npermitted_enctypes = camellia\n}\n" + usual + "[appdefaults]\npam = {\nREALM = {\ndebug = false\n}\n}", controls: kinit},
		{name: "families of encryption", config: "permitted_enctypes = DEFAULT -des3 -rc4, +camellia\ndefault_tkt_enctypes = aes\n" + usual, controls: kinit},
		{name: "durations and switches", config: "ticket_lifetime = 1d 2h\nrenew_lifetime = 36:00\ncanonicalize = on\nrdns = nil\n" + usual, controls: kinit},
		{name: "an include in the middle", config: "include\tHOME/kdc/krb5.conf.d/realm\nforwardable = yes", controls: kinit},
		{name: "a list of KDCs", config: realm + "kdc = 127.0.0.1:1, KDC\n}", controls: "Java"},
		{name: "a trusted realm", config: mapped, principal: "tool@NEAR", keytab: "near/keytab", controls: kinit},
		{name: "two realms up", config: mapped, principal: "tool@FAR", keytab: "far/keytab", controls: kinit},
		{name: "capaths", config: mapped + "[capaths]\nFAR = {\nREALM = NEAR\n}", principal: "tool@FAR", keytab: "far/keytab", controls: kinit},
	}
}

// withoutUDP returns an address that drops datagrams. It relays connections to another address, or with "" is silent on them.
func withoutUDP(t *testing.T, to string) string {
	address := kafka.Loopback(value(kafka.FreePorts(1))(t)[0])
	datagrams, listener := value(net.ListenPacket("udp", address))(t), value(net.Listen("tcp", address))(t)
	t.Cleanup(func() { datagrams.Close(); listener.Close() })
	go func() {
		for to != "" {
			from, err := listener.Accept()
			if err != nil {
				return
			}
			if kdc, err := net.Dial("tcp", to); err == nil {
				go func() { _, _ = io.Copy(kdc, from); kdc.Close() }()
				go func() { _, _ = io.Copy(from, kdc); from.Close() }()
			}
		}
	}()
	return address
}

// kerberosForms gives the same files to tiergate, and to kinit with kvno or to Kafka's Java client.
func (o *oracle) kerberosForms(t *testing.T, kdc *security.MIT) {
	ctx := t.Context()
	start := func(folder, realm string) *security.MIT {
		k := value(security.StartRealm(ctx, o.file(folder), realm, "tool"))(t)
		t.Cleanup(k.Close)
		return k
	}
	near, far, stale := start("near", "B."+kdc.Realm), start("far", "A.B."+kdc.Realm), start("stale", kdc.Realm)
	must(t, kdc.Trust(ctx, near))
	must(t, near.Trust(ctx, far))
	must(t, kdc.Run(ctx, "kdb5_util", "dump", o.file("dump")))
	must(t, stale.Run(ctx, "kdb5_util", "load", o.file("dump")))
	must(t, stale.Run(ctx, "kadmin.local", "cpw", "-randkey", "tool"))
	// As with Active Directory: the KDC's key has the version 3, and the same one in the keytab the version 1.
	must(t, kdc.Run(ctx, "kadmin.local", "addprinc", "-pw", "secret", "-kvno", "3", "+requires_preauth", "directory"))
	keys := keytab.New()
	must(t, keys.AddEntry("directory", kdc.Realm, "secret", time.Now(), 1, etypeID.AES256_CTS_HMAC_SHA1_96))
	o.write(t, "directory.keytab", value(keys.Marshal())(t))
	o.ownTopics(t, "directory")
	o.run(t, "javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", o.jars.ClassPath(), "-d", o.dir, value(filepath.Abs("testdata/Topics.java"))(t))

	_, port, _ := net.SplitHostPort(kdc.Address)
	fill := strings.NewReplacer("REALM", kdc.Realm, "KDC", kdc.Address, "PORT", port, "HOME", o.dir, "SILENT", withoutUDP(t, ""), "TCP_ONLY", withoutUDP(t, kdc.Address),
		"NEAR_KDC", near.Address, "FAR_KDC", far.Address, "STALE_KDC", stale.Address, "NEAR", near.Realm, "FAR", far.Realm).Replace
	for _, f := range kerberosForms() {
		t.Run(f.name, func(t *testing.T) {
			first, second, _ := strings.Cut(fill("[libdefaults]\ndefault_realm = REALM\ndns_lookup_kdc = false\n"+f.config+"\n"), "\f")
			config := o.write(t, "first.conf", []byte(first))
			t.Setenv("KRB5_CONFIG", config+":"+o.write(t, "second.conf", []byte(second)))
			t.Setenv("KRB5CCNAME", "FILE:"+o.file("control"))
			principal, keytab := fill(cmp.Or(f.principal, "tool")), cmp.Or(f.keytab, kdc.Keytab())
			user, _, _ := strings.Cut(principal, "@")
			properties := o.write(t, "form.properties", fmt.Appendf(nil, "security.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka\n"+
				"sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true doNotPrompt=true keyTab=%q principal=%q;", keytab, principal))
			if strings.Contains(f.controls, "kinit") {
				o.run(t, "kinit", "-k", "-t", keytab, principal)
				o.run(t, "kvno", "kafka/localhost@"+kdc.Realm)
			}
			if strings.Contains(f.controls, "Java") {
				wantText(t, "Java", o.run(t, "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", o.dir+":"+o.jars.ClassPath(),
					"-Djava.security.krb5.conf="+config, "Topics", o.address(bySASL), properties), "> is-"+user)
			}
			wantText(t, "tiergate", o.offsets(t, o.address(bySASL), "--command-config", properties), "is-"+user)
		})
	}
}
