// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tiergate/loadtest/load"
)

func TestARunIsNeverSilentFor10Seconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		p := newProgress(&out)
		<-time.After(time.Second)
		p.Say("a step")
		p.Second(load.Second{Phase: "p", Target: "direct", Round: 1, Rounds: 1})
		<-time.After(20 * time.Second)
		p.done()
		<-time.After(time.Minute)

		if want := "a step\np 1/1 direct warming up\nstill waiting, 17s after the start\n"; out.String() != want {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	})
}
