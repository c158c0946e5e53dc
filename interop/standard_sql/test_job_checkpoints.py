"""Each kind of job meets each event of its topic, running or after a restart: it is right, or it says why not."""

import contextlib
import json
import os
import pathlib
import re
import subprocess
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import httpx
import psycopg
import pytest
from confluent_kafka import Producer
from ksql_api import Ksql
from standard_node import Connection, StandardNode
from test_restored_results import Site, stopped
from test_sinks import rows, target

from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import ottla, start
from harness.servers import Postgres
from harness.waiting import Failure, succeed, until

pytestmark = pytest.mark.requires("PostgreSQL")

#: The name of each kind of job in `ottla job list`.
JOBS = {"sink": "archive", "SQL sink": "S", "view": "v", "query": "CSAS_COPIED", "table": "ev"}
CAUSE = re.compile("were deleted|was deleted,? and|lost|was restored|truncated|another (ID|cluster)|lacks")
#: Each write closes a segment, and retention keeps three or four records.
SMALL_RETENTION = ("segment.ms=1", "retention.bytes=4500")
LAST = 999


class Shop(Site):
    """A node on which one job of each kind reads the topic `ev`."""

    def __init__(self, stack: contextlib.ExitStack, directory: pathlib.Path, oracle: Connection) -> None:
        self.settings: dict[str, object] = {
            "iceberg.warehouse.url": f"file://{directory}/warehouse",
            "log.retention.check.interval.ms": 200,
            "log.initial.task.delay.ms": 0,
            "log.cleaner.backoff.ms": 200,
            "offsets.topic.num.partitions": 2,
            "transaction.state.log.num.partitions": 2,
        }
        super().__init__(start(stack, StandardNode(directory / "node", self.settings)), directory)
        self.stack = stack
        self.oracle = oracle
        self.jobs = list(JOBS)
        #: What a job that is right has.
        self.truth: list[int] = []
        self.is_restarted = False

    def sql(self, statement: str) -> list[Any]:
        with self.node.connect() as connection:
            return rows(connection, statement)

    def create_sink(self, topic: str) -> None:
        config = {"connector.class": "FileStreamSink", "topics": topic, "file": str(self.directory / "out"),
                  "key.converter": "StringConverter", "value.converter": "StringConverter"}
        url = f"{self.node.urls['connect']}/connectors/archive/config"
        until("the sink is created", lambda: httpx.put(url, json=config, timeout=60, trust_env=False).is_success)

    def create_jobs(self, postgres: Postgres) -> None:
        self.sql("CREATE TABLE ev (n int) WITH (format = 'json', partitions = 1)")
        self.sql(f"CREATE MATERIALIZED VIEW v AS SELECT n FROM ev; CREATE SINK s FROM ev {target(postgres)}")
        Ksql(self.node).execute("""CREATE STREAM evs (n INT) WITH (KAFKA_TOPIC='ev', VALUE_FORMAT='JSON');
            CREATE STREAM copied AS SELECT n FROM evs;""")
        self.create_sink("ev")
        if "table" in self.jobs:
            self.configure("iceberg.enable=true", "iceberg.commit.interval.ms=1000", "iceberg.value.format=json")

    def configure(self, *settings: str) -> None:
        self.ottla("config", "set", "topic", "ev", *settings)

    def write(self, numbers: Iterable[int], topic: str = "ev", is_kept: bool = True, key: str | None = None) -> None:
        """Commits each record in a transaction, so that a partition ends with a marker."""
        producer = Producer({"bootstrap.servers": self.node.bootstrap, "transactional.id": "shop"})
        producer.init_transactions(60)
        for n in numbers:
            producer.begin_transaction()
            producer.produce(topic, json.dumps({"n": n}).ljust(1000), key)
            producer.commit_transaction(60)
            if is_kept:
                self.truth.append(n)

    def start_offset(self, topic: str = "ev") -> int:
        line = ottla("kafka-get-offsets", "--bootstrap-server", self.node.bootstrap, "--topic", topic, "--time", -2)
        return int(line.rsplit(":", 1)[1])

    def result(self, job: str) -> list[int] | int:
        """The numbers that a job has written. Of an Iceberg table, only their count is read."""
        if job == "table":
            url = f"{self.node.urls['iceberg']}/v1/namespaces/kafka/tables/ev"
            table = httpx.get(url, timeout=60, trust_env=False).json().get("metadata", {})
            current = [it for it in table.get("snapshots", []) if it["snapshot-id"] == table["current-snapshot-id"]]
            return int(current[0]["summary"]["total-records"]) if current else 0
        if job in ("view", "SQL sink"):
            with contextlib.suppress(psycopg.Error):
                found = self.sql("TABLE v") if job == "view" else rows(self.oracle, "SELECT n FROM ev")
                return sorted(it[0] for it in found)
            return []
        out = self.directory / "out"
        if job == "query":
            text = self.ottla("record", "read", "COPIED", "--from", "beginning")
        else:
            text = out.read_text() if out.exists() else ""
        # These two deliver at least once.
        return sorted({int(it) for it in re.findall(r'"[nN]": ?(\d+)', text)})

    def outcome(self, job: str, truth: list[int]) -> str:
        """`right`, `stops` or `warns` with a cause, or else what is wrong."""
        status = self.job(JOBS[job])
        has_cause = CAUSE.search(json.dumps([status.get("reason"), status.get("warnings")]))
        if status["state"] in ("failed", "stopped") and has_cause:
            return "stops"
        result = self.result(job)
        is_right = result == (len(truth) if job == "table" else sorted(truth))
        if status["state"] == "running" and is_right and not status.get("warnings"):
            return "right"
        return "warns" if status["state"] == "running" and has_cause else f"{result} in {status}"

    def expect(self, *allowed: str, lost: Iterable[int] = (), seconds: float = 60) -> None:
        truth = [*self.truth, *lost]

        def wrong() -> dict[str, str]:
            return {job: it for job in self.jobs if (it := self.outcome(job, truth)) not in allowed}

        eventually(f"the jobs whose outcome is not one of {allowed} for {truth}", wrong, {}, seconds)

    def restart(self, settings: dict[str, object]) -> None:
        self.node.stop()
        self.node.settings = settings
        self.node.start().wait_ready()

    @contextlib.contextmanager
    def event(self, pauses: bool = False) -> Iterator[None]:
        """In a test with a restart, only the Iceberg table's job runs meanwhile, which is part of the broker."""
        if self.is_restarted:
            settings = self.node.settings
            listeners = ("connect.listeners", "ksql.listeners", "sql.postgres.listener")
            self.restart(settings | dict.fromkeys(listeners, " "))
            yield
            self.restart(settings)
        elif pauses:
            self.set_all("pause", "paused")
            yield
            self.set_all("resume", None)
        else:
            yield

    def set_all(self, action: str, state: str | None) -> None:
        Ksql(self.node).execute(f"{action} ALL;")
        for job in ("sink", "SQL sink"):
            self.ottla("connector", action, JOBS[job])
        for job in self.jobs:
            if state and job != "table":
                self.await_job(JOBS[job], state, "")

    def move_to_new_broker(self) -> nodes.Ottla:
        """Gives the topic a replica that is built from the leader's records, and a new leader epoch."""
        own = {"node.id": 2, "process.roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:{port}",
               "controller.quorum.voters": f"1@127.0.0.1:{self.node.controller_port}"}
        broker = start(self.stack, nodes.Ottla(self.directory / "broker", nodes.NO_HTTP | self.settings | own))
        plan = self.directory / "plan.json"
        plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": "ev", "partition": 0, "replicas": [2]}]}))
        move = ("kafka-reassign-partitions", "--bootstrap-server", self.node.bootstrap,
                "--reassignment-json-file", plan)
        succeed(lambda: ottla(*move, "--execute"))
        until("the move ends", lambda: "is completed" in ottla(*move, "--verify"), tolerate=(Failure,))
        return broker

    def write_lost(self) -> None:
        """Has all jobs read records that the topic is about to lose."""
        self.write(range(10, 13), is_kept=False)
        self.expect("right", lost=range(10, 13))


