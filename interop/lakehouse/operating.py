"""The `ottla` command of one user of a cluster, for the tests of operations."""

import json
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.eventually import eventually
from harness.local_cluster import error_of, ottla
from harness.waiting import expect, succeed
from judges import Judge

TABLE = "--set iceberg.enable=true --set iceberg.commit.interval.ms=1000 --partitions 3"
JSON_TABLE = f"{TABLE} --set iceberg.value.format=json"


@dataclass
class Cli:
    bootstrap: str
    properties: Path | None = None

    def __call__(self, line: str, stdin: str = "") -> str:
        login = ("--config", self.properties) if self.properties else ()
        return ottla(*line.split(), "--server", self.bootstrap, *login, stdin=stdin)

    def error(self, line: str) -> str:
        return error_of(lambda: self(line))

    def write(self, topic: str, numbers: range) -> None:
        """Spreads the records `{"n": NUMBER}` over three partitions."""
        for index in range(3):
            self(f"record write {topic} --partition {index}", "".join(f'{{"n": {n}}}\n' for n in numbers[index::3]))

    def tables(self) -> dict[str, Any]:
        return {it["table"]: it for it in json.loads(self("table status --format json"))}

    def wait(self, table: str, state: str, reason: str = "") -> None:
        def check() -> None:
            status = self.tables().get(table)
            expect(status and status["state"] == state and reason in (status["reason"] or ""), f"{table}: {status}")

        succeed(check)


def wait_for_numbers(judge: Judge, table: str, numbers: Iterable[int]) -> None:
    eventually(table, lambda: sorted(row.get("n", -1) for row in judge.rows(table)), list(numbers))
