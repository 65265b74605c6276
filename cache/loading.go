// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package cache

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// ErrClosed is what Load returns for keys that it would have to load after Close.
var ErrClosed = errors.New("cache is closed")

const (
	defaultMaxEntries  = 10_000
	defaultLoadTimeout = 10 * time.Second
)

// Loaded is what a load found for one key.
type Loaded[V any] struct {
	Value V
	// TTL is how long the cache returns the value. Each value has its own TTL, so that a result such as "unknown"
	// can expire at a different time than a real value. If TTL is zero or less, the value goes to the callers that
	// are waiting for it, and is not kept.
	TTL time.Duration
}

// LoadFunc finds the values of several keys in one call, and may keep or change keys. A key that it leaves out of
// the result stays unknown and is not cached. To cache a failure, return a value with a short TTL. That keeps many
// callers from querying a dead broker again and again.
//
// The function runs on its own goroutine. ctx ends after Options.LoadTimeout or when the cache is closed, but never
// because a caller gave up.
type LoadFunc[K comparable, V any] func(ctx context.Context, keys []K) map[K]Loaded[V]

// Options bound a Loading. Zero values mean the defaults.
type Options struct {
	// MaxEntries is the number of keys to keep. Beyond it, the least recently used key is evicted. Default 10,000.
	MaxEntries int
	// LoadTimeout bounds one load. Default 10 s.
	LoadTimeout time.Duration
	// Now is the clock that expiry is measured with. Default time.Now.
	Now func() time.Time
}

// Counts are totals since the start, for metrics.
type Counts struct {
	Hits        uint64 // keys found in memory
	Misses      uint64 // keys that were not in memory: wanted by Get, or waited for by Load
	Joined      uint64 // of the misses, keys whose load was already under way
	Loads       uint64 // calls of the LoadFunc
	LoadedKeys  uint64 // keys over all those calls
	Evictions   uint64 // entries that MaxEntries pushed out
	Expirations uint64 // entries found to be too old
}

// Loading remembers at most Options.MaxEntries values, each until its own TTL ends,
// and loads a key that is requested concurrently only once.
//
// The entries are in a simplelru.LRU with the expiry beside the value, and not in
// the library's expirable.LRU: that one has a single TTL for all entries and starts
// a goroutine that can not be stopped.
//
// All methods are safe for concurrent use. Only Load and Close block.
type Loading[K comparable, V any] struct {
	load    LoadFunc[K, V]
	timeout time.Duration
	now     func() time.Time

	ctx    context.Context // of all loads; ends at Close
	cancel context.CancelFunc
	loads  sync.WaitGroup

	mu       sync.Mutex
	closed   bool
	entries  *simplelru.LRU[K, entry[V]]
	inflight map[K]*flight[V]
	counts   Counts
}

type entry[V any] struct {
	value   V
	expires time.Time
}

// flight is one key being loaded. value and known are written before done is
// closed and not after.
type flight[V any] struct {
	done  chan struct{}
	value V
	known bool
}

// NewLoading returns an empty cache. Close it to end the loads under way. load may be nil
// where only Put and Get are used.
func NewLoading[K comparable, V any](load LoadFunc[K, V], opts Options) *Loading[K, V] {
	if opts.MaxEntries <= 0 {
		opts.MaxEntries = defaultMaxEntries
	}
	if opts.LoadTimeout <= 0 {
		opts.LoadTimeout = defaultLoadTimeout
	}
	if opts.Now == nil {
		opts.Now = time.Now
	}
	entries, err := simplelru.NewLRU[K, entry[V]](opts.MaxEntries, nil)
	if err != nil {
		panic(err) // only a size below 1 is refused
	}
	ctx, cancel := context.WithCancel(context.Background()) //nolint:gosec // G118: Close calls it
	return &Loading[K, V]{
		load:     load,
		timeout:  opts.LoadTimeout,
		now:      opts.Now,
		ctx:      ctx,
		cancel:   cancel,
		entries:  entries,
		inflight: make(map[K]*flight[V]),
	}
}

// Get returns what is remembered of key. It starts no load and never blocks.
func (l *Loading[K, V]) Get(key K) (value V, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.get(key)
}

// get counts the hit or miss. l.mu is locked.
func (l *Loading[K, V]) get(key K) (value V, known bool) {
	e, ok := l.entries.Get(key)
	if ok && !l.now().Before(e.expires) {
		l.entries.Remove(key)
		l.counts.Expirations++
		ok = false
	}
	if !ok {
		l.counts.Misses++
		return value, false
	}
	l.counts.Hits++
	return e.value, true
}

