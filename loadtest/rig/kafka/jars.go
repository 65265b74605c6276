// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// These are the Kafka versions that the tests run. Versions before 4.2 lack the timestamp -6. The highest ListOffsets
// version is 8 in Kafka 3.6 to 3.8, which also lack -5, 9 in Kafka 3.9, and 10 in Kafka 4.0 and 4.1. Kafka43 supports
// -6 itself, and is the tests' reference.
const (
	Kafka36 = "3.6.2"
	Kafka37 = "3.7.2"
	Kafka38 = "3.8.1"
	Kafka39 = "3.9.1"
	Kafka40 = "4.0.2"
	Kafka41 = "4.1.1"
	Kafka42 = "4.2.2"
	Kafka43 = "4.3.0"
	Kafka44 = "4.4.0"
	// KafkaNewest is the newest Kafka that is served.
	KafkaNewest = Kafka44
)

// Supported returns one version of each release of Kafka that tiergate supports.
func Supported() []string {
	return []string{Kafka36, Kafka37, Kafka38, Kafka39, Kafka40, Kafka41, Kafka42, Kafka43, Kafka44}
}

// AtLeast reports whether a version of the form 4.1.1 is major.minor or later.
func AtLeast(version string, major, minor int) bool {
	return slices.Compare(numbers(version), []int{major, minor}) >= 0
}

func numbers(version string) (all []int) {
	for part := range strings.SplitSeq(version, ".") {
		n, _ := strconv.Atoi(part) // Fetch rejects other forms
		all = append(all, n)
	}
	return all
}

// CacheEnv names the environment variable that moves the cache of jars elsewhere.
const CacheEnv = "TIERGATE_KAFKA_CACHE"

// Jars is a directory with everything that one Kafka version needs to run.
type Jars struct {
	// Version is the Kafka version.
	Version string
	// Dir holds lib/*.jar, and the pom.xml that they came from.
	Dir string
}

// ClassPath is a Java class path with a wildcard, which java itself expands.
func (j Jars) ClassPath() string { return filepath.Join(j.Dir, "lib", "*") }

// versionForm is the form of a version of Kafka.
var versionForm = regexp.MustCompile(`^\d+\.\d+\.\d+$`)

// Fetch returns the jars of a version from the cache. What is missing is fetched with Maven first.
// log gets the progress.
func Fetch(ctx context.Context, version string, log *slog.Logger) (Jars, error) {
	if !versionForm.MatchString(version) {
		return Jars{}, fmt.Errorf("version %q of Kafka is not of the form 4.1.1", version)
	}
	dir, err := fetch(ctx, version, brokerJars(version), log)
	return Jars{Version: version, Dir: dir}, err
}

// FetchClients returns the path of the kafka-clients jar of a version, which holds the
// message definitions in common/message. If the cache does not have all jars of the version, only
// this one is fetched, with those that it needs.
func FetchClients(ctx context.Context, version string, log *slog.Logger) (string, error) {
	if !versionForm.MatchString(version) {
		return "", fmt.Errorf("invalid Kafka version %q: want the form 4.1.1", version)
	}
	dir, err := cached(version, brokerJars(version))
	if err != nil {
		dir, err = FetchLibrary(ctx, "clients", "org.apache.kafka", "kafka-clients", version, log)
	}
	return filepath.Join(dir, "lib", "kafka-clients-"+version+".jar"), err
}

// FetchLibrary returns the cache directory for that purpose and version. Its subdirectory lib has one jar from Maven's
// repositories, and the jars that it depends on.
func FetchLibrary(ctx context.Context, purpose, group, name, version string, log *slog.Logger) (string, error) {
	return fetch(ctx, purpose+"-"+version, pom(artifact{group, name, version, ""}), log)
}

// fetch returns the cache directory of that name, which has the pom and, in lib, its jars. If the directory is missing,
// fetch first fills it with Maven, under a lock that parallel test processes share.
func fetch(ctx context.Context, name string, pom []byte, log *slog.Logger) (string, error) {
	if dir, err := cached(name, pom); err == nil {
		return dir, nil
	}
	cache, err := cacheDir()
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", fmt.Errorf("cache of Kafka jars: %w", err)
	}
	unlock, err := lockFile(ctx, filepath.Join(cache, name+".lock"))
	if err != nil {
		return "", fmt.Errorf("cache of Kafka jars: %w", err)
	}
	defer unlock()
	if dir, err := cached(name, pom); err == nil {
		return dir, nil // another process fetched it while this one waited
	}
	if err := Check(ctx); err != nil {
		return "", err
	}
	began, dir := time.Now(), filepath.Join(cache, name)
	log.Info("fetching the jars of Kafka with Maven, once", "version", name, "into", dir)
	if err := Download(ctx, func() error { return runMaven(ctx, dir, pom) }); err != nil {
		return "", fmt.Errorf("jars of Kafka %s: %w", name, err)
	}
	log.Info("fetched the jars of Kafka", "version", name, "took", time.Since(began).Round(time.Second/10).String())
	return dir, nil
}

