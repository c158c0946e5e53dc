"""Three accidents on three secure hosts under load. After one `ottla undo --execute` each, every output is exact."""

import contextlib
import json
import shlex
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec
from shop.kafka import REQUEST_SECONDS, Client, Login
from shop.ledger import Ledger
from shop.site import PARTITIONS, SQL

from harness.formation import Formation, HostCluster
from harness.hosts import JSON, run
from harness.load import Loop
from harness.waiting import expect, succeed, until

pytestmark = [pytest.mark.namespaces, pytest.mark.requires("ip", "unshare", "curl", "root")]

PAYMENTS, BOOKINGS, GROUP = "card-payments", "bookings", "bookkeeper"
SETTINGS = {
    "ksql.listeners": f"http://0.0.0.0:{SQL}",
    "ksql.advertised.listener": f"http://{{host}}:{SQL}",
    "log.retention.check.interval.ms": "1000",
}
TOTALS = "SELECT account, COUNT(*) AS n, SUM(cents) AS total FROM pay GROUP BY account"
STATEMENTS = [
    f"CREATE STREAM pay (account STRING, cents BIGINT) WITH (KAFKA_TOPIC='{PAYMENTS}', VALUE_FORMAT='JSON');",
    f"CREATE TABLE totals WITH (KAFKA_TOPIC='totals') AS {TOTALS};",
    f"CREATE MATERIALIZED VIEW balances WITH (topic = 'balances', format = 'json') AS {TOTALS};",
]
BATCH, PAUSE_SECONDS = 30, 0.2
#: Long enough for the queries to fail and the group to rebalance.
DELETED_SECONDS = 12
#: Meant as 604800000. A consumer that lags by more would skip records, which no undo takes back.
WRONG_RETENTION_MS = 60480


def payment(name: str) -> dict[str, Any]:
    number = int(name.removeprefix("value_"))
    return {"id": name, "account": f"account-{number % 7}", "cents": number * 7919 % 10_000 + 1}


class Bank:
    """Payments, and their outputs. These run as the user `shop`, and the administrator makes the mistakes."""

    def __init__(self, cluster: HostCluster) -> None:
        self.cluster, self.ledger = cluster, Ledger()
        properties, saved = cluster.root / "admin.properties", cluster.root / "shop.properties"
        cluster.ottla(f"user create shop --prefix shop. --save {saved}")
        cluster.ottla("role grant SystemAdmin --to User:shop")
        for topic in (PAYMENTS, BOOKINGS):
            cluster.ottla(f"topic create {topic} --partitions {PARTITIONS} --replicas 3 --set segment.ms=3000")
        self.login = Login.read(saved)
        self.kafka = Client(cluster.bootstrap, properties, self.login)
        self.kafka.settings["allow.auto.create.topics"] = False
        self.admin = AdminClient(Client(cluster.bootstrap, properties, Login.read(properties)).settings)
        succeed(lambda: self.sql("/ksql", "SHOW STREAMS;"))
        for statement in STATEMENTS:
            self.sql("/ksql", statement, {"auto.offset.reset": "earliest", "processing.guarantee": "exactly_once_v2"})
        self.bookkeeper = self.start_bookkeeper()

    def start_bookkeeper(self) -> subprocess.Popen[str]:
        script = str(Path(__file__).with_name("bookkeeper.py"))
        words = [sys.executable, script, json.dumps(self.kafka.settings), GROUP, PAYMENTS, BOOKINGS]
        return self.cluster.spawn(GROUP, shlex.join(words))

    def sql(self, path: str, statement: str, properties: dict[str, str] | None = None) -> Any:
        dialect = "postgres" if "balances" in statement else "ksql"
        body = {"ksql": statement, "dialect": dialect, "streamsProperties": properties or {}}
        return self.cluster.hosts[0].http(SQL, "POST", path, body, JSON, str(self.login))

    def pay(self) -> None:
        with self.ledger.writing(PAYMENTS, BATCH) as names:
            self.kafka.write(PAYMENTS, [json.dumps(payment(name)) for name in names])

    @contextlib.contextmanager
    def busy(self) -> Iterator[None]:
        """Writes payments before, during and after the block."""
        stop = threading.Event()
        loop = Loop(self.pay, PAUSE_SECONDS, stop)
        try:
            until("payments are acknowledged", lambda: len(loop.successes()) >= 3)
            yield
            ended = time.monotonic()
            until("payments are acknowledged again", lambda: len(loop.successes(began_after=ended)) >= 3)
        finally:
            stop.set()
            loop.thread.join()

    def undo(self, subject: str) -> None:
        output = self.cluster.ottla("undo --execute")
        expect(subject in output and "The change is undone." in output, output)

    def log_starts(self) -> list[int]:
        specs = {TopicPartition(PAYMENTS, index): OffsetSpec.earliest() for index in range(PARTITIONS)}
        return [it.result(REQUEST_SECONDS).offset for it in self.admin.list_offsets(specs).values()]

    def check(self, stage: str) -> None:
        """The input has each acknowledged payment once. One whose write has failed counts if it was stored."""
        stored = self.kafka.values(PAYMENTS)
        names = [json.loads(value)["id"] for value in stored]
        self.ledger.check(PAYMENTS, names, once=True)
        expected: dict[str, tuple[int, int]] = {}
        for each in map(payment, names):
            count, total = expected.get(each["account"], (0, 0))
            expected[each["account"]] = (count + 1, total + each["cents"])

        booked = self.kafka.values(BOOKINGS)
        expect(sorted(booked) == sorted(stored), f"{stage}: {len(booked)} bookings for {len(stored)} payments")
        latest = {key.decode(): json.loads(value) for key, value in self.kafka.read("totals")}
        totals = {account: (row["N"], row["TOTAL"]) for account, row in latest.items()}
        expect(totals == expected, f"{stage}: the table has {totals}, not {expected}")
        header, *rest = self.sql("/query", "SELECT account, n, total FROM balances;")
        expect("warnings" not in header["header"] and "finalMessage" in rest[-1], f"{stage}: {header} {rest[-1]}")
        rows = [element["row"]["columns"] for element in rest[:-1]]
        view = sorted((account, (int(n), int(cents))) for account, n, cents in rows)
        expect(view == sorted(expected.items()), f"{stage}: the view has {view}, not {expected}")

    def settle(self, stage: str) -> None:
        succeed(lambda: self.check(stage))


