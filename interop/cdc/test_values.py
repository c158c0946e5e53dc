"""With default settings a value arrives as it is, or its source stops before it and names the way out."""

import itertools
import json
import re
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from binlog_rig import Rig, Run
from postgres_rig import Case, Server

from harness.databases import REQUIREMENTS
from harness.eventually import eventually
from harness.local_cluster import error_of, ottla
from harness.nodes import free_port
from harness.plugin import kept_after_failure
from harness.servers import output, started
from harness.waiting import until
from harness.worker import ConnectApi, start_built_in

pytestmark = pytest.mark.requires("PostgreSQL", "kcat")

SERIAL = itertools.count()
WARN = {"event.converting.failure.handling.mode": "warn"}
CONVERTERS = {
    "json": "org.apache.kafka.connect.json.JsonConverter",
    "avro": "io.confluent.connect.avro.AvroConverter",
    "protobuf": "io.confluent.connect.protobuf.ProtobufConverter",
    "json_schema": "io.confluent.connect.json.JsonSchemaConverter",
}
Shared = tuple[Server, ConnectApi, ConnectApi]


@pytest.fixture(scope="module")
def shared(request: pytest.FixtureRequest) -> Iterator[Shared]:
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        url = f"http://127.0.0.1:{free_port()}"
        api = start_built_in(stack, directory, {
            "connect.offset.flush.interval.ms": 300, "schema.registry.listeners": url})
        yield started(stack, Server(directory, None)), api, ConnectApi(url, api.bootstrap)


@pytest.fixture
def api(shared: Shared) -> ConnectApi:
    return shared[1]


@pytest.fixture
def registry(shared: Shared) -> ConnectApi:
    return shared[2]


@pytest.fixture
def it(shared: Shared) -> Iterator[Case]:
    api: Any = shared[1]
    case = Case(f"values{next(SERIAL)}", shared[0], lambda _: api)
    yield case
    case.close()


@pytest.mark.parametrize("converter", CONVERTERS)
def test_null_stays_null(it: Case, api: ConnectApi, converter: str, directory: Path) -> None:
    it.sql("CREATE TABLE n (id int PRIMARY KEY, state text DEFAULT 'open', n int)")
    it.sql("INSERT INTO n VALUES (1, NULL, NULL)")
    both = {"value.converter": CONVERTERS[converter]}
    it.connector(both).start()
    it.sql("INSERT INTO n VALUES (2, '', 0)")
    file, sink = directory / "rows", f"{it.name}_sink"
    api.create(sink, both | {
        "connector.class": "FileStreamSink", "file": str(file), "topics": f"{it.name}.public.n",
        "transforms": "flat,row", "transforms.flat.type": "org.apache.kafka.connect.transforms.Flatten$Value",
        "transforms.row.type": "org.apache.kafka.connect.transforms.ReplaceField$Value",
        "transforms.row.include": "after.id,after.state,after.n"})
    until("both rows", lambda: api.failure(sink) or (file.exists() and len(file.read_text().split()) == 2))
    assert not api.failure(sink)
    api.request("DELETE", f"/connectors/{sink}")
    assert file.read_text().split() == ["Struct{after.id=1}", "Struct{after.id=2,after.state=,after.n=0}"]


def test_a_type_without_a_mapping_is_optional_text(it: Case) -> None:
    it.sql("""CREATE TYPE pair AS (x int, y text); ALTER TABLE t ADD p pair NOT NULL DEFAULT (1, 'a b'), ADD s box""")
    connector = it.connector().start()
    it.sql("INSERT INTO t (id, s) VALUES (2, '(1,1),(0,0)')")
    connector.has("r1 c2")
    assert [(row["after"].get("p"), row["after"].get("s")) for row in connector.changes()] == [
        ('(1,"a b")', None), ('(1,"a b")', "(1,1),(0,0)")]
    fields = connector.records("public.t")[0]["value"]["schema"]["fields"][1]["fields"]
    assert [field["optional"] for field in fields if field["field"] == "p"] == [True]
    without = it.connector({"include.unknown.datatypes": "false"}, suffix="_without").start()
    without.has("r1 r2")
    assert "p" not in without.changes()[0]["after"]


