// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package host

import (
	"errors"
	"fmt"
	"go/version"
	"runtime"
	"slices"
	"strings"
)

// testedGo lists the Go versions on which the scheduler tuning was tested. The tuning relies on
// internals of the runtime. Add a version when TestOnlySysmonIsSlow and the tests of proxy/reactor pass with it.
var testedGo = []string{"go1.27"}

// without names a part of the tuning that this build leaves out. Only `make measure-tuning` sets it, to measure that part.
var without string

// checkGo returns an error unless a result of runtime.Version is of testedGo.
func checkGo(running string) error {
	release, _, _ := strings.Cut(running, " ") // the names of experiments may follow the version
	if !slices.Contains(testedGo, version.Lang(release)) {
		return fmt.Errorf("not tested with %s", running)
	}
	return nil
}

// sysmon records what SlowSysmon has done. The goroutine that starts the process writes it first, and the goroutine
// that calls SetProcessors writes it later.
var sysmon = struct {
	// off is why sysmon is not slow, or nil.
	off error
	// processors is the number of processors for which threads with the usual timer slack have been prepared.
	processors int
}{off: errors.ErrUnsupported}

// Scheduler says which parts of the tuning of Go's scheduler are off, and why.
type Scheduler struct {
	// NoYield means that the loops must not yield to goroutines.
	NoYield bool
	// NoSlowSysmon says why sysmon has not been slowed down, or is nil.
	NoSlowSysmon error
	// SetProcessors changes GOMAXPROCS while the loops run. It is nil if their number must not follow the load.
	SetProcessors func(n int)
}

// Runtime has the keys of config.Runtime.
type Runtime struct {
	EventLoops      int
	SchedulerTuning bool
}

// SetScheduler applies the keys of runtime, before the loops start. It gives each loop a processor;
// with 0 loops their number is Go's default. It undoes SlowSysmon where that is not wanted.
func SetScheduler(keys Runtime) Scheduler {
	noTuning := checkGo(runtime.Version())
	if !keys.SchedulerTuning {
		noTuning = errors.New("runtime.scheduler_tuning is false")
	}
	runtime.GOMAXPROCS(keys.EventLoops) // 0 changes nothing
	if noTuning != nil {
		restoreSysmon(noTuning)
		return Scheduler{NoYield: true, NoSlowSysmon: noTuning}
	}

	if without == "slow_sysmon" {
		restoreSysmon(errors.New("this build leaves it out"))
	}
	s := Scheduler{NoYield: without == "yield", NoSlowSysmon: sysmon.off, SetProcessors: setProcessors}
	if without == "follow_need" {
		prepareThreads(runtime.GOMAXPROCS(0))
		s.SetProcessors = nil
	}
	return s
}

func setProcessors(n int) {
	runtime.GOMAXPROCS(n)
	prepareThreads(n)
}
