// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"errors"

	"tiergate/codec"
	"tiergate/proxy/reactor"
	"tiergate/proxy/replica"
	"tiergate/rewrite"
)

// reason says why a session ended. The values are a closed set, because they are the label of a metric.
type reason uint8

const (
	reasonClientClosed reason = iota
	reasonBrokerClosed
	reasonDrained
	reasonShutdown
	reasonLinger
	reasonIdle
	reasonMoved
	reasonDial
	reasonShortage
	reasonTLS
	reasonKeyUpdates
	reasonForeign
	reasonFrameTooLarge
	reasonHeldTooLarge
	reasonBufferFull
	reasonDisplaced
	reasonDormant
	reasonNoRequest
	reasonNoProgress
	reasonLookupTimeout
	reasonMalformed
	reasonOrder
	reasonUnrewritable
	reasonAmbiguous
	reasonRevoked
	reasonThrottled
	reasonPanic
	reasonCount
)

// String returns the metric's label value.
func (r reason) String() string { return reasonTexts[r].label }

// sentence says the reason in plain words, for the log.
func (r reason) sentence() string { return reasonTexts[r].sentence }

// isError reports whether the reason is logged as a warning.
func (r reason) isError() bool { return r >= reasonDial }

// refusal reports whether the client should try again, at this address or another. That is so if neither the client's
// own bytes nor the broker's response caused the end.
func (r reason) refusal() bool {
	switch r { //nolint:exhaustive // the other reasons are not refusals
	case reasonDial, reasonShortage, reasonDrained, reasonShutdown, reasonBufferFull, reasonDisplaced, reasonDormant,
		reasonNoRequest, reasonNoProgress, reasonLookupTimeout, reasonRevoked, reasonThrottled, reasonMoved:
		return true
	default:
		return false
	}
}

var reasonTexts = [reasonCount]struct{ label, sentence string }{
	reasonClientClosed:  {"client_closed", "the client closed the connection"},
	reasonBrokerClosed:  {"broker_closed", "the broker closed the connection"},
	reasonDrained:       {"drained", "the proxy has closed the session between two requests"},
	reasonShutdown:      {"shutdown", "the proxy shut down"},
	reasonLinger:        {"linger", "one side had closed and the other did not within linger_timeout"},
	reasonIdle:          {"idle", "nothing was sent for idle_timeout"},
	reasonMoved:         {"broker_moved", "the node is no longer at the address of the session"},
	reasonDial:          {"dial_failed", "the broker cannot be reached"},
	reasonShortage:      {"local_shortage", "this machine has no file descriptor, local port or memory left for a connection to the broker"},
	reasonTLS:           {"tls_alert", "the other side ended TLS with an alert"},
	reasonKeyUpdates:    {"tls_key_updates", "the other side sent more TLS key updates at once than Go accepts"},
	reasonForeign:       {"not_kafka", "the peer does not speak plaintext Kafka here"},
	reasonFrameTooLarge: {"frame_too_large", "a frame is larger than the limit"},
	reasonHeldTooLarge:  {"held_too_large", "a frame that must be changed is larger than max_held_bytes"},
	reasonBufferFull:    {"buffer_full", "max_buffered_bytes is reached"},
	reasonDisplaced:     {"displaced", "the session limit is reached, and this session makes room for a client of another address"},
	reasonDormant:       {"displaced", "the session limit is reached, and this unused session makes room for a new client"},
	reasonNoRequest:     {"no_request", "the client sent no request within first_request_timeout"},
	reasonNoProgress:    {"no_progress", "a peer stopped sending or reading for progress_timeout"},
	reasonLookupTimeout: {"lookup_timeout", "the broker did not respond to a lookup request within lookup_timeout"},
	reasonMalformed:     {"malformed", "a frame cannot be understood"},
	reasonOrder:         {"out_of_order", "the broker responded out of order"},
	reasonUnrewritable:  {"unrewritable", "the client used an API version that was not advertised; its response would expose broker addresses"},
	reasonAmbiguous:     {"no_server_name", "a request is for one broker, and the client's TLS handshake did not say which"},
	reasonRevoked:       {"identity_revoked", "after a reload, the client's identity is no longer allowed"},
	reasonThrottled:     {"lookup_throttled", "the broker has muted the connection of a follower, which now opens another"},
	reasonPanic:         {"panic", "a defect of the proxy; please report it"},
}

// reasonOfTLS returns the close reason for closeState.tlsErr.
func reasonOfTLS(err error) reason {
	switch {
	case errors.Is(err, errKeyUpdates):
		return reasonKeyUpdates
	case errors.Is(err, reactor.ErrTLS):
		return reasonMalformed
	default:
		return reasonTLS
	}
}

// reasonOf returns the close reason for a protocol error.
func reasonOf(err error) reason {
	var outdated interface{ Moved() bool }
	switch {
	case errors.As(err, &outdated):
		return reasonMoved
	case errors.Is(err, codec.ErrTLSBytes), errors.Is(err, codec.ErrHTTPBytes), errors.Is(err, codec.ErrProxyHeader):
		return reasonForeign
	case errors.Is(err, codec.ErrFrameTooLarge):
		return reasonFrameTooLarge
	case errors.Is(err, errBufferFull):
		return reasonBufferFull
	case errors.Is(err, errHeldTooLarge):
		return reasonHeldTooLarge
	case errors.Is(err, rewrite.ErrUnrewritable):
		return reasonUnrewritable
	case errors.Is(err, errAmbiguous):
		return reasonAmbiguous
	case errors.Is(err, replica.ErrMuted):
		return reasonThrottled
	case errors.Is(err, errBrokerReset):
		return reasonBrokerClosed
	case errors.Is(err, errPanic):
		return reasonPanic
	case errors.Is(err, errOrder):
		return reasonOrder
	default:
		return reasonMalformed
	}
}
