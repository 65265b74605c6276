// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAtLeast(t *testing.T) {
	for version, want := range map[string]bool{"3.9.1": false, "4.1.1": false, "4.2.0": true, "4.3.0": true, "4.10.0": true, "5.0.0": true, "x": false} {
		if got := AtLeast(version, 4, 2); got != want {
			t.Errorf("%s: got %v, want %v", version, got, want)
		}
	}
}

// An installed load test runs outside the repository.
func TestCacheOutsideTheRepository(t *testing.T) {
	t.Setenv(CacheEnv, "")
	t.Setenv("HOME", t.TempDir())
	t.Chdir("/")
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	want := filepath.Join(cache, "tiergate", "kafka")
	if got, err := cacheDir(); got != want || err != nil {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
