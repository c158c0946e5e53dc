"""Generated expressions, aggregates, windows and joins over finite input give DuckDB's results.

SQL_SEEDS=FIRST..END selects the seeds.
"""

import datetime
import decimal
import json
import os
import random
import time
from collections.abc import Iterator
from typing import Any

import duckdb
import pytest
from confluent_kafka import Producer
from sql_expressions import RULES, Expression, generate
from sql_harness import Api, SqlNode

COLUMNS = "g INT, a INT, b INT, d DOUBLE, m DECIMAL(12, 2), s STRING, t STRING, ts TIMESTAMP, xs ARRAY<INT>"
EPOCH = datetime.datetime(1970, 1, 1)
RECORDS, KEYS = 120, 30
SELECTS, EXPRESSIONS = 10, 20
# Ours and DuckDB's, for an operand of a type; the first ones also work on tables.
TABLE_AGGREGATES = [
    ("int", "COUNT({})", "COUNT({})"),
    ("int", "SUM({})", "COALESCE(SUM({}), 0)"),
    ("int", "AVG({})", "COALESCE(AVG({}), 0)"),
    ("decimal", "SUM(CAST({} AS DECIMAL(20, 2)))", "COALESCE(SUM({}), 0)"),
    ("text", "COUNT({})", "COUNT({})"),
]
AGGREGATES = [
    *TABLE_AGGREGATES,
    ("text", "MIN({})", "MIN({})"),
    ("time", "MAX({})", "MAX({})"),
    ("text", "COUNT_DISTINCT({})", "COUNT(DISTINCT {})"),
    ("int", "STDDEV_SAMPLE({})", "COALESCE(STDDEV_SAMP({}), 0)"),
    ("int", "TOPK({}, 3)", "COALESCE(MAX({}, 3), [])"),
    ("int", "ARRAY_SORT(COLLECT_LIST({}))", "LIST_SORT(LIST({}), 'ASC', 'NULLS LAST')"),
]

Row = dict[str, Any]


def random_row(rng: random.Random) -> Row:
    def text() -> str:
        return "".join(rng.choices("aaabbB é_%", k=rng.randrange(5)))

    row = {
        "g": rng.randrange(KEYS + 5),
        "a": rng.randint(-20, 20),
        "b": rng.randint(-999, 999),
        "d": rng.randint(-400, 400) / 8,
        "m": str(decimal.Decimal(rng.randint(-9999, 9999)).scaleb(-2)),
        "s": text(),
        "t": text(),
        "ts": rng.randint(-(10**12), 2 * 10**12),
        "xs": [rng.choice((None, 1, 2, 3, -4, 5)) for _ in range(rng.randrange(4))],
    }
    return {name: None if rng.random() < 0.15 else value for name, value in row.items()}


def canonical(value: object) -> object:
    if isinstance(value, (list, tuple)):
        return [canonical(item) for item in value]
    if isinstance(value, datetime.datetime):
        return value.isoformat(timespec="milliseconds")
    if isinstance(value, (int, float, decimal.Decimal)) and not isinstance(value, bool):
        return float(f"{float(value):.11g}") + 0.0
    return value


