// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import (
	"path/filepath"
	"testing"
)

// Clusters may have the same Options.Dir, which may be relative and not exist yet.
func TestEveryClusterHasItsOwnFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	first, err := newFolder("brokers", "kafka-")
	if err != nil {
		t.Fatal(err)
	}
	second, err := newFolder("brokers", "kafka-")
	if err != nil {
		t.Fatal(err)
	}
	if !filepath.IsAbs(first) || first == second || filepath.Dir(first) != filepath.Dir(second) {
		t.Errorf("folders %s and %s, want two absolute paths in one folder", first, second)
	}
}
