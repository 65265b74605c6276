// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"os"

	"tiergate/loadtest/rig/gate"
)

// BinaryFlag is the flag of commands that start tiergate.
type BinaryFlag struct {
	Tiergate string `help:"The tiergate binary. By default, it is looked for beside this program, then built from the repository in the working directory, then looked for in PATH." placeholder:"FILE" type:"existingfile"`
}

// binary returns the path of tiergate. If the flag is not set, gate.Binary finds one, or builds it in the directory
// folder.
func (f BinaryFlag) binary(ctx context.Context, folder string) (string, error) {
	if f.Tiergate != "" {
		return f.Tiergate, nil
	}
	return gate.Binary(ctx, folder)
}

// withBinary calls use with the path of tiergate. If tiergate has to be built, the build is removed afterwards.
func (f BinaryFlag) withBinary(ctx context.Context, use func(binary string) error) error {
	folder, err := os.MkdirTemp("", "tiergate-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(folder)
	binary, err := f.binary(ctx, folder)
	if err != nil {
		return err
	}
	return use(binary)
}
