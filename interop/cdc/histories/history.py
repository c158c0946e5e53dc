"""One source database, its copies and views, and the check that all are equal."""

import json
import os
import random
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any
from unittest import mock

import psycopg
import pytest
from case import Step, brief

from harness.servers import Minio, started
from harness.waiting import Failure, expect, succeed, until
from histories.clusters import Cluster
from histories.comparison import Key, differences, key_of
from histories.copies import ClickHouseCopy, Copy, IcebergCopy, PostgresCopy
from histories.databases import NAMESPACE, PASSWORD, Postgres, start_source
from histories.statements import MySqlStatements, PostgresStatements
from histories.views import Views, may_stop

#: How long the same differences may last. A killed consumer keeps its partitions for 45 seconds.
STALL_SECONDS = int(os.environ.get("HISTORY_STALL_SECONDS", "75"))
#: The job list may show a failure for a moment after its remedy.
FAILED_SECONDS = 6
#: These only save time.
SETTINGS = {"connect.offset.flush.interval.ms": "1000", "connect.offset.storage.partitions": "1",
            "connect.status.storage.partitions": "1", "offsets.topic.num.partitions": "3",
            "transaction.state.log.num.partitions": "3"}
#: What a reader gets while a table is missing, or a service starts.
UNAVAILABLE = (Failure, OSError, psycopg.Error)


