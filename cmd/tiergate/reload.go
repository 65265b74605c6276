// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"

	"tiergate/cmd/tiergate/server/admin"
	"tiergate/cmd/tiergate/server/gateway"
)

// ReloadCmd is `tiergate reload`.
type ReloadCmd struct{ admin.Target }

// UpgradeCmd is `tiergate upgrade`.
type UpgradeCmd struct{ admin.Target }

const changeExitCodes = `

Exit codes:

    0   done
    1   not done, for the reason that is printed: the running process continues as before
    64  invalid command line`

// Help returns the text for --help.
func (c *ReloadCmd) Help() string {
	return `Makes a running tiergate read its configuration file again, and waits for the result. ` +
		`Either the whole new configuration is used, or the ` +
		`previous one stays in use. Connections stay open, unless the new configuration no longer has their address.

The command gets the process id from the admin port, and sends SIGHUP. ` +
		`Run it on the same machine and in the same container, as the same user or as root. ` +
		`A file on the command line only says where the admin port is. The process reads the file that it was started with.

Example:

    tiergate reload tiergate.yaml` + changeExitCodes
}

// Help returns the text for --help.
func (c *UpgradeCmd) Help() string {
	return `Makes a running tiergate start its binary again, with the same command line. The binary may be a newer version. ` +
		`The new process takes over the ` +
		`listening sockets, so that no connection is refused. The old process ends when its requests are finished. ` +
		`The command is refused where the new process would end or be unsupervised: in a container, under systemd without Type=notify, under runit, s6, daemontools ` +
		`or OpenRC's supervise-daemon, and under supervisord.

The command gets the process id from the admin port, and sends SIGUSR2. ` +
		`Run it on the same machine and in the same container, as the same user or as root.

Example:

    tiergate upgrade tiergate.yaml` + changeExitCodes
}

// Run waits until the configuration was reloaded.
func (c *ReloadCmd) Run(ctx context.Context, streams *Streams) error {
	if _, err := c.Change(ctx, gateway.SignalReload); err != nil {
		return err
	}
	_, err := fmt.Fprintln(streams.Out, "The configuration was reloaded.")
	return err
}

// Run waits until a new process serves.
func (c *UpgradeCmd) Run(ctx context.Context, streams *Streams) error {
	pid, err := c.Change(ctx, gateway.SignalUpgrade)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(streams.Out, "Process %d has taken over.\n", pid)
	return err
}
