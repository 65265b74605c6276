# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""What the clients written in Python share: the environment, and the lines that they print. See doc.go of the package."""

import contextlib
import itertools
import json
import os
import ssl
import sys
import threading
import time
import traceback

PROTOCOL = os.environ.get("SECURITY_PROTOCOL", "PLAINTEXT")
CA_FILE = os.environ.get("CA_FILE")
USERNAME, PASSWORD = os.environ.get("SASL_USERNAME"), os.environ.get("SASL_PASSWORD")
NODES = [int(n) for n in os.environ.get("NODES", "1,2,3").split(",")]
GROUP_PROTOCOLS = os.environ.get("GROUP_PROTOCOLS", "classic,consumer,share").split(",")
TIERED_TOPIC = os.environ.get("TIERED_TOPIC")
PATIENCE = 180  # seconds, for what a busy machine may do late

failed = []


def line(**fields):
    sys.stdout.write(json.dumps(fields) + "\n")  # print would write the end of the line by itself
    sys.stdout.flush()


def report(what, result):
    line(call=what, result=str(result))


def check(what, got, want):
    if got != want:
        raise AssertionError(f"{what}: got {got!r}, want {want!r}")
    if got:
        report(what, got)


def call(what, f):
    """Runs one call, and reports its error if it has one."""
    with failing(what):
        f()


@contextlib.contextmanager
def failing(what):
    """Reports the error of one call, if it has one."""
    try:
        yield
    except Exception as e:
        traceback.print_exc()
        line(call=what, error=str(e) if isinstance(e, AssertionError) else type(e).__name__)
        failed.append(what)


def send_and_receive(send, receive):
    """The mode "traffic". send returns once a value is acknowledged, receive returns some values, or none after a while."""

    def receiving():
        while True:
            with failing("consume"):
                for value in receive():
                    report("consume", value.decode())
            time.sleep(0.01)

    threading.Thread(target=receiving).start()
    for i in itertools.count():
        with failing("produce"):
            send(str(i).encode())
            report("produce", i)
        time.sleep(0.05)


def end():
    """Ends the program; exit code 0 if all calls succeeded."""
    sys.stdout.flush()
    os._exit(1 if failed else 0)  # whatever threads are left


def numbers(text, count):
    return sorted(f"{text}{i}" for i in range(count))


def tls():
    """The SSL context for clients that take one; None without TLS."""
    return ssl.create_default_context(cafile=CA_FILE) if PROTOCOL.endswith("SSL") else None
