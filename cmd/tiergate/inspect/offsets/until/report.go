// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package until

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/shell"
	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/internal/program"
)

// maxExamples is the number of partitions that the text shows for each cause.
const maxExamples = 5

const limitsOfProof = "The proof is Kafka's own record in " + codec.RemoteLogMetadata + ". " +
	"To test the storage itself, run tiergate replicas --read, which reads segments that have left the disks.\n" +
	"This result does not permit a wipe by itself. Kafka still needs " + codec.RemoteLogMetadata + " and an intact replica of each partition, " +
	"and deleting a topic deletes its uploads.\n"

// report writes the result. ended is the error of the wait's context.
func (w *wait) report(out, stderr io.Writer, ended error) error {
	words := out
	if w.JSON {
		words = stderr
		if err := w.printJSON(out); err != nil {
			return err
		}
	}
	text := w.headline(ended) + "\n" + w.scopeText() + examples(w.partitions)
	if w.exitCode() == program.ExitOK {
		text += w.loweredText() + limitsOfProof
	}
	size := output.SizeOf(words)
	_, err := io.WriteString(words, size.Wrap(text)+shell.Printer{Size: size}.Text(w.steps(w.partitions)))
	return err
}

func (w *wait) headline(ended error) string {
	all := output.Count(len(w.partitions), "partition")
	proven := fmt.Sprintf("Proven to be uploaded: %s of %s.", output.Grouped(w.count(uploaded)), all)
	if w.count(pending) > 0 {
		proven += " Pending: " + w.backlog() + "."
	}
	switch {
	case w.exitCode() == program.ExitOK:
		return fmt.Sprintf("Remote storage has all records of %s, from the log start up to %s.", all, w.targetName())
	case w.count(impossible) > 0:
		return fmt.Sprintf("%s cannot finish. %s", output.Count(w.count(impossible), "partition"), proven)
	case w.count(unknown) > 0 || w.hidesTopics():
		return "tiergate cannot tell whether all records are uploaded. " + proven
	case len(w.partitions) == 0:
		return "No topic has remote storage, so nothing is proven."
	case errors.Is(ended, context.DeadlineExceeded):
		return fmt.Sprintf("The time is up after %v (--timeout). %s", w.Timeout, proven)
	}
	return "The wait was stopped. " + proven
}

func (w *wait) targetName() string {
	switch {
	case !w.Before.IsZero():
		return "the first offset at " + w.Before.Format(time.RFC3339)
	case w.usesHighWatermark():
		return "the high watermark at the start of this command"
	}
	return "the log end at the start of this command"
}

func (w *wait) usesHighWatermark() bool {
	return slices.ContainsFunc(w.partitions, func(p *partition) bool { return p.targetIs == highWatermark })
}

func (w *wait) targetsText() string {
	text := fmt.Sprintf("the target of %s is %s", output.Count(len(w.partitions), "partition"), w.targetName())
	if late := len(w.partitions) - len(where(w.partitions, nil)); late > 0 {
		text += fmt.Sprintf("; for %s of them, it is noted as soon as the leader responds", output.Grouped(late))
	}
	return text + "\n"
}

// loweredText names the topics that an operator may have left with the low retention of an earlier run.
func (w *wait) loweredText() string {
	lowered := slices.DeleteFunc(slices.Clone(w.topics), func(topic string) bool {
		return w.configs[topic].Values[localRetention] != lowRetention || len(w.advisor.restores[topic]) > 0
	})
	if len(lowered) == 0 {
		return ""
	}
	return fmt.Sprintf("If you have set %s=%s only to finish %s, restore the old value now.\n", localRetention, lowRetention, output.Listed(lowered))
}

// scopeText says what the result leaves out.
func (w *wait) scopeText() (text string) {
	if !w.Before.IsZero() && w.exitCode() == program.ExitOK {
		var records int64
		for _, p := range w.partitions {
			records += max(p.target-p.start, 0)
		}
		text += fmt.Sprintf("That covers %s.\n", output.Count(int(records), "offset"))
	}
	if w.leftOut > 0 {
		text += fmt.Sprintf("Left out: %s without remote storage.\n", output.Count(w.leftOut, "topic"))
	}
	if w.usesHighWatermark() {
		text += "The high watermark was used, because this user may not request the log end. Records above it may be on the leader's disk only.\n"
	}
	if topics := slices.Concat(w.denied, w.hidden.Topics); len(topics) > 0 {
		text += "This user needs DESCRIBE on these topics: " + program.Printable(output.Listed(topics)) + ".\n"
	}
	if w.hidden.Unlisted != nil {
		text += "ACLs may hide topics. To find them, grant DESCRIBE on the cluster, or give --topic their full names.\n"
	}
	return text
}

