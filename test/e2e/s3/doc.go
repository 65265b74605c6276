// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package s3 holds tests only: tiergate beside real brokers that upload to a real S3 server, also while that server is
// down or frozen. They cover -6, the monitor, tiergate replicas, tiergate prepare and a restore.
//
// The server is SeaweedFS, which micromamba installs from conda-forge. The brokers run Aiven's plug-in and the AWS SDK,
// which Maven fetches. Only the class between these two is the suite's own (testdata/S3Backend.java), because Maven
// does not have Aiven's module for S3. Everything is kept in .cache.
package s3
