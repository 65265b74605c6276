// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"fmt"
	"strings"

	"tiergate/cmd/tiergate/internal/brokerfile"
	"tiergate/cmd/tiergate/internal/placement"
	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/input/parse"
	"tiergate/internal/logdir"
	"tiergate/internal/program"
)

// open reads the broker's files, locks its folders, and connects.
func (r *run) open(ctx context.Context) (err error) {
	o := r.options
	source := brokerfile.Source{File: o.File, Flags: o.Broker, Login: o.Flags}
	if r.broker, err = program.Read(ctx, func() (*brokerfile.Broker, error) { return source.Read(r.display.note) }); err != nil {
		return err
	}
	b := r.broker
	if strings.TrimSpace(b.Properties["process.roles"]) == "" {
		return fmt.Errorf("%s has no process.roles, so the broker runs with ZooKeeper, where it would keep the folder of a topic that is deleted meanwhile. "+
			"Use \"tiergate rebuild\" for it", o.File)
	}
	if all := parse.List(b.Properties["log.dirs"]); len(b.LogDirs) < len(all) {
		return fmt.Errorf("the broker has %d log folders: give --log-dir for each, or for none", len(all))
	}
	access := logdir.Write
	if o.DryRun {
		access = logdir.Read
	}
	if r.dirs, err = logdir.Open(b.LogDirs, access); err != nil {
		return err
	}
	if !r.dirs.Running && len(o.Plan) > 0 {
		return fmt.Errorf("no broker runs on %s, and one that starts drops folders that are not its replicas yet. Start it first", terminal.Listed(b.LogDirs))
	}
	if !r.dirs.Running && len(o.BootstrapServers) == 0 {
		return fmt.Errorf("node %d is stopped: name the listener %s of another broker with -b HOST:PORT", b.ID, b.Listener)
	}
	limited, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	defer program.Waiting(r.display.stderr, func() string { return "the cluster" })()
	if r.cluster, err = placement.Connect(limited, b, placement.Options{Servers: o.BootstrapServers, Command: "prepare", Software: r.software}); err != nil {
		return err
	}
	if err := r.look(ctx); err != nil {
		return err
	}
	if id := r.metadata.clusterID; b.ClusterID != "" && id != b.ClusterID {
		return fmt.Errorf("the log folder belongs to the cluster %q, but the bootstrap servers to %q", b.ClusterID, id)
	}
	return nil
}