@pytest.mark.parametrize(("kind", "value", "cause", "way_out", "published"), [
    ("numeric(5,2)", "NaN", "has NaN", {"decimal.handling.mode": "string"}, "NaN"),
    ("numeric(5,2)", "NaN", "has NaN", WARN, None),
    ("int[]", "{{1,2},{3,4}}", "several dimensions", WARN, [1, 2, 3, 4]),
    ("int[]", "[0:1]={1,2}", "its own bounds", WARN, [1, 2]),
    ("interval", "1 month", "with months", {"interval.handling.mode": "string"}, "P0Y1M0DT0H0M0S"),
    ("interval", "1 month", "with months", {"interval.handling.mode": "numeric"}, 2_629_800_000_000),
])
def test_postgres_stops_at_a_value_that_does_not_fit(
    it: Case, api: ConnectApi, kind: str, value: str, cause: str, way_out: dict[str, str], published: object
) -> None:
    it.sql(f"ALTER TABLE t ADD v {kind}")
    connector = it.connector().start()
    connector.has("r1")
    connector.store_offset()
    it.sql(f"INSERT INTO t (id, v) VALUES (2, '{value}')")
    until("the task fails, or publishes the row", lambda: connector.failure() or len(connector.changes()) > 1)
    assert cause in connector.failure() and "column v" in connector.failure() and len(connector.changes()) == 1
    connector.stop()
    connector.resume(way_out).has("r1 c2")
    assert connector.changes()[1]["after"]["v"] == published
    jobs = json.loads(ottla("job", "list", "--format", "json", "--server", api.bootstrap))
    assert any(cause in str(job.get("warnings")) for job in jobs if job["name"] == it.name) == (way_out == WARN)


def test_a_generated_column_is_left_out_only_on_request(it: Case, api: ConnectApi) -> None:
    it.sql(f"ALTER TABLE t ADD g int GENERATED ALWAYS AS (id) {'VIRTUAL' if it.server.version >= 18 else 'STORED'}")
    connector = it.connector().create()
    until("the task fails, or publishes the row", lambda: connector.failure() or connector.changes())
    assert "generated values" in connector.failure() and "column g" in connector.failure()
    connector.stop()
    connector.resume({"column.exclude.list": "public.t.g"}).has("r1")
    name, server = f"{it.name}_copy", ("--server", api.bootstrap)
    create = ("copy", "create", name, f"postgres://postgres@127.0.0.1:{it.server.port}/{it.name}", *server)
    assert "generated values" in error_of(lambda: ottla(*create))
    ottla(*create, "--exclude-column", "t.g")
    ottla("copy", "delete", name, "--yes", *server)


def test_a_row_that_is_gone_gets_no_placeholder(it: Case) -> None:
    it.sql("ALTER TABLE t ALTER b SET STORAGE EXTERNAL; UPDATE t SET b = repeat('x', 9000)")
    it.sql("INSERT INTO t VALUES (2, 'a', repeat('y', 9000))")
    connector = it.connector().start()
    connector.has("r1 r2")
    messages = it.connector({"snapshot.mode": "no_data"}, "_messages").start()
    archive = it.connector({"skipped.operations": "d"}, "_archive").start()
    it.sql("BEGIN; UPDATE t SET a = 'new' WHERE id = 1; UPDATE t SET id = 3 WHERE id = 2;"
           "DELETE FROM t WHERE id = 1; DELETE FROM t; COMMIT")
    connector.has("r1 r2 d2 d1 d3")
    messages.fails_with("unchanged-toast")
    assert not messages.changes()
    archive.fails_with("unchanged-toast")


def test_a_copy_parks_the_table(it: Case, api: ConnectApi) -> None:
    it.sql("CREATE TABLE grids (id int PRIMARY KEY, v int[])")
    server = ("--server", api.bootstrap)
    ottla("copy", "create", it.name, f"postgres://postgres@127.0.0.1:{it.server.port}/{it.name}", *server)

    def states() -> dict[str, str]:
        return {table["source"]: table["state"] for table in api.request("GET", f"/copies/{it.name}")["tables"]}

    eventually("the tables", states, {"public.t": "live", "public.grids": "live"})
    it.sql("INSERT INTO grids VALUES (1, '{{1},{2}}')")
    eventually("the tables", states, {"public.t": "live", "public.grids": "failed"})
    it.sql("UPDATE grids SET v = '{1,2}'")
    eventually("the tables", states, {"public.t": "live", "public.grids": "live"})
    ottla("copy", "delete", it.name, "--yes", *server)


@pytest.fixture(scope="module")
def rig(request: pytest.FixtureRequest) -> Iterator[Rig]:
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        yield Rig("mariadb", directory, stack)


@pytest.mark.requires(*REQUIREMENTS["mariadb"])
@pytest.mark.parametrize(("kind", "value", "cause", "way_out", "published"), [
    ("bigint unsigned", "18446744073709551615", "above 2^63-1", {"bigint.unsigned.handling.mode": "long"}, -1),
    ("date", "'1984-05-00'", "invalid date", WARN, None),
    ("date", "'2026-02-31'", "invalid date", WARN, None),
    ("enum('a', '😀') CHARSET utf8mb4", "'😀'", "binlog_row_metadata=FULL", WARN, "?"),
])
def test_mariadb_stops_at_a_value_that_does_not_fit(
    rig: Rig, kind: str, value: str, cause: str, way_out: dict[str, str], published: object
) -> None:
    run = Run(rig, f"values{next(SERIAL)}", ())
    run.sql(f"CREATE TABLE t (id int PRIMARY KEY, v {kind})")
    run.start()
    run.sql("INSERT INTO t VALUES (1, NULL)")
    run.stop()
    run.sql(f"SET sql_mode = 'ALLOW_INVALID_DATES'; INSERT INTO t VALUES (2, {value})")
    run.put()
    until("the task fails, or publishes the row", lambda: run.trace() or len(run.events("t")) > 1)
    assert cause in run.trace() and "column v" in run.trace()
    run.start(way_out)
    run.has("t", "c id=1 v=None", f"c id=2 v={published}")
    run.delete()


