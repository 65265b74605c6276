// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"math/rand/v2"
	"os"
	"os/exec"
	"testing"

	"tiergate/proxy/reactor"
	"tiergate/rewrite"
	"tiergate/test/kit/stand"
)

// Large frames keep their bytes. Only under gVisor does the proxy do without pipes for them.
func TestLargeFramesKeepTheirBytes(t *testing.T) {
	s := newServer(t, newEcho(t).dial, rewrite.Rules{})
	c, body := connect(t, s), make([]byte, 1<<20)
	random := rand.NewChaCha8([32]byte{})
	for id := range int32(10) {
		_, _ = random.Read(body)
		mustWrite(t, c, request(30, 1, id, body...))
		if !bytes.Equal(mustRead(t, c), response(id, append([]byte{0, 1, 'c'}, body...)...)) {
			t.Errorf("response %d has changed", id)
		}
	}
	if pipes := s.opts.Load().MaxPipes; pipes < 0 != reactor.UnderGVisor() {
		t.Errorf("the limit is %d pipes", pipes)
	}
}

// That test passes under the runsc of Debian 12, whose splice changes bytes.
func TestUnderGVisor(t *testing.T) {
	stand.Tier(t, stand.Suite)
	runsc, err := exec.LookPath("runsc")
	if err != nil || os.Getuid() != 0 {
		missing(t, "gVisor needs root, and Debian's package runsc")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), runsc, "--root", t.TempDir(), "--network=none", "--ignore-cgroups",
		"do", self, "-test.run=^TestLargeFramesKeepTheirBytes$", "-test.v").CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("--- PASS: TestLargeFramesKeepTheirBytes")) {
		t.Errorf("%v:\n%s", err, out)
	}
}
