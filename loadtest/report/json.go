// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"
)

// WriteJSON writes a run. Format is set to the current one.
func WriteJSON(w io.Writer, r *Run) error {
	written := *r
	written.Format = Format
	text, err := json.MarshalIndent(&written, "", " ")
	if err != nil {
		return fmt.Errorf("write run: %w", err)
	}
	if _, err = w.Write(append(text, '\n')); err != nil {
		return fmt.Errorf("write run: %w", err)
	}
	return nil
}

// ReadJSON reads a run of WriteJSON. Unknown fields are skipped.
func ReadJSON(from io.Reader) (*Run, error) {
	var r Run
	if err := json.NewDecoder(from).Decode(&r); err != nil {
		return nil, fmt.Errorf("read run: %w", err)
	}
	if r.Format < 1 || r.Format > Format {
		return nil, fmt.Errorf("read run: unsupported format %d: want 1 to %d", r.Format, Format)
	}
	return &r, nil
}

// ReadFile reads the run in a file.
func ReadFile(name string) (*Run, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	r, err := ReadJSON(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return r, nil
}

// WriteFile writes a file with write. It replaces an existing file when the new one is complete,
// so that an interruption leaves the old one.
func WriteFile(name string, write func(io.Writer) error) error {
	f, err := renameio.NewPendingFile(name, renameio.WithTempDir(filepath.Dir(name)), renameio.WithStaticPermissions(0o644))
	if err != nil {
		return err
	}
	defer func() { _ = f.Cleanup() }()
	if err := write(f); err != nil {
		return err
	}
	return f.CloseAtomicallyReplace()
}
