// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cache/tiered"
	"tiergate/cmd/tiergate/internal/placement"
	"tiergate/codec"
	"tiergate/internal/logdir"
	"tiergate/internal/lookup"
)

// topicBasedManager is the default remote.log.metadata.manager.class.name, the only one whose records tiergate reads.
const topicBasedManager = "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager"

// leaderless names the partitions that have no leader and no log here. With --restore it prepares them.
func (r *run) leaderless(ctx context.Context, partitions []*partition) error {
	if len(partitions) == 0 {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	configs := r.cluster.Configs(limited, topicsOf(partitions))
	electable, err := eligible(limited, r.cluster.Client, r.broker.ID, topicsOf(partitions))
	leads := func(p *partition) bool {
		return err != nil || electable[p.Partition] || slices.Contains(p.isr, r.broker.ID) || len(p.replicas) == 1 || configs[p.Topic].Unclean
	}
	lose := func(p *partition, why refusal, detail error) {
		if r.dirs.Folder(p.Partition) == nil { // an empty folder of its own loses nothing
			r.result.Lost = append(r.result.Lost, lost{name: nameOf(p.Partition), Reason: why, Detail: detailOf(detail), MayLead: leads(p)})
		}
	}
	var wanted []*partition
	for _, p := range partitions {
		switch config := configs[p.Topic]; {
		case config.Err == nil && !config.Tiered:
			lose(p, notTiered, nil)
		case !r.options.Restore:
			lose(p, notRequested, nil)
		case !r.options.policy().Chosen(p.Topic):
			lose(p, notChosen, nil)
		case config.Err != nil:
			lose(p, noConfig, config.Err)
		case !slices.Contains([]string{"", topicBasedManager}, strings.TrimSpace(r.broker.Properties["remote.log.metadata.manager.class.name"])):
			lose(p, otherManager, nil)
		default:
			wanted = append(wanted, p)
		}
	}
	logs := r.readRemoteLogs(ctx, wanted)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	var all []*candidate
	for _, p := range wanted {
		if found := logs[p.Partition]; found.err != nil {
			lose(p, refusalOf(found.err), found.err)
		} else if c := r.restoration(p, found.Log); c != nil {
			all = append(all, c)
			r.result.Restored = append(r.result.Restored, restoredOf(p, found.Log, r.broker.ID, leads))
		}
	}
	return r.restore(ctx, all)
}

// restoration returns the candidate for a remote log, or nil if the broker's own empty log is further.
func (r *run) restoration(p *partition, log tiered.Log) *candidate {
	c := &candidate{old: r.dirs.Folder(p.Partition), log: logdir.Log{Partition: p.Partition, TopicID: p.topicID, End: log.End}}
	c.Partition, c.Leader = p.Partition, -1
	for _, e := range log.Epochs {
		c.log.Epochs = append(c.log.Epochs, logdir.Epoch(e))
	}
	if c.old != nil {
		if end, _, err := c.old.Measure(); err != nil || end > log.End && c.old.HasTopic(p.topicID) {
			return nil
		}
	}
	return c
}

// restore writes the folders, which are in the order of the result, and finds whom that concerns.
func (r *run) restore(ctx context.Context, all []*candidate) error {
	if len(all) == 0 {
		return nil
	}
	res := r.result
	if err := r.write(ctx, all); err != nil {
		for _, done := range res.Restored {
			res.Lost = append(res.Lost, lost{name: done.name, Reason: unfinished, MayLead: done.MayLead})
		}
		res.Restored = res.Restored[:0]
		return err
	}
	limited, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	r.compareOthers(limited)
	res.Groups, res.groupsErr = r.groupsAhead(limited)
	return ctx.Err()
}

// compareOthers finds the other replicas that may have records beyond the remote log. Those of a broker that is down may.
func (r *run) compareOthers(ctx context.Context) {
	running := map[int32][]lookup.Partition{}
	for _, p := range r.result.Restored {
		for _, id := range p.Others {
			if r.metadata.lists(id) {
				running[id] = append(running[id], p.id())
			}
		}
	}
	ends := map[int32]placement.Numbers{}
	for id, partitions := range running {
		ends[id] = r.cluster.Offsets(ctx, id, partitions, codec.LatestTimestamp)
	}
	for i := range r.result.Restored {
		p := &r.result.Restored[i]
		for _, id := range p.Others {
			switch end := ends[id].Of(p.id()); {
			case end == placement.Unknown:
				p.MayHaveMore = append(p.MayHaveMore, id)
			case end > p.End:
				p.HaveMore = append(p.HaveMore, id)
			}
		}
	}
}

// refusal is why a partition without a leader is not restored.
type refusal string

const (
	notRequested    refusal = "not_requested"
	notTiered       refusal = "not_tiered"
	notChosen       refusal = "not_chosen"
	noConfig        refusal = "unknown"
	otherManager    refusal = "other_metadata_manager"
	noSegment       refusal = "no_segment"
	gap             refusal = "gap"
	ambiguous       refusal = "ambiguous_history"
	unreadable      refusal = "unreadable_record"
	metadataOffline refusal = "metadata_offline"
	metadataCut     refusal = "metadata_truncated"
	metadataDenied  refusal = "metadata_denied"
	tooManySegments refusal = "too_many_segments"
	unfinished      refusal = "not_written"
)

const lastResort = "Bring back a broker that has its disk. Copy the partition's objects in remote storage elsewhere before this broker starts: Kafka deletes them."

// remedies say what is left to try.
var remedies = map[refusal]string{
	notRequested:    "Run this command with --restore to bring back what is in remote storage.",
	notTiered:       "The topic has no remote storage. Only a broker that still has its disk can bring it back.",
	notChosen:       "It is left out by --topic or --exclude-topic.",
	noConfig:        "The topic's config could not be read. Run this command again.",
	otherManager:    "The broker has another remote.log.metadata.manager.class.name, whose data tiergate cannot read. " + lastResort,
	noSegment:       "Only a broker that still has its disk can bring it back.",
	gap:             lastResort,
	ambiguous:       lastResort,
	unreadable:      "Try a newer tiergate. " + lastResort,
	metadataOffline: "Start a broker that has that partition of " + codec.RemoteLogMetadata + ", and run this command again.",
	metadataCut:     lastResort,
	metadataDenied:  "Allow READ on " + codec.RemoteLogMetadata + ", and run this command again.",
	tooManySegments: lastResort,
	unfinished:      "The run ended before all folders were written. Run it again.",
}

func refusalOf(err error) refusal {
	for cause, why := range map[error]refusal{
		tiered.ErrNoSegment: noSegment, tiered.ErrGap: gap, tiered.ErrAmbiguous: ambiguous, tiered.ErrFull: tooManySegments,
		errUnreadable: unreadable, errHeadLost: metadataCut, kerr.TopicAuthorizationFailed: metadataDenied,
	} {
		if errors.Is(err, cause) {
			return why
		}
	}
	return metadataOffline
}

func detailOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
