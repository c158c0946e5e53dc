"""The CPU of SQL statements beside DuckDB and PostgreSQL. A result that differs from the peer's ends the run."""

# ruff: noqa: E402
import argparse
import contextlib
import json
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path
from typing import Any

INTEROP = Path(__file__).resolve().parent.parent / "interop"
sys.path[:0] = [str(INTEROP), str(INTEROP / "cdc")]

from harness import install
from harness.run import requirements

DUCKDB = [it for it in requirements(INTEROP / "connect") if it.startswith("duckdb")]
PYTHON = install.python(*requirements(INTEROP / "harness"), *requirements(INTEROP / "cdc"), *DUCKDB)
if Path(sys.executable) != PYTHON:
    os.execv(PYTHON, [str(PYTHON), *sys.argv])

import results
from harness.waiting import expect
from results import Columns, Middle
from sql_data import START_MS, STEP_MS, Data, timestamp_ms

OURS, THEIRS = "Ottla", "Peer"
SCANS = {
    "filter": "SELECT count(*), sum(cents) FROM {rides} WHERE payment = 'cash' AND km > 30",
    "group": "SELECT zone, payment, count(*), sum(cents), avg(km) FROM {rides} GROUP BY zone, payment",
    "top": "SELECT id, rider, cents FROM {rides} ORDER BY cents DESC, id LIMIT 10",
    "join": "SELECT borough, count(*), sum(cents) FROM {rides} JOIN zones USING (zone) GROUP BY borough",
    "distinct": "SELECT count(DISTINCT rider) FROM {rides}",
}
SMALL_GROUP = "SELECT payment, count(*), sum(cents) FROM {} GROUP BY payment"
RANGE_RIDES = 1_000

type Rows = Sequence[Sequence[object]]
type Parameters = tuple[object, ...] | None


@dataclass(frozen=True)
class Side:
    """A statement on one engine."""

    run: Callable[[Parameters], Rows]
    cpu_seconds: Callable[[], float]


def comparable(rows: Rows) -> list[str]:
    """In no order. The engines type sums differently, and add floats in different orders."""
    def value(it: object) -> object:
        if not isinstance(it, float | Decimal):
            return it
        return int(it) if it == int(it) else float(f"{it:.9g}")

    return sorted(repr([value(it) for it in row]) for row in rows)


class Bench:
    def __init__(self, data: Data, options: argparse.Namespace) -> None:
        self.data, self.options = data, options
        self.columns: Columns = {OURS: {}, THEIRS: {}}

    def ottla(self, statement: str) -> Side:
        return Side(runner(self.data.ottla, statement), self.data.cluster.node.cpu_seconds)

    def postgres(self, statement: str) -> Side:
        return Side(runner(self.data.postgres, statement), self.data.server.cpu_seconds)

    def duckdb(self, statement: str) -> Side:
        return Side(lambda _: self.data.duckdb.sql(statement).fetchall(), time.process_time)

    @contextlib.contextmanager
    def profiled(self, row: str) -> Iterator[None]:
        if not self.options.profile:
            yield
            return
        self.options.profile.mkdir(parents=True, exist_ok=True)
        file = self.options.profile / "-".join("".join(it if it.isalnum() else " " for it in row).lower().split())
        node = self.data.cluster.node.process
        assert node
        with subprocess.Popen(["perf", "record", "-q", "-F", "5000", "-p", str(node.pid), "-o", file]) as perf:
            time.sleep(0.5)
            try:
                yield
            finally:
                perf.send_signal(signal.SIGINT)

    def compare(self, row: str, ours: Side, theirs: Side, repeats: int = 1,
                parameters: Callable[[], Parameters] = lambda: None) -> None:
        """Notes the CPU of a statement: in ms if it runs once in each sample, and else in µs. The first sample is
        only a warm-up."""
        samples = [[parameters() for _ in range(repeats)] for _ in range(1 + self.options.samples)]
        (unit, factor), found = ("ms", 1e3) if repeats == 1 else ("µs", 1e6 / repeats), []
        for name, side in ((OURS, ours), (THEIRS, theirs)):
            all_rows, costs = [side.run(it) for it in samples[0]], []
            with self.profiled(row) if name == OURS else contextlib.nullcontext():
                for sample in samples[1:]:
                    before = side.cpu_seconds()
                    all_rows += [side.run(it) for it in sample]
                    costs.append((side.cpu_seconds() - before) * factor)
            self.columns[name][f"{row}, {unit}"] = Middle(costs)
            found.append([comparable(it) for it in all_rows])
        expect(found[0] == found[1], f"{row}: the results differ, beginning with {[it[0][:3] for it in found]}")
        print(row, *(results.cell(it[f"{row}, {unit}"]) for it in self.columns.values()), sep="  ", file=sys.stderr)


def runner(connection: Any, statement: str) -> Callable[[Parameters], Rows]:
    """After five runs, psycopg prepares a statement."""
    def run(parameters: Parameters) -> Rows:
        cursor = connection.execute(statement, parameters)
        return cursor.fetchall() if cursor.description else [[cursor.rowcount]]

    return run


def scans(bench: Bench, form: str) -> None:
    data, rows = bench.data, bench.options.rows
    for name in bench.options.queries:
        if name == "join":
            data.zones()
        ours, theirs = (SCANS[name].format(rides=it) for it in (data.topic(rows, form), data.in_duckdb(rows)))
        bench.compare(f"{form}: {name}", bench.ottla(ours), bench.duckdb(theirs))


