// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"slices"
	"sync"
	"time"
)

// retryLast is how long an address is tried last after another address has connected faster. After that time, one
// dial begins with the address again, at the risk of losing fallbackDelay.
const retryLast = 30 * time.Second

// preference orders alternative addresses: the bootstrap servers, or the IP addresses of one name. It remembers the
// addresses that had not connected by the time another one did, so that not every dial loses fallbackDelay to a
// dead address. The type failures cannot do this, because such an attempt is cancelled before it fails.
type preference struct {
	now func() time.Time

	mu   sync.Mutex
	last map[string]time.Time // tried last until then
}

// order returns addresses with the recently overtaken ones at the end. If the first address in the result has
// served its retryLast, only this dial tries it first. Other dials keep trying it last unless it connects.
func (p *preference) order(addresses []string) []string {
	if len(addresses) < 2 {
		return addresses
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	var first, last []string
	for _, address := range addresses {
		if until, overtaken := p.last[address]; overtaken && now.Before(until) {
			last = append(last, address)
		} else {
			first = append(first, address)
		}
	}
	ordered := slices.Concat(first, last)
	if _, overtaken := p.last[ordered[0]]; overtaken {
		p.last[ordered[0]] = now.Add(retryLast)
	}
	return ordered
}

// reached records which of the ordered addresses connected first. The addresses before the winner had more time, so
// they count as overtaken.
func (p *preference) reached(ordered []string, winner int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.last, ordered[winner])
	if winner > 0 {
		p.tryLast(ordered[:winner])
	}
}

// avoid is given a route that connects, but whose broker does not respond.
func (p *preference) avoid(way route) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tryLast([]string{way.address, way.at.String()})
}

// tryLast needs p.mu.
func (p *preference) tryLast(addresses []string) {
	now := p.now()
	if len(p.last) >= manyFailures {
		for address, until := range p.last {
			if now.After(until) {
				delete(p.last, address)
			}
		}
	}
	if p.last == nil {
		p.last = map[string]time.Time{}
	}
	for _, address := range addresses {
		p.last[address] = now.Add(retryLast)
	}
}
