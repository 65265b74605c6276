// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package parse

import (
	"fmt"
	"testing"
)

// check compares the result for each text, or its error, with what is wanted.
func check[T any](t *testing.T, parse func(string) (T, error), cases map[string][]string) {
	t.Helper()
	for want, texts := range cases {
		for _, text := range texts {
			value, err := parse(text)
			got := fmt.Sprint(value)
			if err != nil {
				got = err.Error()
			}
			if got != want {
				t.Errorf("%q: got %s, want %s", text, got, want)
			}
		}
	}
}

func TestDuration(t *testing.T) {
	check(t, Duration, map[string][]string{
		"0s":           {"0", "0s", "0d"},
		"30s":          {"30s", "30 s", "30S", " 30 seconds ", "30\u00a0sec", ".5 min", "30000 ms"},
		"36h0m0s":      {"1.5d", "1d12h", "1 day 12 hours"},
		"168h0m0s":     {"1w"},
		"-24h0m0s":     {"-1d"},
		"missing unit": {"30000", "1.5"},
		"too large":    {"1000000d"},
		"unknown form": {"", "-", "s", "1y", "1d-1h", "1,5s", "1d5", "--1d"},

		"the unit M can mean minutes or months": {"5M"},
	})
}

func TestSize(t *testing.T) {
	check(t, Size, map[string][]string{
		"67108864":     {"67108864", "64MiB", "64 MiB", "64Mi", "64mib", "65536KiB", "67108864 B", "6.7108864e+07", "+64MiB"},
		"1610612736":   {"1.5GiB"},
		"too large":    {"9999999999GiB", "99999999999999999999"},
		"unknown form": {"", "MiB", "1.5", "1.5B", "1,5GiB", "1MiB1", "64 Mbit", "1é"},

		"MB can mean a power of 1000 or of 1024": {"64MB"},
		"g can mean a power of 1000 or of 1024":  {"1g"},
	})
}

func TestInt(t *testing.T) {
	check(t, func(text string) (int64, error) { return Int(text, 32) }, map[string][]string{
		"1000":         {"1000", "+1000", "1_000", "1000.0", "1e3", "1e+03", "01000", " 1000"},
		"-6":           {"-6"},
		"too large":    {"2147483648", "1e99"},
		"unknown form": {"", "1.000", "1,000", "0x10", "1.5", "1.2345e2", "1e999999999", "1/1", "1k"},
	})
}

func TestBool(t *testing.T) {
	check(t, Bool, map[string][]string{
		"true": {"true", "True", "YES", "on", "1"}, "false": {"false", "No", "off", "0"}, "unknown form": {"", "2", "maybe"},
	})
}

func TestOption(t *testing.T) {
	for text, want := range map[string]string{
		"scram_sha_512": "SCRAM-SHA-512", "Metadata-Topic": "metadata_topic", " Off": "off", "false": "off", "true": "", "": "",
	} {
		if got, ok := Option(text, "SCRAM-SHA-512", "metadata_topic", "off"); got != want || ok != (want != "") {
			t.Errorf("%q: got %q, %t; want %q", text, got, ok, want)
		}
	}
}

func TestBrokers(t *testing.T) {
	check(t, func(text string) ([]string, error) { return Brokers(text) }, map[string][]string{
		"[a:9092 b:9092]":  {"a:9092,b:9092", "a:9092, b:9092,", "PLAINTEXT://a:9092,SASL_SSL://b:9092", "a,b"},
		"[localhost:9092]": {":9092", "PLAINTEXT://:9092"},
		"[[::1]:9092]":     {"[::1]:9092", "[::1]", "::1"},

		"invalid address: found a user in front of the host; want host:port": {"alice:secret@a:9092"},
		"missing address: want host:port":                                    {"", " , "},
		`invalid address "9092": missing host; want host:port`:               {"9092"},
		`invalid address "a:1 b:2": found several addresses; want host:port`: {"a:1 b:2"},
		`invalid address "a:x": port "x" is not a number; want host:port`:    {"a:x"},
	})
}
