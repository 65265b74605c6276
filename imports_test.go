// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package tiergate_test holds what is true of the module as a whole: which package may
// import what, and the licence header of every file. ARCHITECTURE.md has the packages.
// These tests check the repository, not the product: "make lint" runs them.
package tiergate_test

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "tiergate"

// rule is for a folder with all folders in it, and what its product code may import: of
// ours, and of others. Every entry stands for a package and those below it. The
// standard library is free, but for cores.
type rule struct {
	folder string
	ours   []string
	others []string
	tests  []string // what its tests may import of ours besides
	core   bool     // no socket, goroutine or clock: time and answers are arguments
}

const (
	franz      = "github.com/twmb/franz-go/pkg/"
	gnet       = "github.com/panjf2000/gnet/v2"
	prometheus = "github.com/prometheus/client_golang/prometheus"
	procfs     = "github.com/prometheus/procfs"
	inner      = "cmd/tiergate/internal/"
	model      = "github.com/prometheus/client_model/go"
)

// rules returns one row for each folder. The row with the longest matching folder counts. Default
// answer to a dependency is no: a new one is argued for in docs/dependencies.md.
func rules() []rule {
	return []rule{
		{folder: "codec", others: []string{franz + "kmsg"}, core: true},
		{folder: "rewrite/pendingupload", ours: []string{"codec"}, core: true},
		{folder: "rewrite", ours: []string{"codec", "rewrite/pendingupload"}, core: true},
		{folder: "cache", ours: []string{"codec"}, others: []string{"github.com/hashicorp/golang-lru/v2"}},
		{folder: "cache/tiered", ours: []string{"codec"}, core: true},
		{
			folder: "upstream/login", ours: []string{"internal/input/parse", "internal/input/textfile", "internal/input/tlsfile", "internal/lockout"},
			others: []string{
				franz + "kgo", franz + "kmsg", franz + "kerr", franz + "sasl", "golang.org/x/oauth2", "github.com/aws/aws-sdk-go-v2/config",
				"github.com/magiconair/properties", "github.com/jcmturner/gokrb5/v8",
			},
		},
		{
			folder: "upstream", ours: []string{"cache", "codec", "upstream/login", "internal/limits", "internal/lockout", "internal/tcp"},
			others: []string{franz + "kgo", franz + "kmsg", franz + "kerr", franz + "kversion", prometheus, "golang.org/x/sync"},
		},
		{
			folder: "proxy", ours: []string{"codec", "rewrite", "internal/identity", "internal/limits", "internal/replica", "internal/tcp"},
			others: []string{prometheus, model, franz + "kerr", "github.com/pires/go-proxyproto", "golang.org/x/sys", "golang.org/x/time"},
		},
		{folder: "proxy/reactor", others: []string{gnet + "/pkg", "golang.org/x/sys"}},
		{
			folder: "upstream/monitor", ours: []string{"codec", "rewrite", "internal/upload", "internal/survey"},
			others: []string{franz + "kgo", franz + "kmsg", franz + "kerr", prometheus, "golang.org/x/sync"},
			tests:  []string{"internal/lab/sim"},
		},
		{folder: "internal/lookup", ours: []string{"codec"}, others: []string{franz + "kmsg", franz + "kerr"}}, // for all but cores
		{folder: "cmd/tiergate/internal/broker/logdir", others: []string{"golang.org/x/sys"}},
		{folder: "internal/upload", ours: []string{"codec"}, core: true},
		{folder: "internal/replica", ours: []string{"codec", "rewrite", "cache/tiered"}, others: []string{franz + "kmsg", franz + "kerr"}},
		{
			folder: "internal/survey", ours: []string{"codec", "cache/tiered"},
			others: []string{franz + "kgo", franz + "kmsg", franz + "kerr"}, tests: []string{"internal/lab/sim"},
		},
		{folder: "internal/redirect", others: []string{"github.com/google/nftables", "github.com/mdlayher/netlink", "golang.org/x/sys"}},
		{folder: "internal/lab/netns", others: []string{"golang.org/x/sys"}},
		{
			folder: "internal/lab/rebuildlab", ours: []string{"codec", "internal/lab/netns", "internal/lab/replication", "internal/lab/authority", "loadtest/kafka"},
			others: []string{franz, "golang.org/x/sync"},
		},
		{
			folder: "internal/lab/clientrecovery", ours: []string{"internal/lab/authority", "loadtest/gate", "loadtest/kafka", "loadtest/report"},
			others: []string{franz},
		},
		{folder: "internal/identity"},
		{folder: "internal/limits"},
		{folder: "internal/lockout", others: []string{franz + "kbin", franz + "kerr", franz + "kmsg", franz + "sasl"}},
		{folder: "internal/number"},
		{folder: "internal/tcp"},
		{folder: "internal/input/parse"},
		{folder: "internal/input/textfile"},
		{
			folder: "internal/input/tlsfile", ours: []string{"internal/input/textfile"},
			others: []string{"github.com/pavlo-v-chernykh/keystore-go", "software.sslmate.com/src/go-pkcs12"},
		},
		{folder: "internal/input/strictyaml", ours: []string{"internal/input/parse", "internal/input/textfile"}, others: []string{"go.yaml.in/yaml/v4"}},
		{folder: "internal/program", ours: []string{"internal/input/parse", "internal/input/strictyaml"}, others: []string{"github.com/alecthomas/kong"}},
		{folder: "config", ours: append([]string{"codec", "rewrite", "internal/identity", "internal/limits"}, input()...)},
		command("", "cmd/tiergate"),
		command("certs"),
		command("manual"),
		command("output"),
		command("status"),
		command("internal/handover"),
		command("internal/host"),
		command("internal/listeners"),
		command("internal/clusters", inner+"listeners"),
		command("internal/gateway", inner+"clusters", inner+"listeners", inner+"handover", inner+"host"),
		command("internal/terminal"),
		command("internal/bootstrap", inner+"clusters"),
		command("internal/check", inner+"bootstrap", inner+"clusters", inner+"listeners", inner+"terminal"),
		command("internal/offsets", inner+"bootstrap", inner+"check", inner+"clusters", inner+"terminal"),
		command("internal/broker/replicas", inner+"bootstrap", inner+"offsets", inner+"terminal"),
		command("internal/broker/brokerfile", inner+"clusters"),
		command("internal/broker/placement", inner+"broker/brokerfile", inner+"clusters", inner+"terminal"),
		command("internal/broker/policy", inner+"broker/brokerfile", inner+"broker/placement", inner+"terminal"),
		command("internal/broker/rebuild", inner+"broker/brokerfile", inner+"broker/placement", inner+"broker/policy", inner+"clusters", inner+"terminal"),
		command("internal/broker/prepare", inner+"broker/recovery", inner+"broker/brokerfile", inner+"broker/placement", inner+"broker/policy", inner+"clusters", inner+"terminal"),
		{folder: inner + "broker/recovery", core: true},
		command("internal/admin", inner+"gateway", inner+"check", inner+"clusters", inner+"listeners", inner+"handover", inner+"host"),
		{
			folder: "internal/e2e", ours: []string{
				"codec", "loadtest", "internal/lab/replication", "internal/lab/sim", "internal/lab/tierlog", "internal/lab/authority", "internal/testkit",
				"internal/lab/netns", "internal/lab/rebuildlab", "internal/redirect", "cmd/tiergate/internal/broker/logdir", "internal/lab/clientrecovery",
				"rewrite", // its list of addresses beside Kafka's definitions
			},
			others: []string{franz, "golang.org/x/sync", "golang.org/x/sys"},
		},
		{
			folder: "internal/e2e/prepare", ours: []string{"codec", "cache/tiered", "loadtest", "internal/lab", "internal/testkit"}, // it writes a record of the metadata topic
			others: []string{franz}, tests: []string{"upstream/login"}, // it reads the files that Kafka's image writes
		},
		{
			folder: "internal/e2e/oldbrokers", ours: []string{"codec", "cache/tiered", "upstream", "loadtest", "internal/lab/tierlog", "internal/testkit"}, // the reader beside the broker's memory
			others: []string{franz},
		},
		{folder: "cmd/loadtest", ours: []string{"cmd/internal/loadtest"}},
		{folder: "cmd/tiergate-loadtest", ours: []string{"cmd/internal/loadtest"}},
		{
			// The harness is a client of the product, as users are.
			folder: "cmd/internal/loadtest", ours: append([]string{"loadtest", "upstream/login", "internal/program", "internal/lab/clientrecovery"}, input()...),
		},
		{folder: "internal/lab/authority"},
		{folder: "internal/lab/tierlog", ours: []string{"codec"}, others: []string{franz}},
		{folder: "internal/lab/sim", ours: []string{"codec", "internal/lab/tierlog"}, others: []string{franz}},
		{folder: "internal/lab/replication", ours: []string{"codec", "loadtest/gate", "loadtest/kafka"}, others: []string{franz}},
		{
			folder: "internal/testkit", ours: []string{"codec", "internal/lab/sim", "internal/lab/tierlog", "internal/lab/authority", "internal/testkit", "loadtest/gate", "loadtest/kafka"},
			others: []string{franz},
		},
		{folder: "internal/testkit/fixture", ours: []string{"config", "internal/lab/authority"}},
		{
			folder: "loadtest", ours: append([]string{
				"codec", "upstream/login", "loadtest", "internal/lab/replication", "internal/number", "internal/lab/sim", "internal/lab/tierlog", "internal/lab/authority",
				"internal/lab/netns", "internal/lab/rebuildlab",
			}, input()...),
			others: []string{
				franz, prometheus, "golang.org/x/sync", "golang.org/x/sys", "golang.org/x/time", procfs,
				"github.com/prometheus/common", "github.com/HdrHistogram/hdrhistogram-go",
			},
		},
	}
}

