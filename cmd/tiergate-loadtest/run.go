// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"time"

	"tiergate/config/loginconfig"
	"tiergate/internal/input/parse"
	"tiergate/internal/program"
	"tiergate/loadtest/load"
	"tiergate/loadtest/report"
	"tiergate/upstream/login"
)

// RunCmd is `tiergate-loadtest run`.
type RunCmd struct {
	Scenario    string `arg:"" help:"A YAML file, or the name of a built-in scenario."`
	Cluster     string `help:"Overrides the scenario's clusters: real (started here; needs Java 17 and Maven), sim (simulated in this process), or HOST:PORT,... of an existing cluster." placeholder:"real|sim|HOST:PORT"`
	login.Flags `embed:"" group:"Connecting to an existing cluster with TLS and SASL"`
	Forwards    loginconfig.Forwards `embed:""`
	Sharing     loginconfig.Sharing  `embed:""`
	Gateway     GatewayFlags         `embed:"" group:"Testing a gateway that is deployed"`
	WriteLimit  string               `help:"The most that the run has on the disks of an existing cluster, before replication, such as 2GiB. With its replicas, it may be up to half of the free space of the fullest disk. Default: a tenth of that space, or 40MiB if the space is unknown." placeholder:"SIZE"`
	Prefix      string               `help:"Begins the names of the run's topics, groups and transactional ids. Default: load-." placeholder:"TEXT"`
	Target      []string             `help:"Use only this target, by name. May be repeated." placeholder:"NAME"`
	Duration    time.Duration        `help:"Overrides the measured time of every phase. If that leaves no time for a fault, the run is incomplete." placeholder:"TIME"`
	Rounds      int                  `help:"Overrides the rounds of every phase." placeholder:"N"`
	Phase       []string             `help:"Run only the phases whose names begin like this. May be repeated." placeholder:"NAME"`
	Out         string               `help:"Directory for report.json, report.html and report.md, and the configurations and logs of the started processes. The run creates it. Default: bin/load, below the working directory." default:"bin/load" placeholder:"DIR"`
	Profile     bool                 `help:"Also record CPU profiles of tiergate, for \"go tool pprof\": DIR/loadtest-logs/TARGET/PHASE-ROUND.pprof. Recording takes CPU time itself."`
	DryRun      bool                 `help:"Only check the scenario and the flags, and print what a run would do."`
	Doc         string               `help:"Also write the result, bounds and verification of a complete run into this Markdown file, between its marks." placeholder:"FILE" type:"existingfile"`
	// BootstrapServers only catches the flag of tiergate's commands, to say what it is called here.
	BootstrapServers string `short:"b" aliases:"bootstrap-server" hidden:""`

	// writeLimit is WriteLimit in bytes, or 0. Validate sets it.
	writeLimit load.Size
}

// Help returns the text for --help.
func (c *RunCmd) Help() string {
	return `Starts the scenario's clusters and proxies, puts load on one target after the other, reads every record back, and prints a summary. ` +
		`The report is written to the directory that --out names. report.html has the plots, and "compare" reads report.json.

With --cluster and real brokers, "quick" runs the scenario quick-cluster. It takes about a minute, and for up to 24 s of that time one producer writes as fast as it can.

With --through, the run starts no tiergate, and tests the one at that address instead. "quick" then runs the scenario quick-gateway, which first waits for uploads. ` +
		`The run is refused if the gateway serves another cluster, or if clients would bypass it.

Before it writes to an existing cluster, the run says how much it will write at most, and how much space the fullest disk has. ` +
		`It refuses a scenario that does not fit, and stops if a disk fills up meanwhile. Reading the free space needs the ACL DESCRIBE on the cluster.

Ctrl-C ends the run and reports the results so far, after verification. So do SIGTERM and SIGHUP. A second Ctrl-C stops at once, without verification.

Examples:

    tiergate-loadtest run quick
    tiergate-loadtest run quick --cluster kafka-0:9092 --command-config client.properties
    tiergate-loadtest run quick --cluster kafka-0:9092 --connect-to kafka-0:9092=127.0.0.1:19092
    tiergate-loadtest run quick --cluster kafka-0:9092 --prefix team-a. --write-limit 2GiB
    tiergate-loadtest run quick --cluster kafka-0:9092 --through kafka.example.com:9192 --admin gate-0:9644
    tiergate-loadtest run maximum-and-half --target direct --target tiergate --rounds 2
    tiergate-loadtest run endurance --duration 6m
    tiergate-loadtest run bench --phase down-1MiB-16 --phase ping --target tiergate --target haproxy
    tiergate-loadtest run mine.yaml --dry-run
    tiergate-loadtest run mine.yaml --cluster kafka-0:9092 --out /tmp/report

Exit codes:

    0   all turns and faults were played, every record was verified, and every bound of the scenario is met
    1   the scenario is invalid or does not fit the write limit, or the run could not start, or failed
    2   a record was lost, duplicated, out of order or corrupt, a response was wrong, or a bound is missed; or a turn, a fault or a measurement is missing or was cut short
    64  invalid command line`
}

