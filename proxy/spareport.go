// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import "errors"

// sparePortError is an error of Dial for a port that has no broker. Load balancers check such ports like all others,
// so only a client that sends a request is worth a warning.
type sparePortError interface {
	error
	SparePort()
}

// quietError is not logged.
type quietError struct{ error }

func (quietError) Reported() bool { return true }

// atSparePort reports whether err is a sparePortError. A server name shows that the client does want that broker.
func (s *session) atSparePort(err error) bool {
	_, spare := errors.AsType[sparePortError](err)
	return spare && s.endpoint.DialName == nil
}

// endIfClientKnown ends a session at a spare port once its client has sent bytes, or has closed. Otherwise the next
// tick does.
func (s *session) endIfClientKnown() {
	sent := len(s.requests.carry)
	var err error
	if sent == 0 && s.client.CanRead() {
		sent, err = s.client.Read(s.loop.buf)
	}

	switch {
	case sent > 0:
		s.end(reasonDial, s.ending.spareErr)
	case err != nil:
		s.end(reasonClientClosed, nil)
	}
}
