// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"reflect"
	"testing"

	"tiergate/loadtest/report"
)

func TestAbuseSummary(t *testing.T) {
	run := report.Run{Tables: []report.Table{
		{Rows: [][]string{{"a", "haproxy", "–"}, {"a", "tiergate", "not held"}}},
		{Items: []string{"a: 98 connections"}},
	}}
	want := []report.Table{{Rows: [][]string{{"a", "tiergate", "not held"}}}}
	if got := abuseSummary(run).Tables; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
