// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A null list of topics requests all of them, and an empty list requests none. The last byte is allow_auto_topic_creation.
func TestMetadataRequestOnTheWire(t *testing.T) {
	for name, c := range map[string]struct {
		req  *kmsg.MetadataRequest
		want string
	}{
		"all topics":   {MetadataRequest(nil), "ff ff ff ff 00"},
		"only brokers": {BrokersRequest(), "00 00 00 00 00"},
		"two topics":   {MetadataRequest([]string{"a", "b"}), "00 00 00 02 00 01 61 00 01 62 00"},
	} {
		c.req.Version = 4
		if got := fmt.Sprintf("% x", c.req.AppendTo(nil)); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
