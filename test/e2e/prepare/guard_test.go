// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"testing"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// With --protect alone, a new disk gets the same local log as with Kafka alone, so turning remote storage off costs no more.
func TestProtectOnlyProtects(t *testing.T) {
	stand.Tier(t, stand.Suite)
	l := launch(t, kafka.Kafka41, 2)
	partlyLocal := logs()["remote"]
	topics := l.build(shapes{"guarded": partlyLocal, "alone-guarded": partlyLocal, "selected": partlyLocal}, "", 1, 2)
	l.Must(l.WipeDisk(l.Ctx, 2))

	if res := l.prepare(2, 0, "--protect"); len(res.Prepared) > 0 || find(res.NotPrepared, "guarded").Reason != "only_protected" {
		t.Errorf("without --topic: %+v", res)
	}
	res := l.prepare(2, 0, "--protect", "--topic=selected")
	l.StartNode(2)
	l.startsAt(2, res, map[string]*topic{"selected": topics["selected"]})

	l.Must(l.AwaitISR(l.Ctx, 2, names(topics)...))
	got, alone := topics["guarded"].localStart(2), topics["alone-guarded"].localStart(2)
	if got != alone || got >= topics["selected"].start {
		t.Errorf("the guarded replica starts at %d, and its twin with Kafka alone at %d", got, alone)
	}
	l.leadsRight(2, topics)
}