// Validate is called by kong when the flags are parsed.
func (c *RunCmd) Validate() error {
	switch {
	case c.BootstrapServers != "":
		return errors.New("-b and --bootstrap-server are not flags of this command: use --cluster " + c.BootstrapServers)
	case c.Duration < 0:
		return fmt.Errorf("invalid --duration=%v: want a time above 0", c.Duration)
	case c.Rounds < 0:
		return fmt.Errorf("invalid --rounds=%d: want a number above 0", c.Rounds)
	case c.WriteLimit == "":
		return nil
	}
	bytes, err := parse.Size(c.WriteLimit)
	if err != nil || bytes <= 0 {
		return fmt.Errorf("invalid --write-limit=%s: want a size above 0, such as 500MiB or 2GiB", c.WriteLimit)
	}
	c.writeLimit = load.Size(bytes)
	return nil
}

// Run runs the scenario and writes the reports.
func (c *RunCmd) Run(stop program.Stop, env *Env) error {
	scenario, err := load.Open(c.Scenario)
	if err != nil {
		return err
	}
	connectTo, err := c.Forwards.Mapping()
	if err != nil {
		return err
	}
	as, note, err := c.Login()
	if err != nil {
		return err
	}
	if note != "" {
		fmt.Fprintln(env.Err, "note:", note)
	}
	through, err := c.Gateway.gateway(env)
	if err != nil {
		return err
	}
	o := load.Options{
		Scenario: scenario, Tool: env.build(), Cluster: c.Cluster, Login: as, Targets: c.Target, Duration: c.Duration, Rounds: c.Rounds, Phases: c.Phase,
		Through: through, Sharing: c.Sharing, ConnectTo: connectTo, WriteLimit: c.writeLimit, Prefix: c.Prefix, Profile: c.Profile, Now: stop.Now,
	}
	plan, err := load.Plan(o) // also for a real run, which must not create its directory if it is refused
	if err != nil {
		return err
	}
	if c.DryRun {
		_, err := fmt.Fprintf(env.Out, "%s\nNothing was started. A run writes to %s.\n", plan, c.Out)
		return err
	}
	out, err := openOutput(c.Out, env)
	if err != nil {
		return err
	}
	o.Folder = out.logs
	defer surviveBrokenPipe()()
	shown := newProgress(env.Err)
	o.Progress = shown
	r, runErr := load.Run(stop.Soon, o)
	shown.done()
	if r == nil {
		return runErr
	}
	// An incomplete run does not replace a complete one. The outcome of a run that has failed does not show that it is incomplete too.
	isIncomplete := runErr != nil || r.Interrupted || len(r.Missing) > 0 || r.Result.Outcome == report.Incomplete
	if isIncomplete && c.Doc != "" {
		fmt.Fprintf(env.Err, "this run is incomplete, so %s stays as it is\n", c.Doc)
		c.Doc = ""
	}
	return out.write(r, c.Doc, runErr)
}
