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
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"tiergate/internal/input/parse"
	"tiergate/internal/input/textfile"
)

// strimziProvider is the config provider with which a broker of Strimzi reads Secrets from the Kubernetes API.
const strimziProvider = "io.strimzi.kafka.KubernetesSecretConfigProvider"

// maxSecrets bounds the values of all placeholders for Secrets together. Java.Resolve bounds their number.
const maxSecrets textfile.MiB = 16

var errSecretsBudget = fmt.Errorf("the placeholders for Secrets are too large: want at most %d MiB together", maxSecrets)

// placeholder is ${provider:path:key}. Source: ConfigTransformer.
var placeholder = regexp.MustCompile(`\$\{([^}:]*):([^}:]*):([^}]*)\}`)

// secrets reads Secrets that are mounted below a directory, each in a directory with its name.
type secrets struct {
	dir  string
	size int64
}

// secretProviders returns the names under which a broker uses strimziProvider.
func (p properties) secretProviders() []string {
	return slices.DeleteFunc(parse.List(p.get("config.providers")), func(name string) bool {
		return p.get("config.providers."+name+".class") != strimziProvider
	})
}

// replaceSecrets replaces the placeholders for Secrets. A placeholder without a value stays, and its key gets a
// fault: most belong to listeners that tiergate does not use, and their Secrets need not be mounted.
func (s settings) replaceSecrets(dir string) error {
	providers := s.secretProviders()
	mounted := &secrets{dir: dir}
	for _, key := range slices.Sorted(maps.Keys(s.properties)) {
		var fault error
		replaced := placeholder.ReplaceAllStringFunc(s.properties[key], func(whole string) string {
			part := placeholder.FindStringSubmatch(whole)
			if !slices.Contains(providers, part[1]) {
				return whole
			}
			separator, isSet := s.properties["config.providers."+part[1]+".param.separator"]
			if !isSet {
				separator = "\n"
			}
			value, err := mounted.get(part[2], part[3], separator)
			if err != nil {
				fault = cmp.Or(fault, fmt.Errorf("%s: %s: %w", key, whole, err))
				return whole
			}
			return value
		})
		switch {
		case mounted.exhausted():
			return errSecretsBudget
		case fault != nil:
			s.faults[key] = fault
		case replaced != s.properties[key] && !strings.Contains(replaced, "${"):
			delete(s.faults, key) // it said that the provider is not supported
		}
		s.properties[key] = replaced
	}
	return nil
}

func (s *secrets) exhausted() bool {
	return maxSecrets.Check(s.size) != nil
}

// get returns the values of the keys that match a pattern, in the order of the keys. secret is NAMESPACE/NAME or NAME.
// Source: AbstractKubernetesConfigProvider in strimzi/kafka-kubernetes-config-provider.
func (s *secrets) get(secret, pattern, separator string) (string, error) {
	name := path.Base(secret)
	switch {
	case s.dir == "":
		return "", fmt.Errorf("tiergate does not use the Kubernetes API: mount the Secret at DIR/%s, and give --secrets-dir DIR", name)
	case name == "." || !filepath.IsLocal(name):
		return "", errors.New("invalid Secret: want NAMESPACE/NAME")
	}
	dir := filepath.Join(s.dir, name)
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("the Secret %s is not mounted at %s", name, dir)
	} else if err != nil {
		return "", err
	}
	var values []string
	for _, entry := range entries {
		matches, err := path.Match(strings.ReplaceAll(pattern, "[!", "[^"), entry.Name())
		if err != nil {
			return "", err
		}
		if !matches || strings.HasPrefix(entry.Name(), "..") { // the kubelet keeps its own files under such names
			continue
		}
		if s.exhausted() {
			return "", errSecretsBudget
		}
		content, err := textfile.ReadRegular(filepath.Join(dir, entry.Name()), maxSecretFile)
		if err != nil {
			return "", err
		}
		s.size += int64(len(content) + len(separator))
		values = append(values, string(content))
	}
	if len(values) == 0 {
		return "", fmt.Errorf("%s has no file %s: is the Secret %s mounted there?", dir, pattern, name)
	}
	return strings.Join(values, separator), nil
}
