"""Tiered storage after the loss of metadata, objects, disks and key versions, and the options of its stores."""

import base64
import contextlib
import json
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import boto3
import pytest
from azure.storage.blob import BlobServiceClient
from confluent_kafka import Producer
from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import Settings, error_of, ottla, retry, start
from harness.servers import Azurite, Minio
from tiered import FAST, TIERED, TOPIC, ApacheForAiven, aiven_storage, create_topic, offset, s3_environment, start_minio

COUNT = 3500


def start_node(directory: Path, stack: contextlib.ExitStack, settings: Settings) -> Any:
    store = {"remote.log.storage.url": (directory / "store").as_uri()}
    return start(stack, nodes.Ottla(directory / "node", {**nodes.NO_HTTP, **FAST, **store, **settings}))


def run(node: Any, *words: object) -> str:
    return ottla(*words, "--bootstrap-server", node.bootstrap)


def fill(node: Any, *configs: str) -> int:
    """Writes three and a half segments, and returns the first offset that stays on the disk."""
    create_topic(node.bootstrap, "1", *TIERED, *configs)
    producer = Producer({"bootstrap.servers": node.bootstrap, "batch.size": 20_000})
    for number in range(COUNT):
        producer.produce(TOPIC, f"{number:01000}", partition=0)
    producer.flush(60)
    eventually("three segments leave the disk", lambda: offset(node.bootstrap, -4) > 2500, True)
    return offset(node.bootstrap, -4)


def read(node: Any) -> list[int]:
    lines = run(node, "record", "read", TOPIC, "--format", "json").splitlines()
    return [int(json.loads(line)["value"]) for line in lines]


def remove_events(node: Any) -> None:
    for log in list(node.folder.glob("data/__remote_log_metadata-*/*.log")):
        if TOPIC.encode() in log.read_bytes():
            shutil.rmtree(log.parent)


def rebuild(node: Any, local_start: int) -> None:
    retry("the loss is noticed", lambda: re.search("ottla tier rebuild|is now", node.log.read_text()[node.log_start:]))
    assert offset(node.bootstrap, -2) == 0
    assert "has lost records" in error_of(lambda: run(node, "tier", "verify"))
    for options, state in [((), "rebuildable"), (("--execute",), "rebuilt")]:
        rows = json.loads(run(node, "tier", "rebuild", "--format", "json", *options))
        assert [(it["first_offset"], it["last_offset"], it["state"]) for it in rows] == [(0, local_start - 1, state)]
    run(node, "tier", "verify", TOPIC, "--read-data")
    assert read(node) == list(range(COUNT))


def test_lost_metadata(directory: Path, stack: contextlib.ExitStack) -> None:
    node = start_node(directory, stack, {"rlmm.config.remote.log.metadata.topic.num.partitions": 50})
    local_start = fill(node)
    node.stop()
    remove_events(node)
    rebuild(start(stack, node), local_start)


@pytest.mark.requires("Apache Kafka")
def test_manifests_of_aivens_plugin(directory: Path, stack: contextlib.ExitStack) -> None:
    settings = {**nodes.NO_HTTP, **aiven_storage(directory / "store"), "rsm.config.compression.enabled": "true"}
    node = start(stack, ApacheForAiven(directory / "node", settings))
    local_start = fill(node)
    node.stop()
    remove_events(node)
    rebuild(start(stack, nodes.Ottla(directory / "node", settings)), local_start)


def test_missing_object(directory: Path, stack: contextlib.ExitStack) -> None:
    node = start_node(directory, stack, {})
    fill(node)
    first, second, _ = sorted((directory / "store").rglob("*.log"))
    first.unlink()
    for command in [("topic", "show", TOPIC), ("doctor", node.file)]:
        done = subprocess.run([node.binary(), *command, "--server", node.bootstrap], capture_output=True, text=True)
        assert f"offsets 0 to {int(second.name[:20]) - 1} of {TOPIC}-0 cannot be read" in done.stdout + done.stderr
    assert first.name in error_of(lambda: run(node, "tier", "verify"))


def test_lost_disk(directory: Path, stack: contextlib.ExitStack) -> None:
    """The disk has the only replica, and all of __remote_log_metadata."""
    node = start_node(directory, stack, {"metadata.log.dir": directory / "metadata"})
    local_start = fill(node)
    node.stop(kill=True)
    shutil.rmtree(node.folder / "data")
    start(stack, node)
    run(node, "config", "set", "broker", 1, re.findall(r"lost\.log\.dirs=\S+", node.log.read_text())[-1])
    ottla("record", "write", TOPIC, "--server", node.bootstrap, stdin="7\n")
    assert read(node) == [*range(local_start), 7]


def test_retired_key_version(directory: Path, stack: contextlib.ExitStack) -> None:
    keys = directory / "keys"
    old, new = (f"k:{version}={base64.b64encode(bytes([version]) * 32).decode()}\n" for version in (1, 2))
    keys.write_text(old)
    node = start_node(directory, stack, {"encryption.key.file": keys, "encryption.key.check.interval.ms": 200})
    fill(node, "encryption.key=k")
    keys.write_text(old + new)
    retry("the manifests are rewrapped", lambda: "now have key version 2" in node.log.read_text())
    node.stop()
    keys.write_text(new)
    assert read(start(stack, node)) == list(range(COUNT))


@pytest.mark.requires("micromamba", "curl")
def test_s3_options(directory: Path, stack: contextlib.ExitStack, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MINIO_KMS_SECRET_KEY", f"lake:{base64.b64encode(bytes(32)).decode()}")
    minio = start_minio(directory / "minio", stack)
    for name, value in {**s3_environment(minio.url), "AWS_ENDPOINT_URL_STS": minio.url}.items():
        monkeypatch.setenv(name, value)
    query = "storage_class=REDUCED_REDUNDANCY&sse_kms_key_id=lake&role_arn=arn:aws:iam::123456789012:role/kafka"
    node = start_node(directory, stack, {"remote.log.storage.url": f"s3://lake/a?{query}"})
    fill(node)
    assert read(node) == list(range(COUNT))
    run(node, "tier", "verify")
    s3 = boto3.client("s3", endpoint_url=minio.url, aws_access_key_id=Minio.KEY, aws_secret_access_key=Minio.SECRET)
    for entry in s3.list_objects_v2(Bucket="lake")["Contents"]:
        head = s3.head_object(Bucket="lake", Key=entry["Key"])
        assert (head["StorageClass"], head["SSEKMSKeyId"]) == ("REDUCED_REDUNDANCY", "arn:aws:kms:lake")


@pytest.mark.requires("node", "npm")
def test_azure(directory: Path, stack: contextlib.ExitStack, monkeypatch: pytest.MonkeyPatch) -> None:
    server = Azurite(directory / "azurite")
    stack.callback(server.stop)
    server.start()
    connection = f"AccountName={server.ACCOUNT};AccountKey={server.KEY};BlobEndpoint={server.url}"
    BlobServiceClient.from_connection_string(connection).create_container("lake")
    monkeypatch.setenv("AZURE_STORAGE_CONNECTION_STRING", connection)
    node = start_node(directory, stack, {"remote.log.storage.url": "az://lake/a"})
    local_start = fill(node)
    node.stop()
    remove_events(node)
    rebuild(start(stack, node), local_start)
