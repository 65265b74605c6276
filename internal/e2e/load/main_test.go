// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"os"
	"testing"

	"tiergate/internal/testkit/stand"
	"tiergate/loadtest/kafka"
)

func TestMain(m *testing.M) { os.Exit(stand.Main(m, []string{kafka.Kafka41})) }