// input is what reads files and flags.
func input() []string {
	return []string{"internal/input/parse", "internal/input/strictyaml", "internal/input/textfile", "internal/input/tlsfile"}
}

// command is the rule of a folder in cmd/tiergate. Of the application's packages it may import those named.
func command(folder string, application ...string) rule {
	return rule{
		folder: path.Join("cmd/tiergate", folder),
		ours: slices.Concat(application, input(), []string{
			"codec", "rewrite", "cache", "upstream", "proxy", "config", "cmd/tiergate/certs", "cmd/tiergate/output", "cmd/tiergate/status",
			"internal/identity", "internal/limits", "internal/number", "internal/program", "internal/upload", "internal/replica",
			"internal/survey", "internal/redirect", "cmd/tiergate/internal/broker/logdir", "internal/lockout",
		}),
		others: []string{
			franz + "kgo", franz + "kmsg", franz + "kerr", franz + "kversion", prometheus, model, procfs, "github.com/alecthomas/kong",
			"github.com/KimMachineGun/automemlimit", "github.com/pires/go-proxyproto", "golang.org/x/sync", "golang.org/x/sys", "golang.org/x/term",
		},
		tests: []string{"cmd/tiergate", "internal/lab/sim", "internal/testkit", "loadtest/gate", "loadtest/kafka"},
	}
}