class Seed:
    """Two topics, each declared as a stream (s0, s1) and as a table (t0, t1), here and in DuckDB."""

    def __init__(self, node: SqlNode, number: int) -> None:
        self.number, self.rng, self.api, self.duck = (
            number,
            random.Random(number),
            Api(node.url),
            duckdb.connect(config={"threads": 1}),
        )
        self.created: list[str] = []
        self.differences: list[str] = []
        producer = Producer({"bootstrap.servers": node.bootstrap, "partitioner": "murmur2_random"})
        for side in (0, 1):
            topic = f"seed{number}-{side}"
            options = f"WITH (KAFKA_TOPIC='{topic}', VALUE_FORMAT='JSON', PARTITIONS={1 + number % 2})"
            self.create("STREAM", f"s{side}", f"(id INT KEY, {COLUMNS}) {options}")
            self.create("TABLE", f"t{side}", f"(id INT PRIMARY KEY, {COLUMNS}) {options}")
            self.duck.execute(
                f"CREATE TABLE log{side} (n INT, rowtime BIGINT, id INT, live BOOLEAN, "
                f"{COLUMNS.replace('ARRAY<INT>', 'INT[]')})"
            )
            self.duck.execute(f"CREATE VIEW s{side} AS FROM log{side} WHERE live")
            self.duck.execute(
                f"CREATE VIEW t{side} AS FROM (FROM log{side} QUALIFY n = MAX(n) OVER (PARTITION BY id)) WHERE live"
            )
            start, lines = int(time.time()) // 3600 * 3600_000, []
            for n in range(RECORDS):
                key, row, live = self.rng.randrange(KEYS), random_row(self.rng), self.rng.random() > 0.1
                # Somewhat out of order, but within every grace period.
                rowtime = start + n * 500 + self.rng.randrange(5) * 500
                producer.produce(topic, json.dumps(row) if live else None, key.to_bytes(4), timestamp=rowtime)
                row["ts"] = None if row["ts"] is None else str(EPOCH + datetime.timedelta(milliseconds=row["ts"]))
                lines.append(json.dumps({"n": n, "rowtime": rowtime, "id": key, "live": live, **row}))
            file = node.folder / f"{topic}.jsonl"
            file.write_text("\n".join(lines))
            self.duck.execute(f"COPY log{side} FROM '{file}' (FORMAT JSON)")
        assert producer.flush(30) == 0

    def create(self, kind: str, name: str, rest: str) -> None:
        self.api.execute(f"CREATE {kind} {name} {rest};")
        self.created.append(f"{kind} {name}")

    def drop(self) -> None:
        while self.created:
            self.api.execute(f"DROP {self.created.pop()};")

    def difference(self, ours: str, theirs: str, seconds: float = 0) -> str | None:
        """Waits for the same rows in any order."""
        expected = sorted(map(json.dumps, map(canonical, self.duck.execute(theirs).fetchall())))
        until = time.monotonic() + seconds
        while (actual := sorted(map(json.dumps, map(canonical, self.api.rows(ours + ";"))))) != expected:
            if time.monotonic() >= until:
                only = [sorted(set(one) - set(other))[:3] for one, other in ((actual, expected), (expected, actual))]
                return (
                    f"seed {self.number}: {ours}\n  DuckDB: {theirs}\n"
                    f"  {len(actual)} and {len(expected)} rows; only ours {only[0]}, only DuckDB's {only[1]}"
                )
            time.sleep(0.2)
        return None

    def condition(self, depth: int, prefixes: tuple[str, ...] = ("",)) -> Expression:
        """A filter that keeps some rows even if its generated part is always false."""
        return Expression(
            *(f"({text} OR IFNULL({prefixes[0]}b, 0) % 2 = 0)" for text in generate(self.rng, "bool", depth, prefixes))
        )

    def expressions(self) -> None:
        for _ in range(SELECTS):
            columns = [
                generate(self.rng, self.rng.choice(list(RULES)), self.rng.randint(1, 4)) for _ in range(EXPRESSIONS)
            ]
            condition = self.condition(2)

            def compare(selected: list[Expression], where: Expression = condition) -> str | None:
                ours, theirs = (
                    f"SELECT id, {', '.join(it[side] for it in selected)} FROM s0 WHERE {where[side]}"
                    for side in (0, 1)
                )
                return self.difference(ours, theirs)

            if whole := compare(columns):
                self.differences += [found for column in columns if (found := compare([column]))][:3] or [whole]

    def aggregates(self) -> Iterator[tuple[str, str, str, str]]:
        """Yields the kind of a result, its query, the columns to read, and DuckDB's query."""
        session = (
            "(SELECT *, MIN(rowtime) OVER island AS lo, MAX(rowtime) OVER island AS hi"
            " FROM (SELECT *, SUM(gap) OVER (PARTITION BY k ORDER BY rowtime) AS i"
            " FROM (SELECT *, COALESCE(rowtime - LAG(rowtime) OVER (PARTITION BY k ORDER BY rowtime) > 2000,"
            " true)::INT AS gap FROM kept))"
            " WINDOW island AS (PARTITION BY k, i))"
        )
        hops = "(SELECT *, (rowtime // {0} - hop) * {0} AS lo, lo + {0} * {1} AS hi FROM kept, range({1}) hops(hop))"
        for source, window, windowed in (
            ("s0", "", ""),
            ("t0", "", ""),
            ("s1", "TUMBLING (SIZE 10 SECONDS)", hops.format(10_000, 1)),
            ("s0", "HOPPING (SIZE 15 SECONDS, ADVANCE BY 5 SECONDS)", hops.format(5000, 3)),
            ("s1", "SESSION (2 SECONDS)", session),
        ):
            key, where = generate(self.rng, "int", 2), self.condition(1)
            chosen = self.rng.sample(TABLE_AGGREGATES if source == "t0" else AGGREGATES, 4)
            calls = [
                (ours.format(it.ours), theirs.format(it.theirs))
                for kind, ours, theirs in chosen
                for it in [generate(self.rng, kind, 2)]
            ]
            having, bounds = f"HAVING COUNT(*) > {self.rng.randrange(3)}", ", lo, hi" if window else ""
            yield (
                "TABLE",
                f"SELECT {key.ours} % 4 AS k, "
                f"{', '.join(f'{it[0]} AS c{n}' for n, it in enumerate(calls))} FROM {source} "
                f"{window and 'WINDOW ' + window} WHERE {where.ours} GROUP BY {key.ours} % 4 {having}",
                "k, c0, c1, c2, c3" + (", WINDOWSTART, WINDOWEND" if window else ""),
                f"WITH kept AS (SELECT *, {key.theirs} % 4 AS k FROM {source} WHERE {where.theirs} AND k IS NOT NULL) "
                f"SELECT k, {', '.join(it[1] for it in calls)}{bounds} "
                f"FROM {windowed or 'kept'} GROUP BY k{bounds} {having}",
            )

    def joins(self) -> Iterator[tuple[str, str, str, str]]:
        shapes = [
            ("TABLE", kind, "l.id = r.id", key)
            for kind, key in (("INNER", "l.id"), ("LEFT", "l.id"), ("RIGHT", "l.id"), ("FULL OUTER", "ROWKEY"))
        ]
        shapes += [("TABLE", kind, "l.g = r.id", "l.id") for kind in ("INNER", "LEFT")]
        shapes += [("STREAM", "INNER", f"l.{column} = r.{column}", f"l.{column}") for column in ("id", "g")]
        for result, kind, condition, key in shapes:
            columns = [generate(self.rng, self.rng.choice(list(RULES)), 2, ("l.", "r.")) for _ in range(3)]
            where = self.condition(1, ("l.", "r."))
            ours, theirs = (", ".join(f"{it[side]} AS c{n}" for n, it in enumerate(columns)) for side in (0, 1))
            sources = f"s0 l {kind} JOIN s1 r" if result == "STREAM" else f"t0 l {kind} JOIN t1 r"
            within = (
                (
                    "WITHIN (3 SECONDS, 9 SECONDS) GRACE PERIOD 1 HOUR",
                    "AND r.rowtime - l.rowtime BETWEEN -3000 AND 9000",
                )
                if result == "STREAM"
                else ("", "")
            )
            their_key = "COALESCE(l.id, r.id)" if kind in ("RIGHT", "FULL OUTER") else key
            yield (
                result,
                f"SELECT {key} AS k, {ours} FROM {sources} {within[0]} ON {condition} WHERE {where.ours}",
                "k, c0, c1, c2",
                f"SELECT {their_key}, {theirs} FROM {sources} ON {condition} {within[1]} WHERE {where.theirs}",
            )

    def persistent(self) -> int:
        queries = [*self.aggregates(), *self.joins()]
        for n, (kind, query, _, _) in enumerate(queries):
            self.create(kind, f"result{self.number}_{n}", f"AS {query}")
        for n, (_, query, columns, theirs) in enumerate(queries):
            if found := self.difference(f"SELECT {columns} FROM result{self.number}_{n}", theirs, 20):
                self.differences.append(f"{found}\n  of {query}")
        return len(queries)


@pytest.mark.timeout(0 if "SQL_SEEDS" in os.environ else 1800)
def test_generated_queries(node: SqlNode) -> None:
    seeds = range(*map(int, os.environ.get("SQL_SEEDS", "0..4").split("..")))
    differences: list[str] = []
    queries = 0
    for number in seeds:
        seed = Seed(node, number)
        seed.expressions()
        queries += seed.persistent()
        differences += seed.differences
        seed.drop()
    print(f"{len(seeds) * SELECTS * EXPRESSIONS} expressions and {queries} aggregations and joins")
    assert not differences, "\n".join(differences)
