// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"tiergate/internal/input/parse"
	"tiergate/internal/input/textfile"
)

// variable is ${provider:path:key}, in which the path is optional. Source: ConfigTransformer (KIP-297, KIP-421).
var variable = regexp.MustCompile(`\$\{([^}]*?):(?:([^}]*?):)?([^}]*?)\}`)

// These constants limit the variables of one file. In addition, their values may total at most maxFileSize.
const (
	maxVariables = 1000
	// maxProvided bounds the files that they are read from, together.
	maxProvided = 2 * maxFileSize
	// maxParameter bounds allowed.paths and allowlist.pattern, in bytes.
	maxParameter = 4096
)

var errVariables = fmt.Errorf("too many variables, or too large ones: want at most %d, with %d MiB together, from files of %d MiB together",
	maxVariables, maxFileSize, maxProvided)

// noValue is why a variable stays as it is. For Kafka that is no error.
type noValue string

func (n noValue) Error() string { return string(n) }

// provider is an entry of config.providers.
type provider struct {
	name, class string
	// roots and pattern are its parameters allowed.paths (KIP-993) and allowlist.pattern.
	roots   []string
	pattern func() (*regexp.Regexp, error)
}

// resolver replaces the variables of one properties file.
type resolver struct {
	java      Java
	providers map[string]*provider
	// parsed are the files of FileConfigProvider.
	parsed     map[string]func() (javaProperties, error)
	variables  int
	size, read int64
}

func newResolver(j Java, p javaProperties) (*resolver, error) {
	r := &resolver{java: j, providers: map[string]*provider{}, parsed: map[string]func() (javaProperties, error){}}
	for _, name := range parse.List(p["config.providers"]) {
		prefix := "config.providers." + name
		class, roots, pattern := strings.TrimSpace(p[prefix+".class"]), p[prefix+".param.allowed.paths"], p[prefix+".param.allowlist.pattern"]
		if len(roots)+len(pattern) > maxParameter {
			return nil, fmt.Errorf("%s.param is too long: want at most %d bytes", prefix, maxParameter)
		}
		if class != "" && r.providers[name] == nil {
			r.providers[name] = &provider{name, class, parse.List(roots), sync.OnceValues(func() (*regexp.Regexp, error) {
				return regexp.Compile("^(?:" + cmp.Or(pattern, "(?s).*") + ")$")
			})}
		}
	}
	return r, nil
}

func (r *resolver) exhausted() bool {
	return r.variables > maxVariables || maxFileSize.Check(r.size) != nil || maxProvided.Check(r.read) != nil
}

// replace returns text with its variables replaced. fault says why the first unreplaced variable has no value. The
// inserted values are not searched for further variables.
func (r *resolver) replace(text string) (_ string, fault error) {
	if len(r.providers) == 0 {
		return text, nil
	}
	text = variable.ReplaceAllStringFunc(text, func(whole string) string {
		part := variable.FindStringSubmatch(whole)
		from := r.providers[part[1]]
		if from == nil {
			return whole
		}
		r.variables++
		if r.exhausted() {
			return whole
		}
		value, err := r.get(from, part[2], part[3])
		r.size += int64(len(value))
		if err == nil {
			return value
		}
		if !errors.As(err, new(noProvider)) {
			err = fmt.Errorf("%s: %w", whole, err)
		}
		fault = cmp.Or(fault, err)
		return whole
	})
	return text, fault
}

// noProvider is the class of a provider that tiergate lacks.
type noProvider string

func (class noProvider) Error() string {
	return fmt.Sprintf("the config provider %s is not supported: "+
		"want Kafka's FileConfigProvider, DirectoryConfigProvider or EnvVarConfigProvider, "+
		"or the value itself", string(class))
}

// get returns the value of a variable. It supports Kafka's own config providers, and Strimzi's older provider for
// the environment.
func (r *resolver) get(from *provider, path, key string) (string, error) {
	const kafka = "org.apache.kafka.common.config.provider."
	switch from.class {
	case kafka + "EnvVarConfigProvider", "io.strimzi.kafka.EnvVarConfigProvider":
		return r.fromEnvironment(from, path, key)
	case kafka + "FileConfigProvider":
		return r.fromFile(from, path, key)
	case kafka + "DirectoryConfigProvider":
		return r.fromFolder(from, path, key)
	}
	return "", noProvider(from.class)
}

