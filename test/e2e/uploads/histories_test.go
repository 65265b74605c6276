// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package uploads

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// history is a topic of one partition with random events, and with runs of --until-uploaded between them.
type history struct {
	lab      *untilLab
	topic    string
	replicas []int32
	random   *rand.Rand
	// mayLose allows the events after which a run need not end with 0.
	mayLose bool

	transaction *kgo.Client
	fails       bool
	written     int
	events      []string
	runs        []*untilRun

	mu sync.Mutex
	// values has the record at each offset that the test knows, and end is the offset after the last one.
	values map[int64][]byte
	end    int64
	// beforeOff is what remote storage had while it was switched off. It counts only for the runs that this has ended.
	beforeOff remoteFiles
}

// untilRun is one run of the command.
type untilRun struct {
	*cluster.Command
	began time.Time
	// values and end are those of the history at the start.
	values map[int64][]byte
	end    int64
	// judged is closed when the fields below are set.
	judged chan struct{}
	code   int
	result struct {
		Target        int64
		Result, Cause string
	}
	// late is the time from the last upload that the run has waited for to its end, or 0.
	late time.Duration
}

func (h *history) note(format string, args ...any) {
	h.events = append(h.events, fmt.Sprintf(format, args...))
}

// act causes some random events. It may begin a run at a random point among them.
func (h *history) act(ctx context.Context, possible ...func(*history, context.Context) error) error {
	runAt := -1
	if len(h.runs) == 0 || h.random.IntN(3) == 0 {
		runAt = h.random.IntN(3)
	}
	for i := range 3 {
		if err := possible[h.random.IntN(len(possible))](h, ctx); err != nil {
			return fmt.Errorf("%s after %q: %w", h.topic, h.events, err)
		}
		if i == runAt && h.written > 0 {
			if err := h.startRun(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func (h *history) writeSome(ctx context.Context) error {
	return h.write(ctx, h.lab.producer, 1+h.random.IntN(6))
}

func (h *history) write(ctx context.Context, client *kgo.Client, n int) error {
	for range n {
		h.written++
		record := &kgo.Record{Topic: h.topic, Value: fmt.Appendf(nil, "%-*d", untilRecordBytes, h.written)}
		if err := client.ProduceSync(ctx, record).FirstErr(); err != nil {
			return err
		}
		h.mu.Lock()
		h.values[record.Offset] = record.Value
		h.end = record.Offset + 1
		h.mu.Unlock()
	}
	h.note("write to %d", h.end)
	return nil
}

func (h *history) toggleTransaction(ctx context.Context) (err error) {
	if h.transaction != nil {
		return h.endTransaction(ctx)
	}
	h.note("begin a transaction")
	h.transaction, err = h.lab.Client(kgo.TransactionalID(h.topic), kgo.TransactionTimeout(time.Hour), kgo.ProducerLinger(0))
	if err == nil {
		err = h.transaction.BeginTransaction()
	}
	if err != nil {
		return err
	}
	return h.write(ctx, h.transaction, 1)
}

func (h *history) endTransaction(ctx context.Context) error {
	if h.transaction == nil {
		return nil
	}
	h.note("end the transaction")
	client := h.transaction
	defer client.Close()
	h.transaction = nil
	return client.EndTransaction(ctx, kgo.TransactionEndTry(h.random.IntN(2) == 0))
}

func (h *history) toggleCopies(context.Context) error {
	h.fails = !h.fails
	h.note("copies fail: %t", h.fails)
	return h.lab.copies.Set(h.topic, 0, cluster.CopyFault{Fails: h.fails})
}

func (h *history) elect(ctx context.Context) error {
	node := h.replicas[h.random.IntN(len(h.replicas))]
	h.note("elect %d", node)
	return h.lab.Elect(ctx, node, h.topic)
}

// deleteRecords is harmless before the first run.
func (h *history) deleteRecords(ctx context.Context) error {
	if !h.mayLose && len(h.runs) > 0 {
		return nil
	}
	before := h.random.Int64N(h.end + 1)
	h.note("delete below %d", before)
	return cluster.Poll(ctx, "the deletion", func(ctx context.Context) error {
		start, err := h.offset(ctx, codec.EarliestTimestamp)
		if err != nil || start >= before {
			return err
		}
		return h.lab.DeleteRecords(ctx, h.topic, before)
	})
}

// switchOffAndOn deletes the remote segments. Kafka allows that from 3.9 on. The runs must end in between.
func (h *history) switchOffAndOn(ctx context.Context) error {
	if !h.mayLose || !kafka.AtLeast(h.lab.Jars().Version, 3, 9) || h.random.IntN(2) == 0 {
		return nil
	}
	h.note("remote storage off and on")
	// A run that has its proof can exit while the files are deleted.
	keep := func() {
		files := h.readRemoteFiles()
		h.mu.Lock()
		defer h.mu.Unlock()
		h.beforeOff = slices.Concat(h.beforeOff, files)
	}
	keep()
	err := h.lab.AlterTopicConfigs(ctx, h.topic, map[string]string{"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"})
	keep()
	if err = errors.Join(err, h.awaitRuns(ctx)); err != nil {
		return err
	}
	h.mu.Lock()
	h.beforeOff = nil
	h.mu.Unlock()
	return h.lab.AlterTopicConfigs(ctx, h.topic, map[string]string{"remote.storage.enable": "true"})
}

// forgetLost follows an unclean election.
func (h *history) forgetLost(ctx context.Context) error {
	end, err := h.offset(ctx, codec.LatestTimestamp)
	h.note("unclean election at %d", end)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.end = min(h.end, end)
	maps.DeleteFunc(h.values, func(offset int64, _ []byte) bool { return offset >= end })
	return err
}

// finish removes all obstacles, and closes the segments of all targets.
func (h *history) finish(ctx context.Context) error {
	err := errors.Join(h.endTransaction(ctx), h.lab.copies.Set(h.topic, 0, cluster.CopyFault{}))
	if err == nil {
		err = h.startRun(ctx)
	}
	if err != nil {
		return err
	}
	return h.write(ctx, h.lab.producer, untilSegmentBytes/untilRecordBytes+1)
}

func (h *history) offset(ctx context.Context, timestamp int64) (offset int64, err error) {
	err = cluster.Poll(ctx, "an offset of "+h.topic, func(ctx context.Context) error {
		found, err := h.lab.ListOffsets(ctx, []string{h.topic}, []int32{0}, timestamp)
		offset = found[h.topic][0].Offset
		return err
	})
	return offset, err
}

// startRun returns when the command has noted its target.
func (h *history) startRun(ctx context.Context) (err error) {
	h.note("run %d", len(h.runs))
	r := &untilRun{began: time.Now(), values: maps.Clone(h.values), end: h.end, judged: make(chan struct{})}
	cmd := exec.Command(stand.Binary(), "offsets", "-b", h.lab.Node(1).Address(), "--topic", h.topic, "--until-uploaded", "--json")
	if r.Command, err = cluster.StartCommand(cmd, h.lab.outputs); err != nil {
		return err
	}
	h.runs = append(h.runs, r)
	go func() {
		defer close(r.judged)
		<-r.Done()
		if err := h.judge(h.lab.Ctx, r, time.Now()); err != nil {
			h.lab.T.Errorf("%s: %v\n%s", h.topic, err, r.Output())
		}
	}()
	return r.Await(ctx, "note: the target")
}

func (h *history) awaitRuns(ctx context.Context) error {
	return cluster.Poll(ctx, "the runs of "+h.topic, func(context.Context) error {
		for _, r := range h.runs {
			select {
			case <-r.judged:
			default:
				return errors.New(r.Output())
			}
		}
		return nil
	})
}

// judge compares an exit code 0 with the files in remote storage. It reads the log start after them, because Kafka raises
// the log start before it deletes a file.
func (h *history) judge(ctx context.Context, r *untilRun, ended time.Time) (err error) {
	files := h.readRemoteFiles()
	h.mu.Lock()
	files = append(files, h.beforeOff...)
	h.mu.Unlock()
	if r.code, err = r.Wait(ctx); err != nil {
		return err
	}
	for line := range strings.Lines(r.Output()) {
		if strings.HasPrefix(line, "{") {
			err = json.Unmarshal([]byte(line), &r.result)
		}
	}
	if err != nil || r.code != 0 {
		return err
	}
	if r.result.Target < r.end {
		return fmt.Errorf("the target is %d, although the offsets below %d were acknowledged", r.result.Target, r.end)
	}

	var start int64
	if _, missing := files.uploadOf(0, r.result.Target, r.values); missing != nil {
		if start, err = h.offset(ctx, codec.EarliestTimestamp); err != nil {
			return err
		}
	}
	last, err := files.uploadOf(start, r.result.Target, r.values)
	if last.After(r.began) {
		r.late = ended.Sub(last)
	}
	return err
}

// remoteBatch is a batch in a file of remote storage.
type remoteBatch struct {
	first, last int64
	data        []byte
	written     time.Time
}

type remoteFiles []remoteBatch

// readRemoteFiles knows the format of Kafka's DefaultRecordBatch.
func (h *history) readRemoteFiles() (batches remoteFiles) {
	const lengthAt, lastOffsetDeltaAt, headerBytes = 8, 23, 61
	files, _ := filepath.Glob(filepath.Join(h.lab.RemoteDir(), "*", h.topic+"-0-*", "*.log")) // The pattern is valid.
	for _, file := range files {
		info, err := os.Stat(file)
		data, _ := os.ReadFile(file) // A file that is gone has no batches.
		for err == nil && len(data) >= headerBytes {
			first := int64(binary.BigEndian.Uint64(data))
			size := min(len(data), lengthAt+4+int(binary.BigEndian.Uint32(data[lengthAt:])))
			batches = append(batches, remoteBatch{first, first + int64(binary.BigEndian.Uint32(data[lastOffsetDeltaAt:])), data[:size], info.ModTime()})
			data = data[size:]
		}
	}
	return batches
}

// uploadOf returns when the last of some offsets was uploaded, or an error if one is missing. Transaction markers have no value.
func (files remoteFiles) uploadOf(start, end int64, values map[int64][]byte) (last time.Time, _ error) {
	for offset := start; offset < end; offset++ {
		i := slices.IndexFunc(files, func(b remoteBatch) bool {
			return b.first <= offset && offset <= b.last && bytes.Contains(b.data, values[offset])
		})
		if i < 0 {
			return last, fmt.Errorf("EXIT CODE 0, but remote storage lacks offset %d of the offsets from %d to %d", offset, start, end-1)
		}
		if files[i].written.After(last) {
			last = files[i].written
		}
	}
	return last, nil
}
