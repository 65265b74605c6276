// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package repo

import (
	"bytes"
	"cmp"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"tiergate/test/kit/stand"
)

// The type checker finds in seconds what a cross build finds by compiling all dependencies twice more.
func TestTypesOnOtherPlatforms(t *testing.T) {
	stand.Tier(t, stand.CI)
	makefile, err := os.ReadFile("Makefile")
	stand.Must(t, err)
	platforms := regexp.MustCompile(`(?m)^PLATFORMS := (.+)`).FindSubmatch(makefile)
	if platforms == nil {
		t.Fatal("the Makefile has no PLATFORMS")
	}
	for platform := range strings.FieldsSeq(string(platforms[1])) {
		t.Run(platform, func(t *testing.T) { checkTypes(t, platform) })
	}
}

// listedPackage is what `go list -json` prints.
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	DepOnly         bool
}

// importer finds the imports of one package among those that are checked already.
type importer struct {
	checked  map[string]*types.Package
	vendored map[string]string
}

func (i importer) Import(path string) (*types.Package, error) {
	return i.checked[cmp.Or(i.vendored[path], path)], nil
}

func checkTypes(t *testing.T, platform string) {
	goos, goarch, _ := strings.Cut(platform, "/")
	list := exec.Command("go", "list", "-deps", "-pgo=off", "-json=ImportPath,Dir,GoFiles,ImportMap,DepOnly", "./...")
	list.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	list.Stderr = t.Output()
	output, err := list.Output()
	stand.Must(t, err)

	positions := token.NewFileSet()
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	// Each package follows its dependencies.
	for packages := json.NewDecoder(bytes.NewReader(output)); packages.More(); {
		var p listedPackage
		stand.Must(t, packages.Decode(&p))
		if p.ImportPath == "unsafe" {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			stand.Must(t, err)
			files = append(files, file)
		}
		config := types.Config{
			Importer: importer{checked, p.ImportMap}, Sizes: types.SizesFor("gc", goarch), IgnoreFuncBodies: p.DepOnly,
		}
		checked[p.ImportPath], err = config.Check(p.ImportPath, positions, files, nil)
		stand.Must(t, err)
	}
	if checked[module+"/cmd/tiergate"] == nil {
		t.Error("the binary was not checked")
	}
}
