// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package repo tests the repository rather than the product: the commands and transcripts in the
// manual, the licences, and the rules of style that no linter has. `make lint` runs these tests, and
// `make test` the quick ones.
package repo

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "tiergate"

// need skips a test if a program is missing, so that `go test ./...` passes with Go alone. Under make, the test fails.
func need(t *testing.T, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil && os.Getenv("MAKELEVEL") == "" {
			t.Skipf("%v: install it, and run `make lint`", err)
		}
	}
}

// TestMain makes all paths relative to the root of the module.
func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil {
		panic(err)
	}
	m.Run()
}

// below is true when name is one of roots or a package below one. A root that ends
// in a slash stands for what is below it only.
func below(name string, roots []string) bool {
	return slices.ContainsFunc(roots, func(root string) bool {
		return name == root || strings.HasPrefix(name, strings.TrimSuffix(root, "/")+"/")
	})
}

// goFiles calls visit with the slash-separated path of every Go file of the module,
// whatever its build constraints are: `go list` would see one platform only.
func goFiles(t *testing.T, visit func(file string)) {
	t.Helper()
	seen := 0
	err := filepath.WalkDir(".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		base := entry.Name()
		if entry.IsDir() && name != "." && (strings.HasPrefix(base, ".") || strings.HasPrefix(base, "_") || base == "testdata") {
			return filepath.SkipDir
		}
		if _, err := os.Stat(filepath.Join(name, "go.mod")); entry.IsDir() && name != "." && err == nil {
			return filepath.SkipDir // a module of its own
		}
		if !entry.IsDir() && strings.HasSuffix(base, ".go") {
			seen++
			visit(filepath.ToSlash(name))
		}
		return nil
	})
	if err != nil || seen < 20 {
		t.Fatalf("%d Go files seen, %v: this test runs in the root of the module", seen, err)
	}
}

// The rule "cores" in .golangci.yml keeps sockets and clocks out of the same packages.
func TestCoresStartNoGoroutine(t *testing.T) {
	cores := []string{"codec", "rewrite", "cache/tiered", "cmd/tiergate/broker/recovery"}
	for _, core := range cores {
		if _, err := os.Stat(core); err != nil {
			t.Error(err)
		}
	}

	goFiles(t, func(file string) {
		if !below(file, cores) || strings.HasSuffix(file, "_test.go") {
			return
		}
		files, parsed := parse(t, file)
		for n := range ast.Preorder(parsed) {
			if _, ok := n.(*ast.GoStmt); ok {
				t.Errorf("%s starts a goroutine: a core has none", files.Position(n.Pos()))
			}
		}
	})
}

func parse(t *testing.T, file string) (*token.FileSet, *ast.File) {
	t.Helper()
	files := token.NewFileSet()
	parsed, err := parser.ParseFile(files, file, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return files, parsed
}

func TestEveryGoFileHasTheLicenceHeader(t *testing.T) {
	want := []byte("// SPDX-FileCopyrightText: the tiergate authors\n// SPDX-License-Identifier: Apache-2.0\n")
	goFiles(t, func(file string) {
		got, err := os.ReadFile(file)
		if err != nil {
			t.Errorf("%v", err)
			return
		}
		if !bytes.HasPrefix(got, want) {
			t.Errorf("%s begins with %s, want\n%s", file, fmt.Sprintf("%q", got[:min(len(got), len(want))]), want)
		}
	})
}
