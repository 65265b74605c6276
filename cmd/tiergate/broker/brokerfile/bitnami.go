// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package brokerfile

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"strings"

	"tiergate/internal/input/parse"
	"tiergate/upstream/login"
)

// bitnamiConfigDir is where Bitnami's broker reads its files. The start script copies the mounted ones there.
const bitnamiConfigDir = "/opt/bitnami/kafka/config"

// bitnamiPassword is the password of a login whose variable is not set.
const bitnamiPassword = "bitnami"

// bitnamiFileVariables can be given as a file, with the suffix _FILE. These are the ones that tiergate needs.
var bitnamiFileVariables = []string{
	"KAFKA_MOUNTED_CONF_DIR", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID", "KAFKA_INTER_BROKER_USER", "KAFKA_INTER_BROKER_PASSWORD",
	"KAFKA_CONTROLLER_USER", "KAFKA_CONTROLLER_PASSWORD", "KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS",
	"KAFKA_CERTIFICATE_PASSWORD", "KAFKA_TLS_TRUSTSTORE_FILE", "KAFKA_TLS_TYPE",
}

// bitnamiAliases may be set with the prefix KAFKA_, which then wins over KAFKA_CFG_. These are the ones that tiergate needs.
var bitnamiAliases = []string{
	"ADVERTISED_LISTENERS", "BROKER_ID", "NODE_ID", "PROCESS_ROLES", "INTER_BROKER_LISTENER_NAME", "LISTENERS",
	"LISTENER_SECURITY_PROTOCOL_MAP", "LOG_DIRS", "SSL_ENDPOINT_IDENTIFICATION_ALGORITHM", "CONTROLLER_QUORUM_BOOTSTRAP_SERVERS",
}

// bitnami follows kafka-env.sh, libkafka.sh, setup.sh and run.sh in bitnami/containers.
func (c container) bitnami() (configuration, error) {
	c.variables = bitnamiVariables(c.variables)
	config := configuration{
		faults:    map[string]error{},
		clusterID: cmp.Or(c.variables["KAFKA_CLUSTER_ID"], c.variables["KAFKA_KRAFT_CLUSTER_ID"]),
		jaasFile:  c.bitnamiFile("kafka_jaas.conf"),
	}

	// With a file, the image derives no property from variables. Bitnami's chart mounts the first of these two.
	file := cmp.Or(c.file, c.firstExisting(bitnamiConfigDir+"/server.properties", c.bitnamiMountedDir()+"/server.properties"))
	if file != "" {
		written, err := login.ReadUnresolved(file)
		if err != nil {
			return configuration{}, err
		}
		config.properties = written
	} else {
		given := c.propertiesOf("KAFKA_CFG_", bitnamiKey)
		config.properties = properties{"log.dirs": c.root + "/bitnami/kafka/data"}
		c.setBitnamiTLS(config)
		c.setBitnamiSASL(config, given)
		maps.Copy(config.properties, given)
		maps.DeleteFunc(config.faults, func(key string, _ error) bool { return given[key] != "" })
	}

	// The start script has not run yet, so a key store is still where it was mounted.
	for key, value := range config.properties {
		name, isCopied := strings.CutPrefix(value, bitnamiConfigDir+"/")
		if isCopied && strings.HasSuffix(key, "store.location") {
			config.properties[key] = cmp.Or(c.bitnamiFile(name), value)
		}
	}
	return config, nil
}

// bitnamiVariables returns the variables after the start script has read files and applied aliases.
func bitnamiVariables(given map[string]string) map[string]string {
	variables := maps.Clone(given)
	for _, name := range bitnamiFileVariables {
		if file := given[name+"_FILE"]; file != "" {
			if value, err := substitute(file); err == nil { // the script also skips a file that it cannot read
				variables[name] = value
			}
		}
	}
	if dirs, isSet := given["KAFKA_LOGS_DIRS"]; isSet {
		variables["KAFKA_CFG_LOG_DIRS"] = dirs
	}
	for _, name := range bitnamiAliases {
		if value, isSet := given["KAFKA_"+name]; isSet {
			variables["KAFKA_CFG_"+name] = value
		}
	}
	// The output of this shell command replaces the node id. tiergate runs no commands, so the id is unknown.
	if given["KAFKA_NODE_ID_COMMAND"] != "" {
		delete(variables, "KAFKA_CFG_NODE_ID")
		delete(variables, "KAFKA_CFG_BROKER_ID")
	}
	return variables
}

