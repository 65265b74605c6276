// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package repo

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"tiergate/test/kit/stand"
)

// Builds without a tag share one version, so only the commit tells them apart.
func TestMakeLinksTheCommit(t *testing.T) {
	stand.Tier(t, stand.CI)
	need(t, "make")
	run := func(program string, arguments ...string) string {
		t.Helper()
		output, err := exec.Command(program, arguments...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s %q: %v\n%s", program, arguments, err, output)
		}
		return string(output)
	}

	recipe := run("make", "--dry-run", "build", "COMMIT=0123456789abcdef")
	flags := regexp.MustCompile(`-ldflags '(.*?)'`).FindStringSubmatch(recipe)
	if flags == nil {
		t.Fatalf("make build has no -ldflags:\n%s", recipe)
	}
	binary := filepath.Join(t.TempDir(), "tiergate")
	run("go", "build", "-pgo=off", "-buildvcs=false", "-ldflags", flags[1], "-o", binary, "./cmd/tiergate")
	if version := run(binary, "version"); !strings.Contains(version, " (commit 0123456789ab) ") {
		t.Errorf("tiergate version prints %q, without the commit", version)
	}
}
