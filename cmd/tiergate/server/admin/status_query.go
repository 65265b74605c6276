// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"fmt"
	"maps"
	"net/url"
	"strconv"

	"tiergate/cmd/tiergate/server/status"
	"tiergate/internal/output"
)

// The parameters of the page's URL.
const (
	bySort = "sort"
	// These select partitions.
	byCluster = "cluster"
	byTopic   = "topic"
	byLeader  = "leader"
	byState   = "state"
	byCause   = "cause"
	// These are page numbers, which count from 1.
	partitionPage = "page"
	topicPage     = "topic_page"
	brokerPage    = "broker_page"
	diskPage      = "disk_page"
)

// maxParameter bounds the value of a parameter, in bytes, since links repeat it. A topic's name has at most 249.
const maxParameter = 256

// query has the parameters that choose a view of the page. An absent parameter is empty.
type query map[string]string

// queryOf leaves out unknown parameters.
func queryOf(values url.Values) query {
	q := query{}
	for _, name := range []string{bySort, byCluster, byTopic, byLeader, byState, byCause, partitionPage, topicPage, brokerPage, diskPage} {
		value := values.Get(name)
		q[name] = value[:min(len(value), maxParameter)]
	}
	return q
}

// with returns a copy in which one parameter has another value.
func (q query) with(name, value string) query {
	changed := query{}
	maps.Copy(changed, q)
	changed[name] = value
	return changed
}

// link returns the relative URL of a section in this view.
func (q query) link(section string) string {
	values := url.Values{}
	for name, value := range q {
		if value != "" {
			values.Set(name, value)
		}
	}
	return "?" + values.Encode() + "#" + section
}

// paging divides the rows of a table into pages.
type paging struct {
	parameter, section string
	rows               int
}

// pageOf returns the items on the page that q requests, and the links to other pages. A page number beyond the end
// stands for the last page, because a list can shrink while it is open.
func pageOf[T any](items []T, by paging, q query) ([]T, []status.Link) {
	last := (len(items) + by.rows - 1) / by.rows
	if last <= 1 {
		return items, nil
	}
	page, _ := strconv.Atoi(q[by.parameter]) // An invalid number stands for the first page.
	page = min(max(page, 1), last)
	from, to := (page-1)*by.rows, min(page*by.rows, len(items))

	link := func(text string, page int) status.Link {
		return status.Link{Text: text, To: q.with(by.parameter, strconv.Itoa(page)).link(by.section)}
	}
	links := []status.Link{{Text: fmt.Sprintf("%s to %s of %s", output.Grouped(from+1), output.Grouped(to), output.Grouped(len(items)))}}
	if page > 1 {
		links = append(links, link("First", 1), link("Previous", page-1))
	}
	if page < last {
		links = append(links, link("Next", page+1), link("Last", last))
	}
	return items[from:to], links
}
