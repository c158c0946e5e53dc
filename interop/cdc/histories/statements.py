"""The statements of a history, from the generators of the differential tests.

DDL makes the connector read a table again, which would hide a lost change. So the table `steady` gets only DML, and
the table `migrated` gets both. Each has `id`, `rev`, and `doc` for large values.
"""

import dataclasses
import re
from collections.abc import Callable, Iterable

from case import Phase, Profile, Step
from generator import Column, Generator, Table, Type  # type: ignore[attr-defined]  # mypy finds the one in bench/.
from generator_mysql import MySqlGenerator
from generator_postgres import PostgresGenerator

COLUMNS, ROWS = 10, 8
#: Types for which the targets have no common form.
OTHER_TYPES = {"point", "geometry", "public.hstore", "timetz"}
#: Dates beyond ClickHouse's range, times beyond PostgreSQL's, and numbers beyond decimal(38, 20).
#: The sinks reject them.
OUT_OF_RANGE = re.compile(r"'(-?infinity|9999-|1600-|-?838:|-00:)|1e25$|-0\.0{20}1$")
Migration = Callable[[Table], None]


class Statements(Generator):
    """Methods that take a table add steps, which `take` returns."""

    LARGE_TYPE: str

    def __init__(self, database: str, seed: int, *, has_odd_names: bool) -> None:
        super().__init__(database, seed)
        self.has_odd_names = has_odd_names
        # Only this phase has all kinds of DDL.
        self.phase = Phase.CONNECTOR_STOPPED
        self.unused_types: list[Type] = []
        self.create_namespace()
        self.steady, self.migrated = self.new_table(), self.new_table()

    def large(self, size: int) -> str:
        """An expression for a text that differs in each row and statement."""
        raise NotImplementedError

    def retype(self, table: Table, column: str, to: str) -> None:
        raise NotImplementedError

    def drop_key(self, table: Table) -> str:
        raise NotImplementedError

    def choose_profile(self, number: int) -> Profile:
        return Profile()

    def table_name(self) -> str:
        return str(self.tag("t"))

    def column_name(self) -> str:
        return str(super().column_name() if self.has_odd_names else self.tag("c"))

    def new_column(self, table: Table) -> Column:
        """No type comes twice before all have come."""
        if not self.unused_types:
            self.unused_types = [it for it in (*self.types(), self.TEXT) if it.sql not in OTHER_TYPES]
            self.random.shuffle(self.unused_types)
        chosen = self.unused_types.pop()
        chosen = dataclasses.replace(chosen, values=[it for it in chosen.values if not OUT_OF_RANGE.match(it)])
        return self.register(table, Column(self.tag("c"), self.column_name(), chosen))

    def new_table(self) -> Table:
        table = Table(self.tag("t"), self.table_name(), partitions=int(self.chance(0.12)))
        table.columns = [self.new_column(table) for _ in range(COLUMNS)]
        if self.chance(0.4):
            key = Column(self.tag("c"), self.column_name(), self.random.choice(self.KEY_TYPES), is_nullable=False)
            table.key = self.register(table, key)
        self.create_table(table)
        self.alter_table(table, f"ADD doc {self.LARGE_TYPE}")
        self.tables.append(table)
        return table

    def alter_table(self, table: Table, action: str) -> None:
        self.ddl(table, f"ALTER TABLE {self.path(table)} {action}")

    def add_required_column(self, table: Table) -> None:
        self.alter_table(table, f"ADD {self.tag('c')} varchar(9) NOT NULL DEFAULT 'open'")

    def number_to_text(self, table: Table) -> None:
        """No compatibility level of Avro but NONE allows this change."""
        name = self.tag("c")
        self.alter_table(table, f"ADD {name} integer")
        self.step(table, f"UPDATE {self.path(table)} SET {name} = id")
        self.retype(table, name, "varchar(12)")

    def widen_key(self, table: Table) -> None:
        if not table.partitions:
            self.retype(table, "id", "bigint")

    def migrations(self) -> list[Migration]:
        """All DDL that keeps the tables' names and the columns of their keys."""
        inherited = [it for it in dict.fromkeys(self.ddl_actions())
                     if it.__name__ not in ("add_table", "rename_table", "default_charset")]
        return [*inherited, self.add_required_column, self.number_to_text, self.widen_key]

    def churn(self, table: Table) -> None:
        """Deletes a row, and updates another and the key of a third, but not their large values."""
        path = self.path(table)
        self.step(table, self.insert(table, 3))
        deleted, updated, moved = self.random.sample(table.ids, 3)
        new = next(self.numbers)
        table.ids = [*(it for it in table.ids if it not in (deleted, moved)), new]
        for statement in (f"UPDATE {path} SET doc = {self.large(6400)} WHERE id IN ({deleted}, {updated}, {moved})",
                          f"UPDATE {path} SET rev = rev + 1 WHERE id IN ({deleted}, {updated})",
                          f"UPDATE {path} SET id = {new} WHERE id = {moved}",
                          f"DELETE FROM {path} WHERE id = {deleted}"):
            self.step(table, statement)

    def take(self) -> list[Step]:
        steps = [step for step in self.steps if step.statements]
        self.steps.clear()
        return steps

    def first_rows(self) -> list[Step]:
        return self.inserts(ROWS) + self.resize(100_000)

    def resize(self, size: int) -> list[Step]:
        table = self.steady
        self.step(table, f"UPDATE {self.path(table)} SET doc = {self.large(size)} WHERE id = {table.ids[0]}")
        return self.take()

    def inserts(self, rows: int = 1) -> list[Step]:
        for table in self.tables:
            self.step(table, self.insert(table, rows))
        return self.take()

    def delete(self, index: int) -> list[Step]:
        """Deletes a row of each table: 0 is the oldest, and -1 the newest."""
        for table in self.tables:
            self.step(table, f"DELETE FROM {self.path(table)} WHERE id = {table.ids.pop(index)}")
        return self.take()

    def changes(self, migrations: Iterable[Migration] = ()) -> list[Step]:
        """DML around the migrations. It ends with a new row in each table, so a copy that is behind is not equal."""
        for table in self.tables:
            self.churn(table)
            self.dml(table)
        for migrate in migrations:
            migrate(self.migrated)
            for table in self.tables:
                self.dml(table)
        return self.inserts()

    def mixed(self) -> list[Step]:
        """DML, two migrations, and sometimes TRUNCATE."""
        truncation = [self.truncate] if self.chance(0.3) else []
        return self.changes([*truncation, *self.random.sample(self.migrations(), 2)])

    def other_tables(self) -> list[Step]:
        self.rename_table(self.steady)
        self.new_table()
        return self.inserts(3)

    def replace_key(self, table: Table) -> None:
        """Takes the second column out of the primary key, or adds one."""
        self.alter_table(table, f"{self.drop_key(table)}, ADD PRIMARY KEY ({'id' if table.key else 'rev, id'})")


