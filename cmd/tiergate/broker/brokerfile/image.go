// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package brokerfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"tiergate/internal/input/textfile"
	"tiergate/upstream/login"
)

// maxSecretFile bounds a file with a password or a certificate. It is the size limit of a Kubernetes Secret.
const maxSecretFile textfile.MiB = 1

// configuration is what a broker is started with, before overrides and placeholders are applied.
type configuration struct {
	properties properties
	// faults say, by key, why a value could not be derived. A fault matters only if tiergate needs that key.
	faults map[string]error
	// clusterID is the id with which the image formats a new log directory. It is empty if no variable names it.
	clusterID string
	// jaasFile is the JAAS file that the image passes to Java, or empty.
	jaasFile string
}

// container is what the start script of an image sees.
type container struct {
	variables map[string]string
	// file replaces the path at which the image looks for a mounted server.properties.
	file string
	// root is in front of the image's own paths. Only tests set it.
	root string
}

// images has the start script of each value of --image.
var images = map[string]func(container) (configuration, error){
	"apache":    container.apache,
	"confluent": container.confluent,
	"bitnami":   container.bitnami,
}

func environment() map[string]string {
	variables := map[string]string{}
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		variables[name] = value
	}
	return variables
}

// apache follows docker/resources/common-scripts/configure and KafkaDockerWrapper in apache/kafka.
func (c container) apache() (configuration, error) {
	config := c.kafkaVariables()
	file := cmp.Or(c.file, c.firstExisting("/mnt/shared/config/server.properties"))
	if file == "" {
		return config, nil
	}
	mounted, err := login.ReadUnresolved(file)
	if err != nil {
		return configuration{}, err
	}
	maps.Copy(mounted, config.properties)
	config.properties = mounted
	return config, nil
}

// confluent follows kafka/include/etc/confluent/docker in confluentinc/kafka-images.
func (c container) confluent() (configuration, error) {
	config := c.kafkaVariables()
	if config.properties.get("log.dirs") == "" {
		config.properties["log.dirs"] = c.root + "/var/lib/kafka/data"
	}
	return config, nil
}

var underscores = strings.NewReplacer("___", "-", "__", "_", "_", ".")

// kafkaKey returns the property for a variable of the images of Apache and Confluent.
func kafkaKey(variable string) string {
	return underscores.Replace(strings.ToLower(strings.TrimPrefix(variable, "KAFKA_")))
}

// kafkaVariables applies the rules that the images of Apache and Confluent share. The images leave out a few
// variables, such as KAFKA_OPTS. Those are kept here, because none of them maps to a property that tiergate reads.
func (c container) kafkaVariables() configuration {
	config := configuration{properties: c.propertiesOf("KAFKA_", kafkaKey), faults: map[string]error{}, clusterID: c.variables["CLUSTER_ID"]}

	// The script looks for "SSL://" in the advertised listeners. If a shell command computes those, the listeners
	// have the same names.
	listeners := cmp.Or(c.variables["KAFKA_ADVERTISED_LISTENERS"], c.variables["KAFKA_LISTENERS"])
	if listeners != "" && !strings.Contains(listeners, "SSL://") {
		return config
	}
	c.setLocation(config, "ssl.keystore.location", "KAFKA_SSL_KEYSTORE_FILENAME")
	c.setPassword(config, "ssl.keystore.password", "KAFKA_SSL_KEYSTORE_CREDENTIALS")
	c.setPassword(config, "ssl.key.password", "KAFKA_SSL_KEY_CREDENTIALS")
	if auth := c.variables["KAFKA_SSL_CLIENT_AUTH"]; strings.Contains(auth, "required") || strings.Contains(auth, "requested") {
		c.setLocation(config, "ssl.truststore.location", "KAFKA_SSL_TRUSTSTORE_FILENAME")
		c.setPassword(config, "ssl.truststore.password", "KAFKA_SSL_TRUSTSTORE_CREDENTIALS")
	}
	return config
}

// storesDir is where the images of Apache and Confluent expect key stores and credentials files.
const storesDir = "/etc/kafka/secrets/"

func (c container) setLocation(config configuration, key, variable string) {
	if name := c.variables[variable]; name != "" {
		config.properties[key] = c.root + storesDir + name
	}
}

func (c container) setPassword(config configuration, key, variable string) {
	name := c.variables[variable]
	if name == "" {
		return
	}
	password, err := substitute(c.root + storesDir + name)
	if err != nil {
		config.faults[key] = fmt.Errorf("%s: %w", variable, err)
	}
	config.properties[key] = login.PropertyValue(password)
}

// substitute returns what a shell makes of $(cat file).
func substitute(file string) (string, error) {
	content, err := textfile.ReadRegular(file, maxSecretFile)
	return strings.TrimRight(string(content), "\n"), err
}

// propertiesOf returns a property for each variable that has the prefix.
func (c container) propertiesOf(prefix string, keyOf func(variable string) string) properties {
	found := properties{}
	for _, name := range slices.Sorted(maps.Keys(c.variables)) {
		if strings.HasPrefix(name, prefix) {
			found[keyOf(name)] = login.PropertyValue(c.variables[name])
		}
	}
	return found
}

// firstExisting returns the first of the image's paths that exists, or "". A path that may not be examined counts
// as existing, so that reading it reports the cause.
func (c container) firstExisting(paths ...string) string {
	for _, path := range paths {
		path = filepath.Join(c.root, path)
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			return path
		}
	}
	return ""
}
