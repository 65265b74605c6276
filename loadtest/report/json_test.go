// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"bytes"
	"compress/zlib"
	"encoding/base64"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var compressedHistogram = regexp.MustCompile(`HISTF[A-Za-z0-9+/=]+`)

// inflated replaces the histograms of a text by their content, since releases of Go compress differently.
func inflated(t *testing.T, text string) string {
	t.Helper()
	return compressedHistogram.ReplaceAllStringFunc(text, func(histogram string) string {
		const head = 8 // cookie and length
		packed, err := base64.StdEncoding.DecodeString(histogram)
		if err != nil {
			t.Fatal(err)
		}
		r, err := zlib.NewReader(bytes.NewReader(packed[head:]))
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		return string(content)
	})
}

// Other programs read the JSON form, so it must not change by accident.
func TestJSON(t *testing.T) {
	var first, second bytes.Buffer
	if err := WriteJSON(&first, handmade()); err != nil {
		t.Fatal(err)
	}
	golden(t, "handmade.json", first.String())
	read, err := ReadJSON(bytes.NewReader(first.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	if err := WriteJSON(&second, read); err != nil {
		t.Fatal(err)
	}
	equal(t, "written, read and written", second.String(), first.String())
	equal(t, "text of what was read", Text(read), Text(handmade()))
}

func TestReadJSONOfOthers(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		r, err := ReadJSON(strings.NewReader(text))
		got := ""
		if err != nil {
			got = err.Error()
		} else {
			got = r.Scenario.Name
		}
		equal(t, text, got, want)
	}
	f(`{"format": 1, "scenario": {"name": "x"}, "new_field": [1]}`, "x")
	f(`{"format": 2}`, "read run: unsupported format 2: want 1 to 1")
	f(`{"scenario": {"name": "x"}}`, "read run: unsupported format 0: want 1 to 1")
	f(`{"format": 1`, "read run: unexpected EOF")
}

func TestFiles(t *testing.T) {
	name := filepath.Join(t.TempDir(), "run.json")
	write := func(r *Run) error {
		return WriteFile(name, func(w io.Writer) error { return WriteJSON(w, r) })
	}
	if err := write(handmade()); err != nil {
		t.Fatal(err)
	}
	broken := errors.New("disk on fire")
	err := WriteFile(name, func(w io.Writer) error {
		_, _ = io.WriteString(w, "half")
		return broken
	})
	if !errors.Is(err, broken) {
		t.Errorf("%v, want %v", err, broken)
	}
	r, err := ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "read", Text(r), Text(handmade()))
	entries, err := os.ReadDir(filepath.Dir(name))
	if err != nil || len(entries) != 1 {
		t.Errorf("%v, %v, want the one file", entries, err)
	}
	if _, err := ReadFile(name + ".none"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%v, want that there is no such file", err)
	}
}