def test_a_tombstone_has_the_key_of_its_row_after_a_migration(it: Case, api: ConnectApi) -> None:
    it.sql("ALTER TABLE t ALTER id SET DEFAULT 7")
    connector = it.connector().start()
    connector.has("r1")
    it.sql("ALTER TABLE t ALTER id SET DEFAULT 8; UPDATE t SET a = 'x'")
    connector.has("r1 u1")
    connector.store_offset()
    connector.stop()
    it.sql("ALTER TABLE t ALTER id DROP DEFAULT; DELETE FROM t")
    connector.resume().wait_records("public.t", 4)
    keys = output("kcat", "-C", "-b", api.bootstrap, "-t", f"{it.name}.public.t", "-e", "-q", "-f", "%k\n")
    assert len(set(keys.splitlines())) == 1, keys


def test_a_migration_waives_the_compatibility_for_one_version(it: Case, api: ConnectApi) -> None:
    server, subject = ("--server", api.bootstrap, "--format", "json"), f"{it.name}.public.t-value"
    connector = it.connector({"value.converter": CONVERTERS["avro"]}).start()
    it.sql("ALTER TABLE t ALTER a TYPE int USING 1; INSERT INTO t VALUES (2, 2)")

    def has_change() -> bool:
        connector.assert_running()
        return '\\"id\\":2' in ottla("record", "read", f"{it.name}.public.t", *server)

    until("the change is published", has_change)
    assert json.loads(ottla("schema", "compatibility", subject, *server))[0]["level"] == "BACKWARD"


def test_a_waiver_that_a_crash_has_left_is_removed(it: Case, registry: ConnectApi) -> None:
    path = f"/config/{it.name}.public.t-value"
    registry.request("PUT", path, {"compatibility": "NONE", "compatibilityGroup": "ottla.waiver"})
    chosen = f"/config/{it.name}.public.t-key"
    registry.request("PUT", chosen, {"compatibility": "NONE"})
    it.connector({f"{part}.converter": CONVERTERS["avro"] for part in ("key", "value")}).start().store_offset()
    assert registry.ask("GET", path)[0] == 404
    assert registry.request("GET", chosen) == {"compatibilityLevel": "NONE"}


@pytest.mark.parametrize("transforms", [
    {},
    {"transforms": "row", "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
     "transforms.row.add.fields": "op", "transforms.row.add.fields.prefix": "event_"},
], ids=["envelope", "row"])
def test_a_type_without_a_mapping_renumbers_no_protobuf_field(
    it: Case, registry: ConnectApi, transforms: dict[str, str]
) -> None:
    def numbers() -> dict[str, str]:
        connector.store_offset()
        schema = registry.request("GET", f"/subjects/{it.name}.public.t-value/versions/latest")["schema"]
        return dict(re.findall(r"(\w+) = (\d+)", schema))

    it.sql("ALTER TABLE t ADD shape box, ADD area circle, ADD note text")
    setting = "include.unknown.datatypes"
    connector = it.connector({"value.converter": CONVERTERS["protobuf"], setting: "false"} | transforms).start()
    without = numbers()
    connector.stop()
    del connector.settings[setting]
    connector.request("PUT", "/config", connector.settings)
    it.insert(2)
    connector.resume()
    assert numbers() == without | {"shape": "10001", "area": "10002"}
    it.sql("ALTER TABLE t ADD last text; INSERT INTO t (id) VALUES (3)")
    assert numbers().items() >= {"note": "4", "last": "5", "shape": "10001", "area": "10002"}.items()


def test_protobuf_fields_become_optional_under_the_full_compatibility(it: Case, registry: ConnectApi) -> None:
    subject = f"{it.name}.public.t-value"
    registry.request("PUT", f"/config/{subject}", {"compatibility": "FULL"})
    setting = "value.converter.optional.for.nullables"
    connector = it.connector({"value.converter": CONVERTERS["protobuf"], setting: "false"}).start()
    connector.store_offset()
    connector.stop()
    del connector.settings[setting]
    connector.request("PUT", "/config", connector.settings)
    it.insert(2)
    connector.resume()

    def versions() -> object:
        connector.assert_running()
        return registry.request("GET", f"/subjects/{subject}/versions")

    eventually("the versions", versions, [1, 2])
