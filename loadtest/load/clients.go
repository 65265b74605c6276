// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
)

// clientsJob runs clients that do one operation after another. There are two kinds:
//
//   - connections: open a connection, request ApiVersions and Metadata on it, and close it after
//     the hold time. A client of kgo for each would cost more than the connection.
//   - admin: send one of the requests of consoles and exporters.
type clientsJob struct {
	setting
	gauges  []*gauge
	clients []*kgo.Client // of kind admin
}

// retryTimeout is how long a request is retried before it counts as failed. A restart of a
// broker takes up to half a minute on a busy machine.
const retryTimeout = time.Minute

func (j *clientsJob) prepare(context.Context) error {
	if j.spec.Kind == WorkloadConnections {
		text := fmt.Sprintf("%d clients, one connection after the other", j.spec.Clients)
		if j.spec.Rate > 0 {
			text = fmt.Sprintf("%.0f connections/s (open loop), at most %d at once", j.spec.Rate, j.spec.Clients)
		}
		j.got = j.measure("", text+", ApiVersions and Metadata on each, held for "+j.spec.Hold.String(), "connections",
			"from when a connection was due until its Metadata response", j.loop())
	} else {
		text := fmt.Sprintf("%d clients request Metadata of all topics, DescribeCluster, ListGroups and ApiVersions in turn", j.spec.Clients)
		if j.spec.Rate > 0 {
			text += fmt.Sprintf(", %.0f requests/s in all (open loop)", j.spec.Rate)
		}
		j.got = j.measure("", text, "requests", "from when a request was due until its response", j.loop())
	}
	for range j.spec.Clients {
		g := j.got.meter.gauge()
		j.gauges = append(j.gauges, g)
		if j.spec.Kind == WorkloadAdmin {
			c, err := kgo.NewClient(append(baseOptions(j.target.access()), kgo.RetryTimeout(retryTimeout), kgo.RequestRetries(1000), kgo.WithHooks(hooks{g}, &readBytes{gauge: g}))...)
			if err != nil {
				return err
			}
			j.clients = append(j.clients, c)
		}
	}
	return nil
}

// readBytes counts the bytes of responses, which kgo's Request does not return.
type readBytes struct{ gauge *gauge }

var _ kgo.HookBrokerRead = (*readBytes)(nil)

// OnBrokerRead is called for every response.
func (r *readBytes) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, bytes int, _, _ time.Duration, err error) {
	if err == nil {
		r.gauge.add(time.Now(), 0, bytes)
	}
}

func (j *clientsJob) run(ctx context.Context, stop <-chan struct{}) error {
	g, ctx := errgroup.WithContext(ctx)
	start := time.Now()
	for i, gauge := range j.gauges {
		g.Go(func() error {
			pace := j.pace(j.got.meter, start, i, len(j.gauges))
			defer gauge.miss(pace)
			for n := 0; ; n++ {
				due, ok := pace.wait(ctx, stop)
				if !ok {
					return nil
				}
				conn, size, err := j.operation(ctx, i, n)
				if err == nil {
					gauge.record(due, time.Now(), size)
				} else if ctx.Err() == nil {
					gauge.fail(due, time.Now())
					j.got.add(report.Counts{}, "an operation failed after retries: "+err.Error())
				}
				if conn != nil {
					pause(ctx, stop, time.Duration(j.spec.Hold))
					conn.Close()
				}
			}
		})
	}
	return g.Wait()
}

// operation does operation n of a client. A failure is retried for retryTimeout. The caller closes
// the connection, if there is one.
func (j *clientsJob) operation(ctx context.Context, client, n int) (conn *kafka.Conn, size int, err error) {
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	err = retry(ctx, j.gauges[client], func(ctx context.Context) (err error) {
		if j.spec.Kind == WorkloadConnections {
			conn, size, err = j.open(ctx)
		} else if _, err = j.clients[client].Request(ctx, adminRequest(n)); err != nil {
			err = fmt.Errorf("%s: %w", kmsg.NameForKey(adminRequest(n).Key()), err)
		}
		return err
	})
	return conn, size, err
}

// open opens a connection and sends the requests. size is that of the Metadata response.
func (j *clientsJob) open(ctx context.Context) (conn *kafka.Conn, size int, err error) {
	if conn, err = j.target.access().dial(ctx, j.target.bootstrap[0]); err != nil {
		return nil, 0, err
	}
	if _, err = conn.Request(ctx, kmsg.NewPtrApiVersionsRequest()); err == nil {
		req := kmsg.NewPtrMetadataRequest()
		req.Version, req.Topics = 9, []kmsg.MetadataRequestTopic{}
		_, err = conn.Send(ctx, req)
	}
	var frame []byte
	if err == nil {
		frame, err = conn.Receive(ctx)
	}
	if err != nil {
		conn.Close()
		return nil, 0, err
	}
	return conn, len(frame), nil
}

// retry repeats f until it succeeds, because faults may disturb it, or until ctx ends.
func retry(ctx context.Context, g *gauge, f func(context.Context) error) error {
	for {
		err := f(ctx)
		if err == nil {
			return nil
		}
		g.retry()
		if !pause(ctx, nil, 100*time.Millisecond) {
			return err
		}
	}
}

// adminRequest is request number n.
func adminRequest(n int) kmsg.Request {
	switch n % 4 {
	case 0:
		return kmsg.NewPtrMetadataRequest() // no list: all topics
	case 1:
		return kmsg.NewPtrDescribeClusterRequest()
	case 2:
		return kmsg.NewPtrListGroupsRequest()
	default:
		return kmsg.NewPtrApiVersionsRequest()
	}
}

func (j *clientsJob) close(context.Context) {
	for _, c := range j.clients {
		c.Close()
	}
}
