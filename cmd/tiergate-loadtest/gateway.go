// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"tiergate/internal/input/parse"
	"tiergate/internal/program"
	"tiergate/loadtest/load"
	"tiergate/upstream/login"
)

// GatewayFlags are the flags of `run` that describe a running tiergate.
type GatewayFlags struct {
	Through           string `placeholder:"HOST:PORT" help:"Test the tiergate at this bootstrap address, instead of starting one. It needs --cluster with a broker's own address."`
	ThroughConfig     string `placeholder:"FILE" help:"Properties file of a client of the gateway. Default: the TLS and SASL settings for the brokers."`
	Admin             string `placeholder:"HOST:PORT" help:"The gateway's admin.address, for its CPU time and memory. With admin.tls, write https://HOST:PORT, which uses the TLS settings of the gateway's clients."`
	AdminPasswordFile string `placeholder:"FILE" help:"File with the password of the gateway's admin.password_file."`
}

// gateway returns the gateway that the flags describe, or nil if there is none.
func (f GatewayFlags) gateway(env *Env) (*load.Gateway, error) {
	g, err := f.addresses()
	if err != nil {
		return nil, &program.Exit{Code: program.ExitUsage, Err: err}
	}
	if f.ThroughConfig != "" {
		as, ignored, err := login.FromProperties(f.ThroughConfig)
		if err != nil {
			return nil, fmt.Errorf("--through-config: %w", err)
		}
		if len(ignored) > 0 {
			fmt.Fprintf(env.Err, "note: %s: these keys have no effect here: %s\n", f.ThroughConfig, strings.Join(ignored, ", "))
		}
		g.Login = &as
		g.Names = login.Flags{CommandConfig: f.ThroughConfig}.Names()
	}
	if f.AdminPasswordFile != "" {
		if g.AdminPassword, err = login.SecretFile(f.AdminPasswordFile)(); err != nil {
			return nil, fmt.Errorf("--admin-password-file: %w", err)
		}
	}
	return g, nil
}

// addresses checks the flags, and returns a gateway with only its addresses.
func (f GatewayFlags) addresses() (*load.Gateway, error) {
	switch {
	case f == GatewayFlags{}:
		return nil, nil
	case f.Through == "":
		return nil, errors.New("--through is missing: --through-config, --admin and --admin-password-file describe its gateway")
	case f.Admin == "" && f.AdminPasswordFile != "":
		return nil, errors.New("--admin is missing")
	}
	bootstrap, err := parse.Brokers(f.Through)
	if err != nil {
		return nil, fmt.Errorf("invalid --through=%q: want HOST:PORT", f.Through)
	}
	g := &load.Gateway{Bootstrap: bootstrap}
	if f.Admin == "" {
		return g, nil
	}

	scheme, address, found := strings.Cut(strings.TrimSuffix(f.Admin, "/"), "://")
	if !found {
		scheme, address = "", scheme
	}
	scheme = cmp.Or(scheme, "http")
	// The error does not quote the value, which may have a password in it.
	if _, _, err := parse.Address(address); err != nil || strings.ContainsAny(address, "@/") || scheme != "http" && scheme != "https" {
		return nil, errors.New("invalid --admin: want HOST:PORT or https://HOST:PORT")
	}
	g.Admin = scheme + "://" + address
	return g, nil
}
