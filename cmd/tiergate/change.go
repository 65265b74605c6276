// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"syscall"
	"time"
)

// ReloadCmd is `tiergate reload`.
type ReloadCmd struct{ target }

// UpgradeCmd is `tiergate upgrade`.
type UpgradeCmd struct{ target }

// target is the serving process of a command.
type target struct {
	Admin string `default:"127.0.0.1:9644" placeholder:"HOST:PORT" help:"The admin.address of the running tiergate. Default: ${default}."`
}

const changeExitCodes = `

Exit codes:

    0   done
    1   not done, for the reason that is printed: the running process continues as before
    64  invalid command line`

// Help returns the text for --help.
func (c *ReloadCmd) Help() string {
	return `Lets a running tiergate read its configuration file again, and waits for the result. Either the whole new configuration is used, or the ` +
		`previous one stays in use. Connections stay open, unless their address is gone.

It asks the admin port for the process, and sends it SIGHUP. So it must run on the same machine, in the same container, as the same user or root.` + changeExitCodes
}

// Help returns the text for --help.
func (c *UpgradeCmd) Help() string {
	return `Lets a running tiergate start its program again, which may be a new version by now, with the same command line. The new process takes over the ` +
		`listening sockets, so that no connection is refused. The old process ends when its requests are finished. ` +
		`The command is refused where the new process would end or be unsupervised: in a container, under systemd without Type=notify, under runit, s6, daemontools ` +
		`or OpenRC's supervise-daemon, and under supervisord (SUPERVISOR_ENABLED is set).

It asks the admin port for the process, and sends it SIGUSR2. So it must run on the same machine, in the same container, as the same user or root.` + changeExitCodes
}

// Run waits until the configuration was reloaded.
func (c *ReloadCmd) Run(ctx context.Context, streams *Streams) error {
	if _, err := c.change(ctx, signalReload); err != nil {
		return err
	}
	_, err := fmt.Fprintln(streams.Out, "The configuration was reloaded.")
	return err
}

// Run waits until a new process serves.
func (c *UpgradeCmd) Run(ctx context.Context, streams *Streams) error {
	pid, err := c.change(ctx, signalUpgrade)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(streams.Out, "Process %d has taken over.\n", pid)
	return err
}

// changeTime bounds the wait for a result. It is above what a reload or an upgrade may take.
const changeTime = handoverTime + 30*time.Second

// change sends a signal to the process, waits for the result, and returns the id of the process
// that serves then.
func (t target) change(ctx context.Context, s syscall.Signal) (pid int, err error) {
	if processStart(os.Getpid()) == "" {
		return 0, errors.New("this system has no /proc, so the process cannot be identified: use kill -HUP PID to reload, kill -USR2 PID to upgrade")
	}
	ctx, cancel := context.WithTimeout(ctx, changeTime)
	defer cancel()
	before, err := t.status(ctx)
	if err != nil {
		return 0, fmt.Errorf("no tiergate responds at %s (--admin): %w", t.Admin, err)
	}
	if err = t.signal(before, s); err != nil {
		return 0, err
	}
	ticker := time.NewTicker(50 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return 0, fmt.Errorf("no result from process %d: see its log, and if admin.address has changed, /readyz there: %w", before.PID, ctx.Err())
		case <-ticker.C:
		}
		ended := !before.here() // before the request: it may be the one that was served last
		now, err := t.status(ctx)
		switch {
		case err != nil && s == signalUpgrade && ended:
			return 0, fmt.Errorf("process %d has ended, and nothing responds at %s (--admin): if admin.address has changed, see /readyz there, else the log", before.PID, t.Admin)
		case err != nil: // tried again: the port is being handed over
		case now.PID != before.PID && s == signalReload:
			// An upgrade was in progress. The new process may have read the previous file.
			if t.signal(now, s) == nil {
				before = now
			}
		case now.PID != before.PID:
			return now.PID, nil
		case now.Ended > before.Begun && now.Error != "":
			return 0, errors.New(now.Error)
		case now.Ended > before.Begun && s == signalReload:
			return now.PID, nil
		}
	}
}

// signal sends a signal to the process that has this status.
func (t target) signal(to processStatus, s syscall.Signal) error {
	if !to.here() {
		return fmt.Errorf("%s (--admin) is not the admin port of a tiergate on this machine or in this container: run this command where tiergate runs", t.Admin)
	}
	if err := syscall.Kill(to.PID, s); err != nil {
		return fmt.Errorf("process %d: %w", to.PID, err)
	}
	return nil
}

// status requests GET /process, with HTTPS if the server wants that.
func (t target) status(ctx context.Context) (status processStatus, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	resp, err := t.request(ctx, "http")
	if err == nil && resp.StatusCode == http.StatusBadRequest {
		_ = resp.Body.Close()
		resp, err = t.request(ctx, "https")
	}
	if err != nil {
		return status, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return status, fmt.Errorf("GET /process: %s", resp.Status)
	}
	return status, json.NewDecoder(resp.Body).Decode(&status)
}

func (t target) request(ctx context.Context, scheme string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+t.Admin+"/process", nil)
	if err != nil {
		return nil, err
	}
	req.Close = true // the next connection may be the new process's
	client := http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // no secret is sent, and the process is identified by its id and start
	}}
	return client.Do(req)
}
