// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package raw

import (
	"context"
	"errors"
)

var errLinuxOnly = errors.New("workloads of frames need Linux: they use epoll")

// NewExchange returns an empty exchange.
func NewExchange(int16, int) Exchange { return Exchange{} }

// Generator does nothing.
type Generator struct{}

// New returns an error.
func New(Load) (*Generator, error) { return nil, errLinuxOnly }

// Connect returns an error.
func (*Generator) Connect(context.Context, string, int, int64) error { return errLinuxOnly }

// Run returns an error.
func (*Generator) Run(context.Context) error { return errLinuxOnly }

// Drain returns an error.
func (*Generator) Drain(context.Context) error { return errLinuxOnly }

// Missing returns 0.
func (*Generator) Missing() int64 { return 0 }

// Close does nothing.
func (*Generator) Close() {}

func serve(context.Context) error { return errLinuxOnly }

func (Splice) serve(context.Context) error { return errors.ErrUnsupported }
