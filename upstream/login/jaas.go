// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// errJAAS has the accepted form. Errors do not quote the text, since it has a password.
var errJAAS = errors.New(`invalid text: want MODULE required username="NAME" password="SECRET";`)

// parseJAAS returns the options of the only login module in a sasl.jaas.config. Source:
// org.apache.kafka.common.security.JaasConfig, and java.io.StreamTokenizer for quoted text.
func parseJAAS(text string) (options map[string]string, err error) {
	words, err := jaasWords(text)
	if err != nil || len(words) < 3 || words[len(words)-1] != ";" {
		return nil, errJAAS
	}
	words = words[2 : len(words)-1] // without the class and its flag
	options = make(map[string]string, len(words)/3)
	for ; len(words) >= 3; words = words[3:] {
		if words[1] != "=" {
			return nil, errJAAS
		}
		options[words[0]] = words[2]
	}
	if len(words) > 0 {
		return nil, fmt.Errorf("%w (one login module)", errJAAS)
	}
	return options, nil
}

// javaWord is a word of Java's tokenizer, directly followed by a comment. Other words without quotes,
// such as numbers and paths, are accepted too, although Java refuses them.
var javaWord = regexp.MustCompile(`^([\pL_$][\pL\d_$.-]*)/[/*]`)

// jaasWords splits text at white space, "=" and ";", which are words of their own. Quoted text
// is one word, without its quotes. Comments are dropped.
func jaasWords(text string) ([]string, error) {
	var words []string
	for text = strings.TrimSpace(text); text != ""; text = strings.TrimSpace(text) {
		switch c := text[0]; {
		case strings.HasPrefix(text, "/*"):
			_, text, _ = strings.Cut(text[2:], "*/")
		case strings.HasPrefix(text, "//"):
			_, text, _ = strings.Cut(text, "\n")
		case strings.IndexByte("=;", c) >= 0:
			words, text = append(words, text[:1]), text[1:]
		case c == '"' || c == '\'':
			word, rest, ok := unquote(text[1:], c)
			if !ok {
				return nil, errJAAS
			}
			words, text = append(words, word), rest
		default:
			end := strings.IndexAny(text, " \t\r\n=;\"'")
			if end < 0 {
				end = len(text)
			}
			if found := javaWord.FindStringSubmatch(text[:end]); found != nil {
				end = len(found[1])
			}
			words, text = append(words, text[:end]), text[end:]
		}
	}
	return words, nil
}

var octal = regexp.MustCompile(`^([0-3][0-7]{2}|[0-7]{1,2})`)

// unquote returns the text in front of the closing quote, and what follows it. After a backslash,
// octal digits and the letters of C are control characters, and any other character is itself.
func unquote(text string, quote byte) (word, rest string, ok bool) {
	var b strings.Builder
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == quote:
			return b.String(), text[i+1:], true
		case c == '\\' && i+1 < len(text):
			i++
			if digits := octal.FindString(text[i:]); digits != "" {
				code, _ := strconv.ParseUint(digits, 8, 8)
				b.WriteRune(rune(code))
				i += len(digits) - 1
			} else if control := strings.IndexByte("abfnrtv", text[i]); control >= 0 {
				b.WriteByte("\a\b\f\n\r\t\v"[control])
			} else {
				b.WriteByte(text[i])
			}
		default:
			b.WriteByte(c)
		}
	}
	return "", "", false
}
