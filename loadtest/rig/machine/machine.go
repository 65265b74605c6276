// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package machine describes the machine of a run, and reads from the kernel how much CPU time, memory and system calls
// processes use. The usage is known only on Linux.
package machine

import (
	"bytes"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"tiergate/loadtest/report"
)

// Usage is what processes have used, together with their children.
type Usage struct {
	// CPU is the CPU time since the processes were started.
	CPU time.Duration
	// RSS is the resident memory now, in bytes. Peak is its maximum since the processes were started, or since
	// ResetPeak. Shared pages count for each process that has them.
	RSS, Peak int64
	// RSSAnon is the part of RSS that is not backed by files. So it leaves out the program's own code.
	RSSAnon int64
}

// Environment describes this machine; what is unknown stays empty.
func Environment() report.Environment {
	e := report.Environment{
		CPU: field("/proc/cpuinfo", "model name"), Cores: runtime.NumCPU(), Memory: memory(), System: runtime.GOOS + "/" + runtime.GOARCH,
		Kernel: firstLine("/proc/sys/kernel/osrelease"), Congestion: firstLine("/proc/sys/net/ipv4/tcp_congestion_control"), Go: runtime.Version(),
	}
	if out, err := exec.Command("haproxy", "-v").Output(); err == nil {
		first, _, _ := strings.Cut(string(out), "\n")
		first, _, _ = strings.Cut(strings.TrimPrefix(first, "HAProxy version "), " - ")
		e.Software = append(e.Software, report.Software{Name: "HAProxy", Version: first})
	}
	// Only root has sbin in the path.
	for _, path := range []string{"nginx", "/usr/sbin/nginx"} {
		if out, err := exec.Command(path, "-v").CombinedOutput(); err == nil {
			e.Software = append(e.Software, report.Software{Name: "nginx", Version: strings.TrimPrefix(strings.TrimSpace(string(out)), "nginx version: nginx/")})
			break
		}
	}
	return e
}

// field returns the value of a line "name : value" of a file.
func field(file, name string) string {
	text, _ := os.ReadFile(file)
	for line := range bytes.Lines(text) {
		if key, value, ok := strings.Cut(string(line), ":"); ok && strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

func firstLine(file string) string {
	text, _ := os.ReadFile(file)
	return strings.TrimSpace(string(text))
}
