// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package releases

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

func TestCommands(t *testing.T) {
	stand.Tier(t, stand.CI)
	forEachRelease(t, func(t *testing.T, r release) {
		s := newScene(t, r)
		s.serve(t, filepath.Join(binaries, "tiergate"))
		var found []string
		for _, fact := range r.facts(t, "commands.txt") {
			code, line, _ := strings.Cut(fact, " ")
			got := s.run(t, line)
			if code != fmt.Sprint(got.code) {
				t.Logf("%s: %v", line, got)
			}
			found = append(found, fmt.Sprint(got.code, " ", line))
		}
		r.expect(t, "commands.txt", found)
	})
}

// What a process with the configuration of a release shows to programs.
func TestServe(t *testing.T) {
	stand.Tier(t, stand.CI)
	forEachRelease(t, func(t *testing.T, r release) {
		s := newScene(t, r)
		g := s.serve(t, filepath.Join(binaries, "tiergate"))

		r.awaitRecorded(t, "json.txt", func() []string { return outputKeys(t, s, g) })

		requestMetadata(t, s.partial)
		r.awaitRecorded(t, "metrics.txt", func() []string { return series(t, g) })
		r.awaitRecorded(t, "log.txt", func() []string { return lineKeys(t, "", readLog(t, g)) })

		var routes []string
		for _, fact := range r.facts(t, "routes.txt") {
			words := strings.Fields(fact)
			routes = append(routes, route(t, words[0], s.admin, words[1]))
		}
		r.expect(t, "routes.txt", routes)

		if err := g.Process().Err(); err != nil {
			t.Errorf("after POST /drain: %v", err)
		}
		r.expectRecorded(t, "log-stop.txt", lineKeys(t, "", stopLines.Find(readLog(t, g))))
	})
}

// outputKeys returns the lines of json.txt. On a busy machine, offsets can leave out the sizes, so call it until they come.
func outputKeys(t *testing.T, s *scene, g *gate.Gate) []string {
	t.Helper()
	offsets := s.output(t, "tiergate offsets --bootstrap-servers @BOOTSTRAP@ --json")
	if bytes.Contains(offsets, []byte(`"computed"`)) {
		t.Errorf("the proxy does not serve -6:\n%s", offsets)
	}
	keys := lineKeys(t, "offsets", offsets)
	process, err := g.Get(t.Context(), "/process")
	stand.Must(t, err)
	keys = append(keys, jsonKeys(t, "/process", []byte(process))...)
	keys = append(keys, jsonKeys(t, "check", s.run(t, "tiergate check --config tiergate.yaml --json").stdout.Bytes())...)
	keys = append(keys, lineKeys(t, "replicas", s.run(t, "tiergate replicas -b @BROKER@ --json").stdout.Bytes())...)
	keys = append(keys, lineKeys(t, "verdict", s.run(t, "tiergate offsets -b @BROKER@ -t payments --check --json").stdout.Bytes())...)
	return keys
}

var stopLines = regexp.MustCompile(`.*"msg":"stopping(?s:.*)`)

func requestMetadata(t *testing.T, address string) {
	t.Helper()
	conn, err := kafka.Dial(t.Context(), address, "releases")
	stand.Must(t, err)
	defer conn.Close()
	if _, err := conn.Request(t.Context(), kafka.MetadataRequest("orders")); err != nil {
		t.Fatal(err)
	}
}

// route returns a line of routes.txt.
func route(t *testing.T, method, address, path string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+address+path, nil)
	stand.Must(t, err)
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req) // follows no redirect
	stand.Must(t, err)
	defer resp.Body.Close()
	media, _, _ := strings.Cut(resp.Header.Get("Content-Type"), ";")
	return fmt.Sprint(method, " ", path, " ", resp.StatusCode, " ", media)
}

var label = regexp.MustCompile(`(\w+)="([^"]*)"`)

// series returns the lines of metrics.txt.
func series(t *testing.T, g *gate.Gate) []string {
	t.Helper()
	page, err := g.Get(t.Context(), "/metrics")
	stand.Must(t, err)
	var all []string
	metric := "" // name and type
	for line := range strings.Lines(page) {
		if rest, ok := strings.CutPrefix(line, "# TYPE "); ok {
			metric = strings.TrimSpace(rest)
		}
		if !strings.HasPrefix(line, "tiergate_") {
			continue
		}
		fact := metric
		for _, l := range label.FindAllStringSubmatch(line, -1) {
			switch name, value := l[1], l[2]; {
			case name == "le" || value == "": // to Prometheus, an empty label is none
			case name == "revision": // it is empty unless Go has stamped the build with its commit
			case slices.Contains([]string{"version", "goversion", "topic", "partition"}, name),
				strings.HasPrefix(metric, "tiergate_monitor_log_dir_"): // not every simulated broker reports a folder
				fact += " " + name
			default:
				fact += " " + name + "=" + value
			}
		}
		all = append(all, fact)
	}
	return slices.Compact(all)
}

// readLog returns the lines of the log that are complete.
func readLog(t *testing.T, g *gate.Gate) []byte {
	t.Helper()
	log, err := os.ReadFile(g.LogPath())
	stand.Must(t, err)
	return log[:bytes.LastIndexByte(log, '\n')+1]
}

// lineKeys is jsonKeys for a text with a document in each line.
func lineKeys(t *testing.T, name string, text []byte) []string {
	t.Helper()
	var all []string
	for line := range bytes.Lines(text) {
		all = append(all, jsonKeys(t, name, line)...)
	}
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

// jsonKeys returns the path and type of every value of a document that is not null.
func jsonKeys(t *testing.T, name string, text []byte) []string {
	t.Helper()
	var document any
	if err := json.Unmarshal(text, &document); err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	keys := map[string]bool{}
	var add func(path string, value any)
	add = func(path string, value any) {
		switch value := value.(type) {
		case map[string]any:
			for key, member := range value {
				add(path+"."+key, member)
			}
		case []any:
			for _, element := range value {
				add(path+"[]", element)
			}
		case string:
			keys[path+" string"] = true
		case float64:
			keys[path+" number"] = true
		case bool:
			keys[path+" boolean"] = true
		}
	}
	add(name, document)
	return slices.Sorted(maps.Keys(keys))
}
