// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// The lost broker was a group coordinator, and its successor has 60 MB of offsets to load when the restore begins.
func TestALoadingCoordinator(t *testing.T) {
	stand.Tier(t, stand.Suite)
	if !slices.Contains(versions(), kafka.Kafka41) {
		t.Skip("runs only on Kafka", kafka.Kafka41)
	}

	const lost, offsetsBytes = 2, 60_000_000
	c := launch(t, kafka.Kafka41, lost, nil)
	orders := c.writeOrders([]int32{lost}, remoteEnd+1)
	c.awaitOffsets([]partition{orders}, codec.LatestTieredTimestamp, remoteEnd-1)
	offsets := partition{"__consumer_offsets", 0}
	c.createTopic(offsets.Topic, map[string]string{"cleanup.policy": "compact"}, []int32{lost, survivor})
	for c.sizeOf(survivor, offsets) < offsetsBytes {
		c.commitOften("ahead", orders, remoteEnd+1)
	}

	c.StopNode(lost)
	op := newOperator(c, []partition{orders})
	c.giveTwoNewDisks(lost)
	run := op.runPrepare(lost, "--restore", "--wait=5m")
	t.Log(run)
	if run.ExitCode != 0 || strings.Contains(run.Stdout, "STILL OPEN") || !strings.Contains(run.Stdout, "--group ahead --topic orders:0") {
		t.Error("the output does not name the group that is beyond the new end")
	}
}

// commitOften writes thousands of records into the offsets topic.
func (c *lossLab) commitOften(group string, p partition, offset int64) {
	row := kmsg.NewOffsetCommitRequestTopicPartition()
	row.Partition = p.Index
	row.Offset = offset
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = group
	req.Topics = []kmsg.OffsetCommitRequestTopic{{
		Topic: p.Topic, TopicID: c.view().topicIDs[p.Topic], Partitions: slices.Repeat([]kmsg.OffsetCommitRequestTopicPartition{row}, 10_000),
	}}
	c.Await("a commit", func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
}

// sizeOf returns the bytes in the segments of a replica.
func (c *lossLab) sizeOf(node int32, p partition) (size int64) {
	segments, err := filepath.Glob(filepath.Join(c.Node(node).DataDir(), p.String(), "*.log"))
	c.Must(err)
	for _, segment := range segments {
		info, err := os.Stat(segment)
		c.Must(err)
		size += info.Size()
	}
	return size
}
