"""The part of case generation that all databases share: settings, the order of phases, and DML.

The generator tracks tables only well enough that the server accepts nearly all statements. A rejected statement
changes nothing for either product, and the runner reports how many there were.
"""

import abc
import itertools
import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from case import NAMESPACE, REWRITE, Case, Origin, Phase, Profile, Step, tagged

#: Consecutive seeds share a profile, and so a connector.
SEEDS_PER_PROFILE = 25
ODD_COLUMNS = ["period", "2nd_try", "order", "Mixed Case", "größe", "a-b", "key", "x$", "system", "comment", "first",
               "after", "column", "index", "partition", "Total", "名前", "check", "default", "1e5x"]
#: Tables are captured if their name starts with t.
ODD_TABLES = ["t order", "T_Mixed", "t-dash", "tä", "t$", "table"]
#: Settings that select these text columns by name.
SELECTED_COLUMNS = {"masked": "column.mask.with.5.chars", "cut": "column.truncate.to.3.chars",
                    "hashed": "column.mask.hash.SHA-256.with.salt.pepper", "hidden": "column.exclude.list"}
COMMON_SETTINGS = {
    "decimal.handling.mode": ["string", "double"],
    "time.precision.mode": ["connect"],
    "binary.handling.mode": ["base64", "hex", "base64-url-safe"],
    "tombstones.on.delete": ["false"],
    "message.key.columns": [r"ns\d+\.t.*:id,rev", r"ns\d+\.t.*:id|rev"],
    "field.name.adjustment.mode": ["avro"],
    "schema.name.adjustment.mode": ["avro"],
    "snapshot.mode": ["no_data"],
    **{setting: [rf"ns\d+\..*\.{column}\d*"] for column, setting in SELECTED_COLUMNS.items()},
}


@dataclass(frozen=True)
class Type:
    sql: str
    #: SQL expressions. A text type has none: its values depend on the character set.
    values: Sequence[str] = ()
    #: Literals that are valid after DEFAULT.
    defaults: Sequence[str] = ()
    #: A type that holds all values of this one.
    wider: str = ""
    #: Why Debezium cannot be the reference for this type.
    unsupported: str = ""


@dataclass
class Column:
    tag: str
    name: str
    type: Type
    charset: str = ""
    is_nullable: bool = True
    has_default: bool = False
    is_generated: bool = False


@dataclass
class Table:
    """Every table also has `id`, which is unique, and `rev`."""

    tag: str
    name: str
    columns: list[Column] = field(default_factory=list)
    #: A second column of the primary key.
    key: Column | None = None
    has_primary_key: bool = True
    partitions: int = 0
    charset: str = ""
    ids: list[int] = field(default_factory=list)


