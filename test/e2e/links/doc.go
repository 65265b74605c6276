// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package links shows that clients do no worse through tiergate than directly, also on a bad link. The tests need Linux
// and root, and run in a network namespace of their own. A TUN device simulates the link, because not every kernel has netem.
//
// TestNoWorseThanDirectly draws a link, a simulated broker and clients from a seed. The same clients then run directly and
// through tiergate, at the same time. The test compares how many fail, and how many records are lost or doubled.
// The suite tier has more draws, and a real broker behind a lossy link. The flag -seed chooses other draws.
//
// The flag -baseline names other tiergate binaries. Their results are reported beside those of this one, and not judged.
// BenchmarkBurst compares how fast they serve 1,000 new clients of a distant broker.
package links
