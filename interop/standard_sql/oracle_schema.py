"""One seed's tables and their changes, which go to both servers."""

import contextlib
import datetime
import json
from collections import Counter
from typing import Any

import psycopg
from confluent_kafka import Producer
from oracle_expressions import KINDS, Column, Expressions, listed
from oracle_queries import Queries, Relation, either, for_ottla, for_postgres
from standard_node import Connection

TYPES = {"int": ("int", "int", "bigint"), "numeric": ("numeric(12, 2)", "numeric"), "text": ("text", "varchar(200)")}
FIRST_VERSION = datetime.datetime(2024, 3, 1, tzinfo=datetime.UTC)
#: Bounds on a generated query, which keep views on views cheap.
ROWS_MAX, SCANS_MAX = 60, 10

type Rows = Counter[tuple[Any, ...]]


def rows(connection: Connection, query: str) -> Rows:
    return Counter(connection.execute(query.encode(), prepare=False).fetchall())


def execute(sql: Connection | None, oracle: Connection, statement: str) -> None:
    expected = oracle.execute(for_postgres(statement).encode()).rowcount
    assert sql is None or sql.execute(for_ottla(statement).encode()).rowcount == expected, statement


class Table:
    """The first `key_width` columns are the primary key. Without one, the table is append-only."""

    def __init__(self, random: Expressions, name: str, key_width: int) -> None:
        kinds = ["int", *random.sample(["int", "timestamp", *random.choices(KINDS, k=2)], 4)]
        self.random, self.name, self.relation = random, name, Relation(name, kinds)
        self.columns = [Column(f"c{index}", kind) for index, kind in enumerate(kinds)]
        self.key, self.others = self.columns[:key_width], self.columns[key_width:]

    def create(self) -> str:
        parts = [f"{it.sql} {self.random.choice(TYPES.get(it.kind, (it.kind,)))}" for it in self.columns]
        parts += [f"PRIMARY KEY ({listed(self.key)})"] if self.key else []
        options = f"partitions = {self.random.randint(2, 3)}, format = '{self.random.choice(('json', 'avro'))}'"
        return f"CREATE TABLE {self.name} ({', '.join(parts)}) {either(f'WITH ({options})', '')}"

    def insert(self, count: int) -> str:
        literal = self.random.literal
        rows = [[literal(it.kind, 0 if it in self.key else 0.15) for it in self.columns] for _ in range(count)]
        conflict = ""
        if self.key:
            rows = list({tuple(row[: len(self.key)]): row for row in rows}.values())
            replaced = ", ".join(f"{column.sql} = excluded.{column.sql}" for column in self.others)
            conflict = f" ON CONFLICT ({listed(self.key)}) DO UPDATE SET {replaced}"
        else:
            rows += rows[: self.random.randint(0, 1)]
        return f"INSERT INTO {self.name} VALUES ({'), ('.join(map(', '.join, rows))}){conflict}"

    def changes(self) -> list[str]:
        random, column = self.random, self.random.choice(self.others)
        if not self.key:
            return [self.insert(2)]
        by_key = " AND ".join(f"{it.sql} = {random.literal(it.kind, 0)}" for it in self.key)
        updated, deleted = random.sample((by_key, random.predicate(self.columns)), 2)
        return random.sample((
            self.insert(6),
            f"UPDATE {self.name} SET {column.sql} = {random.value(column.kind, self.columns)} WHERE {updated}",
            f"DELETE FROM {self.name} WHERE {deleted}",
        ), 3)


class Schema:
    """Captured tables exist only in PostgreSQL, and each has a key."""

    def __init__(self, seed: int, sql: Connection, oracle: Connection, *, is_captured: bool = False) -> None:
        self.random, self.prefix = Expressions(seed), f"s{seed}_"
        key_widths = (1, self.random.choice((1, 2, 2)), 2 if is_captured else self.random.choice((0, 0, 2)))
        self.tables = [Table(self.random, f"{self.prefix}t{index}", width) for index, width in enumerate(key_widths)]
        self.rates = f"{self.prefix}rates"
        self.queries = Queries(self.random, [it.relation for it in self.tables], Relation(self.rates, ("int", "int")))
        for table in self.tables:
            for statement in (table.create(), table.insert(9)):
                execute(None if is_captured else sql, oracle, statement)
        versions = f"{self.rates}_versions (n serial, c0 int, c1 int, since timestamp, is_deleted boolean)"
        current = f"{self.rates} (c0 int PRIMARY KEY, c1 int) WITH (partitions = 2)"
        execute(sql, oracle, f"CREATE TABLE {either(current, versions)}")
        self.time = FIRST_VERSION

    def change(self, sql: Connection, oracle: Connection) -> None:
        for table in self.tables:
            for statement in table.changes():
                execute(sql, oracle, statement)

    def add_versions(self, producer: Producer, oracle: Connection) -> None:
        """The right side of temporal joins is written with Kafka's protocol, which sets the time of a version."""
        for _ in range(6):
            self.time += datetime.timedelta(minutes=self.random.choice((0, 1, 2)))
            key, value, is_deleted = self.random.randrange(4), self.random.randrange(5), self.random.chance(0.2)
            record = None if is_deleted else json.dumps({"c0": key, "c1": value})
            producer.produce(self.rates, record, str(key), key % 2, timestamp=int(self.time.timestamp() * 1000))
            insert = f"INSERT INTO {self.rates}_versions VALUES (DEFAULT, %s, %s, %s, %s)"
            oracle.execute(insert.encode(), (key, value, self.time, is_deleted))


def generate(schema: Schema, oracle: Connection) -> tuple[list[str], str]:
    """Returns the kinds and the text of a query. Few of them start without rows."""
    while True:
        kinds, schema.queries.scans = schema.queries.kinds(), 0
        query = schema.queries.query(kinds, schema.random.choice((1, 1, 2, 2, 3)))
        # PostgreSQL rejects a full join whose equality it has folded away.
        with contextlib.suppress(psycopg.errors.FeatureNotSupported):
            least = 0 if schema.random.chance(0.2) else 1
            if schema.queries.scans <= SCANS_MAX and least <= rows(oracle, for_postgres(query)).total() <= ROWS_MAX:
                return kinds, query
