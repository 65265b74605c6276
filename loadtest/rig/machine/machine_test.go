// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package machine

import (
	"maps"
	"strings"
	"testing"

	"tiergate/loadtest/report"
)

func TestPerfText(t *testing.T) {
	const text = "Events disabled\n7;;raw_syscalls:sys_enter;1;100.00;;\n1;;syscalls:sys_enter_epoll_wait;1;100.00;;\n2;;syscalls:sys_enter_epoll_wait;1;100.00;;\n" +
		"10;;syscalls:sys_enter_epoll_pwait;1;100.00;;\n20;;syscalls:sys_enter_epoll_pwait;1;100.00;;\n3;;syscalls:sys_enter_epoll_ctl;1;100.00;;\n" +
		"4;;syscalls:sys_enter_splice;1;100.00;;\n5;;syscalls:sys_enter_futex;1;100.00;;\n6;;context-switches;1;100.00;;\n"
	want := map[report.Figure]float64{
		report.FigureCalls: 7, report.FigureWaits: 11, report.FigureBlocking: 22, report.FigureControls: 3, report.FigureSplices: 4,
		report.FigureFutexes: 5, report.FigureSwitches: 6,
	}
	if got, err := read(perfEvents(), []byte(text)); err != nil || !maps.Equal(got, want) {
		t.Errorf("%+v, %v, want %+v", got, err, want)
	}
	for _, bad := range []string{"", strings.Replace(text, "7;", "<not counted>;", 1), strings.Replace(text, "6;;context-switches", "", 1)} {
		if _, err := read(perfEvents(), []byte(bad)); err == nil {
			t.Errorf("no error for %q", bad)
		}
	}
}
