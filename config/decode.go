// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"tiergate/internal/input/parse"
	"tiergate/internal/input/strictyaml"
	"tiergate/internal/input/tlsgroup"
)

// decoder adds the types of Config to the YAML decoder, and checks the result.
type decoder struct {
	*strictyaml.Decoder
	// folder is the directory of the configuration file. Relative file names start there.
	folder string
}

func newDecoder(file, folder string) *decoder {
	d := &decoder{folder: folder}
	d.Decoder = strictyaml.NewDecoder(file, strictyaml.Schema{
		Empty:  "at least upstream.bootstrap_servers and listeners; start from docs/tiergate.example.yaml",
		Scalar: yamlScalar, Synonym: synonym, Custom: d.custom, Wanted: wanted, Defaults: setDefaults,
		Secret: mayHaveSecret, Keys: Keys,
		Successors: map[string]string{"verdict_ttl": "status_ttl", "verdict_timeout": "remote_storage_timeout"},
	})
	return d
}

// defaulter is a block whose keys have defaults if the file has the block.
type defaulter interface{ setDefaults() }

func setDefaults(v reflect.Value) {
	if block, ok := v.Addr().Interface().(defaulter); ok {
		block.setDefaults()
	}
}

// yamlScalar returns how a target is read from text. It returns nil if the target's Go kind is enough to decide that.
func yamlScalar(target any) *strictyaml.Scalar {
	var commas bool
	switch target.(type) {
	case *int, *int32:
		return withoutLeadingZero(strictyaml.Basic(target))
	case *HostPort, *IPAddress, *TopicName, *TopicPattern:
		commas = true
	}
	if s := scalarOf(target); s != nil {
		return &strictyaml.Scalar{Parse: s.parse, Kind: s.kind(), Want: s.wanted(), Commas: commas}
	}
	return nil
}

// synonym translates a word that means "no limit" to 0, at the keys where 0 has that meaning.
func synonym(path, text string) string {
	switch path {
	case "limits.idle_timeout", "limits.max_sessions", "limits.max_sessions_per_client", "limits.accept_rate":
		if meansNoLimit(text) {
			return "0"
		}
	}
	return text
}

func meansNoLimit(text string) bool {
	_, ok := parse.Option(text, "never", "none", "off", "disabled", "unlimited", "infinite", "forever")
	return ok
}

var leadingZero = regexp.MustCompile(`^\s*[-+]?0\d`)

// withoutLeadingZero refuses 010, which is 8 in YAML 1.1 and 10 in YAML 1.2.
func withoutLeadingZero(number *strictyaml.Scalar) *strictyaml.Scalar {
	strict := *number
	strict.Parse = func(text string) error {
		if leadingZero.MatchString(text) {
			return fmt.Errorf("a leading zero can mean octal; want %s", number.Want)
		}
		return number.Parse(text)
	}
	return &strict
}

// custom reads the mappings whose keys the user chooses, and lists with rules of their own.
func (d *decoder) custom(path string, n *strictyaml.Node, target any) bool {
	entries := func(pathOf func(path, key string) string) []strictyaml.Entry {
		var list []strictyaml.Entry
		if strictyaml.IsMapping(n) {
			list = d.Entries(path, n, pathOf)
		}
		if len(list) == 0 {
			d.Mismatch(path, n, target)
		}
		return list
	}
	switch target := target.(type) {
	case *Routes:
		*target = d.routes(path, entries(routePath))
	case *NodeAddresses:
		*target = d.nodeAddresses(path, entries(nodePath))
	case *Hosts:
		*target = d.hosts(path, entries(hostPath))
	case *ConnectTo:
		*target = d.connectTo(path, entries(routePath))
	case *File:
		return d.fileList(path, n, target)
	case *HostPatterns:
		return joinList(d, path, n, target)
	case *cipherSuites:
		return joinList(d, path, n, target)
	case *tlsGroups:
		return joinList(d, path, n, target)
	case *[]SubjectPattern:
		return d.splitSubject(path, n)
	default:
		return false
	}
	return true
}

// joinList reads a list into a text that separates its items by commas. It returns false if n is no list.
func joinList[T ~string](d *decoder, path string, n *strictyaml.Node, into *T) bool {
	if !strictyaml.IsList(n) {
		return false
	}
	var items []T
	d.Value(path, n, &items)
	var all []string
	for _, item := range items {
		all = append(all, parse.List(string(item))...)
	}
	*into = T(strings.Join(all, ", "))
	return true
}

// routes reads a mapping of listen address to broker address.
func (d *decoder) routes(path string, entries []strictyaml.Entry) Routes {
	var routes Routes
	for _, e := range entries {
		r := Route{key: e.Key}
		key := routePath(path, e.Key)
		d.Value(key, e.KeyNode, &r.Listen)
		d.Value(key+".broker", e.Value, &r.Broker)
		if d.Faulty[key+".broker"] {
			d.MoveLast(key)
		}
		routes = append(routes, r)
	}
	return routes
}

