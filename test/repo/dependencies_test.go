// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package repo

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"tiergate/test/kit/stand"
)

var update = flag.Bool("update", false, "write DEPENDENCIES.md")

const dependenciesPage = "DEPENDENCIES.md"

// released are the binaries of `make dist`, and platforms what it builds them for.
func released() []string  { return []string{"tiergate", "tiergate-loadtest"} }
func platforms() []string { return []string{"linux/amd64", "linux/arm64", "darwin/arm64"} }

// allowedLicences are those that a static binary under Apache-2.0 may be distributed with.
// MPL-2.0 is among them because it covers only its own files, which are linked unchanged;
// DEPENDENCIES.md says where their source is.
func allowedLicences() []string {
	return []string{"Apache-2.0", "BSD-2-Clause", "BSD-3-Clause", "ISC", "MIT", "MPL-2.0"}
}

// licencesIn returns the SPDX identifiers of the licences whose text is in a file. One
// file may have several.
func licencesIn(text string) []string {
	text = strings.Join(strings.Fields(strings.ReplaceAll(text, "*", " ")), " ")
	bsd := strings.Count(text, "Redistribution and use in source and binary forms")
	noEndorsement := len(regexp.MustCompile(`(?i)to endorse or promote products`).FindAllString(text, -1))
	var found []string
	for id, is := range map[string]bool{
		"Apache-2.0":   strings.Contains(text, "Apache License Version 2.0, January 2004"),
		"BSD-2-Clause": bsd > noEndorsement,
		"BSD-3-Clause": bsd > 0 && noEndorsement > 0,
		"ISC":          strings.Contains(text, "Permission to use, copy, modify, and/or distribute this software"),
		"MIT":          strings.Contains(text, "Permission is hereby granted, free of charge, to any person obtaining a copy"),
		"MPL-2.0":      strings.Contains(text, "Mozilla Public License, version 2.0"),
		// Not allowed, but named when they are found.
		"GPL, LGPL or AGPL": strings.Contains(text, "GNU GENERAL PUBLIC LICENSE") || strings.Contains(text, "GNU LESSER GENERAL PUBLIC LICENSE") || strings.Contains(text, "GNU AFFERO GENERAL PUBLIC LICENSE"),
	} {
		if is {
			found = append(found, id)
		}
	}
	slices.Sort(found)
	return found
}

