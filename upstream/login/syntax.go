// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/magiconair/properties"

	"tiergate/internal/input/textfile"
)

// ReadUnresolved reads a properties file of at most 4 MiB as Kafka's brokers and Java clients do. It leaves the
// variables to Java.Resolve.
func ReadUnresolved(file string) (map[string]string, error) {
	content, isUnicode, err := textfile.ReadUnicode(file, maxFileSize)
	if err != nil {
		return nil, err
	}
	if isUnicode {
		return parsed(file, string(content))
	}
	return parsed(file, latin1(content)) // as java.util.Properties
}

// readClientProperties reads the file of a Java client or of librdkafka. It replaces the variables of the file's
// config.providers. As in Kafka, a variable without a value stays unchanged.
func readClientProperties(file string, j Java) (javaProperties, error) {
	content, isUnicode, err := textfile.ReadUnicode(file, maxFileSize)
	if err != nil {
		return nil, err
	}
	if librdkafkaKey.Match(content) && !javaKey.Match(content) {
		if p, ok := kcatSyntax(string(textfile.Lines(content))); ok {
			return p, nil
		}
	}
	text := string(content)
	if !isUnicode && !librdkafkaLogin.Match(content) {
		text = latin1(content)
	}
	p, err := parsed(file, text)
	if err != nil {
		return nil, err
	}
	p, err = p.resolve(j)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return p, nil
}

func parsed(file, text string) (javaProperties, error) {
	p, err := javaSyntax(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return p, nil
}

var (
	// librdkafkaKey and javaKey find keys that only one of the two clients has.
	librdkafkaKey = regexp.MustCompile(`(?m)^\s*(sasl\.(username|password|mechanisms|kerberos\.(keytab|principal)|` +
		`oauthbearer\.(method|client\.(id|secret)))|` +
		`ssl\.(ca|certificate|key)\.(location|pem)|enable\.ssl\.certificate\.verification)=`)
	javaKey = regexp.MustCompile(`(?m)^\s*(sasl\.jaas\.config|ssl\.truststore\.|ssl\.keystore\.(type|key|certificate)|config\.providers)`)
	// librdkafkaLogin is a user of librdkafka, which sends the bytes of the file unchanged.
	librdkafkaLogin = regexp.MustCompile(`(?m)^sasl\.username\b`)
)

func latin1(content []byte) string {
	runes := make([]rune, len(content))
	for i, b := range content {
		runes[i] = rune(b)
	}
	return string(runes)
}

// kcatSyntax parses the file of kcat -F: a key and a value on each line. A backslash is itself,
// except in front of : and =.
func kcatSyntax(text string) (p javaProperties, ok bool) {
	p = javaProperties{}
	for line := range strings.Lines(strings.NewReplacer(`\:`, ":", `\=`, "=").Replace(text)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		key, value, found := strings.Cut(line, "=")
		if !found || !clientKey.MatchString(key) {
			return nil, false
		}
		p[key] = value
	}
	return p, true
}

// maxProperties bounds the keys of a file. A broker has about 300.
const maxProperties = 100_000

var errValueNotUTF8 = errors.New("a value is not UTF-8: save the file as UTF-8")

// javaSyntax parses the format of java.util.Properties.
func javaSyntax(text string) (javaProperties, error) {
	if text = joinLines(text); strings.Count(text, "\n") > maxProperties {
		return nil, fmt.Errorf("it has more than %d keys", maxProperties)
	}
	if !utf8.ValidString(text) { // The library would replace the bytes.
		return nil, errValueNotUTF8
	}
	text = escapes.ReplaceAllStringFunc(text, joinSurrogates)
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	loaded, err := loader.LoadBytes([]byte(text))
	if err != nil { // which may quote the file
		return nil, errNotProperties
	}
	return loaded.Map(), nil
}

// PropertyValue returns what Kafka reads when a script has written a text after "key=" without quoting it. For
// example, the two characters \n in a PEM certificate become a line break.
func PropertyValue(text string) string {
	line, _, _ := strings.Cut(joinLines("key="+latin1([]byte(text))), "\n")
	p, err := javaSyntax(line)
	if err != nil {
		return text // Kafka does not start with such a property, so no broker uses the text.
	}
	return p["key"]
}

// joinLines joins continued lines, and drops comments. The library refuses a continued key, and a
// backslash at the end of the file.
func joinLines(text string) string {
	var joined strings.Builder
	continued := false
	for line := range strings.SplitSeq(string(textfile.Lines([]byte(text))), "\n") {
		line = strings.TrimLeft(line, " \t\f")
		if !continued && (line == "" || line[0] == '#' || line[0] == '!') {
			continue
		}
		if continued = (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1; continued {
			joined.WriteString(line[:len(line)-1])
		} else {
			joined.WriteString(line + "\n")
		}
	}
	return joined.String()
}

// escapes finds an escaped backslash, or the two escapes of a character above U+FFFF.
var escapes = regexp.MustCompile(`\\\\|\\u[dD][89abAB][[:xdigit:]]{2}\\u[dD][c-fC-F][[:xdigit:]]{2}`)

// joinSurrogates replaces two escapes by their character. The library decodes each by itself.
func joinSurrogates(escape string) string {
	if escape == `\\` {
		return escape
	}
	high, _ := strconv.ParseUint(escape[2:6], 16, 16)
	low, _ := strconv.ParseUint(escape[8:], 16, 16)
	return string(utf16.DecodeRune(rune(high), rune(low)))
}
