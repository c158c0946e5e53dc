"""Sinks that use offsets as positions, names or versions lose nothing when offsets are given out again."""

import json
import os
import urllib.request
from contextlib import ExitStack

import pytest
from topics import Topics
from web import ELASTICSEARCH, OpenSearch

from harness import nodes
from harness.databases import Chdb, Redis, ZooKeeper
from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.plugin import kept_after_failure
from harness.servers import Minio, output, started
from harness.waiting import until
from harness.worker import STRING, Worker, start_built_in

pytestmark = pytest.mark.requires("micromamba", "curl", "Apache Kafka", str(ZooKeeper.LIBRARIES / "zookeeper.jar"))
WORKER = {"connect.key.converter": STRING, "connect.value.converter.schemas.enable": "false",
          "connect.offset.flush.interval.ms": 500}


class S3:
    keeps_all = True

    def __init__(self, stack, directory):
        self.server = started(stack, Minio(directory / "minio"))

    def config(self, name):
        return {**self.server.sink(name), "flush.size": 5}

    def rows(self, name):
        return [json.loads(line) for key in self.server.objects(name) for line in self.server.read(name, key).split()]


class UnconditionalS3(S3):
    def config(self, name):
        return {**super().config(name), "enable.conditional.writes": "false"}


class KeyValue:
    keeps_all = False

    def __init__(self, stack, directory):
        self.server = started(stack, Redis(directory / "redis"))

    def config(self, _name):
        return {"connector.class": "RedisSinkConnector", "redis.hosts": f"127.0.0.1:{self.server.port}",
                "value.converter": STRING}

    def rows(self, name):
        client = (self.server.programs() / "redis-cli", "-p", self.server.port, "-n", 1)
        return [json.loads(output(*client, "GET", key)) for key in output(*client, "KEYS", f"{name}*").split()]


class Search:
    keeps_all = False

    def __init__(self, stack, directory):
        self.server = started(stack, OpenSearch(directory / "search"))

    def config(self, _name):
        return {"connector.class": ELASTICSEARCH, "connection.url": f"http://127.0.0.1:{self.server.port}"}

    def rows(self, name):
        return list(self.server.documents(name).values())


class ClickHouse:
    keeps_all = True

    def __init__(self, stack, directory):
        self.server = started(stack, Chdb(directory / "chdb", started(stack, ZooKeeper(directory / "keeper"))))

    def sql(self, text):
        with urllib.request.urlopen(f"http://127.0.0.1:{self.server.port}/", text.encode(), timeout=60) as response:
            return response.read()

    def config(self, name):
        self.sql(f"CREATE TABLE {name} (n Int32) ENGINE = MergeTree ORDER BY n "
                 "SETTINGS non_replicated_deduplication_window = 100")
        return {"connector.class": "ClickHouseSinkConnector", "hostname": "127.0.0.1", "port": self.server.port,
                "ssl": "false", "exactlyOnce": "true"}

    def rows(self, name):
        return [json.loads(line) for line in self.sql(f"SELECT n FROM {name} FORMAT JSONEachRow").splitlines()]


@pytest.fixture(scope="module")
def target(request):
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        yield request.param(stack, directory)


def on(*targets):
    return pytest.mark.parametrize("target", targets, indirect=True, ids=lambda it: it.__name__)


@pytest.fixture
def connect(stack, directory):
    return start_built_in(stack, directory, WORKER)


def records(name, numbers):
    """Numbers that differ by 100 have one key."""
    return [(f"{name}{number % 100}", json.dumps({"n": number})) for number in numbers]


def expect_numbers(connect, target, name, numbers):
    def found():
        return connect.failure(name) or sorted(row["n"] for row in target.rows(name))

    eventually("the target", found, sorted(numbers), 90)


@on(S3, UnconditionalS3, KeyValue, Search, ClickHouse)
@pytest.mark.parametrize("name", ["running", "paused", "stopped"])
def test_topic_created_again(connect, target, name):
    topics, former, later = Topics(connect.bootstrap), range(20), range(129, 99, -1)
    topics.create(name, 2)
    connect.create(name, {**target.config(name), "topics": name})
    for partition in (0, 1):
        topics.write(name, records(name, former[partition::2]), partition)
    expect_numbers(connect, target, name, former)
    if name != "running":
        connect.request("PUT", f"/connectors/{name}/{'pause' if name == 'paused' else 'stop'}")
        eventually("the states", lambda: set(connect.states(name)), {name.upper()})
    topics.delete(name)
    topics.create(name, 2)
    for partition in (0, 1):
        topics.write(name, records(name, sorted(later, key=lambda it: it >= 120)[partition::2]), partition)
    connect.request("PUT", f"/connectors/{name}/resume")
    expect_numbers(connect, target, name, [*(former if target.keeps_all else ()), *later])


@on(S3)
def test_a_truncation_that_reuses_offsets_stops_the_sink(stack, directory, target):
    """Apache Kafka continues at the end of a log that has lost records, where Ottla leaves a gap."""
    broker = nodes.Apache(directory / "kafka")
    stack.callback(broker.stop, kill=True)
    topics = Topics(broker.start().wait_ready().bootstrap)
    topics.create("cut")
    converters = {"key.converter": STRING, "value.converter.schemas.enable": "false"}
    connect = started(stack, Worker(directory / "worker", broker.bootstrap, converters))
    connect.create("cut", {**target.config("cut"), "topics": "cut"})
    topics.write("cut", records("", range(5)))
    (segment,) = (broker.folder / "data/cut-0").glob("*.log")
    size = segment.stat().st_size
    topics.write("cut", records("", range(5, 10)))
    expect_numbers(connect, target, "cut", range(10))
    broker.stop(kill=True)
    os.truncate(segment, size)
    broker.start().wait_ready()
    topics.write("cut", records("", range(20, 30)))
    until("the sink stops", lambda: "was truncated" in connect.failure("cut"))
    ottla("connector", "--connect", connect.url, "reset-offsets", "cut", "--execute")
    expect_numbers(connect, target, "cut", [*range(10), *range(20, 30)])


@on(S3, UnconditionalS3)
def test_two_topics_routed_to_one_name(connect, target):
    topics = Topics(connect.bootstrap)
    for topic, numbers in (("t.eu", range(10)), ("t.us", range(10, 20))):
        topics.create(topic)
        topics.write(topic, records("", numbers))
    router = {"transforms": "r", "transforms.r.type": "RegexRouter", "transforms.r.regex": r"(.*)\..*",
              "transforms.r.replacement": "$1"}
    connect.create("routed", {**target.config("routed"), **router, "topics": "t.eu,t.us"})
    expect_numbers(connect, target, "routed", range(20))


@on(Search)
def test_key_that_moves_to_another_partition(connect, target):
    topics = Topics(connect.bootstrap)
    topics.create("moved", 2)
    connect.create("moved", {**target.config("moved"), "topics": "moved"})
    topics.write("moved", records("", range(6)))
    expect_numbers(connect, target, "moved", range(6))
    topics.write("moved", records("", [105, 205]), 1)
    expect_numbers(connect, target, "moved", [*range(5), 205])
