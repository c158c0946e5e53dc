"""Generates cases for MySQL and MariaDB."""

from collections.abc import Callable, Sequence

from case import NAMESPACE, Step, tagged
from generator import Column, Generator, Table, Type, quoted

LOWER_CASE = "--lower-case-table-names=1"
IGNORES_COLLATE = "Debezium keeps the old character set when an ALTER names only a collation"
IGNORES_DEFAULT = "Debezium for MariaDB keeps the old character set after ALTER TABLE DEFAULT CHARACTER SET"
ASCII = ["", "plain", "it's", 'a "b" c', " padded ", "line\nbreak"]
#: Texts that each character set can hold.
CHARSETS = {
    "utf8mb4": ["Köln", "北京", "😀"], "utf8mb3": ["Köln", "北京"], "latin1": ["Köln", "Ã©", "€"], "ascii": ["~"],
    "latin2": ["Łódź"], "cp1250": ["Łódź"], "cp1251": ["Привет"], "koi8r": ["Привет"], "greek": ["Αθήνα"],
    "gbk": ["北京"], "big5": ["臺北"], "sjis": ["東京"], "ujis": ["東京"], "euckr": ["서울"],
    "utf16": ["Köln", "😀"], "ucs2": ["Köln", "北京"], "utf32": ["Köln", "😀"],
}
TEXT = Type("varchar(20)", defaults=quoted("open", ""), wider="varchar(300)")
DATETIMES = quoted("1970-01-01 00:00:00", "2026-03-29 02:30:00.123456", "1969-12-31 23:59:59.25",
                   "9999-12-31 23:59:59", "1600-01-01 00:00:00")
TIMESTAMPS = quoted("1970-01-01 00:00:01", "2038-01-19 03:14:07", "2025-10-26 00:30:00.123456")
TIMES = quoted("00:00:00", "23:59:59", "-00:00:01.25", "838:59:59", "-838:59:59", "12:00:00.000001")
BYTES = ["''", "x'00'", "x'fffe3e3f'", "x'6100'"]


def integers(name: str, bits: int, wider: str) -> list[Type]:
    signed = ["0", "-1", str(-(2 ** (bits - 1))), str(2 ** (bits - 1) - 1)]
    unsigned = ["0", str(2 ** (bits - 1)), str(2**bits - 1)]
    return [Type(name, signed, ["7", "-1", "'3'"], wider), Type(f"{name} unsigned", unsigned, ["7"], wider)]