// notInCores is what a core has no use for.
func notInCores() []string {
	return []string{"context", "log", "math/rand", "net", "os", "runtime", "sync", "syscall", "time"}
}

// below is true when name is one of roots or a package below one. A root that ends
// in a slash stands for what is below it only.
func below(name string, roots []string) bool {
	return slices.ContainsFunc(roots, func(root string) bool {
		return name == root || strings.HasPrefix(name, strings.TrimSuffix(root, "/")+"/")
	})
}

// ruleOf returns the rule of a folder.
func ruleOf(folder string) (rule, bool) {
	var found rule
	for _, r := range rules() {
		if below(folder, []string{r.folder}) && len(r.folder) > len(found.folder) {
			found = r
		}
	}
	return found, found.folder != ""
}

// may says whether a file of folder may import name; why not, if not.
func may(folder, name string, test bool) (why string) {
	r, ok := ruleOf(folder)
	switch own, ours := strings.CutPrefix(name, module+"/"); {
	case !ok:
		return "its folder has no rule in imports_test.go"
	case below(name, []string{gnet}) && r.folder != "proxy/reactor":
		return "gnet is imported by proxy/reactor only"
	case ours && (below(own, r.ours) || below(own, []string{folder})):
		return "" // also: a test of package x_test imports x, and packages those below them
	case ours && own == "internal/lookup" && !r.core:
		return ""
	case ours && test && (own == "internal/lab/tierlog" || own == "internal/lab/authority" || below(own, r.tests)):
		return ""
	case ours:
		return "the package imports of ours " + only(r.ours)
	case strings.Contains(strings.Split(name, "/")[0], "."):
		if test || below(name, r.others) {
			return ""
		}
		return "the package imports of others " + only(r.others)
	case r.core && !test && below(name, notInCores()):
		return "a core has no socket, goroutine or clock"
	}
	return ""
}

func only(names []string) string {
	if len(names) == 0 {
		return "nothing"
	}
	return "only " + strings.Join(names, ", ")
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

func TestImports(t *testing.T) {
	goFiles(t, func(file string) {
		folder, test := path.Dir(file), strings.HasSuffix(file, "_test.go")
		if folder == "." {
			return // this file
		}
		for name, at := range importsOf(t, file) {
			if why := may(folder, name, test); why != "" {
				t.Errorf("%s imports %s: %s", at, name, why)
			}
		}
		if r, _ := ruleOf(folder); r.core && !test {
			files, parsed := parse(t, file)
			ast.Inspect(parsed, func(n ast.Node) bool {
				if _, ok := n.(*ast.GoStmt); ok {
					t.Errorf("%s starts a goroutine: a core has none", files.Position(n.Pos()))
				}
				return true
			})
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

// importsOf returns what a file imports, and where.
func importsOf(t *testing.T, file string) map[string]token.Position {
	t.Helper()
	files, parsed := parse(t, file)
	imports := map[string]token.Position{}
	for _, spec := range parsed.Imports {
		name, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
		imports[name] = files.Position(spec.Pos())
	}
	return imports
}

// Each kind of refusal once, so that a check that lets all through is noticed.
func TestImportRules(t *testing.T) {
	for _, c := range []struct {
		folder, name string
		test         bool
	}{
		{"proxy", "tiergate/upstream", false},
		{"codec", "tiergate/internal/lab/tierlog", false}, // only its tests may
		{"codec", franz + "kgo", false},
		{"codec", "time", false},
		{"upstream", gnet + "/pkg/netpoll", true},
		{"nowhere", "fmt", false},
	} {
		if may(c.folder, c.name, c.test) == "" {
			t.Errorf("%s may import %s (test %v)", c.folder, c.name, c.test)
		}
	}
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
