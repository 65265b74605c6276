// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package handover

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// NodePorts has the port of each node id. Only `serve -b` hands them over, because it has no file that fixes them.
type NodePorts = map[int32]int

// portField is the field of env for one node.
const portField = "port/%d=%d"

func encodePorts(ports NodePorts) string {
	fields := ""
	for id, port := range ports {
		fields += fmt.Sprintf(portField+" ", id, port)
	}
	return fields
}

// NodePorts returns the ports that the predecessor, a `serve -b`, has given to the nodes. Clients know these ports, so
// they must keep their nodes. Without a predecessor there are none.
func (p *Predecessor) NodePorts(ctx context.Context) (NodePorts, error) {
	ports := NodePorts{}
	for _, field := range p.clusters {
		var id int32
		var port int
		if _, err := fmt.Sscanf(field, portField, &id, &port); err == nil {
			ports[id] = port
		}
	}
	if len(ports) > 0 || !p.There() {
		return ports, nil
	}

	// Releases up to 1.0.0 hand no ports over. Only their status page has them all, including those of nodes that are down.
	page, err := statusPage(ctx, p.admin.Addr().String())
	ports = portsOnPage(page)
	if nodeSockets := len(p.Listeners) - 1; err == nil && len(ports) < max(nodeSockets, 1) {
		err = errors.New("its status page does not list them all")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot learn the nodes' ports from the running process: %w; try again, or restart tiergate", err)
	}
	return ports, nil
}

const (
	// pageTime bounds the request for the status page, which takes at most 5 s to collect.
	pageTime = 15 * time.Second
	maxPage  = 16 << 20
)

func statusPage(ctx context.Context, admin string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+admin+"/status", nil)
	if err != nil {
		return nil, err
	}
	client := http.Client{Timeout: pageTime, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET /status: %s", resp.Status)
	}
	return io.ReadAll(io.LimitReader(resp.Body, maxPage))
}

// nodeCells matches "node 6" or "nodes 8-12", and the first port, in the table "Listeners" of those releases. Text from
// peers cannot match, because the page escapes it.
var nodeCells = regexp.MustCompile(`>nodes? (\d+)(?:-(\d+))?</td><td[^>]*>127\.0\.0\.1:(\d+)(?:-\d+)?</td>`)

func portsOnPage(page []byte) NodePorts {
	_, table, _ := strings.Cut(string(page), `id="listeners"`)
	table, _, _ = strings.Cut(table, "</table>")
	ports := NodePorts{}
	for _, cells := range nodeCells.FindAllStringSubmatch(table, -1) {
		first, _ := strconv.ParseInt(cells[1], 10, 32)
		last, _ := strconv.ParseInt(cells[2], 10, 32) // A row for one node has none.
		port, _ := strconv.Atoi(cells[3])
		for id := first; id <= max(first, last) && port <= math.MaxUint16; id++ {
			ports[int32(id)] = port //nolint:gosec // ParseInt has bounded it
			port++
		}
	}
	return ports
}
