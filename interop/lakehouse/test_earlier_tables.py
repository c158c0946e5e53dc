"""The tables of release 0.1.0 go on with their layout and their history."""

import json
from contextlib import ExitStack
from pathlib import Path

import pytest

from harness import builds, nodes
from harness.eventually import eventually
from lake import Lake
from operating import Cli

MODES = ("append", "upsert")
DECISIONS = ("layout", "mode", "key.format", "value.format", "key.columns", "key.ids", "columns")


def priced(key: int, price: float) -> dict[str, object]:
    return {"key": json.dumps({"id": key}), "value": json.dumps({"id": key, "price": price})}


def layout(lake: Lake, mode: str) -> list[object]:
    it = lake.pyiceberg.table(f"kafka.{mode}").metadata
    return [it.table_uuid, it.schemas, it.partition_specs, *(it.properties.get(f"ottla.{name}") for name in DECISIONS)]


def snapshots(lake: Lake, mode: str) -> set[int]:
    return {it.snapshot_id for it in lake.pyiceberg.table(f"kafka.{mode}").snapshots()}


def check_prices(lake: Lake, mode: str, expected: list[tuple[int, float]]) -> None:
    def prices() -> list[object]:
        tables = (judge.rows(f"kafka.{mode}") for judge in lake.judges)
        return [sorted((it["id"], it["price"] or 0) for it in rows) for rows in tables]

    eventually(f"the prices of {mode}", prices, [expected] * len(lake.judges))


def test_append_and_upsert_tables_go_on(stack: ExitStack, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    old, new = str(builds.release_0_1()), nodes.Ottla.binary()
    monkeypatch.setenv("OTTLA", old)
    lake = Lake(stack, directory)
    for mode in MODES:
        lake.create(mode, {"iceberg.mode": mode, "iceberg.key.format": "json", "iceberg.value.format": "json"}, 1)
        lake.produce(mode, [priced(1, 10), priced(2, 20)])
        lake.wait_rows(f"kafka.{mode}", 2)
        lake.produce(mode, [priced(3, 10.5)])
        check_prices(lake, mode, [(1, 10), (2, 20), (3, 0)])
    before = {mode: (layout(lake, mode), snapshots(lake, mode)) for mode in MODES}

    monkeypatch.setenv("OTTLA", new)
    lake.restart()
    lake.produce("append", [priced(1, 11), priced(4, 0.5)])
    lake.produce("upsert", [priced(1, 11), priced(4, 0.5), priced(2, 0) | {"value": None}])
    whole: dict[str, list[tuple[int, float]]] = {"append": [(1, 10), (1, 11), (2, 20)], "upsert": [(1, 11)]}
    for mode in MODES:
        check_prices(lake, mode, [*whole[mode], (3, 0), (4, 0)])
        assert layout(lake, mode) == before[mode][0]
        assert snapshots(lake, mode) > before[mode][1]
        Cli(lake.bootstrap).wait(f"kafka.{mode}", "running", "sums may be wrong")
        lake.alter(mode, {"iceberg.columns": "price double"})
        check_prices(lake, mode, [*whole[mode], (3, 10.5), (4, 0.5)])