// routePath names one entry of a direct listener: listeners[0].direct["0.0.0.0:9092"].
func routePath(path, listen string) string { return fmt.Sprintf("%s[%q]", path, listen) }

// nodeAddresses reads a mapping of node id to address, or to bind and advertised.
func (d *decoder) nodeAddresses(path string, entries []strictyaml.Entry) NodeAddresses {
	var nodes NodeAddresses
	for _, e := range entries {
		a := NodeAddress{key: e.Key}
		key := nodePath(path, e.Key)
		id, err := strconv.ParseInt(e.Key, 10, 32)
		a.NodeID = int32(id)
		if strictyaml.IsMapping(e.Value) {
			d.Value(key, e.Value, &a)
		} else {
			d.Value(key+".bind", e.Value, &a.Bind)
			if d.Faulty[key+".bind"] {
				d.MoveLast(key)
				d.Faulty[key] = true
			}
		}
		d.Places[key] = e.At
		if err != nil || id < 0 || strconv.FormatInt(id, 10) != e.Key { // one spelling, so that duplicates are found
			d.Fault(key, "invalid node id %q: want an integer from 0 to %d", e.Key, math.MaxInt32)
		}
		nodes = append(nodes, a)
	}
	return nodes
}

// nodePath names one entry of node_addresses: listeners[0].node_addresses[3].
func nodePath(path, nodeID string) string { return fmt.Sprintf("%s[%s]", path, nodeID) }

// wanted describes the accepted form of a list or a mapping, for use after "want " in an error.
func wanted(target any) string {
	switch target.(type) {
	case *Routes:
		return `a mapping of listen address to broker address, e.g. {"0.0.0.0:9092": "kafka-0:9092"}`
	case *NodeAddresses:
		return `a mapping of node id to address, e.g. {0: "kafka-0.example.com:9092"}, or to {bind: "0.0.0.0:9200", advertised: "kafka-0.example.com:9092"}`
	case *Hosts:
		return `a mapping of host name to IP address, e.g. {kafka-0.internal: "10.0.0.10"}, or to a list of them`
	case *ConnectTo:
		return `a mapping of advertised address to the address to dial, e.g. {"kafka-0:9092": "127.0.0.1:19092"}`
	case *[]HostPort:
		return `a list of host:port, e.g. ["kafka-0:9092", "kafka-1:9092"]`
	case *[]IPAddress:
		return wantIPAddress + ", or a list of them"
	case *[]cipherSuites:
		return wantCipherSuites
	case *[]tlsGroups:
		return tlsgroup.Wanted
	case *[]Text:
		return "a list of text, e.g. [kafka]"
	case *[]Extension:
		return "a list of name=value, e.g. [logicalCluster=lkc-1234]"
	case *[]TopicPattern:
		return `a list of topic names or patterns, e.g. [orders, "payments-*"]`
	case *[]TopicName:
		return "a list of topic names, e.g. [orders, payments]"
	case *[]SubjectPattern:
		return wantSubjects
	case *[]URIPattern:
		return `a list of URI names, e.g. ["spiffe://example.org/ns/*/sa/billing"]`
	case *[]KeyPair:
		return "a list of mappings, e.g. [{cert_file: alice.pem, key_file: alice.key}]"
	case *[]Listener, *[]NamedCluster:
		return "a list of mappings"
	}
	return ""
}

// Keys returns the path of every key of a configuration file in the order of the types,
// list items as []: "listeners[].nodes". The keys below direct, node_addresses and hosts are
// chosen by the user. Apart from the name, the keys below clusters are those of the top level.
func Keys() []string {
	var keys []string
	var visit func(path string, t reflect.Type)
	visit = func(path string, t reflect.Type) {
		for _, f := range strictyaml.FieldsOf(t) {
			key := strictyaml.Join(path, f.Key)
			ft := t.FieldByIndex(f.Index).Type
			switch {
			case isScalar(ft):
				keys = append(keys, key)
			case ft.Kind() == reflect.Struct:
				visit(key, ft)
			case ft.Kind() == reflect.Pointer:
				visit(key, ft.Elem())
			case ft.Kind() == reflect.Slice && ft.Elem() == reflect.TypeFor[Listener]():
				visit(key+"[]", ft.Elem())
			case ft.Kind() == reflect.Slice && ft.Elem() == reflect.TypeFor[NamedCluster]():
				keys = append(keys, key+"[].name")
			default:
				keys = append(keys, key)
			}
		}
	}
	visit("", reflect.TypeFor[Config]())
	return keys
}

func isScalar(t reflect.Type) bool { return scalarOf(reflect.New(t).Interface()) != nil }
