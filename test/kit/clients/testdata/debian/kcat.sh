#!/bin/sh
# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

# kcat: kcat.sh MODE BOOTSTRAP TOPIC. See doc.go of the package. It creates no topics: the
# broker does.
mode=$1 bootstrap=$2 topic=$3 failed=0
shift 3
roles=$*
set -- -b "$bootstrap" -X "security.protocol=${SECURITY_PROTOCOL:-PLAINTEXT}"
[ -z "$CA_FILE" ] || set -- "$@" -X "ssl.ca.location=$CA_FILE"
[ -z "$KEYSTORE_FILE" ] || set -- "$@" -X "ssl.certificate.location=$KEYSTORE_FILE" -X "ssl.key.location=$KEYSTORE_FILE"
# librdkafka before 2.6.1 sends a SCRAM nonce that Kafka 4 refuses (its pull request 4895).
[ -z "$SASL_USERNAME" ] ||
	set -- "$@" -X sasl.mechanism=PLAIN -X "sasl.username=$SASL_USERNAME" -X "sasl.password=$SASL_PASSWORD"

# call WHAT COMMAND... prints what a command prints, on one line.
call() {
	what=$1
	shift
	key=result
	text=$("$@") || key=error failed=1
	printf '{"call": "%s", "%s": "%s"}\n' "$what" "$key" "$(echo "$text" | tr '\n"' " '")"
}

nodes() { kcat "$@" -L | grep -o '^ *broker [0-9]* at'; }
produce() { seq 300 | kcat "$@" -P -t "$topic"; }
consume() { kcat "$@" -C -t "$topic" -o beginning -e -q | sort -n | cksum; }
group() { timeout 180 kcat "$@" -G "$topic-group" -X auto.offset.reset=earliest -c 300 -q "$topic" | sort -n | cksum; }
query() { kcat "$@" -Q -t "$TIERED_TOPIC:0:$offset"; }

# attempt WHAT COMMAND... runs a kcat. If that fails, it prints kcat's last message, since the exit code is always 1.
attempt() {
	what=$1
	shift
	{ log=$("$@" 2>&1 >&3); } 3>&1 && return
	code=$?
	printf '%s\n' "$log" >&2
	message=$(printf '%s\n' "$log" | sed -n 's/^% //p' | tail -n 1 | tr -d '"\134[:cntrl:]')
	# This message hides the cause. Only a producer's log is searched for it, since a consumer's can span several faults.
	case "$what $message" in
	'produce '*'All broker connections are down'*) message=$(printf '%s\n' "$log" | grep -o -m 1 'Connection refused' || echo "$message") ;;
	esac
	printf '{"call": "%s", "error": "%s"}\n' "$what" "${message:-exit code $code}"
	return $code
}

# whole_lines writes each line at once. kcat -u writes a line in pieces, between which another process could write.
whole_lines() { while IFS= read -r line; do printf '%s\n' "$line"; done; }

# traffic runs a kcat for each number, whose exit code says whether it was acknowledged, and one that
# consumes, which is started again when it gives up.
traffic() {
	while :; do
		attempt consume kcat "$@" -G "$topic-group" -X auto.offset.reset=earliest -u -q -f '{"call": "consume", "result": "%s"}\n' "$topic"
		sleep 0.1
	done | whole_lines &
	sent=0
	while :; do
		if echo "$sent" | attempt produce kcat "$@" -P -t "$topic"; then
			printf '{"call": "produce", "result": "%s"}\n' "$sent"
		fi
		sent=$((sent + 1))
		sleep 0.05
	done
}

# keyed prints a record for each of three partitions, which librdkafka chooses by the CRC-32 of the key.
keyed() { printf '%s:%70000d\n' a 0 g 1 b 2; }

# play runs the client of $role. With -E, kcat keeps running while all brokers are down.
play() {
	set -- "$@" -E -m 600
	case $role in
	classic=*) kcat "$@" -G "${role#*=}" -X auto.offset.reset=earliest -c 3 "$topic" ;;
	assigned=*) kcat "$@" -C -t "$topic" -o beginning -c 3 ;;
	producer=*) keyed | kcat "$@" -P -K : -t "$topic-out" ;;
	transactional=*) keyed | kcat "$@" -P -K : -t "$topic-out" -X "transactional.id=${role#*=}" ;;
	*) return 2 ;;
	esac >/dev/null
}

once() {
	for role in $roles; do
		printf '{"call": "%s", "result": "started"}\n' "$role"
		if play "$@"; then
			printf '{"call": "%s", "result": "done"}\n' "$role"
		else
			printf '{"call": "%s", "error": "exit code %s"}\n' "$role" $?
		fi &
	done
	wait
	exit
}

[ "$mode" != once ] || once "$@"
[ "$mode" = calls ] || traffic "$@"
set -- "$@" -m 180 # by default metadata must be there within 5 s
call nodes nodes "$@"
call produce produce "$@"
call consume consume "$@"
call group group "$@"
[ -z "$TIERED_TOPIC" ] || for offset in -2 -1; do call "offset $offset" query "$@"; done
exit $failed
