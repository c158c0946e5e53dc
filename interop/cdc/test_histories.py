"""After a generated history, materialized views, PostgreSQL, ClickHouse and Iceberg equal the source row for row.

HISTORY_ROUND selects other seeds. With `-s`, the statements and checks are printed as they run.
"""

import itertools
import os
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest
from histories import events
from histories.clusters import OneNode, SecureHosts
from histories.comparison import SourceTable, differences, is_same
from histories.history import History

pytestmark = pytest.mark.requires("PostgreSQL", "micromamba", "curl")

Event = Callable[[History], None]
ROUND = int(os.environ.get("HISTORY_ROUND", "0"))
EVENTS = (events.migrations, events.kills, events.restore, events.promoted_standby, events.cluster_failover,
          events.retention, events.tables_and_keys)
#: With an odd number of events, each has both formats in a round. The next round swaps them.
CASES = list(itertools.product(("postgres15", "postgres18", "mysql"), EVENTS))


@pytest.mark.parametrize(("database", "event"), CASES)
def test_one_node(stack: ExitStack, directory: Path, database: str, event: Event) -> None:
    seed = ROUND * 101 + CASES.index((database, event))
    settings = events.SHORT_RETENTION if event is events.retention else {}
    History(stack, directory, database, seed, OneNode, settings).play(event)


@pytest.mark.namespaces
@pytest.mark.requires("root", "ip")
@pytest.mark.usefixtures("network")
@pytest.mark.parametrize(("database", "event", "seed"), [
    ("postgres18", events.promoted_standby, 51),
    ("mysql", events.restore, 53),
])
def test_secure_hosts(stack: ExitStack, directory: Path, database: str, event: Event, seed: int) -> None:
    History(stack, directory, database, ROUND * 202 + seed, SecureHosts, {}).play(events.kills, event)


@pytest.mark.parametrize(("kind", "source", "same", "other"), [
    ("text", "", "", None), ("character varying(9)", "a ", "a ", "a"), ("boolean", "t", True, "f"),
    ("numeric", "1" * 40, "1" * 40 + ".0", "1" * 39 + "2"), ("real", "NaN", "nan", 0.0),
    ("bytea", "\\x6100", b"a\0", b"a"), ("bit(9)", "000000001", b"\1\0", b"\0\1"),
    ("jsonb", "null", "null", None), ("json", '{"a": 1}', '{"a":1.0}', '{"a":true}'),
    ("text[]", '{"NULL",""}', ["NULL", ""], [None, ""]), ("interval", "1 mon", "P0Y1M0DT0H0M0S", "30 days"),
    ("timestamp with time zone", "2020-01-02 03:04:05.5+00", "2020-01-02T03:04:05.5Z", "2020-01-02 03:04:05"),
])
def test_comparison_of_values(kind: str, source: str, same: object, other: object) -> None:
    assert is_same(kind, source, same) and not is_same(kind, source, other)


def test_comparison_of_rows() -> None:
    table, row = SourceTable("ns", "t", ["id"], {"id": "int", "a": "text"}), {"id": 1, "a": None}
    assert not any(differences(table, [row], [row, row | {"id": 2}], [("t", 2)]))
    for wrong in ([], [row, row], [row, row | {"id": 2}], [row | {"a": ""}], [{"id": 1}], [row | {"b": 1}]):
        assert any(differences(table, [row], wrong, [("t", 1)])), wrong
