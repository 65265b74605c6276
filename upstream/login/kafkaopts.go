// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"fmt"
	"os"
	"regexp"
	"strings"

	"tiergate/internal/input/textfile"
)

// systemProperty returns the value that KAFKA_OPTS gives to Kafka's tools, or "".
func systemProperty(name string) (value string) {
	for option := range strings.FieldsSeq(os.Getenv("KAFKA_OPTS")) {
		if rest, ok := strings.CutPrefix(option, "-D"+name+"="); ok {
			value = rest
		}
	}
	return value
}

// clientSection finds the login of clients in a JAAS file. Comments and quoted text are skipped as a whole.
var clientSection = regexp.MustCompile(`(?s)//[^\n]*|/\*.*?\*/|\bKafkaClient\s*\{((?://[^\n]*|/\*.*?\*/|"(?:[^"\\]|\\.)*"|[^}])*)\}`)

// staticJAAS returns the login module that Kafka's tools use without sasl.jaas.config, or "".
func staticJAAS() (string, error) {
	name := strings.TrimPrefix(systemProperty("java.security.auth.login.config"), "=")
	if name == "" {
		return "", nil
	}
	content, err := textfile.Read(name, maxFileSize)
	if err != nil {
		return "", fmt.Errorf("the JAAS file of KAFKA_OPTS: %w", err)
	}
	for _, found := range clientSection.FindAllStringSubmatch(string(content), -1) {
		if found[1] != "" {
			return found[1], nil
		}
	}
	return "", fmt.Errorf("%s, the JAAS file of KAFKA_OPTS, has no section KafkaClient", name)
}
