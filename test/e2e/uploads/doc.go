// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package uploads holds tests only: what tiergate shows of uploads while a real broker is silent, cannot upload,
// or does not know what is uploaded, and what it says of replicas that have a fault.
//
// TestLateUploads is the table of the verdict on uploads. Its rows (rows_test.go) are topics of one cluster. Monitors and
// first looks make claims about them (observers_test.go, looks_test.go). An oracle reads the segment files
// (oracle_test.go), and every claim is compared with those (judge_test.go).
//
// TestUntilUploaded (until_test.go) compares the exit codes of `offsets --until-uploaded` with the files in remote storage,
// in random histories (histories_test.go), and runs the commands that it prints for a quiet topic.
package uploads
