"""Dead letters: what a sink cannot read, with headers that say why, as workers of both kinds write them."""

import json
import subprocess

from harness.servers import started
from workers import create, kcat, member, wait

JSON = "org.apache.kafka.connect.json.JsonConverter"
#: What a sink trips over: its value, and settings that let it.
CASES = {
    "value": ("{", {}),
    "transform": ('{"a": "x"}', {"transforms": "t", "transforms.t.type": "org.apache.kafka.connect.transforms.TimestampConverter$Value",
                               "transforms.t.target.type": "Date", "transforms.t.field": "a", "transforms.t.format": "yyyy"}),
}


def letter(bootstrap, topic):
    """The letter of a topic, without what differs by nature: messages of Java's parser, and traces."""
    found = json.loads(kcat(bootstrap, topic, "-J").splitlines()[0])
    headers = list(zip(found["headers"][::2], found["headers"][1::2]))
    names = [name for name, _ in headers]
    values = {name.removeprefix("__connect.errors."): value for name, value in headers}
    trace, message = values.pop("exception.stacktrace"), values.pop("exception.message")
    assert trace.startswith(values["exception.class.name"]) and message, headers
    return {"key": found.get("key"), "value": found["payload"], "names": names, **values}


def run(bootstrap, folder, stack):
    found = {}
    for kind in ("apache", "ottla"):
        worker = started(stack, member(kind, bootstrap, f"letters-{kind}", folder))
        try:
            for case, (value, more) in CASES.items():
                topic = f"letters-{case}"
                if kind == "apache":
                    subprocess.run(["kcat", "-P", "-b", bootstrap, "-t", topic, "-H", "own=header", "-k", "1"], input=value.encode(), check=True)
                dead = f"{topic}-{kind}"
                # The name of the connector is that of its consumers' group.
                create(worker, f"{case}-{kind}", {
                    "connector.class": "FileStreamSink", "file": str(worker.directory / case), "topics": topic, "errors.tolerance": "all",
                    "errors.deadletterqueue.topic.name": dead, "errors.deadletterqueue.topic.replication.factor": "1",
                    "errors.deadletterqueue.context.headers.enable": "true", "key.converter": JSON, "value.converter": JSON,
                    "key.converter.schemas.enable": "false", "value.converter.schemas.enable": "false", **more})
                wait(lambda: kcat(bootstrap, dead) or None, 60, f"{kind}: no letter in {dead}, see {worker.log}")
                found[kind, case] = letter(bootstrap, dead)
                assert found[kind, case].pop("connector.name") == f"{case}-{kind}"
        finally:
            worker.stop()
    for case in CASES:
        assert found["apache", case] == found["ottla", case], f"{case}: {found['apache', case]}\nis not {found['ottla', case]}"
    return f"{len(CASES)} dead letters with their headers are the same"
