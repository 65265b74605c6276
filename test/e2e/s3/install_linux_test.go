// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"

	"tiergate/loadtest/rig/kafka"
)

const (
	seaweedVersion = "4.18"
	aivenVersion   = "1.0.0"
	sdkVersion     = "2.31.13"
)

// installServer returns the path of SeaweedFS's program. The variable SEAWEEDFS_BIN can name one that is installed already.
func (l *s3Lab) installServer() string {
	if own := os.Getenv("SEAWEEDFS_BIN"); own != "" {
		return own
	}
	root, err := kafka.Repository()
	l.Must(err)
	cache := filepath.Join(root, ".cache", "seaweedfs")
	program := filepath.Join(cache, "weed-"+seaweedVersion)
	if _, err := os.Stat(program); err == nil {
		return program
	}
	if _, err := exec.LookPath("micromamba"); err != nil {
		l.T.Fatal("this suite needs SeaweedFS. Install micromamba, which gets it from conda-forge, or set SEAWEEDFS_BIN to the program weed")
	}

	l.Must(os.MkdirAll(cache, 0o755))
	scratch, err := os.MkdirTemp(cache, "install-")
	l.Must(err)
	defer os.RemoveAll(scratch)
	prefix := filepath.Join(scratch, "prefix")
	l.Must(kafka.Download(l.Ctx, func() error {
		l.Must(os.RemoveAll(prefix))
		return l.execute("micromamba", "create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge",
			"--prefix", prefix, "seaweedfs="+seaweedVersion)
	}))
	// The program needs no other file of the package, and a rename cannot leave half of it in the cache.
	l.Must(os.Rename(filepath.Join(prefix, "bin", "weed"), program))
	return program
}

// foreignJars are dependencies that the broker has itself, or that only the libraries' own tests need.
var foreignJars = regexp.MustCompile(`^(kafka|slf4j|netty|junit|assertj|testcontainers|docker-java)`)

// installPlugin returns a class path with Aiven's plug-in, the SDK and the suite's backend.
func (l *s3Lab) installPlugin(version string) string {
	dir := l.T.TempDir()
	log := slog.New(slog.DiscardHandler)
	for _, library := range [][4]string{
		{"aiven", "io.aiven", "tiered-storage-for-apache-kafka-core", aivenVersion},
		{"aws-s3", "software.amazon.awssdk", "s3", sdkVersion},
	} {
		fetched, err := kafka.FetchLibrary(l.Ctx, library[0], library[1], library[2], library[3], log)
		l.Must(err)
		jars, err := filepath.Glob(filepath.Join(fetched, "lib", "*.jar"))
		l.Must(err)
		for _, jar := range jars {
			link := filepath.Join(dir, filepath.Base(jar))
			if _, err := os.Lstat(link); err != nil && !foreignJars.MatchString(filepath.Base(jar)) {
				l.Must(os.Symlink(jar, link))
			}
		}
	}

	broker, err := kafka.Fetch(l.Ctx, version, log)
	l.Must(err)
	jars, classes := filepath.Join(dir, "*"), l.T.TempDir()
	l.Must(l.execute("javac", "-proc:none", "-cp", jars+":"+broker.ClassPath(), "-d", classes, filepath.Join("testdata", "S3Backend.java")))
	return jars + ":" + classes
}
