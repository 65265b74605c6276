// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package strictyaml

import (
	"reflect"
	"strings"

	"github.com/agnivade/levenshtein"
)

// Field is a key of a mapping, and the field that it fills.
type Field struct {
	Key   string
	Index []int
}

// FieldsOf returns the keys of a mapping: the tagged fields, and those of embedded types.
func FieldsOf(t reflect.Type) []Field {
	var fields []Field
	for _, f := range reflect.VisibleFields(t) {
		if key := f.Tag.Get("yaml"); key != "" {
			fields = append(fields, Field{key, f.Index})
		}
	}
	return fields
}

// Names are the keys of fields.
func Names(fields []Field) []string {
	names := make([]string, len(fields))
	for i, f := range fields {
		names[i] = f.Key
	}
	return names
}

// Join is the path of a key below path.
func Join(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}

// Nearest returns the known key that text most likely stands for, or "".
func Nearest(text string, known []string) string {
	best, least := "", max(len(text)/3, 1)+1
	for _, k := range known {
		if len(text) > 2*len(k)+1 {
			continue // too far, and a long text would take long
		}
		if n := levenshtein.ComputeDistance(strings.ToLower(text), k); n < least {
			best, least = k, n
		}
	}
	return best
}
