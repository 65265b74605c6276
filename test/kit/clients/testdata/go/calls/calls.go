// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package calls is what the clients written in Go share: the environment, and the lines that
// they print. See doc.go of tiergate/test/kit/clients.
package calls

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Patience is for what a busy machine may do late, such as creating a topic.
const Patience = 3 * time.Minute

// Count is how many records each way of producing sends.
const Count = 300

// Client is the environment of a client, and whether a call failed.
type Client struct {
	Bootstrap, Topic string
	// Nodes are the ids of all brokers.
	Nodes []int32
	// Protocols are the group protocols of the brokers.
	Protocols []string
	// TieredTopic has one partition, of which a part is uploaded; or none.
	TieredTopic string
	// TLS is nil without TLS.
	TLS *tls.Config
	// Username is empty without SASL.
	Username, Password string

	failed bool
}

// New reads the arguments MODE BOOTSTRAP TOPIC and the environment.
func New() (*Client, error) {
	c := &Client{
		Bootstrap: os.Args[2], Topic: os.Args[3], TieredTopic: os.Getenv("TIERED_TOPIC"),
		Protocols: strings.Split(cmp.Or(os.Getenv("GROUP_PROTOCOLS"), "classic,consumer,share"), ","),
	}
	if err := json.Unmarshal([]byte("["+cmp.Or(os.Getenv("NODES"), "1,2,3")+"]"), &c.Nodes); err != nil {
		return nil, err
	}
	protocol := os.Getenv("SECURITY_PROTOCOL")
	if strings.HasSuffix(protocol, "SSL") {
		ca, err := os.ReadFile(os.Getenv("CA_FILE"))
		if err != nil {
			return nil, err
		}
		c.TLS = &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
		c.TLS.RootCAs.AppendCertsFromPEM(ca)
	}
	if strings.HasPrefix(protocol, "SASL") {
		c.Username, c.Password = os.Getenv("SASL_USERNAME"), os.Getenv("SASL_PASSWORD")
	}
	return c, nil
}

// Run is the main function of a client, with its two modes.
func Run(calls, traffic func(context.Context, *Client) error) {
	c, err := New()
	if err == nil {
		run := map[string]func(context.Context, *Client) error{"calls": calls, "traffic": traffic}[os.Args[1]]
		err = run(context.Background(), c)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	if c.failed {
		os.Exit(1)
	}
}

// Call runs one call, and reports its result or its error.
func (c *Client) Call(ctx context.Context, what string, call func(context.Context) (any, error)) {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	result, err := call(ctx)
	report(what, result, err)
	c.failed = c.failed || err != nil
}

func report(what string, result any, err error) {
	line := map[string]string{"call": what}
	if err != nil {
		line["error"] = err.Error()
	} else {
		line["result"] = fmt.Sprint(result)
	}
	text, _ := json.Marshal(line) // strings only
	fmt.Println(string(text))
}

// Traffic is what the mode "traffic" does. send returns once a value is acknowledged, receive
// after some values, or with an error.
func Traffic(send func(value []byte) error, receive func(received func(value []byte)) error) error {
	go func() {
		for {
			err := receive(func(value []byte) { report("consume", string(value), nil) })
			if err != nil {
				report("consume", nil, err)
				time.Sleep(100 * time.Millisecond)
			}
		}
	}()
	for i := 0; ; i++ {
		report("produce", i, send([]byte(strconv.Itoa(i))))
		time.Sleep(50 * time.Millisecond)
	}
}

// Values are what a client sends in one go.
func Values(text string) []string {
	var all []string
	for i := range Count {
		all = append(all, fmt.Sprint(text, i))
	}
	return all
}

// Check returns an error unless got has the same values as want, in any order.
func Check(got, want []string) (any, error) {
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		return nil, fmt.Errorf("%d values, want %d", len(got), len(want))
	}
	return len(got), nil
}

// Timestamps are the special ones of ListOffsets, by the name of their OffsetSpec.
func Timestamps() map[string]int64 {
	return map[string]int64{
		"latest": -1, "earliest": -2, "max timestamp": -3, "earliest local": -4, "latest tiered": -5, "earliest pending upload": -6,
	}
}
