// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package releases

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"tiergate/test/kit/stand"
)

// Every key of a release is still accepted, once the file says that clients may use tiergate's certificate.
func TestKeysAfterTheUpgradeSteps(t *testing.T) {
	stand.Tier(t, stand.CI)
	if *record != "" {
		t.Skip("a release needs no upgrade step for its own file")
	}
	undecided := regexp.MustCompile(`(insecure_skip_verify: false, )(share_identity: no, )?`)
	forEachRelease(t, func(t *testing.T, r release) {
		s := newScene(t, r)
		s.write(t, "keys.yaml", undecided.ReplaceAll(s.read(t, "keys.yaml"), []byte("${1}share_identity: true, ")))
		s.output(t, "tiergate serve --config keys.yaml --dry-run")
	})
}

// The file that init of a release wrote is still accepted.
func TestFileOfInit(t *testing.T) {
	stand.Tier(t, stand.CI)
	forEachRelease(t, func(t *testing.T, r release) {
		s := newScene(t, r)
		if *record != "" {
			written := strings.ReplaceAll(string(s.output(t, "tiergate init -b @BROKER@")), s.words.Replace("@BROKER@"), "@BROKER@")
			stand.Must(t, os.WriteFile(r.path("init.yaml"), []byte(written), 0o644))
		}
		s.write(t, "init.yaml", []byte(s.words.Replace(r.read(t, "init.yaml"))))
		s.output(t, "tiergate serve --config init.yaml --dry-run")
	})
}
