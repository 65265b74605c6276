// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package brokerfile reads the settings of the broker on this machine: its id, its log directories, and how it connects
// to other brokers. They come from its server.properties, or from the variables of its container image, and mean what they
// mean to that broker. If the broker runs, its process supplies the working directory, the -D options and the overrides.
//
// The running broker is the process that has locked the log directories. If their location depends on its overrides or its
// working directory, it is found by its properties file instead. For that, it must run as tiergate's user, or as the user
// or group that owns the file.
package brokerfile

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"tiergate/internal/program"
	"tiergate/upstream/login"
)

// Flags replace what the broker's file says.
type Flags struct {
	Image        string   `placeholder:"NAME" help:"Read the broker's properties from KAFKA_* variables, as this container image does: apache, confluent or bitnami."`
	SecretsDir   string   `placeholder:"DIR" help:"Read Strimzi's placeholders for Kubernetes Secrets from DIR/SECRET/KEY."`
	NodeID       *int32   `name:"node-id" placeholder:"ID" help:"The broker's node.id."`
	NodeIDOffset int32    `name:"node-id-offset" placeholder:"N" help:"Add N to --node-id, for a node.id that is the index of a pod plus N."`
	LogDir       []string `placeholder:"DIR" help:"A log directory of the broker; may be repeated. The process that holds its lock is taken to be the broker."`
	Override     []string `sep:"none" placeholder:"KEY=VALUE" help:"A property that the broker gets with --override; may be repeated. Default: those of the running broker."`
	JAASFile     string   `name:"jaas-file" placeholder:"FILE" help:"The broker's JAAS file, with a KafkaServer section. Default: the file of the running broker, or the one in KAFKA_OPTS."`
	BrokerPID    int      `name:"broker-pid" placeholder:"PID" help:"Read the broker's files and variables as this process sees them, for a broker in another container."`
}

// Source is what a command line says of the broker.
type Source struct {
	// File is its server.properties, or empty.
	File string
	Flags
	Login login.Flags
	// ReadOnly says that the command writes nothing to the log directories. Only then may a relative
	// log.dirs of a stopped broker start in this process's working directory.
	ReadOnly bool

	// entered is set by Enter.
	entered *reader
	// imageRoot is in front of an image's own paths. Only tests set it.
	imageRoot string
}

// Enter makes the root directory, the working directory and the variables of the process --broker-pid those of this
// process, for good. The files that flags name are read first, because they are out of reach afterwards. Without
// --broker-pid, Enter does nothing.
func (o *Source) Enter(note func(string)) error {
	if o.BrokerPID == 0 {
		return nil
	}
	r, err := o.newReader(note)
	if err != nil {
		return err
	}
	if sasl := r.flags.SASL; sasl != nil && sasl.Password != nil {
		password, err := sasl.Password()
		sasl.Password = func() (string, error) { return password, err }
	}
	r.process, err = enter(o.BrokerPID)
	if err != nil {
		return err
	}
	o.entered = r
	return nil
}

// Read returns the broker. With --broker-pid, call Enter first. Both can wait for a pipe or a file server: see program.Read.
func (o *Source) Read(note func(string)) (*Broker, error) {
	if o.entered != nil {
		return o.entered.read()
	}
	if o.BrokerPID != 0 {
		return nil, errors.New("brokerfile: Read with --broker-pid needs Enter first")
	}
	r, err := o.newReader(note)
	if err != nil {
		return nil, err
	}
	return r.read()
}

// newReader checks the flags, and reads the files that they name.
func (o *Source) newReader(note func(string)) (*reader, error) {
	if err := o.check(); err != nil {
		return nil, &program.Exit{Code: program.ExitUsage, Err: err}
	}
	r := &reader{Source: *o, overrides: properties{}, process: process{java: login.JavaOfTools()}, note: note}
	if o.NodeID != nil {
		r.NodeID = new(*o.NodeID + o.NodeIDOffset)
	}
	for _, setting := range o.Override {
		key, value, _ := strings.Cut(setting, "=")
		r.overrides[key] = value
	}
	return r, r.readFlags()
}

func (o *Source) check() error {
	for i, setting := range o.Override {
		if key, _, ok := strings.Cut(setting, "="); !ok || key == "" {
			return fmt.Errorf("invalid --override, number %d: want KEY=VALUE", i+1) // the text may be a secret
		}
	}
	switch {
	case o.Image != "" && images[o.Image] == nil:
		return fmt.Errorf("invalid --image %q: want apache, confluent or bitnami", o.Image)
	case o.Image == "confluent" && o.File != "":
		return errors.New("the Confluent image reads no file: give either --image or the file")
	case len(o.Override) > 0 && !o.hasSettings():
		return errors.New("--override needs the broker's file, or --image")
	case o.SecretsDir != "" && !o.hasSettings():
		return errors.New("--secrets-dir needs the broker's file, or --image")
	case o.NodeIDOffset != 0 && o.NodeID == nil:
		return errors.New("--node-id-offset needs --node-id")
	case o.NodeIDOffset < 0 || o.NodeID != nil && *o.NodeID > math.MaxInt32-o.NodeIDOffset:
		return fmt.Errorf("invalid --node-id-offset %d: want 0 or more, and a sum of at most %d", o.NodeIDOffset, math.MaxInt32)
	}
	return nil
}

// hasSettings reports whether the broker's properties can be read. Otherwise, only flags describe the broker.
func (o *Source) hasSettings() bool { return o.File != "" || o.Image != "" }

// origin names the source of the properties, for messages.
func (o *Source) origin() string {
	if o.Image == "" {
		return o.File
	}
	return "the configuration of --image " + o.Image
}
