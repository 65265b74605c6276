// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package wholecluster

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/test/kit/stand"
)

// testLeakIsSeen leads every client elsewhere on purpose, through a listener that passes
// the last node's own address on, and makes sure that the checks of all other tests would
// notice: the name, and addresses that are not those of the listener under test.
func testLeakIsSeen(t *testing.T, ctx context.Context, w *whole) {
	const topic = "leaked"
	must(t, w.cluster.CreateTopic(ctx, topic, nodes, nodes, nil))
	w.moveLeaders(t, ctx, shifted(0, nodes, topic))
	want := append([]string{brokerName(nodes)}, w.leaking...)
	slices.Sort(want)
	await := func(what string, seen func() (targets, error)) {
		t.Helper()
		stand.Await(t, ctx, fmt.Sprintf("%s to be led to %v", what, want), func(context.Context) error {
			all, err := seen()
			if got := all.elsewhere(w.allowed()); err == nil && !slices.Equal(got, want) {
				err = fmt.Errorf("of %v what was noticed is %v", all, got)
			}
			return err
		})
	}
	for what, cmd := range map[string]*exec.Cmd{
		"Java": w.java(t, ctx, "touch", w.leaking[0], topic), "librdkafka": w.librdkafka(t, ctx, "touch", w.leaking[0], topic),
	} {
		c := watch(t, what, cmd)
		await(what, func() (targets, error) { return readTargets(c.connects) })
		c.process.Kill()
	}
	var d dialer
	cl := w.franz(t, &d, kgo.SeedBrokers(w.leaking[0]), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for p := range int32(nodes) {
		cl.Produce(ctx, &kgo.Record{Topic: topic, Partition: p, Value: []byte("touch")}, nil) // whatever becomes of it
	}
	await("franz-go", func() (targets, error) { return d.targets(), nil })
}
