// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package strictyaml

import (
	"errors"
	"math"
	"reflect"
	"strconv"
	"strings"

	"tiergate/internal/input/parse"
)

// Scalar is how a value is read from one piece of text.
type Scalar struct {
	// Parse sets the value. Its error follows `invalid <Kind> "<text>": `.
	Parse func(text string) error
	// Kind is the word for such a value, such as duration.
	Kind string
	// Want is the accepted form, as it follows "want ".
	Want string
	// Commas says that a comma separates such values, since none contains one.
	Commas bool
}

// UnquotableError is the error of a text that a fault must not quote, because it can be a secret.
type UnquotableError string

func (e UnquotableError) Error() string { return string(e) }

// Basic returns the Scalar of a pointer to text, a boolean or a number; nil for other kinds.
func Basic(target any) *Scalar {
	v := reflect.ValueOf(target).Elem()
	of := func(want string, set func(text string) error) *Scalar {
		return &Scalar{Kind: "value", Want: want, Parse: func(text string) error { return parse.Explain(set(text), want) }}
	}
	switch {
	case v.Kind() == reflect.String:
		return of("text", func(text string) error {
			v.SetString(text)
			return nil
		})
	case v.Kind() == reflect.Bool:
		return of("true or false", func(text string) error {
			b, err := parse.Bool(text)
			v.SetBool(b)
			return err
		})
	case v.CanInt():
		return of("a whole number", func(text string) error {
			n, err := parse.Int(text, v.Type().Bits())
			v.SetInt(n)
			return err
		})
	case v.CanFloat():
		return of("a number", func(text string) error {
			f, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
			if err != nil || math.IsNaN(f) {
				return parse.ErrForm
			}
			v.SetFloat(f)
			return nil
		})
	}
	return nil
}

// scalarOf returns nil for a list or a mapping.
func (d *Decoder) scalarOf(target any) *Scalar {
	if s := d.schema.Scalar(target); s != nil {
		return s
	}
	return Basic(target)
}

// set parses a text whose variables are replaced.
func (d *Decoder) set(path, text string, into *Scalar) {
	d.Texts[path] = text
	if d.schema.Synonym != nil {
		text = d.schema.Synonym(path, text)
	}
	err := into.Parse(text)
	if err == nil {
		return
	}
	_, unquotable := errors.AsType[UnquotableError](err)
	switch e, expanded := d.expanded[path]; {
	case unquotable:
		d.Fault(path, "invalid %s: %v", into.Kind, err)
	case expanded: // err may quote any part of the text
		delete(d.expanded, path)
		d.Fault(path, "invalid %s%s (the values of variables are not shown): want %s", into.Kind, d.shown(path, e.spelling), into.Want)
	default:
		d.Fault(path, "invalid %s%s: %v", into.Kind, d.shown(path, text), err)
	}
}

// shown is a value as a fault quotes it, with a space in front. It is empty for keys that
// somebody may have pasted a password into.
func (d *Decoder) shown(path, text string) string {
	if d.schema.Secret != nil && d.schema.Secret(path) {
		return ""
	}
	return " " + strconv.Quote(text)
}
