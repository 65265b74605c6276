// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"tiergate/internal/input/strictyaml"
)

// Setting is a key of a configuration and its value, for people.
type Setting struct {
	// Key is the path of the key, such as listeners[0].nodes.
	Key string
	// Value is the value as a file can give it, or Hidden.
	Value string
	// Default says that the value is the default.
	Default bool
}

// Hidden is the value of a Setting that is a secret, or may be one by mistake.
const Hidden = "(hidden)"

// Settings returns every key that has a value, in the order of the types. It shows no secret,
// and variables instead of their values.
func (c *Config) Settings() []Setting {
	defaults := Defaults()
	s := settings{spellings: c.spellings}
	s.mapping("", reflect.ValueOf(c).Elem(), reflect.ValueOf(&defaults).Elem())
	if c.Clusters == nil {
		return s.all
	}
	unused := strictyaml.Names(strictyaml.FieldsOf(reflect.TypeFor[Cluster]()))
	return slices.DeleteFunc(s.all, func(s Setting) bool {
		return slices.Contains(unused, s.Key[:strings.IndexAny(s.Key+".", ".[")])
	})
}

type settings struct {
	all       []Setting
	spellings map[string]string
}

// mapping adds the keys of a block. defaults is a block in which only the defaults are set.
func (s *settings) mapping(path string, v, defaults reflect.Value) {
	for _, f := range strictyaml.FieldsOf(v.Type()) {
		s.value(strictyaml.Join(path, f.Key), v.FieldByIndex(f.Index), defaults.FieldByIndex(f.Index))
	}
}

func (s *settings) value(path string, v, defaults reflect.Value) {
	switch list := v.Interface().(type) {
	case Routes:
		for _, r := range list {
			key := routePath(path, r.key)
			s.add(routePath(path, s.text(key, r.Listen)), s.text(key+".broker", r.Broker))
		}
		return
	case NodeAddresses:
		for _, a := range list {
			key := nodePath(path, fmt.Sprint(a.NodeID))
			bind := s.text(key+".bind", a.Bind)
			advertised := bind
			if a.Advertised != a.Bind {
				advertised = s.text(key+".advertised", a.Advertised)
			}
			s.add(key+".bind", bind)
			s.add(key+".advertised", advertised)
		}
		return
	case ConnectTo:
		byText := func(a, b HostPort) int { return strings.Compare(a.String(), b.String()) }
		for _, from := range slices.SortedFunc(maps.Keys(list), byText) {
			key := routePath(path, from.String())
			s.add(key, s.text(key+".broker", list[from]))
		}
		return
	case Hosts:
		for _, h := range list {
			s.add(strictyaml.Join(path, h.Name), s.joined(hostPath(path, h.Name), reflect.ValueOf(h.Addresses)))
		}
		return
	}
	switch {
	case isScalar(v.Type()), v.Kind() == reflect.Bool, v.CanInt():
		if v.IsZero() && (v.Kind() == reflect.String || v.Kind() == reflect.Struct) {
			return // the file does not have the key, and there is no default
		}
		s.add(path, s.text(path, v.Interface()))
		s.all[len(s.all)-1].Default = reflect.DeepEqual(v.Interface(), defaults.Interface())
	case v.Kind() == reflect.Pointer:
		if !v.IsNil() {
			s.mapping(path, v.Elem(), defaultsOf(v.Type().Elem()))
		}
	case v.Kind() == reflect.Struct:
		s.mapping(path, v, defaults)
	case v.Len() == 0:
	case isScalar(v.Type().Elem()):
		s.add(path, s.joined(path, v))
	default:
		for i := range v.Len() {
			s.mapping(fmt.Sprintf("%s[%d]", path, i), v.Index(i), defaultsOf(v.Type().Elem()))
		}
	}
}

// text is a value as it is shown.
func (s *settings) text(path string, value any) string {
	spelling, expanded := s.spellings[path]
	if !expanded {
		return fmt.Sprint(value)
	}
	if _, isURL := value.(TokenEndpoint); isURL {
		spelling, _, _ = strings.Cut(spelling, "?")
	}
	return spelling
}

func (s *settings) add(path, text string) {
	if mayHaveSecret(path) {
		text = Hidden
	}
	s.all = append(s.all, Setting{Key: path, Value: text})
}

// defaultsOf returns a block in which only the defaults are set.
func defaultsOf(t reflect.Type) reflect.Value {
	block := reflect.New(t).Elem()
	setDefaults(block)
	return block
}

// joined is a list of values as one text.
func (s *settings) joined(path string, list reflect.Value) string {
	texts := make([]string, list.Len())
	for i := range texts {
		texts[i] = s.text(fmt.Sprintf("%s[%d]", path, i), list.Index(i).Interface())
		if _, hasCommas := list.Interface().([]SubjectPattern); hasCommas && len(texts) > 1 {
			texts[i] = "'" + texts[i] + "'"
		}
	}
	return strings.Join(slices.Compact(texts), ", ") // one variable can give several items
}

// mayHaveSecret reports whether somebody may have pasted a password into a key.
func mayHaveSecret(path string) bool {
	key := path[strings.LastIndexByte(path, '.')+1:]
	return key == "sasl" || key == "token_file" || strings.HasSuffix(key, "password_env") || strings.HasSuffix(key, "password_file")
}

// String returns the URL without its query, which may have a key.
func (e TokenEndpoint) String() string {
	at, err := url.Parse(string(e))
	if err != nil {
		return Hidden
	}
	at.User = nil
	at.RawQuery = ""
	at.Fragment = ""
	return at.String()
}
