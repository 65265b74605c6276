// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"tiergate/internal/input/parse"
	"tiergate/internal/input/textfile"
)

// variable is ${provider:path:key}, in which the path is optional. Source: ConfigTransformer (KIP-297, KIP-421).
var variable = regexp.MustCompile(`\$\{([^}]*?):(?:([^}]*?):)?([^}]*?)\}`)

// provider returns the value of a variable, if it has one. parameters are those of its config.providers.NAME.param.
type provider func(parameters func(name string) string, path, key string) (value string, found bool, err error)

// providers are Kafka's own, and the earlier one of Strimzi, by class.
func providers() map[string]provider {
	const kafka = "org.apache.kafka.common.config.provider."
	return map[string]provider{
		kafka + "FileConfigProvider": fromFile, kafka + "DirectoryConfigProvider": fromFolder, kafka + "EnvVarConfigProvider": fromEnvironment,
		"io.strimzi.kafka.EnvVarConfigProvider": fromEnvironment,
	}
}

// providerClass returns the class of a provider that config.providers lists, or "".
func (p javaProperties) providerClass(name string) string {
	if !slices.Contains(parse.List(p["config.providers"]), name) {
		return ""
	}
	return strings.TrimSpace(p["config.providers."+name+".class"])
}

// maxVariables bounds the variables of a file, each of which can cost the read of another file.
const maxVariables = 1000

// resolve returns the properties with their variables replaced. Values of variables are not searched for more.
func (p javaProperties) resolve() (javaProperties, error) {
	result, known := maps.Clone(p), providers()
	var faults []error
	count, size := 0, int64(0)
	for _, key := range slices.Sorted(maps.Keys(p)) {
		result[key] = variable.ReplaceAllStringFunc(p[key], func(text string) string {
			part := variable.FindStringSubmatch(text)
			get := known[p.providerClass(part[1])]
			if get == nil {
				return text
			}
			if count++; count > maxVariables || maxFileSize.Check(size) != nil {
				return text
			}
			value, found, err := get(func(name string) string { return p["config.providers."+part[1]+".param."+name] }, part[2], part[3])
			if err != nil {
				faults = append(faults, fmt.Errorf("%s: %s: %w", key, text, err))
			}
			if size += int64(len(value)); !found {
				return text
			}
			return value
		})
	}
	if count > maxVariables || maxFileSize.Check(size) != nil {
		return nil, fmt.Errorf("too many variables, or too large ones: want at most %d, with %d MiB together", maxVariables, maxFileSize)
	}
	return result, errors.Join(faults...)
}

// unresolved reports the variables of listed providers that are left in the keys of TLS and SASL.
// Kafka would use their text as the value, and fail later with another cause.
func (p javaProperties) unresolved() (faults []error) {
	for _, key := range slices.Sorted(maps.Keys(p)) {
		if !strings.HasPrefix(key, "ssl.") && !strings.HasPrefix(key, "sasl.") && key != "security.protocol" {
			continue
		}
		for _, part := range variable.FindAllStringSubmatch(p[key], -1) {
			switch class := p.providerClass(part[1]); {
			case class == "":
			case providers()[class] == nil:
				faults = append(faults, fmt.Errorf("%s: the config provider %s is not supported: want Kafka's FileConfigProvider, "+
					"DirectoryConfigProvider or EnvVarConfigProvider, or the value itself", key, class))
			default:
				faults = append(faults, fmt.Errorf("%s: %s has no value, or config.providers.%s.param does not allow it", key, part[0], part[1]))
			}
		}
	}
	return faults
}

// allowed reports whether the parameter allowed.paths permits a path (KIP-993).
func allowed(parameters func(string) string, path string) bool {
	roots := parse.List(parameters("allowed.paths"))
	return path != "" && (len(roots) == 0 || slices.ContainsFunc(roots, func(root string) bool {
		below, err := filepath.Rel(root, path)
		return err == nil && filepath.IsLocal(below)
	}))
}

// fromFile reads a key of a properties file, which is in UTF-8.
func fromFile(parameters func(string) string, path, key string) (string, bool, error) {
	if !allowed(parameters, path) {
		return "", false, nil
	}
	content, err := textfile.ReadRegular(path, maxFileSize)
	if err != nil {
		return "", false, err
	}
	p, err := javaSyntax(string(content))
	value, found := p[key]
	return value, found, err
}

// fromFolder reads a whole file of a folder, with its line end.
func fromFolder(parameters func(string) string, path, key string) (string, bool, error) {
	if !allowed(parameters, path) || key != filepath.Base(key) {
		return "", false, nil
	}
	content, err := textfile.ReadRegular(filepath.Join(path, key), maxFileSize)
	if errors.Is(err, fs.ErrNotExist) {
		return "", false, nil
	}
	return string(content), err == nil, err
}

func fromEnvironment(parameters func(string) string, path, key string) (string, bool, error) {
	if path != "" {
		return "", false, errors.New("invalid variable: want the name of an environment variable, without a path")
	}
	if pattern := parameters("allowlist.pattern"); pattern != "" {
		if ok, err := regexp.MatchString("^(?:"+pattern+")$", key); !ok {
			return "", false, err
		}
	}
	value, found := os.LookupEnv(key)
	return value, found, nil
}
