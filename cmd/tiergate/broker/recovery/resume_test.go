// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import "testing"

func TestResume(t *testing.T) {
	for name, c := range map[string]struct {
		// restored and uploaded have a digit for each record, as the disks have. uploaded is of another history.
		restored, uploaded string
		// expired is the log start of restored.
		expired int
		commit  Commit
		want    int64
	}{
		"beyond the end":                      {restored: "0022", commit: Commit{6, 2}, want: 4},
		"beyond the end, in a later epoch":    {restored: "0022", commit: Commit{6, 3}, want: 0},
		"beyond the end, without an epoch":    {restored: "0022", uploaded: "0022", commit: Commit{6, -1}, want: 0},
		"at the end":                          {restored: "0022", commit: Commit{4, 2}, want: 4},
		"at the end of an epoch":              {restored: "0022", commit: Commit{2, 0}, want: 2},
		"in an epoch without records":         {restored: "0022", commit: Commit{2, 1}, want: 2},
		"a later epoch below the end":         {restored: "0022", commit: Commit{3, 3}, want: 0},
		"a lost epoch that ends with another": {restored: "0022", uploaded: "01", commit: Commit{2, 1}, want: 0},
		"an early start":                      {restored: "2222", commit: Commit{6, 0}, want: 0},
		"an early start, below the end":       {restored: "2222", commit: Commit{3, 0}, want: 0},
		"an early start, without an epoch":    {restored: "2222", uploaded: "00000", commit: Commit{6, -1}, want: 0},
		"the same, with few old uploads":      {restored: "2222", uploaded: "00", commit: Commit{6, -1}, want: 0},
		"the same, below the end":             {restored: "2222", uploaded: "00000", commit: Commit{3, -1}, want: 0},
		"the group has read the new records":  {restored: "2222", uploaded: "00000", commit: Commit{3, 2}, want: 3},
		"an unclean election":                 {restored: "0022", commit: Commit{6, 0}, want: 2},
		"the same, without an epoch":          {restored: "0022", uploaded: "00000", commit: Commit{6, -1}, want: 0},
		"a lost epoch inside an older one":    {restored: "00033", uploaded: "0111", commit: Commit{6, 1}, want: 0},
		"two lost epochs":                     {restored: "00044", uploaded: "0122", commit: Commit{6, 3}, want: 0},
		"an election long ago":                {restored: "02222", uploaded: "000", commit: Commit{7, 2}, want: 5},
		"the same, without an epoch or loss":  {restored: "02222", uploaded: "000", commit: Commit{4, -1}, want: 4},
		"expired uploads":                     {restored: "0022", expired: 2, uploaded: "00", commit: Commit{4, -1}, want: 4},
		"an expired commit":                   {restored: "0022", expired: 2, uploaded: "00", commit: Commit{1, 0}, want: 1},
		"the parting has expired":             {restored: "2222", expired: 2, uploaded: "00000", commit: Commit{6, -1}, want: 2},
	} {
		restored := disk{records: c.restored, known: c.expired}.history()
		branches := Branches{}
		// Each record is a segment of its own.
		for offset := range c.uploaded {
			branches.Add(restored, disk{records: c.uploaded[:offset+1], known: offset}.history())
		}
		if got := restored.Resume(c.commit, branches); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
		if got := restored.Resume(c.commit, nil); got != c.want && !restored.NeedsBranches(c.commit) {
			t.Errorf("%s: without the branches, which it does not ask for, got %d, want %d", name, got, c.want)
		}
	}
}

// A group has read the beginning of one log, all of which was uploaded, and another log is restored.
func TestResumeSkipsNoRecord(t *testing.T) {
	for _, old := range disks {
		for _, restored := range disks {
			if old.known > 0 || restored.known > 0 || restored.records == "" {
				continue
			}
			branches := Branches{}
			branches.Add(restored.history(), old.history())
			for last, digit := range old.records {
				for _, epoch := range []int32{digit - '0', -1} {
					resume := restored.history().Resume(Commit{int64(last + 1), epoch}, branches)
					if resume > int64(last+1) || old.records[:resume] != restored.records[:resume] {
						t.Errorf("after %q with the epoch %d, the group resumes %q at %d", old.records[:last+1], epoch, restored.records, resume)
					}
				}
			}
		}
	}
}

// The same holds for every reset if nothing of the old log was uploaded.
func TestNoResetDependsOnUploads(t *testing.T) {
	for _, old := range disks {
		for _, restored := range disks {
			if old.known > 0 || restored.known > 0 || restored.records == "" {
				continue
			}
			for last, digit := range old.records {
				for _, epoch := range []int32{digit - '0', -1} {
					committed := int64(last + 1)
					resume := restored.history().Resume(Commit{committed, epoch}, nil)
					isWrong := resume > min(committed, int64(len(restored.records)))
					if isWrong || resume < committed && old.records[:resume] != restored.records[:resume] {
						t.Errorf("after %q with the epoch %d, the group resumes %q at %d", old.records[:last+1], epoch, restored.records, resume)
					}
				}
			}
		}
	}
}
