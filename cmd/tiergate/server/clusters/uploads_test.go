// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clusters

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/config"
	"tiergate/rewrite"
	"tiergate/rewrite/pendingupload"
	"tiergate/upstream"
	"tiergate/upstream/remotemetadata"
)

// reader is a cluster whose metadata topic is read, or cannot be read.
type reader struct {
	storage map[string]codec.RemoteStorage
	highest map[remotemetadata.ID]tiered.Highest
	err     error
	awaited []remotemetadata.ID
	topics  []string
	needed  bool
}

func (r *reader) ResolveRemoteStorage(_ context.Context, topics []string) map[string]codec.RemoteStorage {
	r.topics = topics
	return r.storage
}

func (r *reader) Highest(p remotemetadata.ID) (tiered.Highest, bool) {
	h, ok := r.highest[p]
	return h, ok
}

func (r *reader) Await(_ context.Context, partitions []remotemetadata.ID) error {
	r.awaited = partitions
	return r.err
}

func (r *reader) Ready() error { return r.err }

func (r *reader) Known() bool { return r.err == nil }

func (r *reader) Needed() bool { return r.needed }

func (r *reader) Need(context.Context) { r.needed = true }

// describe returns a word for each result, and the epochs of a known one.
func describe(all []pendingupload.Uploaded) string {
	var words []string
	for _, u := range all {
		switch {
		case u.Known:
			words = append(words, fmt.Sprint(u.Epochs, u.Cut))
		case u.Unavailable:
			words = append(words, "unavailable")
		case u.UnknownRemoteStorage:
			words = append(words, "unknown status")
		default:
			words = append(words, "unknown")
		}
	}
	return strings.Join(words, "; ")
}

func TestUploads(t *testing.T) {
	id := [16]byte{7}
	part := func(topic string, partition int32) pendingupload.Partition {
		return pendingupload.Partition{Topic: topic, TopicID: id, Partition: partition}
	}
	of := &reader{
		storage: map[string]codec.RemoteStorage{
			"tiered": codec.RemoteStorageEnabled, "local": codec.RemoteStorageDisabled, "unknown": codec.RemoteStorageUnknown,
		},
		highest: map[remotemetadata.ID]tiered.Highest{
			{Topic: id, Partition: 0}: {Epochs: []tiered.EpochOffset{{Epoch: 3, Offset: 30}, {Epoch: 1, Offset: 10}}, Cut: true},
			{Topic: id, Partition: 1}: {},
		},
	}
	u := uploads{of.ResolveRemoteStorage, func() tieredOffsets { return of }}
	all := []pendingupload.Partition{part("tiered", 0), part("tiered", 1), part("tiered", 2), part("local", 0), part("unknown", 0), part("unavailable", 0)}
	const want = "[{3 30} {1 10}] true; [] false; unknown; [] false; unknown status; unavailable"
	if got := describe(u.ResolveUploads(t.Context(), all)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if topics := []string{"tiered", "local", "unknown", "unavailable"}; !slices.Equal(of.topics, topics) || of.awaited != nil || !u.UploadsReady() {
		t.Errorf("requested %q, awaited %v, ready %t", of.topics, of.awaited, u.UploadsReady())
	}
	if got := describe(u.ResolveCurrentUploads(t.Context(), all)); got != want || len(of.awaited) != len(all) || of.awaited[2].Partition != 2 {
		t.Errorf("got  %s\nwant %s; awaited %v", got, want, of.awaited)
	}
	of.err = errors.New("not read")
	if got := u.ResolveUploads(t.Context(), all[1:3]); describe(got) != "[] false; unavailable" {
		t.Errorf("while the topic is not read: %v", got)
	}
	if got := u.ResolveCurrentUploads(t.Context(), all[:2]); u.UploadsReady() || describe(got) != "unavailable; unavailable" {
		t.Errorf("without a reader: %v", got)
	}
}

// The reader may come to the end of the topic while a request is processed.
func TestUploadsThatBecomeReadyMeanwhileAreUnavailable(t *testing.T) {
	of := &becomesReady{reader{storage: map[string]codec.RemoteStorage{"t": codec.RemoteStorageEnabled}, err: errors.New("not read")}}
	got := uploads{of.ResolveRemoteStorage, func() tieredOffsets { return of }}.ResolveUploads(t.Context(), []pendingupload.Partition{{Topic: "t"}})
	if describe(got) != "unavailable" {
		t.Errorf("got %v, want unavailable", got)
	}
}

// becomesReady has read the topic right after the first call of Highest.
type becomesReady struct{ reader }

func (r *becomesReady) Highest(remotemetadata.ID) (tiered.Highest, bool) {
	r.err = nil
	return tiered.Highest{}, false
}

// Only a tiered topic makes tiergate read the metadata topic. If that is hopeless, clients are not told to retry.
func TestUploadsAreReadOnDemand(t *testing.T) {
	of := &reader{storage: map[string]codec.RemoteStorage{"tiered": codec.RemoteStorageEnabled, "local": codec.RemoteStorageDisabled}, err: remotemetadata.UnreadableError{}}
	u, local := uploads{of.ResolveRemoteStorage, func() tieredOffsets { return of }}, []pendingupload.Partition{{Topic: "local"}}
	if got := describe(append(u.ResolveUploads(t.Context(), local), u.ResolveCurrentUploads(t.Context(), local)...)); got != "[] false; [] false" || of.needed || !u.UploadsReady() {
		t.Errorf("without a tiered topic: %s, needed %t, ready %t", got, of.needed, u.UploadsReady())
	}
	if got := describe(u.ResolveUploads(t.Context(), append(local, pendingupload.Partition{Topic: "tiered"}))); got != "[] false; unknown" || !of.needed || u.UploadsReady() {
		t.Errorf("with a tiered topic: %s, needed %t, ready %t", got, of.needed, u.UploadsReady())
	}
}

func TestWhenTheMetadataTopicIsRead(t *testing.T) {
	for mode, want := range map[rewrite.PendingUpload]upstream.TieredOffsets{
		rewrite.PendingUploadAuto: upstream.TieredOffsetsOnDemand, rewrite.PendingUploadAlways: upstream.TieredOffsetsOnDemand,
		rewrite.PendingUploadOff: upstream.TieredOffsetsOff, rewrite.PendingUploadMetadataTopic: upstream.TieredOffsetsFromMetadataTopic,
	} {
		of := config.NamedCluster{
			EarliestPendingUpload: mode,
		}
		if got := UploadsOf(of.EarliestPendingUpload, nil); (got != nil) != (want != upstream.TieredOffsetsOff) {
			t.Errorf("%s: %v", mode, got)
		}
		if got := upstreamOptions(&config.Config{}, of, "", nil, nil).TieredOffsets; got != want {
			t.Errorf("%s: %d, want %d", mode, got, want)
		}
	}
}
