// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package program

import (
	"fmt"
	"reflect"
	"time"

	"github.com/alecthomas/kong"

	"tiergate/internal/input/parse"
)

// flagTypes makes flags take durations in the forms that files do.
func flagTypes() kong.Option {
	return kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(func(ctx *kong.DecodeContext, target reflect.Value) error {
		var text string
		if err := ctx.Scan.PopValueInto("duration", &text); err != nil {
			return err
		}
		d, err := parse.Duration(text)
		if err != nil {
			return fmt.Errorf("invalid duration %q: %w", text, parse.Explain(err, "a value with a unit, e.g. 500ms, 10s or 5m"))
		}
		target.SetInt(int64(d))
		return nil
	}))
}
