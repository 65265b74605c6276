// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"context"

	"github.com/twmb/franz-go/pkg/sasl"
)

// passwordMechanism reads the password once for each login, and tells SASL.OnAccepted if that login succeeds.
type passwordMechanism struct {
	of   *SASL
	with func(password string) sasl.Mechanism
}

func (m passwordMechanism) Name() string { return string(m.of.Mechanism) }

func (m passwordMechanism) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	password, err := m.of.password()
	if err != nil {
		return nil, nil, err
	}
	session, first, err := m.with(password).Authenticate(ctx, address)
	if err != nil {
		return nil, nil, err
	}
	return passwordSession{session, m.of, password}, first, nil
}

type passwordSession struct {
	sasl.Session
	of       *SASL
	password string
}

// Challenge gets only responses without an error code, so its last step means that the broker has accepted the password.
func (s passwordSession) Challenge(challenge []byte) (done bool, response []byte, err error) {
	done, response, err = s.Session.Challenge(challenge)
	if done && err == nil {
		s.of.accepted(s.password)
	}
	return done, response, err
}

func (s *SASL) accepted(password string) {
	if s.OnAccepted != nil {
		s.OnAccepted(password)
	}
}
