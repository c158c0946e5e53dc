"""Generates cases for PostgreSQL."""

from collections.abc import Callable, Sequence

from case import NAMESPACE, Phase, Step, tagged
from generator import Column, Generator, Table, Type, quoted

#: 9,600 characters that do not compress, and so are stored out of line.
TOASTED = "(SELECT string_agg(md5(n::text), '') FROM generate_series(1, 300) n)"
TEXTS = quoted("", "plain", "Köln", "北京", "😀", "it's", 'a "b" \\ c', " padded ", "line\nbreak\t", "NULL", "{a,b}")
TEXT = Type("varchar(40)", defaults=quoted("open", "", "Köln"), wider="text")
FLOATS = ["0", "1.5", "-0.1", "1e-30", "3.4e38", *quoted("NaN", "Infinity", "-Infinity")]
TIMESTAMPS = quoted("1970-01-01 00:00:00", "2026-03-29 02:30:00.123456", "1969-12-31 23:59:59.999", "infinity",
                    "1900-01-01 12:00:00", "9999-12-31 23:59:59", "-infinity", "2038-01-19 03:14:08.5")
TYPES = [
    Type("smallint", ["0", "-32768", "32767"], ["7", "-1"], "integer"),
    Type("integer", ["0", "-2147483648", "2147483647"], ["7", "-1"], "bigint"),
    Type("bigint", ["0", "-9223372036854775808", "9223372036854775807"], ["7"], "numeric(25,2)"),
    Type("oid", ["0", "4294967295"]),
    Type("boolean", ["true", "false"], ["true", "false"]),
    Type("real", FLOATS, ["1.5"]),
    Type("double precision", [*FLOATS, "1.7976931348623157e308", "5e-324", "0.30000000000000004"], ["1.5"]),
    Type("numeric(9,2)", ["0", "-0.01", "9999999.99", "-9999999.99", "1.28"], ["1.5", "0"], "numeric(14,4)"),
    Type("numeric(30,10)", ["0", "-0.0000000001", "99999999999999999999.9999999999"], ["1.5"]),
    Type("numeric(20)", ["0", "-128", "18446744073709551616"], ["5"]),
    Type("numeric", ["0", "12.345", "-0.000000000000000000001", "1e25", "1.500"], ["1.5"]),
    Type("money", ["0", "12.34", "-1234567.89"]),
    Type("text", [*TEXTS, TOASTED, TOASTED], quoted("open")),
    Type("varchar", [*TEXTS, TOASTED], quoted("open"), "text"),
    Type("char(12)", (), quoted("open")),
    Type('text COLLATE "C"'),
    Type("bytea", [*quoted("", "\\x00", "\\xfffe3e3f80", "\\x5c27"), f"convert_to({TOASTED}, 'UTF8')"]),
    Type("bit(1)", ["B'0'", "B'1'"], ["B'1'"]),
    Type("bit(4)", ["B'1010'", "B'0000'", "B'0001'"], ["B'0110'"]),
    Type("bit(17)", ["B'10000000000000001'", "B'00000000100000000'"]),
    Type("varbit(12)", ["B'1'", "B'101010101010'", "B'1000'"]),
    Type("date", quoted("1970-01-01", "1950-03-04", "2024-02-29", "9999-12-31", "1600-01-01"), quoted("2020-01-02")),
    Type("time", quoted("00:00:00", "23:59:59.999999", "12:00:00.5"), quoted("01:02:03")),
    Type("time(3)", quoted("00:00:00", "23:59:59.999"), quoted("01:02:03"), "time(6)"),
    Type("timetz", quoted("00:00:00+00", "23:59:59.999999+00", "01:30:00+05:30")),
    Type("timestamp", TIMESTAMPS, quoted("2020-01-02 03:04:05")),
    Type("timestamp(3)", TIMESTAMPS, quoted("2020-01-02 03:04:05"), "timestamp(6)"),
    Type("timestamp(0)", TIMESTAMPS),
    Type("timestamptz", [*TIMESTAMPS, "'2025-10-26 02:30:00+02'"], quoted("2020-01-02 03:04:05+00")),
    Type("interval", quoted("0", "2 hours", "-00:00:01.25", "23:59:59.000001", "1 year 2 mons 3 days")),
    Type("uuid", quoted("00000000-0000-0000-0000-000000000000", "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11")),
    Type("json", quoted("{}", '{"b": 1,  "a": [1.50, null]}', "null", '"Köln"'), quoted("{}")),
    Type("jsonb", [*quoted("[]", '{"b": 1e3, "a": "😀"}', "null"), f"to_jsonb({TOASTED})"], quoted("{}")),
    Type("xml", quoted("<a/>", "<a b='ö'>x &amp; y</a>")),
    Type("inet", quoted("10.1.2.3", "::1", "192.168.0.1/24")),
    Type("cidr", quoted("10.0.0.0/8", "2001:db8::/32")),
    Type("macaddr", quoted("08:00:2b:01:02:03")),
    Type("macaddr8", quoted("08:00:2b:01:02:03:04:05")),
    Type("point", quoted("(0,0)", "(-1.5,1e10)")),
    Type("int4range", quoted("empty", "[1,5]", "(,3)")),
    Type("numrange", quoted("[1.5,2.50)", "(,)")),
    Type("daterange", quoted("[2020-01-01,2020-02-01]", "empty")),
    Type("tsrange", quoted("[2020-01-01 10:00,2020-02-01 11:00:00.5)")),
    Type("integer[]", quoted("{}", "{1,NULL,-2147483648}")),
    Type("bigint[]", quoted("{}", "{9223372036854775807}")),
    Type("boolean[]", quoted("{t,f,NULL}")),
    Type("double precision[]", quoted("{1.5,-0.1}")),
    Type("numeric(9,2)[]", quoted("{1.5,NULL,-0.01}")),
    Type("text[]", quoted("{}", '{"a,b","",NULL,"NULL","q\\"x",Köln}')),
    Type("date[]", quoted("{2020-01-02,1950-03-04}")),
    Type("timestamptz[]", quoted('{"2020-01-02 03:04:05.5+02"}')),
    Type("uuid[]", quoted("{a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11}")),
    # The server has these before the first case.
    Type("public.mood", quoted("sad", "so so", "glücklich"), quoted("sad")),
    Type("public.mood[]", quoted('{sad,"so so"}')),
    Type("public.price", ["0", "12.34", "-0.01"]),
    Type("public.hstore", quoted("", 'a=>1, "b c"=>NULL', 'ö=>"x\\"y"')),
    Type("public.citext"),
    Type("public.ltree", quoted("a.b.c", "top")),
]