TYPES = [
    *integers("tinyint", 8, "int"), *integers("smallint", 16, "int"), *integers("mediumint", 24, "bigint"),
    *integers("int", 32, "bigint"), *integers("bigint", 64, "decimal(22,1)"),
    Type("int(5) zerofill", ["0", "42", "4294967295"]),
    Type("int8", ["0", "-9223372036854775808"]),
    Type("boolean", ["true", "false"], ["true", "0"]),
    Type("float", ["0", "1.5", "-0.1", "1e-30"], ["1.5"]),
    Type("double", ["0", "-0.1", "1.7976931348623157e308", "0.30000000000000004"], ["1.5"]),
    Type("real", ["0", "1.5"]),
    Type("double precision", ["0", "-0.1"]),
    Type("decimal(9,2)", ["0", "-0.01", "9999999.99", "-9999999.99", "1.28"], ["1.5", "0"], "decimal(14,4)"),
    Type("decimal(30,10)", ["0", "-0.0000000001", "99999999999999999999.9999999999"]),
    Type("decimal(65,30)", ["0", "-" + "9" * 35 + "." + "9" * 30]),
    Type("numeric", ["0", "-128", "9999999999"], ["5"]),
    Type("bit(1)", ["b'0'", "b'1'"], ["b'1'"]),
    Type("bit(4)", ["b'1010'", "b'0'"], ["b'110'"]),
    Type("bit(17)", ["b'10000000000000001'", "b'100000000'"]),
    Type("bit(64)", ["18446744073709551615", "1"]),
    Type("char(12)", (), quoted("open"), "varchar(30)"),
    Type("char(100)"), Type("varchar(300)", wider="text"), Type("character varying(20)"),
    Type("tinytext", wider="text"), Type("text", wider="longtext"), Type("mediumtext"), Type("longtext"),
    Type("nvarchar(12)", quoted("Köln", "北京", "")), Type("national char(12)", quoted("Köln", "北京")),
    Type("binary(4)", BYTES), Type("varbinary(9)", BYTES, wider="blob"), Type("tinyblob", BYTES),
    Type("blob", [*BYTES, "repeat(x'ab', 9000)"], wider="longblob"), Type("longblob", BYTES),
    Type("enum('a','b c','it''s')", quoted("a", "b c", "it's"), quoted("b c")),
    Type("enum('x','y')", quoted("x", "y"), quoted("y"), "enum('w','y','x')"),
    Type("set('a','b','c','d','e','f','g','h','i')", quoted("", "a", "i,a", "b,c,h"), quoted("a,b")),
    Type("date", quoted("1970-01-01", "1950-03-04", "2024-02-29", "9999-12-31"), quoted("2020-01-02")),
    Type("time", TIMES, quoted("01:02:03"), "time(6)"), Type("time(2)", TIMES), Type("time(4)", TIMES),
    Type("time(6)", TIMES),
    Type("datetime", DATETIMES, quoted("2020-01-02 03:04:05"), "datetime(6)"),
    Type("datetime(3)", DATETIMES), Type("datetime(6)", DATETIMES, quoted("2020-01-02 03:04:05.5")),
    Type("timestamp", TIMESTAMPS, quoted("2020-01-02 03:04:05")), Type("timestamp(6)", TIMESTAMPS),
    Type("year", ["1901", "2155", "2026"], ["2020"]),
    Type("json", [*quoted("{}", '{"b": 1, "a": [1.5, null, "x"]}', "null", "18446744073709551615"),
                  "JSON_OBJECT('v', 9.95)", "JSON_ARRAY(DATE '2020-01-02', true)"]),
    Type("point", ["ST_GeomFromText('POINT(1 -2.5)')"]),
    Type("geometry", ["ST_GeomFromText('LINESTRING(0 0, 1 1)')", "ST_GeomFromText('POINT(1 2)', 3857)"]),
]
MARIADB_TYPES = [
    Type("inet4", quoted("10.1.2.3", "1.0.0.0"), unsupported="Debezium has no mapping for inet4"),
    Type("inet6", quoted("::1", "2001:db8::"), unsupported="Debezium has no mapping for inet6"),
    Type("uuid", quoted("123e4567-e89b-12d3-a456-426655440000"), unsupported="Debezium stops at a uuid column"),
]


