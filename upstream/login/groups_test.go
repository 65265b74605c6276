// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"fmt"
	"path/filepath"
	"testing"
)

func TestGroupsOfProperties(t *testing.T) {
	for groups, want := range map[string]string{
		"X25519:prime256v1:secp384r1":    "[X25519 CurveP256 CurveP384], ignored [], 0 warnings",
		"x25519mlkem768:P-521:X448":      "[X25519MLKEM768 CurveP521], ignored [], 1 warnings",
		"brainpoolP256r1:brainpoolP384r": "[], ignored [ssl.curves.list], 0 warnings",
	} {
		dir := files(t, "security.protocol=SSL\nssl.curves.list="+groups)
		l, ignored, err := FromProperties(filepath.Join(dir, "client.properties"))
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprintf("%v, ignored %v, %d warnings", l.TLS.Config().CurvePreferences, ignored, len(l.TLS.Warnings))
		if got != want {
			t.Errorf("%q: got %s, want %s", groups, got, want)
		}
	}
}
