// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
)

// classArchive is Java's archive of the classes that a broker loads ("class data sharing"). It saves
// almost half of the CPU time of a start. The first cluster of a version lists those classes,
// and a later one builds the archive.
//
// The value is the path of the archive's files without their extensions. It is empty if no archive is possible.
type classArchive string

// archiveAfter is the number of starts after which the archive is built. That many starts would have saved what
// building it costs, and a version that runs rarely pays nothing.
const archiveAfter = 5

// classes returns the archive for these jars and the java in PATH. An archive does not work with another Java, or with
// jars that were moved or copied, so its name is a hash of both.
func (j Jars) classes() classArchive {
	java, err := exec.LookPath("java")
	if err != nil {
		return ""
	}
	key := sha256.New()
	for _, name := range []string{java, filepath.Join(j.Dir, "lib")} {
		info, err := os.Stat(name)
		if err != nil {
			return ""
		}
		target, _ := filepath.EvalSymlinks(name) // Stat has followed the links
		fmt.Fprintln(key, name, target, info.Size(), info.ModTime().UnixNano())
	}
	return classArchive(filepath.Join(j.Dir, fmt.Sprintf("classes-%x", key.Sum(nil)[:6])))
}

func (a classArchive) list() string { return string(a) + ".list" }
func (a classArchive) file() string { return string(a) + ".jsa" }

func (a classArchive) has(name string) bool {
	_, err := os.Stat(name)
	return a != "" && err == nil
}

// options returns the options that make Java use the archive. The class path must begin with the jars. Java ignores an
// archive that does not fit, and its message about that is turned off to keep a tool's output clean.
func (a classArchive) options() []string {
	if !a.has(a.file()) {
		return nil
	}
	return []string{"-XX:SharedArchiveFile=" + a.file(), "-Xlog:cds*=off"}
}

// brokerOptions returns the options that make a broker use the archive. If there is no list of classes yet, they make
// the broker write one to the file loaded.
func (a classArchive) brokerOptions(loaded string) []string {
	if a != "" && !a.has(a.list()) {
		return []string{"-XX:DumpLoadedClassList=" + loaded}
	}
	return a.options()
}

// keepList saves the list of classes that a running broker has written to the file loaded, without an incomplete last
// line.
func (a classArchive) keepList(loaded string) error {
	if a == "" || a.has(a.list()) {
		return nil
	}
	lines, err := os.ReadFile(loaded)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // this Java lists nothing
	} else if err != nil {
		return err
	}
	return publish(a.list(), func(tmp string) error {
		return os.WriteFile(tmp, lines[:bytes.LastIndexByte(lines, '\n')+1], 0o644)
	})
}

// count records that more nodes start, as one byte for each in a file, and returns how many have started before.
func (a classArchive) count(nodes int) (int64, error) {
	f, err := os.OpenFile(string(a)+".starts", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return 0, err
	}
	before, err := f.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = f.Write(bytes.Repeat([]byte{'.'}, nodes))
	}
	return before, errors.Join(err, f.Close())
}

// prepare is called before nodes start. It builds the archive when that is due, under a lock that
// parallel processes share.
func (a classArchive) prepare(ctx context.Context, classPath string, nodes int) error {
	if a == "" || a.has(a.file()) {
		return nil
	}
	if before, err := a.count(nodes); err != nil || before < archiveAfter || !a.has(a.list()) {
		return err
	}
	unlock, err := lockFile(ctx, string(a)+".lock")
	if err != nil {
		return err
	}
	defer unlock()
	if a.has(a.file()) {
		return nil // another process built it while this one waited
	}
	return publish(a.file(), func(tmp string) error {
		// Java 25 stores the classes linked, as in its AOT cache (JEP 483), and Java 17 ignores that option.
		// -XX:AOTCacheOutput would save no more, and needs a broker that ends cleanly.
		out, err := exec.CommandContext(ctx, "java", "-Xshare:dump", "-XX:+UseSerialGC", "-Xmx512m",
			"-XX:+IgnoreUnrecognizedVMOptions", "-XX:+AOTClassLinking",
			"-XX:SharedClassListFile="+a.list(), "-XX:SharedArchiveFile="+tmp, "-cp", classPath).CombinedOutput()
		if err != nil {
			return fmt.Errorf("java -Xshare:dump: %w\n%s", err, tail(out, 1024))
		}
		return nil
	})
}

// publish makes a file appear whole or not at all, because an incomplete archive crashes Java.
func publish(name string, write func(tmp string) error) error {
	dir, err := os.MkdirTemp(filepath.Dir(name), ".classes.")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	tmp := filepath.Join(dir, filepath.Base(name))
	if err := write(tmp); err != nil {
		return err
	}
	f, err := os.Open(tmp)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(tmp, name)
}
