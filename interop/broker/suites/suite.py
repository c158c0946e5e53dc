"""Runs the tests that a client's own project keeps for itself against one broker.

NAME.txt beside this file lists the tests left out, one a line, each with its reason after a colon; NAME-consumer.txt
those left out besides when TEST_CONSUMER_GROUP_PROTOCOL=consumer has librdkafka use the protocol of KIP-848.
"""

import os
import pathlib
import time

HERE = pathlib.Path(__file__).resolve().parent
#: Both projects test ACLs, and expect full access to a resource that has none.
AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
              "allow.everyone.if.no.acl.found": "true"}


def left_out(name):
    """The tests that are not run, with the reason for each."""
    files = [HERE / f"{name}.txt"]
    if os.environ.get("TEST_CONSUMER_GROUP_PROTOCOL") == "consumer":
        files += HERE.glob(f"{name}-consumer.txt")
    lines = "\n".join(file.read_text() for file in files).splitlines()
    return dict(line.split(": ", 1) for line in lines if line and not line.startswith("#"))


def run(name, suite, node_class, folder, only, runs_all, jobs):
    """How many tests have each outcome."""
    reasons = left_out(name)
    counts = {"passed": 0, "failed": 0, "skipped": 0, "left out": 0}
    suite.prepare()

    def wanted(test):
        if only not in test:
            return False
        if test in reasons and not runs_all:
            counts["left out"] += 1
            print(f"left out  {test}: {reasons[test]}", flush=True)
            return False
        return True

    def node(settings, what=name):
        return node_class(folder / what, {**AUTHORIZER, **settings}).start()

    started = time.time()
    for test, outcome, seconds, why in suite.run(node, reasons, wanted, jobs):
        counts[outcome] += 1
        print(f"{outcome:9} {test} ({seconds:.0f} s)" + (f": {why}" if why else ""), flush=True)
    said = ", ".join(f"{count} {what}" for what, count in counts.items())
    print(f"{name} against {node_class.name}: {said}, {time.time() - started:.0f} s")
    return counts