class History:
    """The events of an odd seed are Avro, and those of an even one JSON."""

    def __init__(
        self, stack: ExitStack, directory: Path, database: str, seed: int, kind: type[Cluster], settings: dict[str, str]
    ) -> None:
        self.stack, self.directory, self.seed, self.began = stack, directory, seed, time.monotonic()
        self.dice, self.format = random.Random(f"faults {seed}"), "avro" if seed % 2 else "json"
        self.note(f"{database}, seed {seed}, {self.format}")
        generator = MySqlStatements if database == "mysql" else PostgresStatements
        self.statements = generator(database, seed, has_odd_names=True)
        self.source = start_source(stack, directory / "source", kind.outside, database)
        minio = started(stack, Minio(directory / "minio", kind.outside))
        minio.request("PUT", "tables")
        stack.enter_context(mock.patch.dict(
            os.environ, AWS_ACCESS_KEY_ID=Minio.KEY, AWS_SECRET_ACCESS_KEY=Minio.SECRET, AWS_REGION="us-east-1",
            AWS_ENDPOINT_URL=minio.url, OTTLA_SOURCE_PASSWORD=PASSWORD, OTTLA_BACKUP_PASSPHRASE="a-long-passphrase"))
        self.cluster = kind(stack, directory, SETTINGS | settings | {"iceberg.warehouse.url": "s3://tables/copy"})
        self.postgres = PostgresCopy(Postgres(stack, directory / "target", kind.outside))
        self.clickhouse = ClickHouseCopy(stack, directory / "clickhouse", kind.outside)
        self.iceberg = IcebergCopy(self.cluster, minio)
        self.sinks: list[PostgresCopy | ClickHouseCopy] = [self.postgres, self.clickhouse]
        self.copies: list[Copy] = [*self.sinks, self.iceberg]
        #: Whether a primary key was replaced, at which a view may fail with its remedy.
        self.has_new_key = False
        self.views = Views(self.cluster, self.statements.migrated.name)

    def note(self, text: str) -> None:
        print(f"-- [{time.monotonic() - self.began:.0f} s] {text}", flush=True)

    def run(self, steps: Iterable[Step]) -> None:
        """Prints the statements, which pytest shows after a failure."""
        for step in steps:
            print(*(f"{statement};" for statement in step.sql(NAMESPACE)), sep="\n")
            error = self.source.run(step, NAMESPACE)
            expect(not error, f"the generator is wrong: {error}")

    def play(self, *events: Callable[[History], None]) -> None:
        try:
            self.begin()
            for event in events:
                self.note(event.__name__)
                event(self)
        except BaseException as error:
            self.note(f"failed: {error}")
            self.print_status()
            raise

    def begin(self) -> None:
        """With some seeds, the tables are empty when the copies are created."""
        self.run(self.statements.take())
        if not (is_empty := self.seed % 4 == 1):
            self.run(self.statements.first_rows())
        succeed(lambda: self.cluster.http("connect", "GET", "/connectors"))
        self.create_copies()
        if is_empty:
            self.run(self.statements.first_rows())
        self.run(self.statements.changes())
        self.check("at the start")

    def create_copies(self) -> None:
        """Also gives existing copies the current tables."""
        for copy in self.copies:
            ends = f"{self.source.url} {copy.url}"
            self.note(self.cluster.copy(f"create {copy.name} {ends} --event-format {self.format} --no-wait"))
            self.wait(f"{copy.name} lists all tables", partial(self.read_names, copy))
        if isinstance(self.source, Postgres):
            self.configure_sources({"status.update.interval.ms": "2000"})
        for topic in self.iceberg.topics.values():
            self.wait(f"topic {topic} exists", partial(self.configure_table, topic))

    def read_names(self, copy: Copy) -> list[str]:
        """Returns the tables that the copy lacks."""
        tables = self.cluster.http("connect", "GET", f"/copies/{copy.name}")["tables"]
        copy.topics, copy.targets = ({it["source"].split(".")[1]: it[name] for it in tables}
                                     for name in ("topic", "target"))
        return [it.name for it in self.source.tables(NAMESPACE) if not copy.targets.get(it.name)]

    def configure_table(self, topic: str) -> list[str]:
        self.cluster.ottla(f"config set topic {topic} iceberg.commit.interval.ms=2000")
        return []

    def configure_sources(self, settings: Mapping[str, str | None]) -> None:
        for copy in self.copies:
            self.cluster.connectors("PATCH", f"{copy.name}.source/config", settings)

    def accept_deletes(self, source: str) -> None:
        """Waits until a source has stopped at a server that may be stale, and resets its offsets."""
        def tasks() -> list[Any]:
            return list(self.cluster.connectors("GET", f"{source}/status")["tasks"])

        until(f"{source} stops", lambda: any("reset-offsets" in it.get("trace", "") for it in tasks()), 120)
        self.cluster.connectors("PUT", f"{source}/stop")
        until(f"{source} has no tasks", lambda: not tasks())
        succeed(lambda: self.cluster.connectors("DELETE", f"{source}/offsets"))
        self.cluster.connectors("PUT", f"{source}/resume")

    def keys(self) -> set[Key]:
        source = self.source
        return {key_of(it, row) for it in source.tables(NAMESPACE) for row in source.select(it, source.path(it))}

    def differences(self, copy: Copy, orphans: Collection[Key] = ()) -> Iterator[str]:
        for table in self.source.tables(NAMESPACE):
            expect(table.name in copy.targets, f"the copy lacks {table.name}")
            expected = copy.expected(table, self.source.select(table, self.source.path(table)))
            yield from differences(table, expected, copy.rows(table), orphans)

    def view_differences(self) -> Iterator[str]:
        self.views.drop_as_advised(self.has_new_key)
        for table in self.source.tables(NAMESPACE):
            yield from self.views.differences(self.source, table, self.postgres.topics[table.name])

    def check_copies(self, when: str, orphans: Collection[Key] = ()) -> None:
        """Only the sinks may have `orphans`."""
        for copy in self.copies:
            allowed = orphans if copy in self.sinks else ()
            self.wait(f"{copy.name} equals the source {when}", partial(self.differences, copy, allowed))

    def check(self, when: str, orphans: Collection[Key] = ()) -> None:
        """The views come last, when their topics have the current columns."""
        self.check_copies(when, orphans)
        self.wait(f"the views equal the source {when}", self.view_differences)

    def failed_jobs(self) -> list[Any]:
        return [job for job in self.cluster.rows("job list") if job["state"] in ("failed", "blocked")
                and not may_stop(job, self.has_new_key)]

    def wait(self, what: str, obstacles: Callable[[], Iterable[str]]) -> None:
        """Polls until there is no obstacle. It gives up when a job has failed, or when they no longer change."""
        seen: dict[tuple[str, ...], float] = {}
        healthy_at = time.monotonic()
        while found := attempt(obstacles):
            now = time.monotonic()
            try:
                failed = [f"{it['kind']} {it['name']} has failed: {it.get('reason')}" for it in self.failed_jobs()]
            except Failure as error:
                failed = []
                self.note(f"no job list: {brief(error)}")
            healthy_at = healthy_at if failed else now
            if now - seen.setdefault(found, now) > STALL_SECONDS or now - healthy_at > FAILED_SECONDS:
                pytest.fail("\n".join([f"expected: {what}", *failed, *found[:20], f"({len(found)} in all)"]), False)
            time.sleep(1.5)
        self.note(what)

    def print_status(self) -> None:
        print("\nJobs:", *attempt(lambda: map(json.dumps, self.cluster.rows("job list"))), sep="\n")
        for copy in self.copies:
            print(f"\nDifferences in {copy.name}:", *attempt(partial(self.differences, copy))[:10], sep="\n")
        for log in self.cluster.logs():
            lines = [it[:400] for it in log.read_text(errors="replace").splitlines() if "WARN" in it or "ERROR" in it]
            print(f"\n{log}:", *lines[-15:], sep="\n")


def attempt(lines: Callable[[], Iterable[str]]) -> tuple[str, ...]:
    """Returns the lines, or the reason why they cannot be read."""
    try:
        return tuple(sorted(lines()))
    except UNAVAILABLE as error:
        return (str(error),)
