// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package clientrecovery compares how real clients recover from an event in a real cluster, directly and through tiergate.
// It is the command `tiergate-loadtest client-recovery`, which docs/loadtest.md describes.
//
// A cluster has a controller and two brokers. Each event is played in a scene of its own, with new topics, a new
// tiergate and new clients, so a client that is stuck in one event does not spoil the next one. All clients of a scene run at
// the same time, and so they see the same outage.
//
// A schedule makes one record due in each partition four times a second. Every producer sends these records to one topic. All
// consumers read another topic, which the scene fills itself, so that a slow producer does not look like a slow consumer. The
// pause of a client is the longest time from when a record was due until it was acknowledged or consumed.
//
// # Protections and their twins
//
// Wherever tiergate ends a session, abandons a connection, refuses a client or pauses, a test has the twin: the
// harmless situation that looks most like the fault. A new protection needs a line here. Names in lower case are
// events of twins.go and events.go. The others are tests of proxy, upstream or internal/lockout.
//
// Sessions that end, by the reasons of proxy/reason.go:
//
//	broker_moved      a name rotates                      rotating-name, hosts-reload, TestNameLeadsElsewhere
//	                  a response is stale                 stale-metadata, TestContradictedSessionStaysWithItsNode
//	                  and the broker is slow too          TestSilentSessionOutlastsAStaleResponse
//	dial_failed       the handshake is slow               slow-tls
//	                  the node map is stale               TestNewSessionOutlastsAStaleResponse
//	                  there is no node map yet            proxy-restart
//	                  one bootstrap server is down        forwarder, TestBootstrapPassesOverAForwarder
//	idle              no response is ever due             TestRareProducerWithoutAcksIsNotIdle
//	                  a response takes long               TestLongRequestIsNotIdle
//	no_request        the client is late                  TestLateFirstRequestIsServed
//	                  the dial is slow                    TestSlowDialIsNotTheClientsFault
//	no_progress       a client is slow, or pauses         pause, TestProgressIsMade
//	                  a quota stops a producer            TestThrottledProducerKeepsItsSession
//	lookup_timeout    every lookup is slow                TestSlowLookupsAreNotSilence
//	                  an earlier request takes long       TestLookupBehindALongRequest
//	                  the client does not read            TestLookupBehindAResponseThatIsNotRead
//	lookup_throttled  the throttle is short               TestBrieflyThrottledFollowerKeepsItsSession
//	linger            the last response is read slowly    TestClosingWaitsForASlowReader
//	drained           a request has begun                 TestDrainLetsRequestsThatHaveBegunThrough
//	                  records have acks=0                 TestAcksZeroOutlastsTheEnd
//	client_closed     only one direction is closed        TestClientEndsItsDirectionFirst
//	broker_closed     responses are still unread          TestSlowReaderOutlivesItsBroker
//	displaced         one address has most sessions       TestUnevenSharesWithinTheLimit
//	buffer_full       memory is short for a moment        TestFrameWaitsForRoom
//	frame_too_large   the size is at the limit            TestFramesAtTheLimits
//	held_too_large    the size is at the limit            TestHeldFrameAtTheLimit
//	malformed         SASL tokens have no header          TestRawSASLTokens
//	not_kafka         an unknown API arrives in pieces    TestUnknownKeyPassesCutAtEachByte
//	out_of_order      a request gets no response          TestProduceOfANewVersion
//	identity_revoked  a reload removes another name       TestIdentityIsRevoked
//
// The reasons shutdown, local_shortage, tls_alert, unrewritable and panic involve no suspicion, and have no twin.
//
// Broker connections that are abandoned:
//
//	frozen broker     the broker is slow or busy          slow, slow-tls, burst, TestSlowBootstrapServerIsKept
//	empty forwarder   the broker closes for lack of SASL  TestBrokerThatWantsALoginIsNoForwarder
//	own address       tiergate has the advertised one     TestOwnAddressWithRoute
//
// Clients that are refused or delayed:
//
//	session limits    the last place is taken             TestUnevenSharesWithinTheLimit
//	handshakes        many arrive at once                 burst, TestHandshakeInProgressStays
//	                  a health check sends nothing        TestHealthChecks
//	accept_rate       a client arrives too soon           TestAcceptRate
//	max_inflight      a client pipelines many requests    TestInflightIsBoundedByNotReading
//
// Pauses:
//
//	failed dial       the client has left                 TestDialThatIsCalledOffIsNotRemembered
//	                  this machine lacks descriptors      TestLocalShortageIsNotRemembered
//	silent broker     it responds again                   TestSilentBrokerIsAvoided
//	refused secret    the user is created late            TestOtherMechanismsBackOff
//	                  one broker lacks the user           TestSecondOpinionPreventsTheLongPause
//	                  the refusal is not clear            TestRefusalsThatLockNothing, TestHangingUpIsNoRefusal
package clientrecovery
