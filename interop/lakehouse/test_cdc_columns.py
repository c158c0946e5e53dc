"""A PostgreSQL table arrives through CDC as an equal table, with all usual column types and later columns."""

import json
import urllib.request

import psycopg
import pytest
from psycopg.rows import dict_row

from harness import nodes
from harness.databases import PostgresSource
from harness.eventually import eventually
from harness.servers import LOOPBACK, started
from harness.waiting import succeed
from lake import Lake

pytestmark = pytest.mark.requires("PostgreSQL")

JSON = "org.apache.kafka.connect.json.JsonConverter"
CONVERTERS = {
    "default": {},
    "avro": {"": "io.confluent.connect.avro.AvroConverter"},
    "json_schema": {"": "io.confluent.connect.json.JsonSchemaConverter"},
    "protobuf": {"": "io.confluent.connect.protobuf.ProtobufConverter", ".optional.for.nullables": "true"},
    "schemaless": {"": JSON, ".schemas.enable": "false"},
}
TEXT = "{}::text"
#: Two values of each type, and the expression for what the Iceberg table has. Every converter keeps these types.
PLAIN = {
    "boolean": ("true", "false", "{}"),
    "smallint": ("-32768", "32767", "{}"),
    "bigint": ("-9223372036854775808", "9223372036854775807", "{}"),
    "real": ("1.5", "-0.25", "{}"),
    "double precision": ("1", "1e308", "{}"),
    "varchar(9)": ("", "🦀", "{}"),
    "char(3)": ("a", "abc", "{}"),
    "uuid": ("00112233-4455-6677-8899-aabbccddeeff", "f" * 32, TEXT),
    "jsonb": ('{"a": [1]}', "null", TEXT),
    "xml": ("<a/>", "b", TEXT),
    "mood": ("sad", "glad", TEXT),
    "cidr": ("10.0.0.0/8", "::1/128", TEXT),
    "int4range": ("[1,3)", "empty", TEXT),
    "interval": ("1 day 0.000001 seconds", "-1 hour", "(extract(epoch FROM {}) * 1e6)::bigint"),
}
#: These need a schema.
BINARY = {
    "bytea": ("", r"\x00ff", "{}"),
    "numeric(10,2)": ("-99999999.99", "1.28", "{}"),
    "numeric(38,10)": ("9" * 28 + "." + "9" * 10, "0", "{}"),
    "numeric(60,2)": ("9" * 58, "-0.01", TEXT),
    "numeric": ("1e17", "-0.000000000001", "{}"),
    "money": ("12.30", "-1", "{}::numeric"),
}
#: Protobuf loses the names of these types, and null arrays.
NAMED = {
    "date": ("0001-01-01", "9999-12-31", "{}"),
    "time(3)": ("00:00", "23:59:59", TEXT),
    "time(6)": ("24:00", "23:59:59.999999", TEXT),
    "timestamp(3)": ("1969-12-31 23:59:59.999", "2026-01-02", "{}"),
    "timestamp": ("0001-01-01", "9999-12-31 23:59:59.999999", "{}"),
    "timestamptz": ("1900-01-01 00:00:00.000001+05:30", "2026-06-01 12:00-08", "{}"),
    "int[]": ("{}", "{1,NULL}", "{}"),
    "text[]": ('{""}', "{a,NULL}", "{}"),
    "numeric(5,1)[]": ("{1.5}", "{-0.1,NULL}", "{}"),
    "timestamptz[]": ("{2026-01-01 00:00Z}", "{NULL}", "{}"),
}
TABLE = "kafka.shop_public_t"


