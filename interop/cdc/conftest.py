"""Options of the CDC suites."""

from pathlib import Path

import pytest

from harness.nodes import CACHE


def seed_list(text: str) -> list[int]:
    bounds = [part.partition("..") for part in text.split(",")]
    return sorted({seed for first, _, end in bounds for seed in range(int(first), int(end or int(first) + 1))})


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--postgres-version", metavar="VERSION", help="test_postgres.py: use conda-forge's PostgreSQL")
    option = parser.getgroup("generated differential tests").addoption
    option("--seeds", type=seed_list, default=range(100), metavar="A..B|N",
           help="from A up to but without B, or one seed; several with commas; default: 0..100")
    option("--oracles", type=lambda text: text.split(","), default=["events", "jdbc"], help="default: events,jdbc")
    option("--debezium-cache", type=Path, default=CACHE / "differential" / "debezium",
           help="directory of Debezium's results; concurrent runs may share it")
    option("--shrink", type=int, default=3, metavar="N", help="kinds of findings to shrink; default: 3")
    option("--shrink-seconds", type=float, default=120, metavar="S", help="time limit for each; default: 120")
    option("--shrink-only", default="", metavar="TEXT", help="shrink only findings that contain this text")
    option("--print-sql", action="store_true", help="print the seeds' SQL without running it")
    option("--record", action="store_true", help="only fill the cache, and print the seeds on which Debezium fails")
