// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"tiergate/internal/input/parse"
	"tiergate/internal/input/strictyaml"
	"tiergate/internal/input/textfile"
	"tiergate/loadtest/report"
)

// Error lists the faults of one scenario file, sorted by position. It has at least one.
type Error = strictyaml.Error

// decoder extends the YAML decoder with the struct tags of Scenario.
type decoder struct{ *strictyaml.Decoder }

// Parse parses a scenario. If the scenario is invalid, it returns an *Error with all faults. file is the name that
// appears in them.
func Parse(file string, source []byte) (*Scenario, error) {
	d := &decoder{}
	d.Decoder = strictyaml.NewDecoder(file, strictyaml.Schema{
		Empty: "the keys name, targets and phases", Scalar: scalarOf, Custom: d.targetConfig, Defaults: setDefaults, Check: d.block,
	})
	s := &Scenario{}
	if d.Decode(source, s) {
		s.Text = d.Source()
		delete(d.Places, "") // a missing top-level key has no place
		s.fill()
		(&validator{decoder: d, scenario: s}).scenarioFaults()
	}
	if err := d.Err(); err != nil {
		return nil, err
	}
	return s, nil
}

// targetConfig reads Target.Config. Its values are passed on to tiergate as YAML, so a block is kept as text.
func (d *decoder) targetConfig(path string, n *strictyaml.Node, target any) bool {
	config, ok := target.(*map[string]string)
	if !ok || !strings.HasSuffix(path, "].config") || !strictyaml.IsMapping(n) {
		return false
	}
	*config = map[string]string{}
	for _, e := range d.Entries(path, n, strictyaml.Join) {
		var text string
		key := strictyaml.Join(path, e.Key)
		if strictyaml.IsMapping(e.Value) || strictyaml.IsList(e.Value) {
			text = d.Flow(key, e.Value)
		} else {
			d.Value(key, e.Value, &text)
		}
		(*config)[e.Key] = text
	}
	return true
}

// defaults returns a value with the defaults of its keys.
func defaults[T any]() T {
	var v T
	setDefaults(reflect.ValueOf(&v).Elem())
	return v
}

func setDefaults(block reflect.Value) {
	for _, f := range strictyaml.FieldsOf(block.Type()) {
		if text := block.Type().FieldByIndex(f.Index).Tag.Get("default"); text != "" {
			set(block.FieldByIndex(f.Index), text)
		}
	}
}

// groups returns the names that stand for several kinds in the struct tag "for".
func groups() map[string]string {
	return map[string]string{
		"producing": "produce produce-consume group-churn",
		"reading":   "produce-consume consume catch-up",
		"framed":    "frames frames-idle frames-stalled",
		"tools":     "producer-perf-test consumer-perf-test",
		"relayed":   "latency bandwidth cut-fin cut-rst half-open blackhole",
	}
}

// set stores the value of a struct tag. Tags are constants, so parsing cannot fail.
func set(into reflect.Value, text string) {
	target := into.Addr().Interface()
	_ = cmp.Or(scalarOf(target), strictyaml.Basic(target)).Parse(text)
}

// block checks the keys of a block against their tags.
func (d *decoder) block(path string, block reflect.Value) {
	for _, f := range strictyaml.FieldsOf(block.Type()) {
		if key := strictyaml.Join(path, f.Key); d.Given(key) {
			d.check(key, block.FieldByIndex(f.Index), block.Type().FieldByIndex(f.Index).Tag, block.FieldByName("Kind"))
		}
	}
	switch b := block.Addr().Interface().(type) {
	case *Cluster:
		b.Bootstrap = d.addresses(path+".bootstrap", b.Bootstrap)
		b.Dir = textfile.Resolve("", b.Dir)
	case *Target:
		b.Bootstrap = d.addresses(path+".bootstrap", b.Bootstrap)
		b.Binary = textfile.Resolve("", b.Binary)
	case *Bound:
		b.Figure = spelled(b.Figure, report.Figures()...)
		b.By = spelled(b.By, report.ByRatio, report.ByDifference, report.ByValue, report.BySpread)
	}
}

// addresses returns host:port for each address of a list.
func (d *decoder) addresses(path string, list []string) []string {
	var all []string
	for i, text := range list {
		addresses, err := parse.Brokers(text)
		if item := fmt.Sprintf("%s[%d]", path, i); err != nil && d.Given(item) {
			d.Fault(item, "invalid address %q: want host:port", text)
		}
		if err != nil {
			addresses = []string{text} // so that the list is not reported as empty
		}
		all = append(all, addresses...)
	}
	return all
}

// check checks a value against the struct tags of its key. kind is the kind of the enclosing block, if that has one.
func (d *decoder) check(path string, v reflect.Value, tag reflect.StructTag, kind reflect.Value) {
	if words := tag.Get("oneof"); words != "" {
		v.SetString(spelled(v.String(), strings.Fields(words)...))
		if err := oneOf(v.String(), strings.Fields(words)...); err != nil {
			d.Fault(path, "%v", err)
			v.SetString("")
			return
		}
	}
	if text := tag.Get("min"); text != "" {
		least := reflect.New(v.Type()).Elem()
		set(least, text)
		if v.Kind() == reflect.Float64 && v.Float() < least.Float() || v.Kind() != reflect.Float64 && v.Int() < least.Int() {
			d.Fault(path, "want at least %s", text)
		}
	}
	if kinds := tag.Get("for"); kinds != "" && kind.String() != "" {
		for group, members := range groups() {
			kinds = strings.ReplaceAll(kinds, group, members)
		}
		if !slices.Contains(strings.Fields(kinds), kind.String()) {
			d.Fault(path, "not allowed with kind: %s", kind)
		}
	}
}
