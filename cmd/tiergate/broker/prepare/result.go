// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/cmd/tiergate/broker/prepare/advice"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/prepare/render"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
)

var exitCodes = map[string]int{
	outcome.EndComplete:   program.ExitOK,
	outcome.EndFailed:     program.ExitFault,
	outcome.EndStopped:    program.ExitCutShort,
	outcome.EndWouldLose:  program.ExitIncomplete,
	outcome.EndInDoubt:    program.ExitIncomplete,
	outcome.EndIncomplete: program.ExitIncomplete,
	outcome.EndTimeout:    program.ExitIncomplete,
}

func newResult(node int32) *outcome.Outcome {
	// In JSON, an empty list is [] and not null.
	return &outcome.Outcome{
		Event: "result", Node: node, Elected: []outcome.Name{}, Judgments: outcome.Judgments{}, Restored: []outcome.Restored{},
		Lost: []outcome.Lost{}, Groups: []outcome.GroupAhead{}, Doubts: []outcome.Doubt{}, Removed: []outcome.Name{},
	}
}

func (r *run) doubt(p lookup.Partition, state string) {
	r.result.Doubts = append(r.result.Doubts, outcome.Doubt{Name: outcome.NameOf(p), State: state})
}

// sum puts the candidates into the result, and returns them as a plan.
func (r *run) sum() []policy.Planned {
	slices.SortFunc(r.candidates, func(a, b *candidate) int { return a.Compare(b.Partition) })
	res := r.result
	res.Prepared = []outcome.Prepared{}
	res.NotPrepared = []outcome.Left{}
	res.SavedBytes = 0
	res.CopiedBytes = new(int64)
	plan := make([]policy.Planned, len(r.candidates))
	for i, c := range r.candidates {
		if c.why == "" && (c.dir == nil || c.partitionDir == nil && !r.options.DryRun) {
			c.why = outcome.NotWritten
		}
		plan[i] = policy.Planned{Event: "plan", Topic: c.Topic, Partition: c.Index, Skips: c.why == "", Reason: c.why}
		if c.why == "" {
			plan[i].Amounts = policy.AmountsOf(c.ToGo()-c.Saved(), c.Saved(), c.OwnBytes)
			res.Prepared = append(res.Prepared, outcome.Prepared{Name: outcome.NameOf(c.Partition), Start: c.log.End, LogDir: c.dir.Path, Replaced: c.old != nil})
			res.SavedBytes += c.Saved()
		} else {
			plan[i].Amounts = policy.AmountsOf(c.ToGo(), 0, 0)
			res.NotPrepared = append(res.NotPrepared, outcome.Left{Name: outcome.NameOf(c.Partition), Reason: c.why})
		}
		res.CopiedBytes = policy.Plus(res.CopiedBytes, *cmp.Or(plan[i].Copied, new(int64(placement.Unknown))))
	}
	return plan
}

// finish completes the result, and prints it. end says how the work has ended.
func (r *run) finish(end string, start recovery.StartDecision) {
	if r.result == nil {
		r.result = newResult(-1)
	}
	res := r.result
	if r.broker != nil {
		res.Node = r.broker.ID
	}
	res.HeldBack = start.HeldBack
	res.KeptOut = start.State == recovery.EmptyCluster
	res.IsStranger = res.KeptOut || r.found != recovery.SilentCluster && r.found != recovery.OwnCluster
	res.Plan = r.sum()
	sumJudgments(res, r.judgments)
	for _, g := range r.groups {
		res.Groups = append(res.Groups, g.withHistory())
	}
	res.Judged = r.judged
	if !r.options.Restore || !r.judged {
		res.BeyondRemote = nil // Not every log was compared.
	}
	res.Postponed = r.postponed
	r.writeLatch(start)
	res.NotCompared = r.allUncompared()
	res.Dropped = r.allDropped()
	res.Cluster = r.clusterState()
	if r.disk.used {
		res.Disk = "used"
	} else if r.dirs != nil {
		res.Disk = "new"
	}
	res.DryRun = r.options.DryRun
	res.Seconds = time.Since(r.began).Round(100 * time.Millisecond).Seconds()
	res.Finished = end == outcome.EndComplete
	res.End = r.reportedEnd(end)
	res.Excused = r.overridingFlag(exitCodes[res.End], nil) != ""
	r.sumSite()

	steps := advice.For(res)
	setSteps(res, steps)
	res.Release = advice.Release(res)
	res.Undo = advice.Undo(res)
	r.summary = render.Text(res, steps, r.display.size())
	r.wayOut = wayOutText(res, steps)
	if !r.options.JSON {
		r.display.show(r.summary)
		return
	}
	if res.DryRun {
		for _, p := range res.Plan {
			r.display.printJSON(p)
		}
	}
	r.display.printJSON(res.Result)
}