// allows returns an error unless the parameter allowed.paths permits a path.
func (p *provider) allows(path string) error {
	if path == "" {
		return noValue("it has no path")
	}
	if len(p.roots) > 0 && !slices.ContainsFunc(p.roots, func(root string) bool {
		below, err := filepath.Rel(root, path)
		return err == nil && filepath.IsLocal(below)
	}) {
		return noValue("config.providers." + p.name + ".param.allowed.paths does not allow it")
	}
	return nil
}

func (r *resolver) readFile(path string) (string, error) {
	content, err := textfile.ReadRegular(r.java.Path(path), maxFileSize)
	if _, tooLarge := errors.AsType[*textfile.TooLargeError](err); tooLarge {
		r.read += int64(maxFileSize) << 20 // so much was read
	}
	r.read += int64(len(content))
	return string(content), err
}

// fromFile reads a key of a properties file, which is in UTF-8.
func (r *resolver) fromFile(from *provider, path, key string) (string, error) {
	if err := from.allows(path); err != nil {
		return "", err
	}
	if r.parsed[path] == nil {
		r.parsed[path] = sync.OnceValues(func() (javaProperties, error) {
			content, err := r.readFile(path)
			if err != nil || r.exhausted() {
				return nil, err
			}
			return javaSyntax(content)
		})
	}
	p, err := r.parsed[path]()
	value, found := p[key]
	if err == nil && !found {
		err = noValue("that file has no such key")
	}
	return value, err
}

// fromFolder reads a whole file from a directory, including its final line break.
func (r *resolver) fromFolder(from *provider, path, key string) (string, error) {
	if err := from.allows(path); err != nil {
		return "", err
	}
	const missing = noValue("that directory has no such file")
	if key != filepath.Base(key) {
		return "", missing
	}
	content, err := r.readFile(filepath.Join(path, key))
	if errors.Is(err, fs.ErrNotExist) {
		return "", missing
	}
	return content, err
}

func (r *resolver) fromEnvironment(from *provider, path, key string) (string, error) {
	value, found := r.java.lookupEnv(key)
	switch {
	case path != "":
		return "", errors.New("invalid variable: want the name of an environment variable, without a path")
	case !found && r.java.Environment != nil:
		return "", noValue("the broker's process has no such environment variable")
	case !found && os.Getenv("SUDO_USER") != "":
		return "", noValue("the environment variable is not set; sudo keeps it only as sudo --preserve-env=" + key)
	case !found:
		return "", noValue("the environment variable is not set")
	}
	pattern, err := from.pattern()
	if err != nil {
		return "", err
	}
	if !pattern.MatchString(key) {
		return "", noValue("config.providers." + from.name + ".param.allowlist.pattern does not allow it")
	}
	return value, nil
}

// Resolve returns properties with the variables of their config.providers replaced from files, directories and the
// environment. As in Kafka, a variable without a value stays unchanged, and faults then has the cause under the
// property's key. The error means that a size limit was exceeded.
func (j Java) Resolve(properties map[string]string) (resolved map[string]string, faults map[string]error, err error) {
	r, err := newResolver(j, properties)
	if err != nil {
		return nil, nil, err
	}
	resolved, faults = maps.Clone(properties), map[string]error{}
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		var fault error
		resolved[key], fault = r.replace(properties[key])
		if r.exhausted() {
			return nil, nil, errVariables
		}
		if fault != nil {
			faults[key] = fmt.Errorf("%s: %w", key, fault)
		}
	}
	return resolved, faults, nil
}

// resolve is Resolve for a caller that uses all keys. As in Kafka, a file that cannot be read is an error.
func (p javaProperties) resolve(j Java) (javaProperties, error) {
	resolved, faults, err := j.Resolve(p)
	all := []error{err}
	for _, key := range slices.Sorted(maps.Keys(faults)) {
		if !errors.As(faults[key], new(noValue)) && !errors.As(faults[key], new(noProvider)) {
			all = append(all, faults[key])
		}
	}
	return resolved, errors.Join(all...)
}

// unresolved reports the variables of listed providers that are left in the keys of TLS and SASL.
// Kafka would use their text as the value, and fail later with another cause.
func (p javaProperties) unresolved(j Java) error {
	used := maps.Clone(p)
	maps.DeleteFunc(used, func(key, _ string) bool {
		return !strings.HasPrefix(key, "ssl.") && !strings.HasPrefix(key, "sasl.") &&
			key != "security.protocol" && !strings.HasPrefix(key, "config.providers")
	})
	_, faults, err := j.Resolve(used)
	all := []error{err}
	for _, key := range slices.Sorted(maps.Keys(faults)) {
		all = append(all, faults[key])
	}
	return errors.Join(all...)
}