def growth(bench: Bench) -> None:
    """The peer is Ottla itself, with a tenth of the records. The generator tells the right results."""
    def side(case: str, rows: int) -> Side:
        topic, first = bench.data.topic(rows), rows // 2
        if case == "count":
            statement = f"SELECT count(*) FROM {topic}"
            right: list[tuple[int, ...]] = [(rows,)]
        elif case == "newest":
            statement = f"SELECT id FROM {topic} ORDER BY _timestamp DESC LIMIT 10"
            right = [(n,) for n in sorted(range(max(rows - 100, 0), rows), key=timestamp_ms, reverse=True)[:10]]
        else:
            # Whole seconds, which a float holds exactly.
            start, end = ((START_MS + n * STEP_MS) // 1000 for n in (first, first + RANGE_RIDES))
            statement = f"""SELECT count(*), sum(id) FROM {topic}
                WHERE _timestamp >= to_timestamp({start}) AND _timestamp < to_timestamp({end})"""
            near = range(max(first - 100, 0), min(first + RANGE_RIDES + 100, rows))
            within = [n for n in near if start <= timestamp_ms(n) // 1000 < end]
            right = [(len(within), sum(within))]
        ottla = bench.ottla(statement)

        def run(_: Parameters) -> Rows:
            expect(ottla.run(None) == right, f"{statement} has a wrong result")
            return []

        return Side(run, ottla.cpu_seconds)

    rows = bench.options.rows
    # The brokers summarize a topic when it is first asked about.
    for name, count in ((OURS, rows), (THEIRS, rows // 10)):
        first_count = side("count", count)
        before = first_count.cpu_seconds()
        first_count.run(None)
        bench.columns[name]["first count, ms"] = (first_count.cpu_seconds() - before) * 1e3
    for case in ("count", "newest", "range"):
        bench.compare(case, side(case, rows), side(case, rows // 10), 20)


def table(bench: Bench) -> None:
    rows, repeats = bench.options.table_rows, bench.options.repeats
    name, dice = bench.data.wallets(rows), random.Random(1)
    select = f"SELECT rider, cents FROM {name} WHERE id = %s"
    bench.compare("lookup", bench.ottla(select), bench.postgres(select), repeats, lambda: (dice.randrange(rows),))
    # Data that is kept has the keys of earlier runs.
    insert, keys = f"INSERT INTO {name} VALUES (%s, 'new', 7)", iter(range(time.time_ns(), sys.maxsize))
    bench.compare("insert", bench.ottla(insert), bench.postgres(insert), repeats // 4, lambda: (next(keys),))
    last = (next(keys) - 1,)
    expect(bench.ottla(select).run(last) == [("new", 7)], "the last row that was inserted is missing")


def view(bench: Bench) -> None:
    rows, dice = bench.options.rows // 10, random.Random(2)
    select = f"SELECT * FROM {bench.data.view(rows)} WHERE rider = %s"
    bench.compare("view lookup", bench.ottla(select), bench.postgres(select), bench.options.repeats,
                  lambda: (f"rider-{dice.randrange(rows // 8)}",))


def small(bench: Bench) -> None:
    data, repeats = bench.data, bench.options.repeats
    bench.compare("SELECT 1", bench.ottla("SELECT 1"), bench.postgres("SELECT 1"), repeats)
    theirs = bench.postgres(SMALL_GROUP.format(data.in_postgres(1000)))
    bench.compare("small group: topic", bench.ottla(SMALL_GROUP.format(data.topic(1000))), theirs, repeats // 4)
    select = f"SELECT cents / 20000, count(*), sum(cents) FROM {data.wallets(1000)} GROUP BY 1"
    bench.compare("small group: table", bench.ottla(select), bench.postgres(select), repeats // 4)


def copied(bench: Bench) -> None:
    rows = bench.options.rows // 4
    tables = bench.data.copied(rows), bench.data.in_postgres(rows)
    for name, statement in (("group", SCANS["group"]), ("all rows", "SELECT * FROM {rides}")):
        ours, theirs = (statement.format(rides=it) for it in tables)
        bench.compare(f"copy: {name}", bench.ottla(ours), bench.postgres(theirs))


#: `growth` comes first, before a scan could have warmed anything for it.
CASES: dict[str, Callable[[Bench], None]] = {
    "growth": growth, "json": lambda it: scans(it, "json"), "avro": lambda it: scans(it, "avro"), "small": small,
    "table": table, "view": view, "copy": copied,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cases", nargs="*", choices=CASES, help="by default, all")
    parser.add_argument("--rows", type=int, default=2_000_000, help="of the topics; the copy has a quarter")
    parser.add_argument("--table-rows", type=int, default=10_000_000)
    parser.add_argument("--queries", nargs="+", choices=SCANS, default=[*SCANS], help="of `json` and `avro`")
    parser.add_argument("--repeats", type=int, default=1000, help="of a lookup in each sample")
    parser.add_argument("--samples", type=int, default=3)
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="keeps the data there for the next run")
    parser.add_argument("--profile", type=Path, metavar="FOLDER", help="records each case there with perf")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also writes the figures to this file")
    options = parser.parse_args()
    with ExitStack() as stack:
        folder = options.keep or Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ottla-sql-")))
        folder.mkdir(parents=True, exist_ok=True)
        # PostgreSQL runs as another user.
        folder.chmod(0o755)
        bench = Bench(Data(stack, folder.resolve()), options)
        for case in options.cases or CASES:
            CASES[case](bench)
    print(results.as_text(bench.columns))
    if options.json:
        options.json.write_text(json.dumps(bench.columns))


if __name__ == "__main__":
    main()
