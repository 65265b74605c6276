// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"tiergate/internal/input/textfile"
)

// The passwords that Java's client and kcat send. test/e2e/identity compares with the real ones.
func TestPasswordsOfProperties(t *testing.T) {
	const (
		plain     = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
		jaas      = plain + `sasl.jaas.config=M required username="a" `
		kcat      = plain + "sasl.username=a\n"
		class     = ".class=org.apache.kafka.common.config.provider."
		providers = "config.providers=file,dir,env\nconfig.providers.file" + class + "FileConfigProvider\n" +
			"config.providers.dir" + class + "DirectoryConfigProvider\nconfig.providers.env" + class + "EnvVarConfigProvider\n"
	)
	t.Setenv("SECRET", "of the environment")
	for properties, want := range map[string]string{
		kcat + `sasl.password=ab\cd`:       `secret=ab\cd`,
		kcat + `sasl.password=a\=b\:c\`:    `secret=a=b:c\`,
		kcat + `sasl.password = ab\cd`:     "secret=abcd", // kcat refuses the space, so it is Java's syntax
		jaas + `/* "b" */ password="s";`:   "secret=s",
		jaas + `password=s/*;*/; // "end`:  "secret=s",
		jaas + `// a \n password="s//";`:   "secret=s//",
		jaas + `password="s";\`:            "secret=s",
		jaas + "password=\"s\";\\\n":       "secret=s",
		jaas + `password="\\101\\v\\q";`:   "secret=A\vq",
		jaas + `password="\uD83D\uDE00";`:  "secret=😀",
		jaas + `password="${env:SECRET}";`: "secret=${env:SECRET}",

		"# \\\nsecurity.\\\n  protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=M required username=a password=s;": "secret=s",

		providers + jaas + `password="${env:SECRET}";`:                                         "secret=of the environment",
		providers + jaas + `password="${file:DIR/client.properties:a.b}";` + "\na.b=ä":         "secret=ä a.b",
		providers + plain + "sasl.username=a\nsasl.password=${dir:DIR:password}":               "secret=secret",
		providers + jaas + `password="${dir:DIR:none}";`:                                       ":none}: that directory has no such file",
		providers + jaas + `password="${file:DIR/none:a}";`:                                    "/none: no such file or directory",
		providers + "config.providers.dir.param.allowed.paths=/usr\nssl.a=${dir:DIR:password}": ": config.providers.dir.param.allowed.paths does not allow it",
		providers + "config.providers.env.param.allowlist.pattern=S\nssl.a=${env:SECRET}":      "${env:SECRET}: config.providers.env.param.allowlist.pattern does not allow it",
		providers + "a=" + strings.Repeat("${env:SECRET}", maxVariables+1):                     "want at most 1000, with 4 MiB together, from files of 8 MiB together",
	} {
		file := filepath.Join(files(t, properties), "client.properties")
		got := strings.Replace(outcome(t, Flags{CommandConfig: file}), file+": these keys have no effect here: ", "", 1)
		if !strings.HasSuffix(got, want) {
			t.Errorf("%.400s:\ngot  %s\nwant %s", properties, got, want)
		}
	}
}

// A broker's file has keys of its own, and variables in any of them.
func TestReadProperties(t *testing.T) {
	t.Setenv("NODE", "7")
	dir := files(t, "config.providers=env\nconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n"+
		"node.id=${env:NODE}\nsecurity.protocol=SSL\nssl.keystore.location=DIR/client.pem\nssl.endpoint.identification.algorithm=none")
	p, err := readClientProperties(filepath.Join(dir, "client.properties"), Java{})
	if err != nil {
		t.Fatal(err)
	}
	l, err := JavaOfTools().Login(p)
	if err != nil || p["node.id"] != "7" || len(p) != 6 || describe(t, l) != "TLS as=client any host" {
		t.Errorf("%v: %s, %v", p, describe(t, l), err)
	}
}

func TestSecretsThatAreNotUTF8(t *testing.T) {
	file := filepath.Join(files(t, "sasl.username = a\nsasl.password = gr\xfcn"), "client.properties")
	if _, err := SecretFile(file)(); !errors.Is(err, textfile.ErrNotUTF8) {
		t.Errorf("as a password: %v", err)
	}
	if _, err := readClientProperties(file, Java{}); !errors.Is(err, errValueNotUTF8) {
		t.Errorf("as properties of librdkafka: %v", err)
	}
	if p, err := ReadUnresolved(file); err != nil || p["sasl.password"] != "grün" {
		t.Errorf("as properties of Java: %q, %v", p, err)
	}
}

func TestPropertyValue(t *testing.T) {
	for text, want := range map[string]string{
		"": "", " =a ": "=a ", `a\nb\\n\u00e4\x`: "a\nb\\näx", "a\\\r\n  #b\nc=d": "a#b", `a\`: "a", "ä": "Ã¤", "${a}": "${a}", `\user`: `\user`,
	} {
		if got := PropertyValue(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
