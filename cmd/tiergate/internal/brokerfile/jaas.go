// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package brokerfile

import (
	"fmt"
	"regexp"
	"strings"

	"tiergate/internal/input/textfile"
)

const maxJAASFile textfile.MiB = 4

// jaasToken is a comment, quoted text, a word, or any other character.
var jaasToken = regexp.MustCompile(`(?s)//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[^\s{};="']+|\S`)

// readJAAS returns the login module with which a broker connects to others, as a sasl.jaas.config.
// Errors do not quote the file, since it has passwords. Source: JaasContext.defaultContext.
func readJAAS(file, listener, mechanism string) (string, error) {
	content, err := textfile.Read(file, maxJAASFile)
	if err != nil {
		return "", err
	}
	sections := map[string][]string{}
	var section string
	var words []string
	for _, token := range jaasToken.FindAllString(string(content), -1) {
		switch {
		case strings.HasPrefix(token, "//"), strings.HasPrefix(token, "/*"):
		case token == "{":
			section, words = strings.Trim(strings.Join(words, ""), `"`), nil
		case token == ";" && len(words) > 0:
			sections[section], words = append(sections[section], strings.Join(words, " ")+";"), nil
		case token != ";" && token != "}":
			words = append(words, token)
		}
	}
	modules, ok := sections[strings.ToLower(listener)+".KafkaServer"]
	if !ok {
		modules = sections["KafkaServer"]
	}
	family, _, _ := strings.Cut(mechanism, "-")
	class := map[string]string{"PLAIN": "PlainLoginModule", "SCRAM": "ScramLoginModule", "GSSAPI": "Krb5LoginModule", "OAUTHBEARER": "OAuthBearerLoginModule"}[family] //nolint:gosec // names of classes
	for _, module := range modules {
		if name, _, _ := strings.Cut(module, " "); strings.HasSuffix(name, class) || len(modules) == 1 {
			return module, nil
		}
	}
	return "", fmt.Errorf("%s has no section KafkaServer with a login module for %s", file, mechanism)
}
