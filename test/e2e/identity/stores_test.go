// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// passwords are those of the users of PLAIN. The broker's file is in Latin-1, so a password is ASCII.
func passwords() map[string]string { return map[string]string{"alice": "secret", "bob": `ab\cd`} }

// storeForm is a properties file, and who its client is.
type storeForm struct {
	name, properties string
	// user is what the oracle gets; empty: it is refused, or fails.
	user string
	// refusal is in tiergate's error; empty: it gets the same.
	refusal string
}

const (
	trustingPEM = "ssl.truststore.type=PEM\nssl.truststore.location=ca.pem\n"
	asConsumer  = "ssl.keystore.type=PEM\nssl.keystore.location=both.pem\n"
	withPlain   = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
)

func javaForms() []storeForm {
	keys := func(file, more string) string {
		return trustingPEM + "ssl.keystore.password=changeit\nssl.keystore.location=" + file + "\n" + more
	}
	pemKeys := func(file string) string {
		return trustingPEM + "ssl.keystore.type=PEM\nssl.key.password=changeit\nssl.keystore.location=" + file
	}
	trust := func(file, more string) string { return asConsumer + "ssl.truststore.location=" + file + "\n" + more }
	const (
		changeit, pem = "ssl.truststore.password=changeit", "ssl.truststore.type=PEM"
		jaas          = withPlain + "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "
		class         = "config.providers=p\nconfig.providers.p.class=org.apache.kafka.common.config.provider."
		several       = `several keys from CAs that the broker trusts: "consumer" (CN=consumer), "producer" (CN=producer); set ssl.keystore.alias`
	)
	return []storeForm{
		{"OpenSSL 3", keys("consumer.p12", ""), "consumer", ""},
		{"OpenSSL, with an intermediate", keys("producer.p12", ""), "producer", ""},
		{"OpenSSL, RSA", keys("rsa.p12", ""), "rsa", ""},
		{"OpenSSL, Ed25519", keys("ed25519.p12", ""), "ed25519", ""},
		{"OpenSSL 1", keys("legacy.p12", ""), "consumer", ""},
		{"OpenSSL, RC2 with 128 bits", keys("rc2-128.p12", ""), "consumer", ""},
		{"OpenSSL, SHA-512 and AES-128", keys("sha512.p12", ""), "consumer", ""},
		{"OpenSSL, no MAC", keys("no-mac.p12", ""), "consumer", ""},
		{"OpenSSL, plain certificates", keys("plain-certificates.p12", ""), "consumer", ""},
		{"OpenSSL, empty password", keys("empty-password.p12", "ssl.keystore.password="), "consumer", ""},
		{"OpenSSL, RC4", keys("rc4.p12", ""), "consumer", "unsupported encryption (1.2.840.113549.1.12.1.1); want AES, 3DES or RC2 (keytool "},
		{"OpenSSL, RSA-PSS", keys("pss.p12", ""), "pss", "unsupported type (RSA-PSS)"},
		{"keytool, with a secret key", keys("keytool.p12", ""), "consumer", ""},
		{"keytool, as Java 8", keys("java8.p12", ""), "consumer", ""},
		{"JKS with two passwords", keys("consumer.jks", "ssl.key.password=changekey"), "consumer", ""},
		{"JKS without the key's password", keys("consumer.jks", ""), "", "password differs from the store's"},
		{"JKS with an umlaut", keys("umlaut.jks", `ssl.keystore.password=ge\u00e4ndert`+"\nssl.key.password=changeit"), "consumer", ""},
		{"JCEKS", keys("consumer.jceks", "ssl.keystore.type=JCEKS"), "consumer", "is a JCEKS store; want PKCS #12 or JKS (keytool "},
		{"PKCS #12 with two passwords", keys("two-passwords.p12", "ssl.key.password=changekey"), "consumer", ""},
		{"wrong password", keys("consumer.p12", "ssl.keystore.password=other"), "", "the password in ssl.keystore.password is wrong"},
		{"JKS with a key of another authority", keys("foreign.jks", ""), "producer", ""},
		{"PKCS #12 with a key of another authority", keys("foreign.pkcs12", ""), "producer", ""},
		{"JKS with two fitting keys", keys("two.jks", ""), "consumer|producer", several},
		{"PKCS #12 with two fitting keys", keys("two.pkcs12", ""), "consumer|producer", several},
		{"Bouncy Castle", keys("bc.p12", ""), "consumer", ""},
		{"Bouncy Castle, 3DES", keys("bc-3des.p12", ""), "consumer", ""},
		{"Bouncy Castle, two keys", keys("bc-two.p12", ""), "producer", ""},
		{"PEM, 3DES", pemKeys("3des.pem"), "consumer", ""},
		{"PEM, MD5 and DES", pemKeys("md5.pem"), "consumer", ""},

		{"trust: PKCS #12", trust("trust.p12", changeit), "consumer", ""},
		{"trust: JKS without its password", trust("trust.jks", ""), "consumer", ""},
		{"trust: no MAC, with a password", trust("open.p12", changeit), "consumer", ""},
		{"trust: no MAC, no password", trust("open.p12", ""), "consumer", ""},
		{"trust: a MAC, no password", trust("plain-trust.p12", ""), "consumer", ""},
		{"trust: Bouncy Castle", trust("bc-trust.p12", changeit), "consumer", ""},
		{"trust: negative serial number in JKS", trust("negative.jks", changeit), "consumer", ""},
		{"trust: negative serial number in PEM", trust("bundle.pem", pem), "consumer", ""},
		{"trust: marked by OpenSSL", trust("marked.pem", pem), "consumer", ""},
		{"trust: a key and a trusted entry", trust("all.p12", changeit), "consumer", ""},
		{"trust: only in a key's chain", trust("consumer.p12", changeit), "", "has no trusted entry"},
		{"trust: only in a key's chain, JKS", trust("consumer.jks", changeit), "", "has no trusted entry"},

		{"JAAS with comments", jaas + `/* a; */ username="alice" password="secret"; // b`, "alice", ""},
		{"JAAS with an octal escape", jaas + `username=alice password="\\163ecret";`, "alice", ""},
		{"backslash at the end", jaas + "\\\n  username=alice \\\n  password=secret;\\", "alice", ""},
		{"continued key", "security.\\\n  " + strings.TrimPrefix(jaas, "security.") + `username=bob password="ab\\\\cd";`, "bob", ""},
		{"provider of files", class + "FileConfigProvider\n" + jaas + `username=alice password="${p:secrets.properties:password}";`, "alice", ""},
		{"provider of folders", class + "DirectoryConfigProvider\n" + keys("consumer.p12", "ssl.keystore.password=${p:.:store-password}"), "consumer", ""},
		{"provider of variables", class + "EnvVarConfigProvider\n" + jaas + `username=${p:TEST_USER} password=secret;`, "alice", ""},
		{"variable not allowed", class + "EnvVarConfigProvider\nconfig.providers.p.param.allowlist.pattern=A.*\n" + jaas + `username="${p:TEST_USER}" password=secret;`, "", "${p:TEST_USER}: config.providers.p.param.allowlist.pattern does not allow it"},
		{"JAAS file", withPlain, "alice", ""},
	}
}