// licencesOf returns the licences of the files named LICENSE or COPYING in the folders of a
// module's packages, and in those above them up to the module's.
func licencesOf(root string, folders []string) ([]string, error) {
	looked := map[string]bool{}
	found := map[string]bool{}
	for _, folder := range folders {
		for ; !looked[folder] && strings.HasPrefix(folder, root); folder = filepath.Dir(folder) {
			looked[folder] = true
			entries, err := os.ReadDir(folder)
			if err != nil {
				return nil, err
			}
			for _, entry := range entries {
				name := strings.TrimSuffix(strings.TrimSuffix(strings.ToUpper(entry.Name()), ".TXT"), ".MD")
				if entry.IsDir() || name != "LICENSE" && name != "LICENCE" && name != "COPYING" {
					continue
				}
				text, err := os.ReadFile(filepath.Join(folder, entry.Name()))
				if err != nil {
					return nil, err
				}
				ids := licencesIn(string(text))
				if len(ids) == 0 {
					return nil, fmt.Errorf("%s: unknown licence", filepath.Join(folder, entry.Name()))
				}
				for _, id := range ids {
					found[id] = true
				}
			}
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("%s: no file LICENSE or COPYING", root)
	}
	return slices.Sorted(maps.Keys(found)), nil
}

// linkedModule is a module of which a released binary has packages.
type linkedModule struct {
	path, version, dir string
	folders            []string
	binaries           map[string]bool
	systems            map[string]bool
}

// linkedModules asks the go command which modules the released binaries are made of.
func linkedModules(t *testing.T) []*linkedModule {
	t.Helper()
	type pkg struct {
		Dir    string
		Module *struct{ Path, Version, Dir string }
	}
	modules := map[string]*linkedModule{}
	for _, binary := range released() {
		for _, platform := range platforms() {
			system, arch, _ := strings.Cut(platform, "/")
			cmd := exec.Command("go", "list", "-deps", "-json=Dir,Module", "./cmd/"+binary)
			cmd.Env = append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0")
			cmd.Stderr = os.Stderr
			out, err := cmd.Output()
			if err != nil {
				t.Fatalf("%v: %v", cmd, err)
			}
			var all []pkg
			for d := json.NewDecoder(strings.NewReader(string(out))); ; {
				var p pkg
				if err := d.Decode(&p); errors.Is(err, io.EOF) {
					break
				} else if err != nil {
					t.Fatal(err)
				}
				if p.Module != nil {
					all = append(all, p)
				}
			}
			for _, p := range all {
				m := modules[p.Module.Path]
				if m == nil {
					m = &linkedModule{
						path: p.Module.Path, version: p.Module.Version, dir: p.Module.Dir,
						binaries: map[string]bool{}, systems: map[string]bool{},
					}
					modules[m.path] = m
				}
				m.binaries[binary], m.systems[system] = true, true
				m.folders = append(m.folders, p.Dir)
			}
		}
	}
	delete(modules, module)
	return slices.SortedFunc(maps.Values(modules), func(a, b *linkedModule) int { return cmp.Compare(a.path, b.path) })
}

// where says which binaries a module is linked into.
func (m *linkedModule) where() string {
	where := "both"
	switch {
	case !m.binaries["tiergate-loadtest"]:
		where = "tiergate"
	case !m.binaries["tiergate"]:
		where = "tiergate-loadtest"
	}
	if len(m.systems) == 1 {
		where += ", " + slices.Sorted(maps.Keys(m.systems))[0] + " only"
	}
	return where
}

// The page argues for each module that go.mod requires, and all linked licences are allowed ones.
// The reasons, and the text around the table, are the page's own.
func TestDependencies(t *testing.T) {
	stand.Tier(t, stand.CI)
	got, err := os.ReadFile(dependenciesPage)
	if err != nil {
		t.Fatal(err)
	}
	const head, further = "| module | version | licence | linked into | why |\n|---|---|---|---|---|\n", "further modules"
	before, rest, found := strings.Cut(string(got), head)
	if !found {
		t.Fatalf("%s has no table that begins with\n%s", dependenciesPage, head)
	}
	table, after, _ := strings.Cut(rest, "\n\n")
	why := map[string]string{}
	for _, cells := range tableRows(table) {
		why[cells[0]] = cells[len(cells)-1]
	}
	var page strings.Builder
	page.WriteString(before + head)
	row := func(name, version string, licences []string, where string) {
		if why[name] == "" {
			t.Errorf("%s: no reason for %s: write it into the last column", dependenciesPage, name)
		}
		fmt.Fprintf(&page, "| %s | %s | %s | %s | %s |\n", name, version, strings.Join(licences, ", "), where, why[name])
	}
	required := requiredModules(t)
	var indirect []string // the licences of modules that only other modules import
	for _, m := range linkedModules(t) {
		licences, err := licencesOf(m.dir, m.folders)
		if err != nil {
			t.Errorf("%s %s: %v", m.path, m.version, err)
		}
		checkLicences(t, m.path, licences)
		// The page says where the source of a module under MPL-2.0 is.
		if required[m.path] == "" && !slices.Contains(licences, "MPL-2.0") {
			indirect = append(indirect, licences...)
			continue
		}
		delete(required, m.path)
		row(m.path, m.version, licences, m.where())
	}
	slices.Sort(indirect)
	row(further, "see go.mod", slices.Compact(indirect), "either")
	version, licences := uPlot(t)
	checkLicences(t, "uPlot", licences)
	row("uPlot (JavaScript)", version, licences, "tiergate-loadtest")
	row("the Go standard library and runtime", "that of the compiler", []string{"BSD-3-Clause"}, "both")
	for _, name := range slices.Sorted(maps.Keys(required)) {
		row(name, required[name], []string{"not checked"}, "tests only")
	}
	page.WriteString("\n" + after)

	if *update {
		if err := os.WriteFile(dependenciesPage, []byte(page.String()), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if string(got) != page.String() {
		t.Errorf("%s is\n%s\nwant (go test ./test/repo -run TestDependencies -update writes it)\n%s", dependenciesPage, got, page.String())
	}
}

func checkLicences(t *testing.T, name string, licences []string) {
	t.Helper()
	for _, id := range licences {
		if !slices.Contains(allowedLicences(), id) {
			t.Errorf("%s: licence %s is not one of %s", name, id, strings.Join(allowedLicences(), ", "))
		}
	}
}

// requiredModules returns the versions of the modules that go.mod requires directly, by their paths.
func requiredModules(t *testing.T) map[string]string {
	t.Helper()
	text, err := os.ReadFile("go.mod")
	if err != nil {
		t.Fatal(err)
	}
	required := map[string]string{}
	direct := regexp.MustCompile(`(?m)^\t(\S+) (v\S+)$`) // indirect ones have a comment after the version
	for _, found := range direct.FindAllStringSubmatch(string(text), -1) {
		required[found[1]] = found[2]
	}
	return required
}

// What runs at a user's has no test framework in it, and tiergate no simulated broker and
// nothing of the load test.
func TestReleasedBinariesLinkNoTestCode(t *testing.T) {
	stand.Tier(t, stand.CI)
	for binary, without := range map[string][]string{
		"tiergate": {
			"testing", "github.com/twmb/franz-go/pkg/kfake",
			module + "/loadtest", module + "/test",
		},
		"tiergate-loadtest": {"testing", module + "/test"},
	} {
		out, err := exec.Command("go", "list", "-deps", "./cmd/"+binary).Output()
		if err != nil {
			t.Fatalf("go list -deps ./cmd/%s: %v", binary, err)
		}
		linked := strings.Fields(string(out))
		if !slices.Contains(linked, module+"/cmd/"+binary) {
			t.Fatalf("go list -deps ./cmd/%s lists %d packages without its own", binary, len(linked))
		}
		for _, name := range linked {
			if below(name, without) {
				t.Errorf("cmd/%s links %s", binary, name)
			}
		}
	}
}

// uPlot returns the version and the licence of the plots' library, which is embedded.
func uPlot(t *testing.T) (version string, licences []string) {
	t.Helper()
	text, err := os.ReadFile("loadtest/report/uplot/uPlot.iife.min.js")
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`uPlot \((v[0-9.]+)\)`).FindSubmatch(text[:min(len(text), 200)])
	if found == nil {
		t.Fatal("uPlot.iife.min.js: no version in its first line")
	}
	licences, err = licencesOf("loadtest/report/uplot", []string{"loadtest/report/uplot"})
	if err != nil {
		t.Error(err)
	}
	return string(found[1]), licences
}

// The classification itself: a text that it takes for another licence would let it in.
func TestLicencesIn(t *testing.T) {
	const bsd2 = "Redistribution and use in source and binary forms, with or without modification, are permitted"
	const bsd3 = bsd2 + " ... Neither the name of X nor the names of its contributors may be used to endorse or\n * promote products derived from this software"
	for _, c := range []struct{ text, want string }{
		{"Apache License\n   Version 2.0, January 2004", "[Apache-2.0]"},
		{bsd2, "[BSD-2-Clause]"},
		{bsd3, "[BSD-3-Clause]"},
		{bsd3 + "\n" + bsd2, "[BSD-2-Clause BSD-3-Clause]"},
		{"Permission is hereby granted, free of charge, to any person obtaining\na copy", "[MIT]"},
		{"GNU LESSER GENERAL PUBLIC LICENSE", "[GPL, LGPL or AGPL]"},
		{"Business Source License 1.1", "[]"},
	} {
		if got := fmt.Sprint(licencesIn(c.text)); got != c.want {
			t.Errorf("%q: %s, want %s", c.text, got, c.want)
		}
	}
}

// architectureTable returns the cells of the rows of the first table below a heading of
// ARCHITECTURE.md.
func architectureTable(t *testing.T, heading string) [][]string {
	t.Helper()
	text, err := os.ReadFile("ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, ok := strings.Cut(string(text), "\n## "+heading+"\n")
	if !ok {
		t.Fatalf("ARCHITECTURE.md has no heading %q", heading)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	rows := tableRows(section)
	if len(rows) < 3 {
		t.Fatalf("ARCHITECTURE.md: no table under %q", heading)
	}
	return rows[2:] // below the heads and the line under them
}

// tableRows returns the cells of the lines of a text that are rows of a table.
func tableRows(text string) [][]string {
	var rows [][]string
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if !strings.HasPrefix(line, "|") {
			continue
		}
		cells := strings.Split(strings.Trim(line, "|"), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		rows = append(rows, cells)
	}
	return rows
}

// Every package with product code has a row in ARCHITECTURE.md, or a package above it has.
func TestArchitecturePackages(t *testing.T) {
	var listed []string
	codeSpan := regexp.MustCompile("`[^`]*`")
	for _, row := range architectureTable(t, "Folders") {
		for _, name := range codeSpan.FindAllString(row[0], -1) {
			folder := strings.Trim(name, "`")
			if _, err := os.Stat(folder); err != nil {
				t.Errorf("ARCHITECTURE.md, Folders: %v", err)
			}
			listed = append(listed, folder)
		}
	}
	goFiles(t, func(file string) {
		if folder := path.Dir(file); !strings.HasSuffix(file, "_test.go") && !below(folder, listed) {
			t.Errorf("ARCHITECTURE.md, Folders: no row for %s", folder)
		}
	})
}
