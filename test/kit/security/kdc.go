// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"

	"tiergate/loadtest/rig/kafka"
)

// miniKDC is the version of Hadoop whose MiniKdc is run: a Kerberos server (Apache Kerby)
// of 5 MB that Kafka's own tests used for years.
const miniKDC = "3.4.1"

// realm of every KDC.
const realm = "TIERGATE.TEST"

// KDC is a running Kerberos server with the principals of a test.
type KDC struct {
	process *kafka.Process
	dir     string
}

// StartKDC launches a KDC on loopback with principals, such as kafka/localhost, and keeps
// its files in dir. Its jars come from the cache, or with Maven, once. The caller must
// Close it.
func StartKDC(ctx context.Context, dir string, log *slog.Logger, principals ...string) (*KDC, error) {
	jars, err := kafka.FetchLibrary(ctx, "minikdc", "org.apache.hadoop", "hadoop-minikdc", miniKDC, log)
	if err != nil {
		return nil, err
	}
	k := &KDC{dir: dir}
	return k, k.start(ctx, filepath.Join(jars, "lib"), principals)
}

// Close kills the KDC.
func (k *KDC) Close() { k.process.Kill() }

func (k *KDC) start(ctx context.Context, lib string, principals []string) error {
	config := filepath.Join(k.dir, "kdc.properties")
	text := "org.name=TIERGATE\norg.domain=TEST\nkdc.bind.address=127.0.0.1\nkdc.port=0\n"
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return err
	}
	output, err := os.Create(filepath.Join(k.dir, "kdc.log"))
	if err != nil {
		return err
	}
	defer output.Close()
	cmd := exec.Command("java", append([]string{
		"-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Djava.net.preferIPv4Stack=true",
		"-cp", filepath.Join(lib, "*"), "org.apache.hadoop.minikdc.MiniKdc", k.dir, config, k.keytab(),
	}, principals...)...)
	cmd.Dir = k.dir
	cmd.Stdout = output
	cmd.Stderr = output
	if k.process, err = kafka.StartProcess(cmd); err != nil {
		return fmt.Errorf("start the KDC: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, kafka.WaitTimeout)
	defer cancel()
	err = kafka.Poll(ctx, "the KDC", func(context.Context) error {
		log, err := os.ReadFile(output.Name())
		if err == nil && !bytes.Contains(log, []byte("Do <CTRL-C>")) { // its last line
			err = fmt.Errorf("it has not reported that it runs:\n%s", log)
		}
		return err
	})
	if err != nil {
		k.process.Kill()
	}
	return err
}

// keytab has the keys of all principals.
func (k *KDC) keytab() string { return filepath.Join(k.dir, "keytab") }

// JVM are the options of a Java program that is to find the KDC.
func (k *KDC) JVM() []string {
	return []string{"-Djava.security.krb5.conf=" + filepath.Join(k.dir, "krb5.conf")}
}

// JAAS is the value of sasl.jaas.config for a principal of the keytab, at either end.
func (k *KDC) JAAS(principal string) string {
	return fmt.Sprintf("com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true doNotPrompt=true keyTab=%q principal=%q;",
		k.keytab(), principal+"@"+realm)
}

// GSSAPIProperties add GSSAPI to a listener that has SASLProperties, and need Options.JVM.
func (k *KDC) GSSAPIProperties(listener, principal string) map[string]string {
	return of(listener, map[string]string{
		"sasl.enabled.mechanisms":    "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER,GSSAPI",
		"gssapi.sasl.jaas.config":    k.JAAS(principal),
		"sasl.kerberos.service.name": "kafka",
	})
}
