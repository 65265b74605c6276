// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/config"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/upstream"
	"tiergate/upstream/login"
)

// ConfigFile is the part of a command line that takes the brokers and the login from a configuration.
type ConfigFile struct {
	File    string `arg:"" optional:"" help:"Configuration of tiergate, in place of --bootstrap-servers and the flags for TLS and SASL."`
	Config  string `short:"c" placeholder:"FILE" help:"The configuration file, as an alternative to the argument."`
	Cluster string `placeholder:"NAME" help:"The cluster to use, if the configuration has several."`
}

// Check returns an error unless the command line has either a file or the flags of a cluster.
func (f ConfigFile) Check(cluster Flags) error {
	if f.Cluster != "" && cmp.Or(f.Config, f.File) == "" {
		return errors.New("--cluster chooses a cluster of a configuration: name the file, or leave out --cluster")
	}
	if _, err := os.Stat(f.File); err != nil && IsBrokers(f.File) {
		return fmt.Errorf("there is no configuration %q", f.File)
	}
	_, err := NewSource(f.Config, f.File, cluster, Ports{}, Features{})
	return err
}

// Open is the function of that name for a command line that has passed Check. With a file, the client connects as the
// service client of "tiergate serve" does.
func (f ConfigFile) Open(ctx context.Context, servers []string, flags login.Flags, o Options) (*Client, error) {
	if cmp.Or(f.Config, f.File) == "" {
		return Open(ctx, servers, flags, o)
	}
	c := &Client{fromFile: true}
	return c, c.open(ctx, o, func() (upstream.Options, error) {
		of, err := f.load()
		if err != nil {
			return upstream.Options{}, err
		}
		c.connectTo = of.Upstream.ConnectTo
		c.WithoutRead = of.Monitor != nil && of.Monitor.WithoutRead
		return clusters.CommandOptions(of)
	})
}

// load returns the cluster that the command line chooses.
func (f ConfigFile) load() (config.NamedCluster, error) {
	file := cmp.Or(f.Config, f.File)
	all, err := config.LoadUpstreams(file)
	if err != nil {
		return config.NamedCluster{}, err
	}
	if f.Cluster == "" && len(all) == 1 {
		return all[0], nil
	}
	i := slices.IndexFunc(all, func(of config.NamedCluster) bool { return string(of.Name) == f.Cluster })
	if i >= 0 {
		return all[i], nil
	}
	names := output.Join(all, ", ", func(of config.NamedCluster) string { return string(of.Name) })
	err = fmt.Errorf("choose one of the clusters of %s with --cluster: %s", file, names)
	if names == "" {
		err = fmt.Errorf("%s has only one cluster, without a name: leave out --cluster", file)
	}
	return config.NamedCluster{}, &program.Exit{Code: program.ExitUsage, Err: err}
}
