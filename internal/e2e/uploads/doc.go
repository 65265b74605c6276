// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package uploads holds tests only: what tiergate shows of uploads while a real broker is silent, cannot upload,
// or does not know what is uploaded, and what it says of replicas that have a fault.
package uploads