def retention_within_the_hold(shop: Shop) -> tuple[str, ...]:
    shop.configure(*SMALL_RETENTION)
    shop.ottla("topic", "create", "twin", "--partitions", 1, *(f"--set={it}" for it in SMALL_RETENTION))
    with shop.event(pauses=True):
        shop.write(range(10, 17))
        shop.write(range(10, 17), "twin", is_kept=False)
        until("a topic without jobs loses two of these records", lambda: shop.start_offset("twin") >= 4)
    return ("right",)


def retention_past_the_hold(shop: Shop) -> tuple[str, ...]:
    shop.configure(*SMALL_RETENTION)
    with shop.event(pauses=True):
        shop.write(range(10, 25))
        until("retention overtakes the jobs", lambda: shop.start_offset() >= 12)
    return ("right", "stops")


def retention_of_what_was_read(shop: Shop) -> tuple[str, ...]:
    with shop.event():
        shop.configure("retention.ms=1")
        until("the last marker expires", lambda: shop.start_offset() == 2 * len(shop.truth))
        shop.configure("retention.ms=-1")
    return ("right",)


def rebuilt_replica(shop: Shop) -> tuple[str, ...]:
    with shop.event():
        shop.move_to_new_broker()
    return ("right",)


def truncation(shop: Shop) -> tuple[str, ...]:
    broker = shop.move_to_new_broker()
    (segment,) = (broker.folder / "data/ev-0").glob("*.log")
    size = segment.stat().st_size
    shop.write_lost()
    with shop.event():
        broker.stop()
        os.truncate(segment, size)
        broker.start().wait_ready()
        shop.write(range(20, 25))
    if shop.is_restarted:
        # A stream task does not commit its leader epoch, so only a running one notices. The guide says so.
        shop.jobs = ["sink", "SQL sink", "table"]
    return ("right", "stops", "warns")


