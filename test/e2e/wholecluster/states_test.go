// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package wholecluster

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/fault"
	"tiergate/loadtest/rig/kafka"
)

// These metrics show that a state has had an effect.
const (
	unmapped = "tiergate_unmapped_nodes_total"
	unbound  = "tiergate_unbound_ports"
	refused  = "tiergate_connections_refused_total"
	ended    = "tiergate_sessions_ended_total"
)

// states are those in which tiergate refuses, hides or withholds something from new clients. enter starts tiergate in the state, and
// returns the repair.
var states = []struct {
	name  string
	enter func(*scene) (repair func())
}{
	{"node beyond the range", func(s *scene) func() {
		s.refusePorts()
		return beyondTheRange(s)
	}},
	{"two nodes beyond the range", func(s *scene) func() {
		s.refusePorts()
		// If two nodes have the same address, about half of these consumers abort.
		s.cast[kcat] = append(s.cast[kcat], slices.Repeat([]string{"assigned"}, 15)...)
		s.mapNodes(1)
		s.launch(unmapped)
		return s.reloadAfter(func() { s.mapNodes(nodes) })
	}},
	{"node missing from node_addresses", func(s *scene) func() {
		s.refusePorts()
		addresses := settings{"1": kafka.Loopback(s.ports[1]), "2": kafka.Loopback(s.ports[2])}
		s.listener = settings{"name": "clients", "bootstrap": s.bootstrap, "node_addresses": addresses}
		s.launch(unmapped)
		return s.reloadAfter(func() { addresses["3"] = kafka.Loopback(s.ports[3]) })
	}},
	{"hidden node", func(s *scene) func() {
		s.listener["unmapped_nodes"] = "hide"
		return beyondTheRange(s)
	}},
	{"node passed through", func(s *scene) func() {
		s.listener["unmapped_nodes"] = "passthrough"
		s.passable = true
		return beyondTheRange(s)
	}},
	{"port of a node not bound", func(s *scene) func() {
		s.refusePorts()
		s.useSASL()
		repair := s.holdPort(s.ports[nodes])
		s.launch(unbound)
		return repair
	}},
	{"bootstrap port not bound", func(s *scene) func() {
		repair := s.holdPort(s.ports[0])
		s.launch(unbound)
		return repair
	}},
	{"drained", func(s *scene) func() {
		// A drain closes the listeners first, so it is the same for new clients whether the process has already ended.
		s.launch()
		s.gate.Stop()
		return func() { must(s.t, s.gate.Launch()) }
	}},

	{"max_sessions", limited("max_sessions", 1, refused, `reason="sessions"`)},
	{"max_sessions_per_client", limited("max_sessions_per_client", 1, refused, `reason="sessions_per_client"`)},
	{"max_request_bytes", func(s *scene) func() {
		s.cast.only("producer", "transactional")
		return limited("max_request_bytes", 64<<10, ended, `reason="frame_too_large"`)(s)
	}},
	{"max_response_bytes", func(s *scene) func() {
		s.cast.only("classic", "consumer", "assigned")
		return limited("max_response_bytes", 64<<10, ended, `reason="frame_too_large"`)(s)
	}},
	{"accept_rate", func(s *scene) func() {
		s.passable = true
		return limited("accept_rate", 1, "tiergate_connections_delayed_total")(s)
	}},

	{"broker refuses", func(s *scene) func() {
		connect := s.cutOff(nodes)
		s.launch(ended, `reason="dial_failed"`)
		return func() { connect() }
	}},
	{"all brokers refuse", func(s *scene) func() {
		connect := s.cutOff(1, 2, 3)
		s.launch(ended, `reason="dial_failed"`)
		return func() { connect() }
	}},
	{"broker is silent", func(s *scene) func() {
		silence := fault.NewCut(fault.KindBlackhole, 1, 1, s.cutOff(nodes)()...)
		must(s.t, silence.Begin(s.ctx))
		s.launch()
		return func() { must(s.t, silence.End(s.ctx)) }
	}},
	{"certificate of the brokers not trusted", func(s *scene) func() {
		upstream, _ := s.useCertificates()
		upstream["ca_file"] = s.keys.otherCA
		s.launch(ended, `reason="dial_failed"`)
		return s.reloadAfter(func() { upstream["ca_file"] = s.keys.ca })
	}},
	{"remote storage status unknown", func(s *scene) func() {
		// Only -6 needs the status, and tiergate cannot read it with a wrong password. Nothing of this topic is uploaded.
		const topic = "never-uploaded"
		must(s.t, s.cluster.CreateTopic(s.ctx, topic, 1, nodes, map[string]string{"remote.storage.enable": "true"}))
		producer, err := s.cluster.Client()
		must(s.t, err)
		defer producer.Close()
		must(s.t, producer.ProduceSync(s.ctx, &kgo.Record{Topic: topic}).FirstErr())
		s.cast = cast{javaClient: {"offset=" + topic}}
		// A retry would not help, so the client gets the error that docs/earliest-pending-upload.md names.
		s.fatal = map[string]string{javaClient + " offset": "UnknownServerException"}
		s.keys.password = newFile(s.t, []byte("wrong"))
		s.useSASL()
		s.launch("tiergate_upstream_remote_storage_failures_total")
		return func() { must(s.t, authority.Write(s.keys.password, []byte(password))) }
	}},

	{"PROXY protocol header missing", func(s *scene) func() {
		s.listener["proxy_protocol"] = "required"
		s.launch(refused, `reason="handshake"`)
		return s.reloadAfter(func() { s.listener["proxy_protocol"] = "optional" })
	}},
	{"certificate not trusted by the brokers without tiergate", func(s *scene) func() {
		s.useCertificates()
		s.failHandshakes()
		s.environment.KeystoreFile = s.keys.stranger
		s.bootstrap = s.addresses(withCertificates)[0]
		return func() {
			must(s.t, cluster.SetBrokerConfig(s.ctx, s.admin, "listener.name.certificates.ssl.truststore.location", s.keys.bothCAs, 1, 2, 3))
		}
	}},
	{"certificate not trusted", func(s *scene) func() {
		_, listener := s.useCertificates()
		s.failHandshakes()
		s.environment.KeystoreFile = s.keys.stranger
		s.launch(refused, `reason="handshake"`)
		return s.reloadAfter(func() { listener["client_ca_file"] = s.keys.bothCAs })
	}},
	{"certificate revoked", func(s *scene) func() {
		_, listener := s.useCertificates()
		s.failHandshakes()
		listener["client_crl_file"] = s.keys.revoked
		s.launch(refused, `reason="handshake"`)
		return s.reloadAfter(func() { delete(listener, "client_crl_file") })
	}},
	{"identity denied", func(s *scene) func() {
		upstream, _ := s.useCertificates()
		s.failHandshakes()
		identity := settings{"allowed_subjects": []string{"CN=bob"}, "issuer": settings{"cert_file": s.keys.issuer}}
		upstream["client_identity"] = identity
		delete(upstream, "share_identity")
		s.launch(refused, `reason="identity_denied"`)
		return s.reloadAfter(func() { identity["allowed_subjects"] = []string{"CN=" + user} })
	}},
	{"identity unavailable", func(s *scene) func() {
		upstream, _ := s.useCertificates()
		identity := settings{"allowed_subjects": []string{"*"}, "certificates": []settings{{"cert_file": s.keys.server}}}
		upstream["client_identity"] = identity
		delete(upstream, "share_identity")
		s.launch(refused, `reason="identity_unavailable"`)
		return s.reloadAfter(func() { identity["issuer"] = settings{"cert_file": s.keys.issuer} })
	}},
}