// Load returns the values of keys. It loads the keys that are not in memory with one call of the LoadFunc. If
// another call is already loading a key, Load waits for that load instead. Keys may repeat. A key that is still
// unknown after the load is absent from the result.
//
// If ctx ends first, Load returns the values that it has and the error of ctx. The load continues, for the benefit
// of other and later callers. The caller owns the result.
func (l *Loading[K, V]) Load(ctx context.Context, keys []K) (map[K]V, error) {
	values := make(map[K]V, len(keys))
	waits, err := l.claim(ctx, keys, values)
	for key, f := range waits {
		select {
		case <-f.done:
		case <-ctx.Done():
			err = ctx.Err()
		}
		// Check again: if the load and ctx have both ended, the select above may have picked either.
		select {
		case <-f.done:
			if f.known {
				values[key] = f.value
			}
		default:
		}
	}
	return values, err
}

// claim puts the cached values into values, starts one load for the keys that nobody is loading yet, and returns
// all loads that the caller must wait for.
func (l *Loading[K, V]) claim(ctx context.Context, keys []K, values map[K]V) (map[K]*flight[V], error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var (
		err   error
		waits = make(map[K]*flight[V])
		mine  []K
	)
	for _, key := range keys {
		if _, seen := waits[key]; seen {
			continue
		}
		if _, seen := values[key]; seen {
			continue
		}
		if value, known := l.get(key); known {
			values[key] = value
			continue
		}
		f, loading := l.inflight[key]
		switch {
		case loading:
			l.counts.Joined++
		case ctx.Err() != nil:
			err = ctx.Err() // nobody would wait for the response
			continue
		case l.closed:
			err = ErrClosed
			continue
		default:
			f = &flight[V]{done: make(chan struct{})}
			l.inflight[key] = f
			mine = append(mine, key)
		}
		waits[key] = f
	}
	if len(mine) > 0 {
		l.counts.Loads++
		l.counts.LoadedKeys += uint64(len(mine))
		flights := make([]*flight[V], len(mine))
		for i, key := range mine {
			flights[i] = waits[key]
		}
		l.loads.Add(1) // under l.mu, so never after Close has begun to wait
		go l.run(mine, flights)
	}
	return waits, err
}

func (l *Loading[K, V]) run(keys []K, flights []*flight[V]) {
	defer l.loads.Done()
	ctx, cancel := context.WithTimeout(l.ctx, l.timeout)
	defer cancel()
	requested := append([]K(nil), keys...) // the LoadFunc owns what it is given
	var found map[K]Loaded[V]
	// settle is deferred, so that a load that exits its goroutine does not leave its callers waiting.
	defer func() { l.settle(keys, flights, found) }()
	found = l.load(ctx, requested)
}

// settle stores what a load found, and wakes the callers that wait for it.
func (l *Loading[K, V]) settle(keys []K, flights []*flight[V], found map[K]Loaded[V]) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, key := range keys {
		f := flights[i]
		if l.inflight[key] != f {
			continue // a Put set it meanwhile, and is newer than this load
		}
		delete(l.inflight, key)
		if got, ok := found[key]; ok {
			f.value, f.known = got.Value, true
			l.store(key, got)
		}
		close(f.done)
	}
}

// Put stores a value that the caller has observed, for ttl. The value overrules a load in progress, because that
// load began before the observation, and Put wakes the load's waiters. If ttl is zero or less, the key is not
// cached afterwards. Put never blocks.
func (l *Loading[K, V]) Put(key K, value V, ttl time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.store(key, Loaded[V]{Value: value, TTL: ttl})
	if f, ok := l.inflight[key]; ok {
		delete(l.inflight, key)
		f.value, f.known = value, true
		close(f.done)
	}
}

// store is called with l.mu locked.
func (l *Loading[K, V]) store(key K, got Loaded[V]) {
	if got.TTL <= 0 {
		l.entries.Remove(key)
		return
	}
	if l.entries.Add(key, entry[V]{got.Value, l.now().Add(got.TTL)}) {
		l.counts.Evictions++
	}
}

// Len returns the number of entries in memory. That includes expired entries that nobody has requested since they
// expired.
func (l *Loading[K, V]) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.entries.Len()
}

// Counts returns the totals so far.
func (l *Loading[K, V]) Counts() Counts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts
}

// Close cancels the loads in progress and waits until they have returned. Their callers get what the loads found.
// Afterwards, cached values can still be read, but new loads fail with ErrClosed. Close may be called more than
// once.
func (l *Loading[K, V]) Close() {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.cancel()
	l.loads.Wait()
}