def recreation(shop: Shop) -> tuple[str, ...]:
    with shop.event():
        shop.ottla("topic", "delete", "ev")
        shop.ottla("topic", "create", "ev", "--partitions", 1, "--set", "iceberg.enable=true")
        shop.truth.clear()
        shop.write(range(20, 25))
    return ("right", "stops", "warns")


def undo(shop: Shop) -> tuple[str, ...]:
    with shop.event():
        shop.ottla("topic", "delete", "ev")
        shop.ottla("trash", "restore", "ev")
    return ("right",)


def restore(shop: Shop) -> tuple[str, ...]:
    shop.back_up()
    shop.write_lost()
    with shop.event():
        shop.ottla("topic", "delete", "ev")
        shop.restore("ev")
    return ("right", "stops", "warns")


def recovery(shop: Shop) -> tuple[str, ...]:
    shop.back_up()
    shop.write_lost()
    shop.node.stop()
    shop.node = start(shop.stack, StandardNode(shop.directory / "new", shop.settings))
    shop.ottla("recover", *shop.location, "--execute", "--activate")
    with shop.event():
        pass
    return ("right", "stops", "warns")


def failover(shop: Shop) -> tuple[str, ...]:
    standby = start(shop.stack, StandardNode(shop.directory / "standby", shop.settings))
    link = ("mirror", "status", "dr", "--format", "json", "--server", standby.bootstrap)
    ottla("mirror", "create", "dr", "--from", shop.node.bootstrap, "--server", standby.bootstrap)
    until("the link has a cut", lambda: json.loads(ottla(*link))["cut_ms"], tolerate=(Failure,))
    standby.stop()
    shop.write_lost()
    shop.node.stop()
    shop.node = standby.start().wait_ready()
    shop.ottla("mirror", "failover", "dr", "--fence", "--execute")
    with shop.event():
        pass
    return ("right", "stops", "warns")


def try_command(shop: Shop, *words: object) -> bool:
    """Runs a command, which may reject a topic that jobs read."""
    command = [str(it) for it in (nodes.Ottla.binary(), *words, "--execute", "--server", shop.node.bootstrap)]
    return subprocess.run(command, capture_output=True, check=False, timeout=120).returncode == 0


