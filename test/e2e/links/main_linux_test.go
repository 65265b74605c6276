// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package links

import (
	"flag"
	"os"
	"testing"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

var (
	seed     = flag.Uint64("seed", 1, "the seed of the first random draw")
	baseline = flag.String("baseline", "", "other tiergate binaries to compare with, separated by commas")
)

var must = stand.Must

func TestMain(m *testing.M) {
	var namespace stand.Namespace
	if stand.Includes(stand.Suite) {
		namespace.Kafka = []string{kafka.Kafka41}
	}
	os.Exit(namespace.Main(m.Run))
}
