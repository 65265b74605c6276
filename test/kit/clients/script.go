// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clients

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Script returns the command that runs a source file with the client's library, in place of the client's own program.
// The file ends in .java, .py, .go, .mjs or .sh, as fits the client. A file in Go is compiled into its own directory,
// and a file in JavaScript gets a link to the packages there.
func (c Client) Script(ctx context.Context, file string) (*exec.Cmd, error) {
	if binary, ok := strings.CutSuffix(file, ".go"); ok {
		sources, err := source()
		if err != nil {
			return nil, err
		}
		return exec.CommandContext(ctx, binary), run(ctx, filepath.Join(sources, "go"), "Go", "go", "build", "-o", binary, file)
	}
	p, err := c.install(ctx, c.Version)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", c.Name, c.Version, err)
	}
	// The last argument of these programs is their class or script.
	if strings.HasSuffix(file, ".mjs") {
		const packages = "node_modules" // An import ignores NODE_PATH.
		installed := filepath.Join(filepath.Dir(p.args[len(p.args)-1]), packages)
		if err := os.Symlink(installed, filepath.Join(filepath.Dir(file), packages)); err != nil {
			return nil, err
		}
	}
	args := slices.Concat(p.args[:len(p.args)-1], []string{file})
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = append(os.Environ(), p.env...)
	return cmd, nil
}
