// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
	"tiergate/upstream/monitor/overdue"
)

const (
	bucket = "segments"
	// These are the credentials of the server's only user.
	accessKey, secretKey = "broker", "not-a-secret"
)

// server is SeaweedFS on loopback. It keeps its objects and ports over restarts.
type server struct {
	program, dir string
	// ports has an HTTP port and a gRPC port for each of the components.
	ports   []int
	process *cluster.Command
}

var components = []string{"s3", "filer", "master", "volume"}

func (s *server) endpoint() string { return "http://" + kafka.Loopback(s.ports[0]) }

func (s *server) filer() string { return "http://" + kafka.Loopback(s.ports[2]) }

func (l *s3Lab) launchServer() {
	s := &server{program: l.installServer(), dir: l.T.TempDir()}
	var err error
	s.ports, err = kafka.FreePorts(2 * len(components))
	l.Must(err)
	users := fmt.Sprintf(`{"identities":[{"name":"broker","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Read","Write"]}]}`,
		accessKey, secretKey)
	l.Must(os.WriteFile(filepath.Join(s.dir, "users.json"), []byte(users), 0o600))

	l.server = s
	l.T.Cleanup(func() {
		if s.process == nil {
			return
		}
		s.process.Kill()
		if output := s.process.Output(); l.T.Failed() {
			l.T.Logf("--- log of SeaweedFS\n%s", output[max(len(output)-4096, 0):])
		}
	})
	l.startServer()
}

// startServer waits until the bucket exists.
func (l *s3Lab) startServer() {
	s := l.server
	cmd := exec.Command(s.program, "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
		"-master.telemetry=false", "-master.electionTimeout=1s", "-master.volumeSizeLimitMB=64", "-volume.max=30",
		"-filer.localSocket=filer.sock", "-s3", "-s3.config=users.json", "-s3.localSocket=s3.sock", "-s3.port.iceberg=0")
	for i, name := range components {
		cmd.Args = append(cmd.Args, fmt.Sprintf("-%s.port=%d", name, s.ports[2*i]), fmt.Sprintf("-%s.port.grpc=%d", name, s.ports[2*i+1]))
	}
	cmd.Dir = s.dir
	// SeaweedFS would read configuration files from the user's home, and write its logs to the shared temporary directory.
	cmd.Env = []string{"HOME=" + s.dir, "TMPDIR=" + s.dir}
	var err error
	s.process, err = cluster.StartCommand(cmd, s.dir)
	l.Must(err)

	l.Await("SeaweedFS", func(ctx context.Context) error {
		if !s.process.Running() {
			l.T.Fatalf("SeaweedFS has ended:\n%s", s.process.Output())
		}
		// A bucket is a directory of the filer. The upload also shows that a volume takes writes.
		return errors.Join(
			wantStatus(ctx, http.MethodPut, s.filer()+"/buckets/"+bucket+"/probe", http.StatusCreated),
			wantStatus(ctx, http.MethodGet, s.endpoint()+"/"+bucket+"/probe", http.StatusForbidden))
	})
	l.wantOnlyLoopback()
}

func wantStatus(ctx context.Context, method, url string, want int) error {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader("probe"))
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != want {
		return fmt.Errorf("%s %s: %s, want %d", method, url, resp.Status, want)
	}
	return nil
}

// wantOnlyLoopback checks the server's listening sockets, because its filer takes requests without a login.
func (l *s3Lab) wantOnlyLoopback() {
	proc := fmt.Sprint("/proc/", l.server.process.PID())
	descriptors, err := filepath.Glob(proc + "/fd/*")
	l.Must(err)
	owned := map[string]bool{}
	for _, descriptor := range descriptors {
		target, _ := os.Readlink(descriptor) // A descriptor may have been closed meanwhile.
		owned[target] = true
	}

	const addressField, stateField, inodeField, listening, loopback = 1, 3, 9, "0A", "0100007F:"
	found := 0
	for _, table := range []string{"/net/tcp", "/net/tcp6"} {
		text, _ := os.ReadFile(proc + table) // A kernel without IPv6 has no second table.
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line)
			if fields[stateField] != listening || !owned["socket:["+fields[inodeField]+"]"] {
				continue
			}
			found++
			if !strings.HasPrefix(fields[addressField], loopback) {
				l.T.Fatalf("SeaweedFS listens beyond 127.0.0.1: %s", line)
			}
		}
	}
	if found == 0 {
		l.T.Fatal("no listening socket of SeaweedFS was found")
	}
}

// outage is a way in which the server fails.
type outage struct {
	name       string
	tier       stand.Level
	begin, end func(*s3Lab)
	// cause is what tiergate must name. That takes over 2 minutes, so the other outages end earlier.
	cause overdue.Cause
}

var outages = []outage{
	{"S3 is down", stand.Suite, func(l *s3Lab) { l.server.process.Kill() }, (*s3Lab).startServer, overdue.CopiesFail},
	{"S3 is frozen", stand.Release, func(l *s3Lab) { l.server.process.Signal(syscall.SIGSTOP) }, func(l *s3Lab) { l.server.process.Signal(syscall.SIGCONT) }, ""},
}
