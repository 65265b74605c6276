// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"strings"
	"testing"
)

// People give the password itself where its file is wanted.
func TestPasswordInPlaceOfItsFileIsNotQuoted(t *testing.T) {
	s, err := Flags{SASLMechanism: "PLAIN", SASLUsername: "alice", SASLPasswordFile: "hunter2"}.sasl()
	if err != nil {
		t.Fatal(err)
	}
	_, ofSASL := s.Password()
	_, ofTLS := passwordOf("--tls-password-file", "hunter2")
	for _, err := range []error{ofSASL, ofTLS} {
		if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), "-password-file: no such file") {
			t.Errorf("got %v", err)
		}
	}
}
