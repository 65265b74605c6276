// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"tiergate/loadtest/rig/kafka"
)

// Client is a client as a program.
type Client struct {
	// Name is what people call it, Version its release.
	Name, Version string
	install       installer
}

// program is a command with its first arguments, and what its environment needs besides.
type program struct{ args, env []string }

// Command installs the client, if it is not there yet, and returns the command for a mode.
func (c Client) Command(ctx context.Context, e Environment, args ...string) (*exec.Cmd, error) {
	p, err := c.install(ctx, c.Version)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", c.Name, c.Version, err)
	}
	all := append(e.prefix(), append(p.args, args...)...)
	cmd := exec.Command(all[0], all[1:]...)
	cmd.Env = append(append(os.Environ(), p.env...), e.variables()...)
	return cmd, nil
}

// Environment is what a client needs besides a bootstrap address. The zero value is a cluster of
// the nodes 1, 2 and 3 without TLS and SASL, which has every group protocol.
type Environment struct {
	// Nodes are the ids of all brokers; each topic gets a replica on each.
	Nodes []int32
	// GroupProtocols are those of the brokers: classic, consumer (KIP-848), share (KIP-932).
	GroupProtocols []string
	// SecurityProtocol is PLAINTEXT, SSL or SASL_SSL, as in Kafka.
	SecurityProtocol string
	// CAFile is the PEM file of the authority to trust.
	CAFile string
	// KeystoreFile is a PEM file with the client's key and certificate. Only the clients with the mode "once" use it.
	KeystoreFile string
	// Username and Password are valid for SASL/PLAIN and SCRAM-SHA-256.
	Username, Password string
	// TieredTopic has one partition, of which a part is uploaded. Clients look up its offsets.
	TieredTopic string
	// MirrorTo is the bootstrap address, without TLS, to which MirrorMaker copies; none: back to
	// where it reads.
	MirrorTo string
	// Hosts is a file that the client sees as /etc/hosts; none: the machine's own.
	Hosts string
}

func (e Environment) variables() []string {
	var all []string
	add := func(name, value string) {
		if value != "" {
			all = append(all, name+"="+value)
		}
	}
	add("NODES", strings.Trim(strings.ReplaceAll(fmt.Sprint(e.Nodes), " ", ","), "[]"))
	add("GROUP_PROTOCOLS", strings.Join(e.GroupProtocols, ","))
	add("SECURITY_PROTOCOL", e.SecurityProtocol)
	add("CA_FILE", e.CAFile)
	add("KEYSTORE_FILE", e.KeystoreFile)
	add("SASL_USERNAME", e.Username)
	add("SASL_PASSWORD", e.Password)
	add("TIERED_TOPIC", e.TieredTopic)
	add("MIRROR_TO", e.MirrorTo)
	return all
}

// prefix runs the client in a mount namespace of its own, where Hosts covers /etc/hosts: the
// one way to resolve names that works for every language.
func (e Environment) prefix() []string {
	if e.Hosts == "" {
		return nil
	}
	return []string{"unshare", "--map-root-user", "--mount", "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, e.Hosts}
}

// All returns every client, the ones with most users first.
func All() ([]Client, error) {
	var all []Client
	var errs []error
	add := func(name, file string, install installer) {
		versions, err := pins(file, name)
		errs = append(errs, err)
		for _, version := range versions {
			all = append(all, Client{Name: name, Version: version, install: install})
		}
	}
	add("kafka-clients", "java/versions.txt", javaClient)
	add("kafka-tools", "java/versions.txt", javaTools)
	add("confluent-kafka", "python/requirements.txt", python("confluent-kafka", "librdkafka.py"))
	add("github.com/twmb/franz-go", "go/go.mod", golang("franz"))
	add("github.com/IBM/sarama", "go/go.mod", golang("sarama"))
	add("github.com/segmentio/kafka-go", "go/go.mod", golang("segmentio"))
	add("kafkajs", "node/package.json", node("kafkajs.js"))
	add("@platformatic/kafka", "node/package.json", node("platformatic.js"))
	add("kafka-python", "python/requirements.txt", python("kafka-python", "kafka_python.py"))
	add("aiokafka", "python/requirements.txt", python("aiokafka", "aio.py"))
	add("rskafka", "rust/Cargo.toml", rust)
	add("kcat", "debian/packages.txt", kcat)
	add("kafka-streams", "java/apps/pom.xml", javaApp("apps", "StreamsApp"))
	add("connect-file", "java/apps/pom.xml", javaApp("apps", "ConnectApp"))
	add("connect-mirror", "java/apps/pom.xml", javaApp("apps", "MirrorApp"))
	add("flink-connector-kafka", "java/flink/pom.xml", javaApp("flink", "FlinkApp"))
	return all, errors.Join(errs...)
}

// One returns the first version of a client.
func One(name string) (Client, error) {
	all, err := All()
	if err != nil {
		return Client{}, err
	}
	i := slices.IndexFunc(all, func(c Client) bool { return c.Name == name })
	if i < 0 {
		return Client{}, fmt.Errorf("no client %q", name)
	}
	return all[i], nil
}

// pins returns the versions of a package in a file of testdata, in its order.
func pins(file, name string) ([]string, error) {
	folder, err := source()
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(filepath.Join(folder, file))
	if err != nil {
		return nil, err
	}
	var versions []string
	pin := regexp.MustCompile(`(?m)(?:^\s*"?|<artifactId>)` + regexp.QuoteMeta(name) + `(?:==|": "| v| |</artifactId><version>| = \{ version = "=)([0-9][0-9.]*)`)
	for _, found := range pin.FindAllStringSubmatch(string(text), -1) {
		versions = append(versions, found[1])
	}
	if versions == nil {
		return nil, fmt.Errorf("%s pins no version of %s", file, name)
	}
	return versions, nil
}

// source is the folder with the programs.
func source() (string, error) {
	root, err := kafka.Repository()
	return filepath.Join(root, "test", "kit", "clients", "testdata"), err
}

// cache is a folder below .cache of the repository, which is made.
func cache(name string) (string, error) {
	root, err := kafka.Repository()
	if err != nil {
		return "", err
	}
	folder := filepath.Join(root, ".cache", "clients", name)
	return folder, os.MkdirAll(folder, 0o755)
}