func kcatForms() []storeForm {
	const consumer, ca = "ssl.certificate.location=consumer.pem\nssl.key.location=consumer.key\n", "ssl.ca.location=ca.pem\n"
	return []storeForm{
		{"backslash in the password", withPlain + "sasl.username=bob\n" + `sasl.password=ab\cd`, "bob", ""},
		{"folder of authorities", consumer + "ssl.ca.location=hashed", "consumer", ""},
		{"no verification", consumer + "ssl.ca.location=foreign.pem\nenable.ssl.certificate.verification=false", "consumer", ""},
		{"unencrypted store", ca + "ssl.keystore.location=unencrypted.p12\nssl.keystore.password=changeit", "consumer", ""},
		{"scrypt", ca + "ssl.certificate.location=consumer.pem\nssl.key.location=scrypt.pem\nssl.key.password=changeit", "consumer", "openssl pkcs8 -topk8"},
	}
}

var ownTopic = regexp.MustCompile(`is-(\w+)`)

// userIn returns the users whose topics are in the output of a client. Each may see only its own.
func userIn(output string) string {
	var users []string
	for _, found := range ownTopic.FindAllStringSubmatch(output, -1) {
		users = append(users, found[1])
	}
	return strings.Join(slices.Compact(users), " ")
}

// ownTopics gives each user a topic that no other may see.
func (o *oracle) ownTopics(t *testing.T, principals ...string) {
	for _, principal := range principals {
		topic := "is-" + strings.TrimPrefix(principal, "CN=")
		must(t, security.Allow(t.Context(), o.Cluster, principal, topic, kadm.OpDescribe, kadm.OpDescribeConfigs))
		must(t, value(o.Admin().CreateTopic(t.Context(), 1, 1, nil, topic))(t).Err)
		await(t, "the topic "+topic, func(ctx context.Context) error { // a broker has the ACL by then
			offsets, err := o.Admin().ListEndOffsets(ctx, topic)
			return cmp.Or(err, offsets.Error(), equal(len(offsets[topic]), 1))
		})
	}
}

// offsets returns the output of `tiergate offsets` for all topics.
func (o *oracle) offsets(t *testing.T, address string, flags ...string) string {
	out, _ := o.try(t, stand.Binary(), append([]string{"offsets", "-b", address, "--timeout", "4m"}, flags...)...)
	return out
}