var bitnamiProtocols = strings.NewReplacer("sasl.ssl", "sasl_ssl", "sasl.plaintext", "sasl_plaintext")

func bitnamiKey(variable string) string {
	name := strings.ToLower(strings.TrimPrefix(variable, "KAFKA_CFG_"))
	return bitnamiProtocols.Replace(strings.ReplaceAll(name, "_", "."))
}

func (c container) bitnamiMountedDir() string {
	return cmp.Or(c.variables["KAFKA_MOUNTED_CONF_DIR"], "/bitnami/kafka/config")
}

// bitnamiFile returns the file that the broker will find under a name in its config directory, or "".
func (c container) bitnamiFile(name string) string {
	return c.firstExisting(filepath.Join(c.bitnamiMountedDir(), name), filepath.Join(bitnamiConfigDir, name))
}

// setBitnamiTLS sets the stores that the image gives to every listener with TLS. Without such a listener, nothing reads them.
func (c container) setBitnamiTLS(config configuration) {
	locate := func(name string) string {
		return cmp.Or(c.bitnamiFile("certs/"+name), filepath.Join(c.root, c.bitnamiMountedDir(), "certs", name))
	}
	p := config.properties
	storeType := cmp.Or(c.variables["KAFKA_TLS_TYPE"], "JKS")
	p["ssl.keystore.type"] = storeType
	p["ssl.truststore.type"] = storeType
	trustStore := cmp.Or(c.variables["KAFKA_TLS_TRUSTSTORE_FILE"], locate("kafka.truststore."+strings.ToLower(storeType)))
	passwords := []string{"ssl.key.password"}
	if storeType == "PEM" {
		config.setContent("ssl.keystore.key", locate("kafka.keystore.key"))
		config.setContent("ssl.keystore.certificate.chain", locate("kafka.keystore.pem"))
		config.setContent("ssl.truststore.certificates", trustStore)
	} else {
		p["ssl.keystore.location"] = locate("kafka.keystore.jks")
		p["ssl.truststore.location"] = trustStore
		passwords = append(passwords, "ssl.keystore.password", "ssl.truststore.password")
	}
	if password := c.variables["KAFKA_CERTIFICATE_PASSWORD"]; password != "" {
		for _, key := range passwords {
			p[key] = login.PropertyValue(password)
		}
	}
}

func (config configuration) setContent(key, file string) {
	content, err := substitute(file)
	if err != nil {
		config.faults[key] = err
	}
	config.properties[key] = content
}

// setBitnamiSASL sets the logins for other brokers and for the controllers, unless a JAAS file is mounted.
func (c container) setBitnamiSASL(config configuration, given properties) {
	if config.jaasFile != "" {
		return
	}
	for _, listener := range parse.List(cmp.Or(given.get("controller.listener.names"), "CONTROLLER")) {
		config.setLogin(listener, given.get("sasl.mechanism.controller.protocol"),
			cmp.Or(c.variables["KAFKA_CONTROLLER_USER"], "controller_user"),
			cmp.Or(c.variables["KAFKA_CONTROLLER_PASSWORD"], bitnamiPassword))
	}
	config.setLogin(cmp.Or(given.get("inter.broker.listener.name"), "INTERNAL"), given.get("sasl.mechanism.inter.broker.protocol"),
		cmp.Or(c.variables["KAFKA_INTER_BROKER_USER"], "user"),
		cmp.Or(c.variables["KAFKA_INTER_BROKER_PASSWORD"], bitnamiPassword))
}

// setLogin sets the JAAS configuration of a listener, if its mechanism has a user and a password.
func (config configuration) setLogin(listener, mechanism, user, password string) {
	var module string
	switch {
	case mechanism == "PLAIN":
		module = "org.apache.kafka.common.security.plain.PlainLoginModule"
	case strings.HasPrefix(mechanism, "SCRAM"):
		module = "org.apache.kafka.common.security.scram.ScramLoginModule"
	default:
		return
	}
	entry := fmt.Sprintf(`%s required username="%s" password="%s";`, module, user, password)
	config.properties[jaasKey(listener, mechanism)] = login.PropertyValue(entry)
}
