// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package logdir

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"
)

func TestUsed(t *testing.T) {
	const points = string(RecoveryPoints)
	for name, c := range map[string]struct {
		files files
		want  bool
	}{
		"only formatted":                {files: files{metaFile: ""}},
		"not formatted":                 {files: killedLog()},
		"a start that never registered": {files: files{metaFile: "", points: "", "__cluster_metadata-0/x": ""}},
		"all logs were deleted":         {files: files{metaFile: "", points: "0\n1\nt 0 5\n"}},
		"a broker without replicas":     {files: files{metaFile: "", points: "0\n0\n"}, want: true},
		"an empty log":                  {files: files{metaFile: "", "t-0/00000000000000000000.log": ""}, want: true},
	} {
		if got := c.files.open(t).Used(); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestWhatTiergateWroteCountsUntilKafkaHasRun(t *testing.T) {
	s := files{metaFile: ""}.open(t)
	_, err := s.Dirs[0].Add(sample)
	if err := errors.Join(err, s.MarkHeldBack(Hold{})); err != nil {
		t.Fatal(err)
	}
	s.Close()
	s = open(t, s.Dirs[0].Path)
	pd := s.PartitionDir(sample.Partition)
	if _, held := s.HeldBack(); !held || s.Used() || !pd.Prepared() {
		t.Errorf("before: held %t, used %t, prepared %t", held, s.Used(), pd.Prepared())
	}

	points := filepath.Join(s.Dirs[0].Path, string(RecoveryPoints))
	later := time.Now().Add(time.Minute)
	if err := errors.Join(os.WriteFile(points, []byte("0\n0\n"), 0o644), os.Chtimes(points, later, later)); err != nil {
		t.Fatal(err)
	}
	if _, held := s.HeldBack(); held || !s.Used() || pd.Prepared() {
		t.Errorf("afterwards: held %t, used %t, prepared %t", held, s.Used(), pd.Prepared())
	}
}

// Released versions have written these files, and read those of later versions after a rollback.
func TestTextOfAHold(t *testing.T) {
	const first = "tiergate prepare has held this broker back, because its start would lose a partition.\n"
	const empty = "The cluster knew none of the topics on this disk.\n"
	for text, want := range map[string]Hold{
		"": {},
		"TIERGATE_RESTORE=true\nTIERGATE_CHECKED=2,3":                    {OlderVariables: []string{"TIERGATE_RESTORE=true", "TIERGATE_CHECKED=2,3"}},
		empty + "A run without --protect has written this.":              {EmptyCluster: true, ByHand: true},
		empty + "The broker was already held back.\nTIERGATE_ELECT=true": {EmptyCluster: true, Earlier: true, OlderVariables: []string{"TIERGATE_ELECT=true"}},
	} {
		if got := parseHold(first + text); !reflect.DeepEqual(got, want) || want.text() != first+text {
			t.Errorf("%q is read as %+v, and %+v is written as %q", text, got, want, want.text())
		}
	}
}