// storeForms gives the same files to tiergate and to the client that they are written for.
func (o *oracle) storeForms(t *testing.T, classPath string) {
	o.write(t, "umlaut", []byte("geändert"))
	o.write(t, "store-password", []byte("changeit\n"))
	o.write(t, "secrets.properties", []byte("password = secret\n"))
	jaas := "-Djava.security.auth.login.config=" + o.write(t, "jaas.conf", []byte(`// KafkaClient { none };
KafkaServer { a required; };
KafkaClient {
  org.apache.kafka.common.security.plain.PlainLoginModule required
    username="alice" // }
    password="secret";
};`))
	t.Setenv("TEST_USER", "alice")
	t.Setenv("KAFKA_OPTS", jaas)
	t.Setenv("LC_ALL", "C.UTF-8")
	o.run(t, "sh", value(filepath.Abs("testdata/stores.sh"))(t))
	java := []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classPath, jaas}
	o.run(t, "java", append(java, "MakeStores")...)
	o.ownTopics(t, "CN=consumer", "CN=producer", "CN=rsa", "CN=pss", "CN=ed25519", "alice", "bob")

	files := 0
	prepare := func(f storeForm) (address, file string) {
		files++
		address, text := o.address(bySASL), f.properties
		if !strings.Contains(text, "SASL_PLAINTEXT") {
			address, text = o.address(bySubject), "security.protocol=SSL\n"+text
		}
		return address, o.write(t, fmt.Sprint(files, ".properties"), []byte(text))
	}
	compare := func(t *testing.T, f storeForm, oracle, address, file string) {
		t.Helper()
		if !slices.Contains(strings.Split(f.user, "|"), userIn(oracle)) {
			t.Errorf("%s: want %q of the oracle, which printed\n%s", f.name, f.user, oracle)
		}
		got := o.offsets(t, address, "--command-config", file)
		if f.refusal == "" && userIn(got) != userIn(oracle) || f.refusal != "" && (userIn(got) != "" || !strings.Contains(got, f.refusal)) {
			t.Errorf("%s: want %s of tiergate, which printed\n%s", f.name, cmp.Or(f.refusal, f.user), got)
		}
		if f.user != "" && f.refusal != "" {
			o.convert(t, f, got, address, file)
		}
	}
	t.Run("Java", func(t *testing.T) {
		var args []string
		for _, f := range javaForms() {
			address, file := prepare(f)
			args = append(args, address, file)
		}
		lines := regexp.MustCompile(`(?m)^> .*`).FindAllString(o.run(t, "java", slices.Concat(java, []string{"Topics"}, args)...), -1)
		must(t, equal(len(lines), len(javaForms())))
		for i, f := range javaForms() {
			compare(t, f, lines[i], args[2*i], args[2*i+1])
		}
	})
	t.Run("sessions", func(t *testing.T) {
		for keys, want := range map[string]string{"foreign.jks": "User:CN=producer", "two.pkcs12": "set key_alias", "two.pkcs12, key_alias: Producer": "User:CN=producer"} {
			p := o.newProxy(t, bySubject, "cert_file: "+keys+", keystore_password_file: store-password, ca_file: [foreign.pem, hashed]", verifying, 1)
			if strings.HasPrefix(want, "User:") {
				wantText(t, keys, p.start(t).outcome(t, 0, sign(t, o.root, subject("CN=any"))), want)
			} else {
				out, _ := o.try(t, stand.Binary(), "check", p.ConfigPath())
				wantText(t, keys, out, want)
			}
		}
	})
	t.Run("kcat", func(t *testing.T) {
		need(t, "kcat", "kcat")
		for _, f := range kcatForms() {
			address, file := prepare(f)
			compare(t, f, o.run(t, "kcat", "-L", "-m", fmt.Sprint(kafka.WaitTimeout.Seconds()), "-b", address, "-F", file), address, file)
		}
	})
}

// convert follows the advice of a refusal, and checks that the result works.
func (o *oracle) convert(t *testing.T, f storeForm, refusal, address, file string) {
	t.Helper()
	text := string(value(os.ReadFile(file))(t))
	want, old := f.user, regexp.MustCompile(`ssl\.key(?:store)?\.location=(.*)`).FindStringSubmatch(text)[1]
	command := regexp.MustCompile(`(keytool -importkeystore|openssl pkcs8)[^;)]*`).FindString(refusal)
	switch {
	case strings.Contains(refusal, "set ssl.keystore.alias"):
		want, text = "producer", text+"\nssl.keystore.alias=producer"
	case command == "":
		return // no command changes the type of a key
	default:
		passwords := map[byte]string{'k': " -srcstorepass changeit -deststorepass changeit", 'o': " -passin pass:changeit -passout pass:changeit"}[command[0]]
		args := strings.Fields(strings.NewReplacer("OLD", old, "NEW", "new-"+old).Replace(command) + passwords)
		o.run(t, args[0], args[1:]...)
		text = strings.Replace(text, old, value(filepath.Glob(o.file("new-" + old + "*")))(t)[0], 1)
	}
	if got := o.offsets(t, address, "--command-config", o.write(t, "converted.properties", []byte(text))); userIn(got) != want {
		t.Errorf("%s: after the advice, want %s of tiergate, which printed\n%s", f.name, want, got)
	}
}
