// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package brokerfile reads what the broker of this machine is from its own files: its id, its log folders, and how it
// connects to other brokers.
package brokerfile

import "tiergate/upstream/login"

// Flags replace what the broker's file says.
type Flags struct {
	NodeID    *int32   `name:"node-id" placeholder:"ID" help:"The broker's node.id."`
	LogDir    []string `placeholder:"DIR" help:"One of its log.dirs. The process that has locked it is the broker."`
	JAASFile  string   `name:"jaas-file" placeholder:"FILE" help:"Its JAAS file with the section KafkaServer. Default: that of the running broker."`
	BrokerPID int      `name:"broker-pid" placeholder:"PID" help:"Read the broker's files and variables as this process sees them, for a broker in another container."`
}

// Source is what a command line says of the broker.
type Source struct {
	// File is its server.properties, or empty.
	File string
	Flags
	Login login.Flags
}

// Read returns the broker. With BrokerPID it changes what paths mean to this process, so other files are read first.
func (o *Source) Read(note func(string)) (*Broker, error) {
	flags, text, err := o.Login.Login()
	if err != nil {
		return nil, err
	}
	if text != "" {
		note(text)
	}
	proc, err := openProcesses()
	if err != nil {
		return nil, err
	}
	defer proc.close()
	if o.BrokerPID != 0 {
		if s := flags.SASL; s != nil && s.Password != nil {
			password, err := s.Password()
			s.Password = func() (string, error) { return password, err }
		}
		if err := proc.enter(o.BrokerPID); err != nil {
			return nil, err
		}
	}
	return readBroker(o, flags, proc.jaasFile)
}
