// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiergate/internal/input/parse"
	"tiergate/internal/input/strictyaml"
	"tiergate/internal/output"
)

const (
	wantDuration = "a value with a unit, e.g. 500ms, 10s or 2h"
	wantSize     = "a number of bytes, or a number with KiB, MiB or GiB"
)

var errNegative = errors.New("found a negative value")

// scalarOf returns the parser for a value of target's type, or nil if the decoder's own parser fits.
func scalarOf(target any) *strictyaml.Scalar {
	switch target := target.(type) {
	case *Duration:
		return &strictyaml.Scalar{Kind: "duration", Want: wantDuration, Parse: target.parse}
	case *Size:
		return &strictyaml.Scalar{Kind: "size", Want: wantSize, Parse: target.parse}
	case *Acks:
		return &strictyaml.Scalar{Kind: "value", Want: "all, leader or none", Parse: target.parse}
	}
	return nil
}

// Duration is a time with its unit.
type Duration time.Duration

func (d *Duration) parse(s string) error {
	v, err := parse.Duration(s)
	if v < 0 {
		err = errNegative
	}
	if err == nil {
		*d = Duration(v)
	}
	return parse.Explain(err, wantDuration)
}

func (d Duration) String() string { return time.Duration(d).String() }

// Size is a number of bytes.
type Size int64

func (b *Size) parse(s string) error {
	v, err := parse.Size(s)
	switch {
	case v < 0:
		err = errNegative
	case v > 1<<50:
		err = errors.New("too large")
	case err == nil:
		*b = Size(v)
	}
	return parse.Explain(err, wantSize)
}

// String writes the size with the largest unit that divides it.
func (b Size) String() string {
	for _, u := range []struct {
		suffix string
		bytes  Size
	}{{" GiB", 1 << 30}, {" MiB", 1 << 20}, {" KiB", 1 << 10}} {
		if b >= u.bytes && b%u.bytes == 0 {
			return strconv.FormatInt(int64(b/u.bytes), 10) + u.suffix
		}
	}
	return strconv.FormatInt(int64(b), 10) + " B"
}

// spelled returns the known word that s stands for, or else s.
func spelled[T ~string](s string, known ...T) string {
	if word, ok := parse.Option(s, known...); ok {
		return string(word)
	}
	return s
}

// oneOf returns an error if s is none of the known words.
func oneOf[T ~string](s string, known ...T) error {
	if slices.Contains(known, T(s)) {
		return nil
	}
	names := output.Texts(known, func(k T) string { return string(k) })
	if meant := strictyaml.Nearest(s, names); meant != "" {
		return fmt.Errorf("unknown value %q: did you mean %q?", s, meant)
	}
	return fmt.Errorf("unknown value %q: want one of %s", s, strings.Join(names, ", "))
}

// ClusterKind is where brokers come from.
type ClusterKind string

// The kinds of clusters.
const (
	ClusterReal     ClusterKind = "real"     // started by the launcher, loadtest/rig/kafka
	ClusterSim      ClusterKind = "sim"      // in this process, loadtest/rig/sim
	ClusterExisting ClusterKind = "existing" // at addresses that the user gives
	ClusterFrames   ClusterKind = "frames"   // a server for workloads of frames, loadtest/rig/raw
)

// Mode is whether tiergate rewrites addresses.
type Mode string

// The modes.
const (
	ModeRewrite Mode = "rewrite" // rewrites broker addresses to its own
	ModeDirect  Mode = "direct"  // listens on the address that the broker advertises
)

// WorkloadKind is what clients do.
type WorkloadKind string

// The kinds of workloads.
const (
	WorkloadProduce        WorkloadKind = "produce"
	WorkloadConsume        WorkloadKind = "consume"
	WorkloadProduceConsume WorkloadKind = "produce-consume"
	WorkloadCatchUp        WorkloadKind = "catch-up"
	WorkloadGroupChurn     WorkloadKind = "group-churn"
	WorkloadConnections    WorkloadKind = "connections"
	WorkloadAdmin          WorkloadKind = "admin"
	WorkloadRequests       WorkloadKind = "requests"
	WorkloadPendingUpload  WorkloadKind = "pending-upload"
	WorkloadTiering        WorkloadKind = "tiering-changes"
	WorkloadFrames         WorkloadKind = "frames"
	WorkloadIdle           WorkloadKind = "frames-idle"
	WorkloadStalled        WorkloadKind = "frames-stalled"

	WorkloadProducerPerfTest WorkloadKind = "producer-perf-test"
	WorkloadConsumerPerfTest WorkloadKind = "consumer-perf-test"
)

// produces reports whether the workload writes numbered records to a new topic in each turn.
func (k WorkloadKind) produces() bool {
	return k == WorkloadProduce || k == WorkloadProduceConsume || k == WorkloadGroupChurn
}

// perfTest reports whether the workload is one of Kafka's own tools, which come with a real cluster.
func (k WorkloadKind) perfTest() bool {
	return k == WorkloadProducerPerfTest || k == WorkloadConsumerPerfTest
}

// ofFrames reports whether the workload needs a cluster of kind frames.
func (k WorkloadKind) ofFrames() bool {
	return k == WorkloadFrames || k == WorkloadIdle || k == WorkloadStalled
}

// Acks is how many replicas must have a record before it is acknowledged.
type Acks string

// The acks, in the words of Kafka's producers.
const (
	AcksAll    Acks = "all"
	AcksLeader Acks = "leader"
	AcksNone   Acks = "none"
)

// parse also takes the numbers of a producer's acks.
func (a *Acks) parse(s string) error {
	*a = cmp.Or(map[string]Acks{"-1": AcksAll, "1": AcksLeader, "0": AcksNone}[s], Acks(s))
	return nil
}

// Side selects the connections of a target that a fault affects.
type Side string

// The sides.
const (
	SideClients Side = "clients" // between clients and the target
	SideBrokers Side = "brokers" // between the target and the brokers
)