class Generator(abc.ABC):
    """Makes the case of one seed."""

    QUOTE: str
    SETTINGS: dict[str, list[str]]
    KEY_TYPES: Sequence[Type]
    TEXT: Type
    #: Whether DDL may follow DML in a phase in which the connector runs.
    MIXES_DDL_WHILE_STREAMING: bool

    def __init__(self, database: str, seed: int) -> None:
        self.database, self.seed = database, seed
        self.random = random.Random(seed)
        self.numbers = itertools.count(1)
        self.phase = Phase.BEFORE_SNAPSHOT
        self.steps: list[Step] = []
        self.tables: list[Table] = []
        self.origins: dict[str, Origin] = {}
        self.table_names: set[str] = set()
        self.profile = self.choose_profile(seed // SEEDS_PER_PROFILE)

    @abc.abstractmethod
    def create_namespace(self) -> None: ...

    @abc.abstractmethod
    def create_table(self, table: Table) -> None: ...

    @abc.abstractmethod
    def types(self) -> Sequence[Type]: ...

    @abc.abstractmethod
    def texts(self, column: Column) -> Sequence[str]: ...

    @abc.abstractmethod
    def ddl_actions(self) -> Sequence[Callable[[Table], None]]: ...

    def server_options(self, number: int) -> tuple[str, ...]:
        return ()

    def choose_profile(self, number: int) -> Profile:
        """Even profiles have default settings, so that one run serves all oracles."""
        rng = random.Random(f"profile {number}")
        choices = (COMMON_SETTINGS | self.SETTINGS).items() if number % 2 else ()
        settings = [(name, rng.choice(values)) for name, values in choices
                    if rng.random() < (0.7 if name.startswith("column.") else 0.15 if "snapshot" in name else 0.4)]
        return Profile(tuple(settings), self.server_options(number))

    def generate(self) -> Case:
        self.create_namespace()
        for _ in range(self.random.choice([1, 1, 2])):
            self.add_table()
        actions = self.random.sample(self.ddl_actions(), 4) if self.chance(0.7) else []
        for self.phase in (Phase.STREAMING, Phase.STREAMING_AGAIN, Phase.CONNECTOR_STOPPED, Phase.AFTER_RESTART):
            is_mixed = self.MIXES_DDL_WHILE_STREAMING or self.phase == Phase.CONNECTOR_STOPPED
            if is_mixed and self.chance(0.4):
                self.dml(self.random.choice(self.tables))
            table = self.random.choice(self.tables)
            for _ in range(self.random.choice([0, 1, 1, 2]) if actions else 0):
                self.random.choice(actions)(table)
            self.step(table, self.insert(table))
            if self.chance(0.6):
                self.dml(table)
        self.phase = Phase.FINAL
        for table in self.tables:
            update = f"UPDATE {self.path(table)} SET rev = 1"
            self.steps.append(Step(self.phase, (update,), frozenset([table.tag, REWRITE])))
            self.dml(table)
        return Case(self.seed, self.profile, tuple(self.steps), self.origins)

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def tag(self, letter: str) -> str:
        return f"{letter}{next(self.numbers)}"

    def optional(self, probability: float, sql: str) -> str:
        """Sometimes a clause, which the shrinker may remove."""
        return tagged(self.tag("a"), sql) if self.chance(probability) else ""

    def quote(self, name: str) -> str:
        return f"{self.QUOTE}{name}{self.QUOTE}"

    def path(self, table: Table) -> str:
        return f"{NAMESPACE}.{self.quote(table.name)}"

    def step(self, table: Table, *statements: str) -> None:
        self.steps.append(Step(self.phase, statements, frozenset([table.tag, self.tag("s")])))

    def ddl(self, table: Table, *statements: str, columns: Sequence[Column] = (), unsupported: str = "") -> None:
        """Adds DDL that depends on the table and the columns."""
        tags = frozenset([table.tag, self.tag("s"), *(column.tag for column in columns)])
        self.steps.append(Step(self.phase, statements, tags, self.phase != Phase.BEFORE_SNAPSHOT, unsupported))

    def table_name(self) -> str:
        name = self.random.choice(ODD_TABLES)
        name = name if self.chance(0.25) and name not in self.table_names else self.tag("t")
        self.table_names.add(name)
        return name

    def column_name(self) -> str:
        name = self.random.choice(ODD_COLUMNS)
        return name if self.chance(0.2) and name not in self.origins else self.tag("c")

    def register(self, table: Table, column: Column) -> Column:
        """Records the column under its current name and type, for reports."""
        tags = {table.tag, column.tag} | (self.origins[column.name].tags if column.name in self.origins else set())
        self.origins[column.name] = Origin(frozenset(tags), column.type.sql)
        if column.type.unsupported:
            self.steps.append(Step(self.phase, (), frozenset([table.tag, column.tag]), False, column.type.unsupported))
        return column

    def new_column(self, table: Table) -> Column:
        tag = self.tag("c")
        if self.chance(0.12):
            name = self.tag(self.random.choice(list(SELECTED_COLUMNS)))
            return self.register(table, Column(tag, name, self.TEXT))
        chosen = self.TEXT if self.chance(0.15) else self.random.choice(self.types())
        return self.register(table, Column(tag, self.column_name(), chosen))

    def add_table(self, _: Table | None = None) -> None:
        table = Table(self.tag("t"), self.table_name(), has_primary_key=self.chance(0.9))
        table.columns = [self.new_column(table) for _ in range(self.random.randint(2, 6))]
        if table.has_primary_key and self.chance(0.3):
            name = self.tag("hidden") if self.chance(0.4) else self.column_name()
            key = Column(self.tag("c"), name, self.random.choice(self.KEY_TYPES), is_nullable=False)
            table.key = self.register(table, key)
        table.partitions = int(self.chance(0.12))
        self.create_table(table)
        self.tables.append(table)
        # Debezium's snapshot fails on a row whose key column is excluded.
        excludes = "column.exclude.list" in dict(self.profile.settings)
        is_key_excluded = excludes and table.key and table.key.name.startswith("hidden")
        if self.phase == Phase.BEFORE_SNAPSHOT and not is_key_excluded:
            for _row in range(self.random.randint(1, 3)):
                self.step(table, self.insert(table))

    def constraints(self, column: Column, may_be_required: bool) -> str:
        """Chooses NOT NULL and DEFAULT for a column."""
        column.has_default = bool(column.type.defaults) and self.chance(0.25)
        column.is_nullable = not ((may_be_required or column.has_default) and self.chance(0.2))
        default = f" DEFAULT {self.random.choice(column.type.defaults)}" if column.has_default else ""
        return ("" if column.is_nullable else " NOT NULL") + default

    def primary_key(self, table: Table) -> str:
        if not table.has_primary_key:
            return ""
        if not table.key:
            return ", PRIMARY KEY (id)"
        name = self.quote(table.key.name)
        columns = self.random.choice([tagged(table.key.tag, f"{name}, ") + "id",
                                      "id" + tagged(table.key.tag, f", {name}")])
        return tagged(table.key.tag, f", {name} {table.key.type.sql} NOT NULL") + f", PRIMARY KEY ({columns})"

    def pick(self, table: Table, count: int = 1) -> list[Column]:
        """Columns that DDL may change; none if there are too few. Debezium publishes a renamed hidden column."""
        hidden = tuple(name for name, setting in SELECTED_COLUMNS.items() if setting in dict(self.profile.settings))
        columns = [it for it in table.columns if not it.is_generated and not it.name.startswith(hidden)]
        return self.random.sample(columns, count) if len(columns) >= count else []

    def rename(self, table: Table, column: Column) -> tuple[str, str]:
        """Returns the quoted old and new name."""
        old, column.name = column.name, self.column_name()
        self.register(table, column)
        return self.quote(old), self.quote(column.name)

    def widen(self, table: Table, column: Column) -> None:
        if column.type.wider:
            column.type = Type(column.type.wider, column.type.values, column.type.defaults)
            self.register(table, column)

    def drop_column(self, table: Table) -> None:
        for column in self.pick(table):
            table.columns.remove(column)
            self.ddl(table, f"ALTER TABLE {self.path(table)} DROP COLUMN {self.quote(column.name)}", columns=[column])

    def rename_column(self, table: Table) -> None:
        for column in self.pick(table):
            old, new = self.rename(table, column)
            self.ddl(table, f"ALTER TABLE {self.path(table)} RENAME COLUMN {old} TO {new}", columns=[column])

    def change_default(self, table: Table) -> None:
        for column in self.pick(table):
            if column.type.defaults:
                action = f"{self.quote(column.name)} SET DEFAULT {self.random.choice(column.type.defaults)}"
                self.ddl(table, f"ALTER TABLE {self.path(table)} ALTER COLUMN {action}", columns=[column])

    def truncate(self, table: Table) -> None:
        table.ids.clear()
        self.ddl(table, f"TRUNCATE TABLE {self.path(table)}")

    def value(self, column: Column) -> str:
        if column.is_nullable and self.chance(0.12):
            return "NULL"
        if column.has_default and self.chance(0.2):
            return "DEFAULT"
        return self.random.choice(column.type.values or self.texts(column))

    def insert(self, table: Table, rows: int = 1) -> str:
        columns = [column for column in [*table.columns, table.key] if column and not column.is_generated]
        names = "".join(tagged(column.tag, f", {self.quote(column.name)}") for column in columns)
        tuples = []
        for _ in range(rows):
            table.ids.append(next(self.numbers))
            values = "".join(tagged(column.tag, f", {self.value(column)}") for column in columns)
            tuples.append(f"({table.ids[-1]}, {int(self.phase == Phase.FINAL)}{values})")
        return f"INSERT INTO {self.path(table)} (id, rev{names}) VALUES {', '.join(tuples)}"

    def change(self, table: Table) -> str:
        """One INSERT, UPDATE or DELETE."""
        kind = self.random.choice(["insert", "update", "update", "update many", "update key", "delete"])
        if kind == "insert" or not table.ids:
            return self.insert(table, self.random.randint(1, 3))
        row = self.random.choice(table.ids)
        if kind == "delete":
            table.ids.remove(row)
            return f"DELETE FROM {self.path(table)} WHERE id = {row}"
        if kind == "update key":
            table.ids[table.ids.index(row)] = new = next(self.numbers)
            return f"UPDATE {self.path(table)} SET id = {new} WHERE id = {row}"
        columns = self.pick(table, self.random.randint(1, 2)) + ([table.key] if table.key and self.chance(0.2) else [])
        values = "".join(tagged(it.tag, f", {self.quote(it.name)} = {self.value(it)}") for it in columns)
        return f"UPDATE {self.path(table)} SET id = id{values} WHERE id {'=' if kind == 'update' else '>='} {row}"

    def rolled_back(self, table: Table) -> str:
        ids = list(table.ids)
        statement = self.change(table)
        table.ids = ids
        return statement

    def dml(self, table: Table) -> None:
        kind = self.random.choice(["single", "single", "single", "transaction", "rollback", "savepoint"])
        if kind == "single":
            self.step(table, self.change(table))
        elif kind == "transaction":
            self.step(table, "BEGIN", *(self.change(table) for _ in range(self.random.randint(2, 3))), "COMMIT")
        elif kind == "rollback":
            self.step(table, "BEGIN", self.rolled_back(table), "ROLLBACK")
        else:
            self.step(table, "BEGIN", self.change(table), "SAVEPOINT s", self.rolled_back(table),
                      "ROLLBACK TO SAVEPOINT s", "COMMIT")


def quoted(*texts: str) -> list[str]:
    return ["'" + text.replace("'", "''") + "'" for text in texts]
