// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/test/kit/stand"
)

// The binary of 2.0.0 has written the marks, the latches and the kept log in testdata/disks-2.0.0, in a run against the
// simulated brokers. Later releases must open these files, so they are never recorded again.

func (s *scene) hasDiskOf200(name string) {
	stand.Must(s.tb, os.CopyFS(s.dirs[0], os.DirFS(filepath.Join("testdata/disks-2.0.0", name))))
	s.doesNotRestore()
	s.Protect = true
	s.JSON = false
}

// TIERGATE_ACCEPT_LOSS=orders:0 was set before that hold began.
func TestHoldOf200(t *testing.T) {
	s, _, _ := lostScene(t)
	s.hasDiskOf200("held")
	t.Setenv(acceptVariable, "orders:0")
	s.isUnreachable()
	s.wantCode(2, "an earlier run has held it back")

	s.BootstrapServers = []string{s.addresses[1].String()}
	s.wantCode(2, "is ignored", "WOULD LOSE 1 PARTITION")
	t.Setenv(acceptVariable, "orders:0"+outcome.Renewal)
	s.wantCode(0)
	if s.isMarked() {
		t.Error("the mark has stayed")
	}
}

// TIERGATE_ACCEPT_LOSS=* was set before the first of these holds began, and the second one knows of no variable.
func TestHoldOf200ForAnEmptyCluster(t *testing.T) {
	ends := map[string]func(*scene){
		"its own cluster": func(s *scene) { s.BootstrapServers = []string{s.addresses[1].String()}; s.change = nil },
		"the way out":     func(s *scene) { s.AcceptLoss = []string{outcome.MetadataLog} },
		"that of 2.0.0":   func(s *scene) { s.AcceptLoss = []string{"*"} },
	}
	for _, disk := range []string{"empty-cluster", "empty-cluster-by-hand"} {
		for name, end := range ends {
			t.Run(disk+"/"+name, func(t *testing.T) {
				s := newScene(t)
				s.hasDiskOf200(disk)
				s.hasController(outcome.ClusterNoQuorum, combined)
				t.Setenv(acceptVariable, "*")
				s.isUnreachable()
				s.wantCode(2, "is ignored", strangerWarning, "--accept-loss="+outcome.MetadataLog)

				// The mark does not say how many voters were wiped, so a single one does not end it.
				s.BootstrapServers = []string{s.addresses[1].String()}
				s.isFormattedAsStandalone()
				s.wantCode(2, strangerWarning)

				s.isUnreachable()
				end(s)
				s.wantCode(0)
				if s.isMarked() {
					t.Error("the mark has stayed")
				}
			})
		}
	}
}

func TestLatchOf200(t *testing.T) {
	s, _, _ := lostScene(t)
	s.hasDiskOf200("latched")
	// Git keeps no empty directory.
	stand.Must(t, os.MkdirAll(s.dirs[0]+"/TIERGATE_RESTORE_IS_NOT_FINISHED__run_tiergate_prepare_again", 0o755))
	s.wantCode(2, "Kafka refuses to start on this disk")
	if got := s.latches(); got != 2 {
		t.Fatalf("found %d latches, want 2", got)
	}

	s.Protect = false
	s.Restore = true
	s.Checked = &[]int32{2}
	s.expect(t.Context(), 0, "Restored 1 partition", atX)
	if got := s.latches(); got != 0 {
		t.Errorf("%d latches have stayed", got)
	}
}

func TestKeptLogOf200(t *testing.T) {
	t.Run("beside a leader", func(t *testing.T) {
		s := newScene(t)
		s.hasDiskOf200("kept")
		s.Topic = []string{"*"}
		kept := func() map[string]string {
			files := s.files()
			maps.DeleteFunc(files, func(path, _ string) bool { return !strings.Contains(path, "/tiergate-kept-") })
			return files
		}
		before := kept()
		s.expect(t.Context(), 0, "1 replica prepared", atX)
		if after := kept(); !maps.Equal(after, before) {
			t.Errorf("the kept log has changed from %q to %q", before, after)
		}
	})

	t.Run("in a restore", func(t *testing.T) {
		s, _, _ := lostScene(t)
		s.hasDiskOf200("kept")
		s.Protect = false
		s.Restore = true
		s.Checked = &[]int32{2}
		s.expect(t.Context(), 0, "Start the broker", atX)
		records := string(batchOf(400, 10, func(int64) []byte { return nil }))
		if !slices.Contains(slices.Collect(maps.Values(s.files())), records) {
			t.Error("the kept records are no longer on the disk")
		}
	})
}