class PostgresGenerator(Generator):
    QUOTE = '"'
    SETTINGS = {
        "time.precision.mode": ["connect", "adaptive_time_microseconds", "isostring", "microseconds", "nanoseconds"],
        "interval.handling.mode": ["string"],
        "hstore.handling.mode": ["map"],
        "unavailable.value.placeholder": ["__debezium_unavailable_value_2"],
        "skip.messages.without.change": ["true"],
        "datatype.propagate.source.type": [r"ns\d+\..*"],
        "money.fraction.digits": ["4"],
    }
    KEY_TYPES = [Type("integer", ["1", "2"]), Type("varchar(9)", quoted("a", "Köln", "")),
                 Type("date", quoted("2020-01-02", "1950-03-04")), Type("numeric(5,2)", ["1.5", "-0.01"])]
    TEXT = TEXT
    # Connectors read defaults and nullability from the current catalog, so the result would depend on timing.
    MIXES_DDL_WHILE_STREAMING = False

    def types(self) -> Sequence[Type]:
        return TYPES

    def texts(self, column: Column) -> Sequence[str]:
        return TEXTS

    def ddl_actions(self) -> Sequence[Callable[[Table], None]]:
        return [self.add_column, self.add_column, self.drop_column, self.rename_column, self.swap_columns,
                self.change_type, self.change_default, self.rename_table, self.truncate, self.add_table,
                self.replica_identity, self.uncaptured_table, self.add_partition]

    def create_namespace(self) -> None:
        self.steps.append(Step(self.phase, (f"CREATE SCHEMA {NAMESPACE}",), frozenset()))

    def definition(self, column: Column, may_be_required: bool) -> str:
        return f"{self.quote(column.name)} {column.type.sql}{self.constraints(column, may_be_required)}"

    def has_generated_columns(self) -> bool:
        return True

    def create_table(self, table: Table) -> None:
        columns = "".join(tagged(it.tag, f", {self.definition(it, True)}") for it in table.columns)
        if self.chance(0.08) and self.has_generated_columns():
            column = self.register(table, Column(self.tag("c"), self.tag("generated"), Type("bigint generated")))
            columns += tagged(column.tag, f", {column.name} bigint GENERATED ALWAYS AS (id * 2) STORED")
        create = f"CREATE TABLE {self.path(table)} (id integer NOT NULL, rev integer{columns}{self.primary_key(table)})"
        statements = [create + (" PARTITION BY RANGE (id)" if table.partitions else "")]
        targets = [self.path(table)]
        if table.partitions:
            targets.append(f"{NAMESPACE}.{self.tag('part')}")
            statements.append(f"CREATE TABLE {targets[1]} PARTITION OF {targets[0]} FOR VALUES FROM (0) TO (1000)")
        # Without a key or a full identity, the server rejects updates of a published table.
        if not table.has_primary_key or self.chance(0.4):
            statements += [f"ALTER TABLE {target} REPLICA IDENTITY FULL" for target in targets]
        self.steps.append(Step(self.phase, tuple(statements), frozenset([table.tag])))

    def add_column(self, table: Table) -> None:
        column = self.new_column(table)
        table.columns.append(column)
        self.ddl(table, f"ALTER TABLE {self.path(table)} ADD {self.definition(column, False)}", columns=[column])

    def swap_columns(self, table: Table) -> None:
        if pair := self.pick(table, 2):
            first, second = (self.quote(column.name) for column in pair)
            renames = [(first, "swapping"), (second, first), ("swapping", second)]
            statements = [f"ALTER TABLE {self.path(table)} RENAME {old} TO {new}" for old, new in renames]
            pair[0].name, pair[1].name = pair[1].name, pair[0].name
            self.ddl(table, "BEGIN", *statements, "COMMIT", columns=[self.register(table, it) for it in pair])

    def change_type(self, table: Table) -> None:
        for column in [column for column in table.columns if column.type.wider][:1]:
            self.widen(table, column)
            action = f"ALTER {self.quote(column.name)} TYPE {column.type.sql}"
            self.ddl(table, f"ALTER TABLE {self.path(table)} {action}", columns=[column])

    def rename_table(self, table: Table) -> None:
        # Debezium looks the key up under the old name, and finds none for the changes that it reads after the rename.
        earlier = [step for step in self.steps if step.phase == self.phase and table.tag in step.tags]
        if any(not step.is_ddl or step.statements[0].startswith("TRUNCATE") for step in earlier):
            return
        old, table.name = self.path(table), self.table_name()
        self.ddl(table, f"ALTER TABLE {old} RENAME TO {self.quote(table.name)}")

    def truncate(self, table: Table) -> None:
        # Its event has a schema, which must not race with the DDL that may follow.
        if self.phase == Phase.CONNECTOR_STOPPED:
            super().truncate(table)

    def replica_identity(self, table: Table) -> None:
        if table.has_primary_key and not table.partitions:
            identity = self.random.choice(["FULL", "DEFAULT"])
            self.ddl(table, f"ALTER TABLE {self.path(table)} REPLICA IDENTITY {identity}")

    def uncaptured_table(self, table: Table) -> None:
        other = f"{NAMESPACE}.{self.tag('x')}"
        self.step(table, f"CREATE TABLE {other} (id int PRIMARY KEY, shape box, amount numeric)",
                  f"INSERT INTO {other} VALUES (1, '(1,1),(0,0)', 'NaN')", f"TRUNCATE {other}", f"DROP TABLE {other}")

    def add_partition(self, table: Table) -> None:
        if table.partitions:
            bounds = f"FROM ({table.partitions * 1000}) TO ({table.partitions * 1000 + 1000})"
            table.partitions += 1
            partition = f"{NAMESPACE}.{self.tag('part')}"
            self.ddl(table, f"CREATE TABLE {partition} PARTITION OF {self.path(table)} FOR VALUES {bounds}",
                     f"ALTER TABLE {partition} REPLICA IDENTITY FULL")