def deleted_topic(bank: Bank) -> None:
    bank.cluster.ottla(f"topic delete {PAYMENTS}")
    until("the topic is gone", lambda: PAYMENTS not in bank.kafka.topics())
    time.sleep(DELETED_SECONDS)
    bank.undo(PAYMENTS)


def wrong_offset_reset(bank: Bank) -> None:
    bank.bookkeeper.kill()
    bank.bookkeeper.wait()
    admin = bank.admin
    until("the group is empty", lambda: not admin.describe_consumer_groups([GROUP])[GROUP].result().members)
    starts = ConsumerGroupTopicPartitions(GROUP, [TopicPartition(PAYMENTS, index, 0) for index in range(PARTITIONS)])
    reset = admin.alter_consumer_group_offsets([starts])[GROUP].result(REQUEST_SECONDS).topic_partitions
    expect(not any(it.error for it in reset), f"the reset has failed: {reset}")
    bank.undo(GROUP)
    bank.bookkeeper = bank.start_bookkeeper()


def retention_typo(bank: Bank) -> None:
    bank.cluster.ottla(f"config set topic {PAYMENTS} retention.ms={WRONG_RETENTION_MS}")
    until("each partition has lost records", lambda: all(bank.log_starts()))
    bank.undo("retention.ms")


def test_each_accident_is_undone_with_one_command(network: None, directory: Path) -> None:
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(contextlib.closing(HostCluster(directory, Formation.SECURE, SETTINGS)))
        # The checker resolves the nodes' names as the client's host does.
        run(f"mount --bind {cluster.client.home}/etc/hosts /etc/hosts")
        stack.callback(run, "umount /etc/hosts")
        cluster.form()
        succeed(lambda: cluster.ottla("cluster grow --all --execute"))
        bank = Bank(cluster)
        succeed(bank.pay)
        bank.settle("before any accident")
        # The typo comes last, when there are records old enough for it.
        for accident in (deleted_topic, wrong_offset_reset, retention_typo):
            with bank.busy():
                accident(bank)
            bank.settle(f"after {accident.__name__}")
