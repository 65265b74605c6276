// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// secondNode responds as node 2 of two does on its listener that advertises b:9093.
type secondNode struct {
	configs map[string]string
	code    int16
}

func (n secondNode) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	if _, ok := req.(*kmsg.MetadataRequest); ok {
		return &kmsg.MetadataResponse{Brokers: []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "a", Port: 9093}, {NodeID: 2, Host: "b", Port: 9093}}}, nil
	}
	own := kmsg.DescribeConfigsResponseResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "2", ErrorCode: n.code}
	for name, value := range n.configs {
		own.Configs = append(own.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value})
	}
	other := kmsg.DescribeConfigsResponseResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1", ErrorCode: kerr.InvalidRequest.Code}
	return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{other, own}}, nil
}

func TestInterBroker(t *testing.T) {
	for want, node := range map[string]secondNode{
		"{2 REPL b:9093 true} <nil>": {configs: map[string]string{
			interBrokerListener: "REPL", interBrokerProtocol: "PLAINTEXT", advertisedListeners: "PLAINTEXT://b:9092, repl://b:9093",
		}},
		"{2 PLAINTEXT b:9092 false} <nil>": {configs: map[string]string{
			interBrokerProtocol: "PLAINTEXT", advertisedListeners: "PLAINTEXT://b:9092,CLIENTS://b:9093",
		}},
		"{2 SSL b:9093 true} <nil>": {configs: map[string]string{interBrokerProtocol: "SSL", boundListeners: "SSL://:9093"}},
		"{0   false} the configs of node 2 do not show its inter-broker listener": {},
		"{0   false} " + kerr.ClusterAuthorizationFailed.Error():                  {code: kerr.ClusterAuthorizationFailed.Code},
	} {
		found, err := interBroker(t.Context(), node)
		if got := fmt.Sprint(found, err); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
