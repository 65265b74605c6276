// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// hooks records what only the Kafka client sees. It is called for requests and batches, and never for single records.
type hooks struct{ gauge *gauge }

var (
	_ kgo.HookBrokerE2E           = hooks{}
	_ kgo.HookBrokerThrottle      = hooks{}
	_ kgo.HookProduceBatchWritten = hooks{}
)

// OnBrokerE2E counts the bytes of an exchange. If the exchange failed on its connection, the client retries it.
func (h hooks) OnBrokerE2E(_ kgo.BrokerMetadata, _ int16, e kgo.BrokerE2E) {
	h.gauge.transferred(time.Now(), traffic{wire: int64(e.BytesWritten + e.BytesRead)})
	if err := e.Err(); err != nil && !errors.Is(err, context.Canceled) {
		h.gauge.retry()
	}
}

// OnBrokerThrottle is called for each response with a throttle time.
func (h hooks) OnBrokerThrottle(kgo.BrokerMetadata, time.Duration, bool) { h.gauge.throttle() }

// OnProduceBatchWritten counts the bytes of an acknowledged batch.
func (h hooks) OnProduceBatchWritten(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.ProduceBatchMetrics) {
	h.gauge.transferred(time.Now(), traffic{
		uncompressed: int64(m.UncompressedBytes), compressed: int64(m.CompressedBytes),
	})
}