class PostgresStatements(Statements, PostgresGenerator):
    LARGE_TYPE = "text"

    def has_generated_columns(self) -> bool:
        """PostgreSQL 15 does not send them, so a copy would reject their tables."""
        return self.database != "postgres15"

    def create_table(self, table: Table) -> None:
        """Keeps the default replica identity. Only a migration changes it."""
        super().create_table(table)
        self.step(table, *(it for it in self.steps.pop().statements if "REPLICA IDENTITY" not in it))

    def large(self, size: int) -> str:
        part = f"md5(concat(id, '{self.tag('-')}-', n))"
        return f"(SELECT string_agg({part}, '') FROM generate_series(1, {size // 32}) n)"

    def retype(self, table: Table, column: str, to: str) -> None:
        self.alter_table(table, f"ALTER {column} TYPE {to}")

    def drop_key(self, table: Table) -> str:
        return f"DROP CONSTRAINT {table.name}_pkey"

    def rewrite(self, table: Table) -> None:
        """Changes every row, but neither a name nor a type."""
        self.retype(table, "rev", "integer USING rev + 100")

    def widen_key(self, table: Table) -> None:
        # The server does not retype a column that a generated one reads.
        for name, origin in self.origins.items():
            if name.startswith("generated") and table.tag in origin.tags:
                self.alter_table(table, f"DROP IF EXISTS {name}")
        super().widen_key(table)

    def migrations(self) -> list[Migration]:
        return [*super().migrations(), self.rewrite]


class MySqlStatements(Statements, MySqlGenerator):
    LARGE_TYPE = "longtext CHARACTER SET utf8mb4"

    def large(self, size: int) -> str:
        return f"repeat(sha2(concat(id, '{self.tag('-')}'), 256), {size // 64})"

    def retype(self, table: Table, column: str, to: str) -> None:
        self.alter_table(table, f"MODIFY {column} {to}")

    def drop_key(self, table: Table) -> str:
        return "DROP PRIMARY KEY"