def rename(shop: Shop) -> tuple[str, ...]:
    with shop.event():
        if try_command(shop, "topic", "rename", "ev", "other"):
            shop.ottla("topic", "rename", "other", "ev", "--execute")
    return ("right",)


def repartition(shop: Shop) -> tuple[str, ...]:
    with shop.event():
        is_done = try_command(shop, "topic", "repartition", "ev", "--partitions", 2)
    return ("right", "stops", "warns") if is_done else ("right",)


EVENTS = [retention_within_the_hold, retention_past_the_hold, retention_of_what_was_read, rebuilt_replica, truncation,
          recreation, undo, restore, recovery, failover, rename, repartition]


@pytest.fixture
def shop(stack: contextlib.ExitStack, directory: pathlib.Path, oracle: Connection) -> Shop:
    return Shop(stack, directory, oracle)


@pytest.mark.parametrize("is_restarted", [False, True], ids=["running", "restarted"])
@pytest.mark.parametrize("event", EVENTS, ids=lambda it: it.__name__)
def test_a_job_is_right_or_says_why_not(
    shop: Shop, postgres: Postgres, event: Callable[[Shop], tuple[str, ...]], is_restarted: bool
) -> None:
    shop.is_restarted = is_restarted
    # A topic with an Iceberg table is neither renamed nor repartitioned, and is held for all its jobs.
    if event in (rename, repartition, retention_within_the_hold):
        shop.jobs.remove("table")
    shop.create_jobs(postgres)
    shop.write(range(3))
    shop.expect("right")
    allowed = event(shop)
    shop.write([LAST])
    shop.expect(*allowed)


def lone_sink(shop: Shop, *settings: str) -> None:
    shop.jobs = ["sink"]
    shop.ottla("topic", "create", "ev", "--partitions", 1, *(f"--set={it}" for it in settings))
    shop.create_sink("ev")


@pytest.mark.parametrize("read", [0, 2], ids=["new", "committed"])
def test_an_overtaken_sink_continues_with_the_command_that_it_names(shop: Shop, read: int) -> None:
    lone_sink(shop)
    shop.write(range(read))
    shop.expect("right")
    group = ("kafka-consumer-groups", "--bootstrap-server", shop.node.bootstrap,
             "--describe", "--group", "connect-archive")
    until("the sink has an offset", lambda: re.search(r"ev +0 +\d", ottla(*group)), tolerate=(Failure,))
    with stopped(shop, "archive"):
        shop.write(range(10, 12), is_kept=False)
        shop.write([12])
        shop.ottla("topic", "trim", "ev", "--offset", 2 * read + 4, "--execute")
    shop.await_job("archive", "failed", f"offsets {2 * read} to {2 * read + 3} of ev-0 were deleted")
    command = re.search("`ottla (.*?)`", shop.job("archive")["reason"])
    assert command
    shop.ottla(*command[1].split())
    shop.expect("right")


def test_a_deleted_sink_holds_nothing(shop: Shop) -> None:
    lone_sink(shop, *SMALL_RETENTION)
    shop.write([0])
    shop.expect("right")
    shop.ottla("connector", "delete", "archive")
    shop.write(range(10, 17))
    until("retention deletes what the sink has not read", lambda: shop.start_offset() >= 6)


def test_a_sink_continues_on_a_replica_that_was_rebuilt_after_a_compaction(shop: Shop) -> None:
    lone_sink(shop, "cleanup.policy=compact", "segment.ms=1", "min.cleanable.dirty.ratio=0")
    shop.write([1], key="a")
    shop.expect("right")
    with stopped(shop, "archive"):
        shop.write([2], key="a")
        shop.write([3], key="b")
        read = ("record", "read", "ev", "--from", "beginning")
        until("the last record is compacted", lambda: '"n": 1' not in shop.ottla(*read))
        shop.move_to_new_broker()
    shop.write([4], key="c")
    shop.expect("right")
