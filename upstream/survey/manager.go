// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/codec"
	"tiergate/upstream/lookup"
	"tiergate/upstream/remotemetadata"
)

// ErrOtherManager is the Partition.RemoteLogErr of brokers that do not keep their metadata in __remote_log_metadata.
var ErrOtherManager = errors.New("the brokers use another metadata manager")

// explainByManager replaces the errors that another metadata manager explains. Such a cluster has no metadata topic or an
// unused one, and a user without DESCRIBE cannot tell. The topic is tried first, since a custom manager may still write it.
func (s *survey) explainByManager(ctx context.Context, partitions []*Partition) {
	failed := slices.DeleteFunc(slices.Clone(partitions), func(p *Partition) bool { return p.RemoteLogErr == nil })
	if len(failed) == 0 {
		return
	}
	leader := failed[0].Leader
	class := lookup.BrokerConfigs(ctx, s.nodes[leader], leader, codec.MetadataManagerClass).Values[codec.MetadataManagerClass] // It is empty if unknown.
	for _, p := range failed {
		switch {
		case class == "" && errors.Is(p.RemoteLogErr, remotemetadata.ErrNoTopic): // The default manager creates its topic at once.
			p.RemoteLogErr = fmt.Errorf("%w, so %w", p.RemoteLogErr, ErrOtherManager)
		case class != "" && class != codec.TopicBasedManager && fitsOtherManager(p.RemoteLogErr):
			p.RemoteLogErr = fmt.Errorf("%w, %s", ErrOtherManager, class)
		}
	}
}

func fitsOtherManager(err error) bool {
	_, isGap := errors.AsType[Gap](err)
	return isGap || errors.Is(err, remotemetadata.ErrNoTopic) || errors.Is(err, kerr.TopicAuthorizationFailed)
}
