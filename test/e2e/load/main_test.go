// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"os"
	"testing"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

func TestMain(m *testing.M) { os.Exit(stand.Main(m, []string{kafka.Kafka41})) }