func setSteps(res *outcome.Outcome, steps []shell.Step) {
	res.Next = []shell.Step{}
	res.Optional = []shell.Step{}
	for _, s := range steps {
		if s.Do == shell.Save || s.Do == shell.Fallback {
			res.Optional = append(res.Optional, s)
		} else {
			res.Next = append(res.Next, s)
		}
	}
}

// reportedEnd returns the end that the result reports.
func (r *run) reportedEnd(end string) string {
	res := r.result
	var missing, unverified bool
	for _, j := range r.judgments.where((*judgment).isLost) {
		missing = missing || j.State == recovery.Absent
		unverified = unverified || j.State != recovery.Absent
	}
	switch {
	case res.HeldBack && r.options.Protect:
		return outcome.EndWouldLose
	case end != outcome.EndComplete:
		return end
	// A missing log that Kafka cannot elect is worth the attention of a person, but it is no reason to delay a start.
	case res.HeldBack, missing && !r.options.Protect:
		return outcome.EndWouldLose
	case unverified, len(res.Doubts) > 0, res.IsStranger:
		return outcome.EndInDoubt
	case res.DryRun && res.CopiedBytes == nil:
		return outcome.EndIncomplete
	}
	return outcome.EndComplete
}

// placeholderLogin stands for a file of TLS and SASL settings that the operator must supply.
const placeholderLogin = "client.properties"

// sumSite puts what the steps need to know of the flags, the disk and the cluster into the result.
func (r *run) sumSite() {
	res := r.result
	o := r.options
	res.Options = outcome.Options{
		HasPlan: len(o.Plan) > 0, Restore: o.Restore, Protect: o.Protect, Elect: o.Elect, InPod: o.inPod(), MayLatch: o.startFlags().MayLatch(),
		DiscardLocal: o.DiscardLocal, AcceptLoss: o.AcceptLoss, CommandConfig: o.CommandConfig, Command: o.command(),
	}
	res.Pod = podOf(o)
	res.WithoutQuorum = r.presumesFencing
	res.Connected = r.metadata != nil
	if r.dirs != nil {
		res.MetaFile = filepath.Join(r.broker.MetadataDir(), "meta.properties")
		_, err := os.Stat(res.MetaFile)
		res.HasMetaFile = err == nil
		res.Outage = r.outage()
		res.FormatCommand = r.formatCommand()
	}
	if !res.Connected {
		return
	}

	for _, n := range r.metadata.brokers {
		res.Running = append(res.Running, n.NodeID)
	}

	res.TopicIDs = map[string][16]byte{}
	for _, p := range r.metadata.partitions {
		res.TopicIDs[p.Topic] = p.topicID
	}
	// A judgment is of the topic as it was then.
	for _, j := range r.judgments {
		res.TopicIDs[j.Topic] = j.topicID
	}

	res.Kafka = shell.Kafka{Bootstrap: r.bootstrap(), CommandConfig: r.options.CommandConfig}
	if r.broker.Client.TLS != nil || r.broker.Client.SASL != nil {
		res.Kafka.CommandConfig = cmp.Or(r.options.CommandConfig, placeholderLogin)
	}
	res.Membership = r.membership()
	if r.isOrdinaryStart() {
		res.Lacking = len(r.replicas(func(p *partition) bool { return r.dirs.PartitionDir(p.Partition) == nil }))
	}
	if len(r.options.Plan) == 0 && len(r.candidates) > 0 {
		res.PreparedEarlier = len(r.replicas(r.wasPreparedEarlier))
	}
}

