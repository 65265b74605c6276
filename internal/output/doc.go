// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package output formats numbers, lists and tables for people, fits them to a terminal, and writes them without blocking.
package output