class MySqlGenerator(Generator):
    QUOTE = "`"
    SETTINGS = {"bigint.unsigned.handling.mode": ["long"]}
    KEY_TYPES = [Type("int", ["1", "2"]), Type("varchar(9)", quoted("a", "b", "")),
                 Type("date", quoted("2020-01-02", "1950-03-04")), Type("decimal(5,2)", ["1.5", "-0.01"])]
    TEXT = TEXT
    MIXES_DDL_WHILE_STREAMING = True
    #: The default character set of the case's database.
    charset = ""

    def server_options(self, number: int) -> tuple[str, ...]:
        compression = ["--binlog-transaction-compression=ON"] if self.database == "mysql" else []
        return {2: (LOWER_CASE,), 4: ("--binlog-row-metadata=FULL", *compression)}.get(number % 5, ())

    def types(self) -> Sequence[Type]:
        times = [it for it in TYPES if it.values is TIMES]
        # In this mode Debezium rejects a time outside of one day.
        excluded = times if ("time.precision.mode", "connect") in self.profile.settings else []
        return [it for it in TYPES if it not in excluded] + (MARIADB_TYPES if self.database == "mariadb" else [])

    def texts(self, column: Column) -> Sequence[str]:
        return quoted(*(CHARSETS[column.charset] if self.chance(0.7) else ASCII))

    def ddl_actions(self) -> Sequence[Callable[[Table], None]]:
        return [self.add_column, self.add_column, self.drop_column, self.rename_column, self.swap_columns,
                self.modify_column, self.modify_column, self.change_column, self.change_default, self.convert_charset,
                self.default_charset, self.rename_table, self.truncate, self.add_table, self.uncaptured_table,
                self.online_schema_change, self.add_partition, self.table_options, self.rotate_binlog]

    def choose_charset(self) -> str:
        return self.random.choice(["utf8mb4", "latin1"] if self.chance(0.65) else list(CHARSETS))

    def charset_clause(self, charset: str) -> str:
        forms = [f"CHARACTER SET {charset}", f"CHARSET {charset}", f"COLLATE {charset}_bin",
                 f"CHARACTER SET {charset} COLLATE {charset}_bin"]
        return " " + self.random.choice(forms)

    def alter(self, table: Table) -> str:
        """The start of an ALTER TABLE, in one of its spellings."""
        name = table.name.upper() if LOWER_CASE in self.profile.server and self.chance(0.5) else table.name
        path = self.random.choice([f"{NAMESPACE}.", f"`{NAMESPACE}`.", ""]) + self.quote(name)
        return self.random.choice(["ALTER TABLE", "alter table", "ALTER /* comment */ TABLE"]) + f" {path}"

    def quote(self, name: str) -> str:
        is_plain = name == "period" or name[-1].isdigit() or name == "2nd_try"
        return name if is_plain and self.chance(0.8) else super().quote(name)

    def create_namespace(self) -> None:
        self.charset = self.choose_charset()
        create = f"CREATE DATABASE {NAMESPACE}{self.charset_clause(self.charset)}"
        self.steps.append(Step(self.phase, (create,), frozenset()))

    def definition(self, table: Table, column: Column, may_be_required: bool = False) -> str:
        """Type and attributes. Without a clause of its own, a column gets the table's current character set."""
        sql = column.type.sql
        if not column.type.values:
            # A column that has data keeps a character set that can hold it.
            previous = column.charset
            column.charset = previous or (self.choose_charset() if self.chance(0.25) else table.charset)
            if previous and table.charset == "utf8mb4":
                column.charset = table.charset
            sql += self.charset_clause(column.charset) if column.charset != table.charset else ""
        constraints = self.constraints(column, may_be_required) if column.is_nullable else " NOT NULL"
        if column in table.columns and not may_be_required:
            # Existing rows may hold NULL.
            constraints, column.is_nullable = constraints.replace(" NOT NULL", ""), True
            column.has_default = "DEFAULT" in constraints
        comment = " COMMENT 'a, (b) NOT NULL'" if self.chance(0.1) else ""
        return sql + ("" if "NOT NULL" in constraints else " NULL") + constraints + comment

    def position(self, table: Table, column: Column) -> str:
        others = [self.quote(other.name) for other in table.columns if other is not column]
        after = f" AFTER {self.random.choice([*others, 'id'])}"
        return self.optional(0.6, self.random.choice([" FIRST", " AFTER id", after, after]))

    def create_table(self, table: Table) -> None:
        table.charset = self.choose_charset() if self.chance(0.5) else self.charset
        options = self.charset_clause(table.charset) if table.charset != self.charset else ""
        columns = "".join(tagged(it.tag, f", {self.quote(it.name)} {self.definition(table, it, True)}")
                          for it in table.columns)
        if self.chance(0.1):
            column = self.register(table, Column(self.tag("c"), self.tag("generated"), Type("bigint generated")))
            storage = self.random.choice(["STORED", "VIRTUAL"])
            columns += tagged(column.tag, f", {column.name} bigint GENERATED ALWAYS AS (id * 2) {storage}")
        if any(column.type.sql in ("point", "geometry") for column in table.columns):
            table.partitions = 0
        if table.partitions:
            options += tagged(self.tag("a"), " PARTITION BY RANGE (id) (PARTITION p0 VALUES LESS THAN (1000))")
        body = f"id int NOT NULL, rev int{columns}{self.primary_key(table)}{self.optional(0.2, ', KEY (rev)')}"
        self.steps.append(Step(self.phase, (f"CREATE TABLE {self.path(table)} ({body}){options}",),
                               frozenset([table.tag])))

    def add_column(self, table: Table) -> None:
        column = self.new_column(table)
        action = f"{self.random.choice(['ADD', 'ADD COLUMN'])} {self.quote(column.name)}"
        sql = f"{self.alter(table)} {action} {self.definition(table, column)}{self.position(table, column)}"
        table.columns.append(column)
        self.ddl(table, sql, columns=[column])

    def modify_column(self, table: Table) -> None:
        for column in self.pick(table):
            self.widen(table, column)
            action = f"MODIFY {self.quote(column.name)} {self.definition(table, column)}"
            self.ddl(table, f"{self.alter(table)} {action}{self.position(table, column)}", columns=[column])

    def change_column(self, table: Table) -> None:
        for column in self.pick(table):
            old, new = self.rename(table, column)
            action = f"CHANGE {old} {new} {self.definition(table, column)}"
            self.ddl(table, f"{self.alter(table)} {action}{self.position(table, column)}", columns=[column])

    def swap_columns(self, table: Table) -> None:
        if pair := self.pick(table, 2):
            first, second = (self.quote(column.name) for column in pair)
            pair[0].name, pair[1].name = pair[1].name, pair[0].name
            sql = f"{self.alter(table)} RENAME COLUMN {first} TO {second}, RENAME COLUMN {second} TO {first}"
            self.ddl(table, sql, columns=[self.register(table, column) for column in pair],
                     unsupported="Debezium stops when one ALTER TABLE swaps two column names")

    def convert_charset(self, table: Table) -> None:
        table.charset = "utf8mb4"
        for column in table.columns:
            column.charset = column.charset and table.charset
        self.ddl(table, f"{self.alter(table)} CONVERT TO CHARACTER SET utf8mb4")
        if self.chance(0.5):
            self.modify_column(table)

    def default_charset(self, table: Table) -> None:
        """Changes what later columns or tables inherit."""
        if self.chance(0.5):
            table.charset = self.choose_charset()
            sql = f"{self.alter(table)} DEFAULT{self.charset_clause(table.charset)}"
            reason = IGNORES_DEFAULT if self.database == "mariadb" else ""
            self.ddl(table, sql, unsupported=IGNORES_COLLATE if "DEFAULT COLLATE" in sql else reason)
            self.add_column(table)
        else:
            self.charset = self.choose_charset()
            clause = self.charset_clause(self.charset)
            self.ddl(table, f"ALTER DATABASE {NAMESPACE}{clause}",
                     unsupported=IGNORES_COLLATE if clause.startswith(" COLLATE") else "")
            self.add_table()

    def rename_table(self, table: Table) -> None:
        old, table.name = self.path(table), self.table_name()
        new = self.path(table)
        self.ddl(table, self.random.choice([f"RENAME TABLE {old} TO {new}", f"ALTER TABLE {old} RENAME TO {new}"]))

    def uncaptured_table(self, table: Table) -> None:
        database = self.random.choice([NAMESPACE, "uncaptured"])
        first, second = (f"{database}.{self.tag('x')}_{NAMESPACE}" for _ in range(2))
        self.step(table, f"CREATE TABLE {first} (id int PRIMARY KEY, a varchar(9) CHARSET gbk)",
                  f"CREATE TABLE {second} LIKE {self.random.choice([first, 'uncaptured.template'])}",
                  f"ALTER TABLE {second} ADD b int FIRST", f"INSERT INTO {second} VALUES (1, 2, '北京')",
                  f"DROP TABLE {first}, {second}")

    def online_schema_change(self, table: Table) -> None:
        """As gh-ost does it: an altered copy, which is not captured, replaces the table."""
        copy, old, path = f"{NAMESPACE}.{self.tag('_gho')}", f"{NAMESPACE}.{self.tag('_del')}", self.path(table)
        columns = [column for column in [*table.columns, table.key] if column]
        names = "id, rev" + "".join(tagged(column.tag, f", {self.quote(column.name)}") for column in columns)
        self.ddl(table, f"CREATE TABLE {copy} LIKE {path}", f"ALTER TABLE {copy} ADD {self.tag('c')} int AFTER id",
                 f"INSERT INTO {copy} ({names}) SELECT {names} FROM {path}",
                 f"RENAME TABLE {path} TO {old}, {copy} TO {path}", f"DROP TABLE {old}")

    def add_partition(self, table: Table) -> None:
        if table.partitions:
            table.partitions += 1
            partition = f"PARTITION p{table.partitions} VALUES LESS THAN ({table.partitions * 1000})"
            self.ddl(table, f"{self.alter(table)} ADD PARTITION ({partition})")

    def table_options(self, table: Table) -> None:
        """DDL that changes no column."""
        actions = [f"ADD INDEX {self.tag('i')} (rev, id)", "COMMENT 'DROP COLUMN id'", "ENGINE=InnoDB",
                   f"ADD CONSTRAINT {self.tag('k')} CHECK (id >= 0)"]
        self.ddl(table, f"{self.alter(table)} {self.random.choice(actions)}")
        self.add_partition(table)

    def rotate_binlog(self, table: Table) -> None:
        self.step(table, "FLUSH BINARY LOGS")
        self.add_partition(table)
