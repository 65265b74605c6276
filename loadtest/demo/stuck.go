// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package demo

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"tiergate/loadtest/rig/sim"
)

// The upload of one partition has been stuck for a while.
const (
	stuckTopic     = "orders"
	stuckPartition = 2
	stuckFor       = 18 * time.Minute
)

const (
	// exitLate is the exit code of `tiergate offsets --check` for overdue uploads.
	exitLate = 4
	// width is what a terminal must have for the demo.
	width = 80
)

// hangCopy gives the cluster its stuck partition, whose leader has the fullest disk.
func (d *demo) hangCopy() error {
	for node := range int32(len(d.cluster.Addresses())) {
		d.cluster.SetDisk(node, sim.Disk{UsableBytes: int64(19+7*node) << 30, TotalBytes: 100 << 30})
	}
	if err := d.cluster.MoveLeader(stuckTopic, stuckPartition, 0); err != nil {
		return err
	}
	if err := d.cluster.RecordUploads(); err != nil {
		return err
	}
	return d.cluster.StartCopy(stuckTopic, stuckPartition, stuckFor)
}

// showStuck lets tiergate find the stuck partition, and fails unless it names the partition and the cause.
func (d *demo) showStuck(ctx context.Context, binary string) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, "offsets", "-b", d.cluster.Addresses()[0], "--check")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	exit, ended := errors.AsType[*exec.ExitError](err)
	named := fmt.Sprintf("Cause copy_hangs, 1 partition:\n  %s-%d ", stuckTopic, stuckPartition)
	if !ended || exit.ExitCode() != exitLate || !strings.Contains(string(out), named) {
		return errors.Join(fmt.Errorf("tiergate offsets --check does not name the stuck partition:\n%s%s", out, &stderr), err)
	}
	_, err = fmt.Fprintf(d.out, `
In this cluster, one copy to tiered storage hangs. One command finds it, and it
needs no proxy:

$ tiergate offsets -b BROKER --check
%s`, excerpt(string(out)))
	return err
}

// excerpt fits a verdict to the width. It ends where the commands begin, which need Kafka's tools and a running cluster.
func excerpt(verdict string) string {
	lines := strings.Split(strings.TrimSpace(verdict), "\n")
	if command := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "    ") }); command > 0 {
		lines = append(lines[:command-1], "[The commands that move the leader follow.]")
	}
	var text strings.Builder
	for _, line := range lines {
		for len(line) > width { // between sentences, if possible
			end := strings.LastIndex(line[:width+1], ". ") + 1
			if end == 0 {
				end = width
			}
			text.WriteString(line[:end] + "\n")
			line = strings.TrimLeft(line[end:], " ")
		}
		text.WriteString(line + "\n")
	}
	return text.String()
}
