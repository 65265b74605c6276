// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestSplit(t *testing.T) {
	for _, c := range []struct {
		req            kmsg.Request
		wait, transfer time.Duration
	}{{kmsg.NewPtrFetchRequest(), 2 * time.Second, 4 * time.Second}, {kmsg.NewPtrMetadataRequest(), 7 * time.Second, 0}} {
		synctest.Test(t, func(t *testing.T) {
			request := kmsg.NewRequestFormatter().AppendRequest(nil, c.req, 1)
			client, broker := net.Pipe()
			go func() {
				defer broker.Close()
				_, _ = io.ReadFull(broker, make([]byte, len(request)))
				for _, pause := range []time.Duration{2 * time.Second, 4 * time.Second} {
					<-time.After(pause)
					_, _ = broker.Write([]byte{0})
				}
			}()

			var clock FetchClock
			conn, began := WatchFetches(clock.In(t.Context()), client), time.Now()
			<-time.After(time.Second) // kgo pauses after a throttled response.
			if _, err := conn.Write(request); err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadAll(conn); err != nil {
				t.Fatal(err)
			}
			if wait, transfer := clock.Split(began); wait != c.wait || transfer != c.transfer {
				t.Errorf("%T: %v and %v, want %v and %v", c.req, wait, transfer, c.wait, c.transfer)
			}
		})
	}
}