// runMaven fills a temporary directory, and renames it to dir when it is complete.
func runMaven(ctx context.Context, dir string, pom []byte) error {
	tmp, err := os.MkdirTemp(filepath.Dir(dir), "."+filepath.Base(dir)+".")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	if err := errors.Join(os.Chmod(tmp, 0o755), os.WriteFile(filepath.Join(tmp, "pom.xml"), pom, 0o644)); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "mvn", "-q", "-B", "-f", "pom.xml", "dependency:copy-dependencies",
		"-DoutputDirectory=lib", "-DexcludeArtifactIds=slf4j-reload4j")
	cmd.Dir = tmp
	// Maven runs too briefly to gain from the second compiler. The user's own options come last, so they win.
	cmd.Env = append(os.Environ(), "MAVEN_OPTS=-XX:TieredStopAtLevel=1 "+os.Getenv("MAVEN_OPTS"))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("mvn dependency:copy-dependencies: %w\n%s", err, tail(out, 4096))
	}
	return errors.Join(os.RemoveAll(dir), os.Rename(tmp, dir))
}

// cached returns a cache directory, or an error unless it was made from this pom.
func cached(name string, pom []byte) (string, error) {
	cache, err := cacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, name)
	have, err := os.ReadFile(filepath.Join(dir, "pom.xml"))
	if err == nil && !bytes.Equal(have, pom) {
		err = fmt.Errorf("%s was made from another pom", dir)
	}
	return dir, err
}

// cacheDir returns the directory that holds all versions. If the variable CacheEnv is set, it names that directory.
// Otherwise it is .cache/kafka in the repository that contains the working directory (go test runs in the package's
// directory). Outside the repository, it is tiergate/kafka in the user's cache directory.
func cacheDir() (string, error) {
	if dir := os.Getenv(CacheEnv); dir != "" {
		return filepath.Abs(dir)
	}
	if root, err := Repository(); err == nil {
		return filepath.Join(root, ".cache", "kafka"), nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("%w: set %s to a directory for Kafka's jars", err, CacheEnv)
	}
	return filepath.Join(cache, "tiergate", "kafka"), nil
}

// Repository returns the root of tiergate's repository that the working directory is in.
func Repository() (string, error) {
	wd, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for dir := wd; ; dir = filepath.Dir(dir) {
		mod, err := os.ReadFile(filepath.Join(dir, "go.mod"))
		if err == nil && bytes.HasPrefix(mod, []byte("module tiergate\n")) {
			return dir, nil
		}
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", err
		}
		if dir == filepath.Dir(dir) {
			return "", fmt.Errorf("%s is not in the tiergate repository", wd)
		}
	}
}

// artifact is a jar in Maven's repositories.
type artifact struct{ group, name, version, classifier string }

// brokerJars returns the pom for a broker with LocalTieredStorage, and for the command line tools. LocalTieredStorage
// is in the test jar of kafka-storage, and needs the test jar of kafka-clients. slf4j-simple prints the brokers' log,
// because Kafka 4 depends on no backend for slf4j 1.7. Kafka 3.9's own backend (reload4j) is excluded, so that there is
// only one.
func brokerJars(version string) []byte {
	tests := "test"
	if AtLeast(version, 4, 4) {
		tests = "test-fixtures" // shared test classes have their own jars there
	}
	return pom(
		artifact{"org.apache.kafka", "kafka_2.13", version, ""},
		artifact{"org.apache.kafka", "kafka-tools", version, ""},
		artifact{"org.apache.kafka", "kafka-storage", version, ""},
		artifact{"org.apache.kafka", "kafka-storage", version, tests},
		artifact{"org.apache.kafka", "kafka-clients", version, tests},
		artifact{"org.slf4j", "slf4j-simple", "1.7.36", ""},
	)
}

// pom is a project that needs these artifacts.
func pom(artifacts ...artifact) []byte {
	var deps strings.Builder
	for _, a := range artifacts {
		fmt.Fprintf(&deps, "    <dependency><groupId>%s</groupId><artifactId>%s</artifactId><version>%s</version>", a.group, a.name, a.version)
		if a.classifier != "" {
			fmt.Fprintf(&deps, "<classifier>%s</classifier>", a.classifier)
		}
		deps.WriteString("</dependency>\n")
	}
	return []byte(`<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>tiergate</groupId>
  <artifactId>kafka-jars</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
` + deps.String() + `  </dependencies>
</project>
`)
}

// tail returns at most the last n bytes. If possible, the result begins at the start of a line.
func tail(b []byte, n int) []byte {
	if len(b) <= n {
		return b
	}
	b = b[len(b)-n:]
	if i := bytes.IndexByte(b, '\n'); i >= 0 && i+1 < len(b) {
		b = b[i+1:]
	}
	return b
}
