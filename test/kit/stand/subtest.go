// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package stand

import "testing"

// based is a pointer to a struct that embeds a Lab or a Base by value. With an embedded pointer, a copy of the struct
// would share its test with the original.
type based[S any] interface {
	*S
	base() *Base
}

func (b *Base) base() *Base { return b }

// Run is testing.T.Run. It panics in a benchmark.
func (b *Base) Run(name string, test func(*testing.T)) bool {
	return b.T.(*testing.T).Run(name, test)
}

// Subtest runs a subtest on the same brokers, with a shallow copy of the suite. It reports whether the subtest has passed.
func Subtest[S any, P based[S]](suite P, name string, test func(P)) bool {
	return suite.base().Run(name, func(t *testing.T) {
		sub := *suite
		P(&sub).base().T = t
		test(&sub)
	})
}

// Stage is Subtest, and ends the parent test after a failure, which leaves the brokers in an unknown state.
func Stage[S any, P based[S]](suite P, name string, test func(P)) {
	if !Subtest(suite, name, test) {
		suite.base().T.FailNow()
	}
}
