// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import "reflect"

// renamed returns the present name of a key of an earlier release, or "". The old name keeps working,
// with a note.
func renamed(block reflect.Type, key string) string {
	switch {
	case block == reflect.TypeFor[Tiering]() && key == "verdict_ttl":
		return "status_ttl"
	case block == reflect.TypeFor[Limits]() && key == "verdict_timeout":
		return "remote_storage_timeout"
	}
	return ""
}
