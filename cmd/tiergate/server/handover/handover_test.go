// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package handover

import (
	"strings"
	"testing"
)

// A new process that would end with the old one takes nothing over.
func TestSuccessorWouldEnd(t *testing.T) {
	for this, want := range map[launch]bool{
		{1, 0, false, "", "", ""}:              true,  // a container's first process
		{7, 1, false, "", "", ""}:              true,  // behind an init process of a container
		{7, 0, false, "", "", ""}:              true,  // of a pod whose containers share their processes
		{7, 1, true, "7", "a", ""}:             true,  // a plain unit
		{7, 1, true, "", "a", ""}:              true,  // the same before systemd 248
		{7, 900, true, "7", "a", ""}:           true,  // a user's one
		{7, 1, true, "7", "a", "/run/notify"}:  false, // our unit
		{7, 1, true, "", "a", "/run/notify"}:   false, // the same before systemd 248
		{7, 1, false, "7", "a", "/run/notify"}: false, // one with a root directory of its own
		{8, 7, true, "7", "a", "/run/notify"}:  false, // after an upgrade
		{7, 1, true, "", "", ""}:               false, // in the background, its shell has ended
		{7, 512, false, "", "", ""}:            false, // of a shell
	} {
		if err := this.ends(); (err != nil) != want {
			t.Errorf("%+v: %v", this, err)
		}
	}
}

// The format is that of released versions, which take over from this one and hand over to it.
func TestEncode(t *testing.T) {
	all := []Cluster{{"a", true, false}, {"", true, true}, {"c", false, true}}
	for n, want := range []string{"", "list/a ", "list/a list/ uploads/ ", "list/a list/ uploads/ uploads/c "} {
		got := encode(all[:n])
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		from := Predecessor{clusters: strings.Fields(got)}
		for _, c := range all[:n] {
			if from.Cluster(c.Name) != c {
				t.Errorf("%q: got %+v, want %+v", got, from.Cluster(c.Name), c)
			}
		}
	}
}