class Pipeline:
    def __init__(self, stack, directory, converter, types):
        self.server = started(stack, PostgresSource(directory / "postgres"))
        self.sql = stack.enter_context(psycopg.connect(
            host=LOOPBACK, port=self.server.port, user="postgres", autocommit=True, row_factory=dict_row,
            prepare_threshold=None, options="-c timezone=UTC")).execute
        connect = f"http://{LOOPBACK}:{nodes.free_port()}"
        self.lake = Lake(stack, directory, {"connect.listeners": connect})
        self.types = types
        self.selected = ["id", "region", "large", "n"]
        self.selected += [f"{it[2].format(f'c{at}')} AS c{at}" for at, it in enumerate(types.values())]
        columns = "".join(f"c{at} {kind}, " for at, kind in enumerate(types))
        self.sql(f"""CREATE TYPE mood AS ENUM ('sad', 'glad');
            CREATE TABLE t (id int, region text, large text, n int, {columns} PRIMARY KEY (region, id));
            ALTER TABLE t ALTER large SET STORAGE EXTERNAL""")
        self.insert(0)
        self.lake.create("shop.public.t")
        succeed(lambda: self.lake.call_registry("PUT", "/config", {"compatibility": "NONE"}))
        config = self.server.connector("shop", self.lake.bootstrap)
        for side in ("key", "value"):
            config |= {f"{side}.converter{name}": value for name, value in CONVERTERS[converter].items()}
        request = urllib.request.Request(f"{connect}/connectors/shop/config", json.dumps(config).encode(),
                                         {"Content-Type": "application/json"}, method="PUT")
        succeed(lambda: nodes.HTTP.open(request).close())

    def insert(self, first):
        for at in (0, 1):
            values = ", ".join(f"'{it[at]}'" for it in self.types.values())
            self.sql(f"INSERT INTO t VALUES ({first + at}, 'eu', repeat('{at}', 3000), 0, {values})")
        self.sql(f"INSERT INTO t VALUES ({first + 2}, 'us')")

    def expect_equal(self, judges):
        def cells(rows):
            return sorted((row["id"], name, it) for row in rows for name, it in row.items()
                          if name not in ("_kafka", "_timestamp") and it is not None)

        expected = cells(self.sql(f"SELECT {', '.join(self.selected)} FROM t"))

        def differences(judge):
            found = cells(judge.rows(TABLE))
            return [it for it in found + expected if found.count(it) != expected.count(it)]

        for judge in judges:
            eventually(f"the differences in {judge}", lambda judge=judge: differences(judge), [])

    def change_and_compare(self, judges):
        self.expect_equal(judges)
        self.insert(10)
        # These updates lack `large`. One old row is in a file, and the other is not committed yet.
        self.sql("UPDATE t SET n = 1 WHERE id IN (0, 10); DELETE FROM t WHERE id = 1")
        self.sql("UPDATE t SET id = 20 WHERE id = 2")
        self.expect_equal(judges)
        self.sql("ALTER TABLE t ADD later text, ALTER id TYPE bigint, ALTER n TYPE bigint")
        self.selected.append("later")
        self.sql("UPDATE t SET later = 'new', n = 5000000000 WHERE id IN (0, 12); DELETE FROM t WHERE id = 11")
        self.expect_equal(judges)


@pytest.mark.parametrize("converter", CONVERTERS)
def test_the_table_equals_its_source(stack, directory, converter):
    types = {"schemaless": PLAIN, "protobuf": PLAIN | BINARY}.get(converter, PLAIN | BINARY | NAMED)
    pipeline = Pipeline(stack, directory, converter, types)
    pipeline.change_and_compare(pipeline.lake.judges)
    pipeline.sql("BEGIN")
    pipeline.insert(30)
    pipeline.sql("TRUNCATE t")
    pipeline.insert(40)
    pipeline.sql("COMMIT")
    pipeline.expect_equal(pipeline.lake.judges)


def test_the_table_equals_its_source_in_spark(stack, directory, spark):
    pipeline = Pipeline(stack, directory, "default", PLAIN | BINARY | NAMED)
    pipeline.change_and_compare([pipeline.lake.duckdb])
    pipeline.expect_equal([spark(pipeline.lake.endpoint)])


def test_infinite_values(stack, directory):
    kinds = ("date", "timestamp(3)", "timestamp", "timestamptz")
    lake = Pipeline(stack, directory, "default", dict.fromkeys(kinds, ("-infinity", "infinity", "{}"))).lake
    lake.wait_rows(TABLE, 3)
    for number, text in enumerate(("-infinity", "infinity")):
        where = " AND ".join(f"c{at} = '{text}'" for at in range(len(kinds)))
        assert lake.duckdb.rows(TABLE, where, "id") == [{"id": number}]
