// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package gate

import "testing"

// TestMissing expects a sentence that says what to install.
func TestMissing(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	want := "haproxy is missing: install it with \"apt-get install haproxy\" (the service need not run)"
	if err := Missing(HAProxy); err == nil || err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
}