// beyondTheRange leaves the last node without a port. The repair is the one that docs/alerts.md advises.
func beyondTheRange(s *scene) func() {
	s.useSASL()
	s.mapNodes(nodes - 1)
	s.launch(unmapped)
	return s.reloadAfter(func() { s.mapNodes(nodes) })
}

// refusePorts is for states in which a node is advertised at a port that refuses. It leaves out the transactional kcat, which knows
// its topic from the start, and so reads no metadata on a new connection. In rare cases it keeps the port, as docs/clients.md says.
func (s *scene) refusePorts() {
	s.cast[kcat] = []string{"classic", "assigned", "producer"}
}

// failHandshakes is for states in which a TLS alert ends the handshake. Java's producers never recover from that, with or without
// tiergate. The idempotent one repeats its first error for every record, so its results cannot show that it has given up.
func (s *scene) failHandshakes() {
	s.cast[javaClient] = []string{"classic", "consumer", "transactional"}
	s.fatal = map[string]string{javaClient + " transactional": "KafkaException"}
}

// limited returns a state in which a limit is too low for any client. The repair removes the limit.
func limited(key string, value int, sign ...string) func(*scene) func() {
	return func(s *scene) func() {
		s.limits[key] = value
		s.launch(sign...)
		return s.reloadAfter(func() { delete(s.limits, key) })
	}
}