// backlog sums up the partitions that are pending.
func (w *wait) backlog() string {
	var records, bytes int64
	var uncounted, unsized int
	for _, p := range w.partitions {
		switch {
		case p.result != pending:
		case p.covered < 0:
			uncounted++
		case p.pendingBytes == nil:
			records += p.remaining()
			unsized++
		default:
			records += p.remaining()
			bytes += *p.pendingBytes
		}
	}
	counted := w.count(pending) - uncounted
	size := "about " + output.Bytes(bytes)
	if unsized > 0 {
		size = "size unknown"
	}
	if slices.ContainsFunc(w.partitions, func(p *partition) bool { return p.sizeDenied }) {
		size = "their size needs DESCRIBE on the cluster"
	}
	var parts []string
	if counted > 0 {
		parts = append(parts, fmt.Sprintf("%s (%s) in %s", output.Count(int(records), "record"), size, output.Count(counted, "partition")))
	}
	if uncounted > 0 {
		parts = append(parts, "an unknown number of records in "+output.Count(uncounted, "partition"))
	}
	return strings.Join(parts, ", and ")
}

// remaining counts offsets, so it includes transaction markers.
func (p *partition) remaining() int64 { return max(p.target-p.covered, 0) }

// examples has a line for the first partitions of each cause.
func examples(partitions []*partition) string {
	byCause := map[cause][]*partition{}
	var causes []cause
	for _, r := range []result{impossible, unknown, pending} {
		for _, p := range partitions {
			if p.result != r || p.cause == "" {
				continue
			}
			if byCause[p.cause] == nil {
				causes = append(causes, p.cause)
			}
			byCause[p.cause] = append(byCause[p.cause], p)
		}
	}
	var text strings.Builder
	for _, c := range causes {
		fmt.Fprintf(&text, "Cause %s, %s:\n", c, output.Count(len(byCause[c]), "partition"))
		for _, p := range byCause[c][:min(len(byCause[c]), maxExamples)] {
			fmt.Fprintf(&text, "  %s.\n", program.Printable(p.String()+": "+p.finding))
		}
	}
	return text.String()
}

// noteProgress prints causes and steps when they are new, and leaves the rest to the periodic note.
func (w *wait) noteProgress() {
	w.notes.setBacklog(w.backlog())
	isNews := false
	for _, p := range w.partitions {
		isNews = p.result == pending && p.doubt == nil && w.notes.isNew(string(p.cause)) || isNews
	}
	steps, hasNewSteps := w.steps(w.partitions), false
	for _, step := range steps {
		hasNewSteps = w.notes.isNew(step.Text+step.Command) || hasNewSteps
	}
	if !isNews && !hasNewSteps {
		return
	}
	size := output.SizeOf(w.notes.to)
	text := size.Wrap(w.notes.waiting() + examples(w.partitions))
	if hasNewSteps {
		text += size.Wrap("This command goes on waiting, so take these steps in another terminal.\n") + shell.Printer{Size: size}.Text(steps)
	}
	w.notes.write(text)
}

// row is a line of the JSON output.
type row struct {
	Topic          string       `json:"topic"`
	Partition      int32        `json:"partition"`
	TopicID        string       `json:"topic_id"`
	LeaderEpoch    *int32       `json:"leader_epoch"`
	Target         *int64       `json:"target"`
	TargetIs       string       `json:"target_is,omitempty"`
	LogStart       *int64       `json:"log_start"`
	UploadedTo     *int64       `json:"uploaded_to"`
	RecordsPending *int64       `json:"records_pending"`
	BytesPending   *int64       `json:"bytes_pending,omitempty"`
	Result         result       `json:"result"`
	Cause          cause        `json:"cause,omitempty"`
	Finding        string       `json:"finding,omitempty"`
	Next           []shell.Step `json:"next,omitempty"`
}

func (w *wait) printJSON(out io.Writer) error {
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	for _, p := range w.partitions {
		r := row{
			Topic: p.Topic, Partition: p.Index, TopicID: base64.RawURLEncoding.EncodeToString(p.topicID[:]), TargetIs: p.targetIs,
			BytesPending: p.pendingBytes, Result: p.result, Cause: p.cause, Finding: p.finding, Next: w.steps([]*partition{p}),
		}
		if p.targetIs != "" {
			r.LeaderEpoch, r.Target = &p.first.leaderEpoch, &p.target
		}
		if p.covered >= 0 {
			r.LogStart, r.UploadedTo = &p.start, &p.covered
			r.RecordsPending = new(p.remaining())
		}
		if err := encoder.Encode(r); err != nil {
			return err
		}
	}
	return nil
}
