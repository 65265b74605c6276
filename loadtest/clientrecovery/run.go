// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"

	"tiergate/loadtest/rig/kafka"
)

// Options describe a run. Binary and Dir are required.
type Options struct {
	// Binary is the path of tiergate.
	Binary string
	// Beside are other binaries of tiergate. They get the same clients at the same time, and are not judged.
	Beside []string
	// Dir is the absolute path of an empty directory. It gets a directory with configurations and logs for each round of each event.
	Dir string
	// Version is that of the brokers and of the Java clients. The default is kafka.Kafka41.
	Version string
	// Events, Libraries and Listeners select some by name. The default is all of them.
	Events, Libraries, Listeners []string
	// ConsumersOnly leaves the producers out.
	ConsumersOnly bool
	// Copies is the number of equal clients on each route. The default is 1.
	Copies int
	// Rounds is how often each event is played. The default is 1.
	Rounds int
	// ExtraRounds is how many rounds may be added while pauses or connections exceed their margin; see Result.
	ExtraRounds int
	// Backoff is the longest time that a client waits before it tries again. The default is 200 ms.
	Backoff time.Duration
	// Patience is how long a client may stay behind after an event before it counts as stuck. The default is a minute.
	Patience time.Duration
	// Progress gets a line for each step. The default is none.
	Progress io.Writer
}

// Events returns the name and the description of every event.
func Events() [][2]string {
	var all [][2]string
	for _, e := range events() {
		all = append(all, [2]string{e.name, e.about})
	}
	return all
}

// Validate returns an error if the options name an event, a library or a listener that does not exist.
func (o Options) Validate() error {
	all := Options{}.withDefaults()
	return cmp.Or(
		among("event", o.Events, all.Events),
		among("client", o.Libraries, all.Libraries),
		among("listener", o.Listeners, all.Listeners),
	)
}

func among(kind string, names, known []string) error {
	for _, name := range names {
		if !slices.Contains(known, name) {
			return fmt.Errorf("unknown %s %q: want one of %s", kind, name, strings.Join(known, ", "))
		}
	}
	return nil
}

func (o Options) withDefaults() Options {
	var names []string
	for _, e := range events() {
		names = append(names, e.name)
	}
	o.Events = selected(names, o.Events)
	o.Libraries = selected([]string{Java, Librdkafka, FranzGo}, o.Libraries)
	o.Listeners = selected([]string{Nodes, SNI}, o.Listeners)
	o.Version = cmp.Or(o.Version, kafka.Kafka41)
	o.Copies = cmp.Or(o.Copies, 1)
	o.Rounds = cmp.Or(o.Rounds, 1)
	o.Backoff = cmp.Or(o.Backoff, 200*time.Millisecond)
	o.Patience = cmp.Or(o.Patience, time.Minute)
	o.Progress = cmp.Or(o.Progress, io.Discard)
	return o
}

// selected returns the chosen names once each and in the order of all. If none is chosen, it returns all.
func selected(all, chosen []string) []string {
	return slices.DeleteFunc(all, func(name string) bool { return len(chosen) > 0 && !slices.Contains(chosen, name) })
}

// lab is what the events on one cluster share.
type lab struct {
	options      Options
	cluster      *pair
	hosts        *hosts
	certificates *certificates
}

// Run plays the events. After an error, it also returns the results that it has so far.
func Run(ctx context.Context, options Options) ([]Result, error) {
	if err := options.Validate(); err != nil {
		return nil, err
	}
	options = options.withDefaults()

	var results []Result
	for _, group := range [][]event{faults(), twins()} {
		more, err := playOnOneCluster(ctx, options, group)
		results = append(results, more...)
		if err != nil {
			return results, err
		}
	}
	return results, nil
}

// playOnOneCluster plays the selected events of a group.
func playOnOneCluster(ctx context.Context, options Options, group []event) ([]Result, error) {
	chosen := slices.DeleteFunc(group, func(e event) bool { return !slices.Contains(options.Events, e.name) })
	if len(chosen) == 0 {
		return nil, nil
	}
	l, err := newLab(ctx, options, chosen)
	if err != nil {
		return nil, err
	}
	defer l.cluster.Close()

	var results []Result
	for _, e := range chosen {
		number := slices.Index(options.Events, e.name) + 1
		fmt.Fprintf(options.Progress, "event %d of %d, %s: %s\n", number, len(options.Events), e.name, e.about)
		result, err := l.repeat(ctx, e)
		if result.Rounds > 0 {
			results = append(results, result)
		}
		if err != nil {
			return results, fmt.Errorf("event %s: %w", e.name, err)
		}
	}
	return results, nil
}

func newLab(ctx context.Context, options Options, chosen []event) (*lab, error) {
	if err := checkMachine(options.Libraries); err != nil {
		return nil, err
	}
	certs, err := newCertificates(options.Dir)
	if err != nil {
		return nil, err
	}
	l := &lab{options: options, hosts: &hosts{}, certificates: certs}
	hasNames := func(e event) bool { return e.names || e.forwarded != "" }
	if slices.Contains(options.Listeners, SNI) || slices.ContainsFunc(chosen, hasNames) {
		l.hosts, err = newHosts(ctx, options.Dir)
		if err != nil {
			return nil, err
		}
	}
	fmt.Fprintf(options.Progress, "starting a controller and two brokers of Kafka %s\n", options.Version)
	l.cluster, err = launch(ctx, options.Version, chosen, certs)
	if err != nil {
		return nil, err
	}
	if slices.Contains(options.Libraries, Java) {
		if err := l.cluster.Jars().Compile(ctx, "Clients", javaSource, options.Dir, options.Dir); err != nil {
			l.cluster.Close()
			return nil, err
		}
	}
	return l, nil
}

// checkMachine returns an error that names what the machine lacks for the clients.
func checkMachine(libraries []string) error {
	if runtime.GOOS != "linux" {
		return errors.New("the brokers need several loopback addresses, so this command needs Linux")
	}
	programs := map[string]string{Java: "javac", Librdkafka: "kcat"}
	for _, library := range libraries {
		program, needed := programs[library]
		if !needed {
			continue
		}
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("the client %s needs %s, which is not in PATH: install it, or select other clients with --client", library, program)
		}
	}
	return nil
}

// repeat plays all rounds of an event.
func (l *lab) repeat(ctx context.Context, e event) (Result, error) {
	result := Result{Event: e.name}
	for l.needsRound(result) {
		earlier := len(result.Outcomes)
		if err := l.play(ctx, e, &result); err != nil {
			return result, err
		}
		fmt.Fprintf(l.options.Progress, "  round %d: %s\n", result.Rounds, summary(result.Outcomes[earlier:]))
	}
	return result, nil
}

// needsRound reports whether a round is still due, or whether an extra one could change the verdict.
func (l *lab) needsRound(r Result) bool {
	if r.Rounds < l.options.Rounds {
		return true
	}
	undecided := len(r.Failures()) == 0 && len(r.Slower())+len(r.Costlier()) > 0
	return undecided && r.Rounds < l.options.Rounds+l.options.ExtraRounds
}
