// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"fmt"
	"strings"
)

// ParseName sets *into to the value in known that fmt prints as text. known must have at least two values. Options
// use ParseName for their UnmarshalText. The error lists the valid names: "want a, b or c".
func ParseName[T any](into *T, text []byte, known ...T) error {
	names := make([]string, len(known))
	for i, k := range known {
		if names[i] = fmt.Sprint(k); names[i] == string(text) {
			*into = k
			return nil
		}
	}
	last := len(names) - 1
	return fmt.Errorf("want %s or %s", strings.Join(names[:last], ", "), names[last])
}