func (r *run) wasPreparedEarlier(p *partition) bool {
	_, isCandidate := slices.BinarySearchFunc(r.candidates, p.Partition, (*candidate).Compare)
	return p.leader >= 0 && !isCandidate && !r.lacksLog(p) && r.dirs.PartitionDir(p.Partition).Prepared()
}

func (s *site) outage() outcome.Outage {
	q := cmp.Or(s.checkedQuorum, s.quorum)
	nextVoter := int32(-1)
	if q != nil {
		nextVoter = q.Next()
	}
	stopped := s.stoppedBrokers()
	return outcome.Outage{
		Stopped: stopped, HasUnchecked: slices.ContainsFunc(stopped, s.options.leavesOut),
		NoLeader: s.lacksLeader(q), NextVoter: nextVoter, IsController: s.broker.IsController(),
		MayVote: s.broker.IsController() && !s.lacksDirectoryID(), IsDynamic: s.broker.HasDynamicQuorum(),
		HasMetadataLog: s.dirs.HasMetadataLog(), Command: s.controllerCommand(),
	}
}

// lacksLeader reports whether the quorum is down. A node that is only a broker may simply be unable to reach it.
func (s *site) lacksLeader(q *placement.Quorum) bool {
	return q != nil && !q.Active && (q.Responding > 0 || s.broker.IsController())
}

// controllerCommand starts the node without its broker. It returns "" if a container's script starts the node.
func (s *site) controllerCommand() string {
	listeners := strings.Join(s.broker.ControllerListeners(), ",")
	if s.options.File == "" || s.broker.StartScriptFormats() || listeners == "" {
		return ""
	}
	// The operator's own overrides are left out, because they may have secrets.
	return shell.Line("kafka-server-start.sh", s.options.File, "--override", fmt.Sprint("node.id=", s.broker.ID),
		"--override", "process.roles=controller", "--override", "listeners="+listeners)
}

// formatCommand returns "" unless the operator must format a log directory, and the cluster's id is known.
func (s *site) formatCommand() string {
	clusterID := s.broker.ClusterID
	if s.metadata != nil {
		clusterID = s.metadata.clusterID
	}
	isFormatted := s.dirs.Formatted() && !s.lacksDirectoryID() // metadata.log.dir can be a disk of its own.
	if isFormatted || clusterID == "" || s.options.inPod() || s.broker.StartScriptFormats() {
		return ""
	}

	words := []string{"kafka-storage.sh", "format", "--ignore-formatted", "--cluster-id=" + clusterID, "--config", s.options.File}
	// Without this flag the command fails, and suggests --standalone, which would found a second quorum.
	if s.broker.IsController() && s.broker.HasDynamicQuorum() {
		words = append(words, "--no-initial-controllers")
	}
	return shell.Line(words...)
}

func podOf(o *Options) outcome.Pod {
	if !o.inPod() {
		return outcome.Pod{}
	}
	p := outcome.Pod{Name: os.Getenv("TIERGATE_POD"), Namespace: os.Getenv("TIERGATE_NAMESPACE"), Stale: o.stale}
	if p.Name == "" || p.Namespace == "" {
		return p
	}

	p.Annotated = []string{restoreVariable, discardVariable, acceptVariable}
	for _, name := range []string{checkedVariable, electVariable} {
		if _, exists := os.LookupEnv(name); exists {
			p.Annotated = append(p.Annotated, name)
		}
	}
	return p
}
