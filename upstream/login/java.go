// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"tiergate/internal/input/textfile"
)

// Java describes the process that a properties file is written for: a broker, or one of Kafka's tools. Relative
// paths and variables in the file are resolved as that process would resolve them.
type Java struct {
	// Dir is the working directory. If it is empty, tiergate's own is used.
	Dir string
	// System holds the system properties, which -D options set.
	System map[string]string
	// Environment holds the environment variables. If it is nil, tiergate's own are used.
	Environment map[string]string
}

// JavaOfTools returns the process that Kafka's scripts would start here, with the options of KAFKA_OPTS.
func JavaOfTools() Java {
	return NewJava("", strings.Fields(os.Getenv("KAFKA_OPTS")+" "+os.Getenv("EXTRA_ARGS")), nil)
}

// NewJava returns the process with these options in front of its main class. Java takes more from its environment.
func NewJava(dir string, options []string, environment map[string]string) Java {
	j := Java{Dir: dir, System: map[string]string{}, Environment: environment}
	from := func(variable string) []string {
		value, _ := j.lookupEnv(variable)
		return strings.Fields(value)
	}
	for _, option := range slices.Concat(from("JAVA_TOOL_OPTIONS"), from("JDK_JAVA_OPTIONS"), options, from("_JAVA_OPTIONS")) {
		if setting, ok := strings.CutPrefix(option, "-D"); ok {
			name, value, _ := strings.Cut(setting, "=")
			j.System[name] = value
		}
	}
	return j
}

func (j Java) lookupEnv(name string) (string, bool) {
	if j.Environment == nil {
		return os.LookupEnv(name)
	}
	value, found := j.Environment[name]
	return value, found
}

// Path returns the file that the process opens by a name.
func (j Java) Path(name string) string {
	if j.Dir == "" {
		return name
	}
	return textfile.Resolve(j.Dir, name)
}

// ownFile returns the first of the files of Java's installation that exists, or "".
func (j Java) ownFile(names ...string) string {
	for _, name := range names {
		path := filepath.Join(j.System["java.home"], name)
		if _, err := os.Stat(path); err == nil && j.System["java.home"] != "" {
			return path
		}
	}
	return ""
}

// trustStore returns the trust store that Java uses if Kafka's properties name none, or "".
func (j Java) trustStore() string {
	if name := j.System["javax.net.ssl.trustStore"]; name != "" && name != "NONE" {
		return j.Path(name)
	}
	return j.ownFile("lib/security/jssecacerts", "lib/security/cacerts")
}

// kerberos returns what the process's options say of Kerberos.
func (j Java) kerberos() *Kerberos {
	return &Kerberos{
		Config: cmp.Or(j.Path(j.System["java.security.krb5.conf"]), j.ownFile("conf/security/krb5.conf")),
		Realm:  j.System["java.security.krb5.realm"], KDCs: j.System["java.security.krb5.kdc"],
	}
}

// Login returns the login of properties that Resolve has returned. The keys are those of a client,
// without the prefix of a listener. It ignores other keys, and does not change the map.
func (j Java) Login(properties map[string]string) (Login, error) {
	return javaProperties(maps.Clone(properties)).login(j)
}
