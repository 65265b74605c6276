// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package host

import (
	"cmp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"tiergate/internal/program"
)

// Build describes the binary.
type Build struct {
	Version  string // such as "v1.0.0"
	Revision string // the commit, 12 digits; empty if unknown
	Time     string // of the commit, RFC 3339; empty if unknown
	Modified string // "modified" if the work tree had changes, otherwise empty
	Go       string
	Platform string
	// Cgo is true if the binary was built for Linux with cgo, which rules out SlowSysmon.
	Cgo bool
}

// ReadBuild reads what the Go tool recorded in the binary. linked is the version that the linker has set, or "".
func ReadBuild(linked string) Build {
	info, _ := debug.ReadBuildInfo()
	return buildOf(linked, info)
}

func buildOf(linked string, info *debug.BuildInfo) Build {
	b := Build{Version: program.Version(linked, info), Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	commit := program.Commit(info)
	b.Revision = commit[:min(12, len(commit))]
	if info != nil {
		for _, s := range info.Settings {
			switch {
			case s.Key == "vcs.time":
				b.Time = s.Value
			case s.Key == "vcs.modified" && s.Value == "true":
				b.Modified = "modified"
			case s.Key == "CGO_ENABLED":
				b.Cgo = s.Value == "1" && runtime.GOOS == "linux"
			}
		}
	}
	return b
}

// Tuned reports whether the scheduler tuning is tested with the build's Go. If not, it is off.
func (b Build) Tuned() bool { return checkGo(b.Go) == nil }

// Notes returns the reasons, if any, why this build needs more CPU time than a release.
func (b Build) Notes() (notes []string) {
	if b.Cgo {
		notes = append(notes, "this binary was built with cgo, so it needs up to a fifth more CPU time: build it with CGO_ENABLED=0")
	}
	if !b.Tuned() {
		notes = append(notes, "the scheduler tuning is off, since it is not tested with "+b.Go+
			". This binary works the same, with more CPU time: build it with "+strings.Join(testedGo, " or "))
	}
	return notes
}

// String returns "v0.1.0 (commit 1a2b3c4d5e6f, 2026-01-02T03:04:05Z) go1.27.5 linux/amd64".
func (b Build) String() string {
	text := b.Version
	if b.Revision != "" {
		known := slices.DeleteFunc([]string{b.Revision, b.Time, b.Modified}, func(s string) bool { return s == "" })
		text += " (commit " + strings.Join(known, ", ") + ")"
	}
	return text + " " + b.Go + " " + b.Platform
}

// Software is the version in the form that brokers accept from a client (KIP-511): letters,
// digits, "-" and "."; the first and the last are a letter or digit. Brokers respond with
// INVALID_REQUEST to others, such as "(devel)" or "v0.1.0+dirty".
// Source: ApiVersionsRequest.SOFTWARE_NAME_VERSION_PATTERN.
func (b Build) Software() string {
	plain := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' {
			return r
		}
		return '-'
	}, b.Version)
	return cmp.Or(strings.Trim(plain, "-."), "unknown")
}
