// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package gate

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// haproxy returns the command that runs HAProxy in the foreground, with the best settings that were found for each kind
// of work. For bulk transfers, splicing in both directions more than halves the CPU time. For small frames it is worse
// than copying, and so is splice-auto. Its pipes are as large as tiergate's largest. For producers of large
// batches, copying the small responses saves a few percent.
func (r Relay) haproxy() (*exec.Cmd, error) {
	const bothWays = "option splice-request\n    option splice-response"
	splice, bufsize, bind := "", 16<<10, ""
	switch {
	case r.Work.Spliced:
		splice, bufsize = bothWays, 64<<10
	case r.Work.Small:
	case r.Work.Buffered, r.Work.Certificate != "":
		bufsize = 256 << 10
	case r.Work.Requests:
		splice, bufsize = "option splice-request", 64<<10
	default:
		splice = bothWays
	}
	if r.Work.Certificate != "" {
		bind = " ssl crt " + r.Work.Certificate + " ssl-min-ver TLSv1.3 ciphersuites TLS_AES_128_GCM_SHA256"
	}
	config := fmt.Sprintf(strings.TrimLeft(`
global
    nbthread %d
    maxconn 9200
    maxpipes 600
    tune.pipesize 1048576
    tune.bufsize %d
    no log
defaults
    mode tcp
    backlog 4096
    maxconn 9200
    timeout connect 10s
    timeout client 1h
    timeout server 1h
    %s
frontend clients
    bind %s%s
    default_backend brokers
backend brokers
    server broker %s
`, "\n"), r.Threads, bufsize, splice, r.Listen, bind, r.Broker)
	path := filepath.Join(r.Folder, "haproxy.cfg")
	return exec.Command(HAProxy, "-db", "-q", "-f", path), os.WriteFile(path, []byte(config), 0o600)
}
