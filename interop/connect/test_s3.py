"""The S3 sink writes records to MinIO, which checks the signature of each request."""

import json
from contextlib import ExitStack
from pathlib import Path

import pytest

from harness.eventually import eventually
from harness.servers import Minio, output, started
from harness.worker import JSON, start_built_in


@pytest.mark.requires("micromamba", "curl")
def test_round_trip(directory: Path, stack: ExitStack, binary: Path) -> None:
    server = started(stack, Minio(directory / "minio"))
    connect = start_built_in(stack, directory)
    records = [{"id": number, "city": "Köln"} for number in range(6)]
    topic = ("--bootstrap-server", connect.bootstrap, "--topic", "events")
    output(binary, "kafka-topics", *topic, "--create", "--partitions", 1)
    output(binary, "kafka-console-producer", *topic, stdin="".join(json.dumps(record) + "\n" for record in records))
    connect.create("sink", {
        **server.sink("lake"), "topics": "events", "flush.size": "3",
        "format.class": "io.confluent.connect.s3.format.json.JsonFormat",
        "value.converter": JSON, "value.converter.schemas.enable": "false",
    })

    def stored(offset: int) -> list[object]:
        text = server.read("lake", f"topics/events/partition=0/events+0+{offset:010}.json")
        return [json.loads(line) for line in text.splitlines()]

    eventually("two objects hold all records", lambda: [stored(0), stored(3)], [records[:3], records[3:]])
