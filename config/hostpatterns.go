// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"errors"
	"slices"
	"strings"

	"tiergate/internal/input/parse"
)

// HostPatterns are DNS names in lower case, separated by commas. *.example.com stands for every name
// below example.com, and * for every name. It is not a slice, so that Admin is comparable.
type HostPatterns string

const wantHostPatterns = `a DNS name without a port, or a list of them, e.g. [tiergate.example.com, "*.ops.example.com"]`

// Match reports whether a DNS name is one of the patterns. Case and a final dot do not matter.
func (p HostPatterns) Match(name string) bool {
	name = plainHost(name)
	return slices.ContainsFunc(parse.List(string(p)), func(pattern string) bool {
		suffix, wild := strings.CutPrefix(pattern, "*")
		return name == pattern || wild && strings.HasSuffix(name, suffix)
	})
}

func plainHost(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

func (p *HostPatterns) parse(text string) error {
	patterns := parse.List(text)
	for i, pattern := range patterns {
		if pattern != "*" && parse.Host(strings.TrimPrefix(pattern, "*.")) != nil {
			return errors.New("want " + wantHostPatterns)
		}
		patterns[i] = plainHost(pattern)
	}
	*p = HostPatterns(strings.Join(patterns, ", "))
	return nil
}

func (*HostPatterns) kind() string   { return "host" }
func (*HostPatterns) wanted() string { return wantHostPatterns }
