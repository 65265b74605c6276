// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package loadtest

import (
	"context"

	"tiergate/loadtest/gate"
)

// BinaryFlag is the flag of commands that start tiergate.
type BinaryFlag struct {
	Tiergate string `help:"The tiergate binary. By default, it is looked for beside this program, then built from the repository in the working directory, then looked for in PATH." placeholder:"FILE" type:"existingfile"`
}

// binary returns the program, built in folder if it is not given.
func (f BinaryFlag) binary(ctx context.Context, folder string) (string, error) {
	if f.Tiergate != "" {
		return f.Tiergate, nil
	}
	return gate.Binary(ctx, folder)
}
