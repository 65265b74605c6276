// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Command typecheck checks the types of the module in the working directory for other platforms:
//
//	typecheck GOOS/GOARCH...
//
// It reads all packages from source, and of dependencies only the declarations. go build and go vet
// compile every dependency for each platform, which takes minutes. The variable GO names another go command.
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: typecheck GOOS/GOARCH...")
		os.Exit(2)
	}
	for _, platform := range os.Args[1:] {
		checked, err := check(".", platform)
		if err != nil {
			fmt.Fprintf(os.Stderr, "%s: %v\n", platform, err)
			os.Exit(1)
		}
		fmt.Fprintf(os.Stdout, "%s: the types of %d packages are right\n", platform, checked)
	}
}

// listed is a package of go list -json.
type listed struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	DepOnly         bool
}

// importer returns packages that are already checked, by the paths that one package has for them.
type importer struct {
	checked map[string]*types.Package
	paths   map[string]string
}

func (i importer) Import(path string) (*types.Package, error) {
	if p := i.checked[cmp.Or(i.paths[path], path)]; p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("go list has not listed %s", path)
}

// check returns how many packages of the module it has checked.
func check(dir, platform string) (own int, err error) {
	goos, goarch, _ := strings.Cut(platform, "/")
	cmd := exec.Command(cmp.Or(os.Getenv("GO"), "go"), "list", "-pgo=off", "-buildvcs=false", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,DepOnly", "./...")
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	cmd.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	out, err := cmd.Output()
	if err != nil {
		return 0, fmt.Errorf("go list: %w", err)
	}
	files, checked := token.NewFileSet(), map[string]*types.Package{"unsafe": types.Unsafe}
	var faults []error
	for list := json.NewDecoder(bytes.NewReader(out)); list.More(); { // dependencies are first
		var p listed
		if err := list.Decode(&p); err != nil {
			return 0, fmt.Errorf("go list: %w", err)
		}
		if checked[p.ImportPath] != nil {
			continue
		}
		var parsed []*ast.File
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				return 0, err
			}
			parsed = append(parsed, file)
		}
		config := types.Config{
			Importer: importer{checked, p.ImportMap}, Sizes: types.SizesFor("gc", goarch), IgnoreFuncBodies: p.DepOnly,
			Error: func(err error) { faults = append(faults, err) },
		}
		checked[p.ImportPath], _ = config.Check(p.ImportPath, files, parsed, nil) // Error has got it
		if !p.DepOnly {
			own++
		}
	}
	return own, errors.Join(faults...)
}
