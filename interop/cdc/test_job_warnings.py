"""A connector keeps its result complete, or the job list says what it lacks."""

import itertools
import json
from collections.abc import Iterator
from contextlib import ExitStack

import beside_debezium
import pytest
from postgres_rig import Case, Server

from harness.databases import REQUIREMENTS, start_binlog_source
from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.plugin import kept_after_failure
from harness.servers import started
from harness.waiting import until
from harness.worker import ConnectApi, Worker, count_committed, start_built_in

pytestmark = pytest.mark.requires("PostgreSQL", "kcat")

SERIAL = itertools.count()
OWN = {"publication.autocreate.mode": "disabled", "publication.name": "own"}
OFF = {"converge.enabled": "false"}
SIGNALS = {"signal.data.collection": "public.signals", "table.include.list": "public.t"}
SIGNAL = """INSERT INTO signals VALUES ('{}', 'execute-snapshot', '{{"data-collections": ["public.t"]{}}}')"""


@pytest.fixture(scope="module")
def shared(request):
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        api = start_built_in(stack, directory, {"connect.offset.flush.interval.ms": 300})
        yield started(stack, Server(directory, None)), api


@pytest.fixture
def api(shared) -> ConnectApi:
    return shared[1]


@pytest.fixture
def it(shared) -> Iterator[Case]:
    case = Case(f"warnings{next(SERIAL)}", shared[0], lambda _: shared[1])
    yield case
    case.close()


def warnings(api, name):
    jobs = json.loads(ottla("job", "list", "--format", "json", "--server", api.bootstrap))
    return "\n".join(str(job["warnings"]) for job in jobs if job["name"] == name and job.get("warnings"))


def stop(api, name):
    api.request("PUT", f"/connectors/{name}/stop")
    eventually("tasks", lambda: api.request("GET", f"/connectors/{name}/status")["tasks"], [])


def resume(api, name):
    api.request("PUT", f"/connectors/{name}/resume")
    api.wait_running(name)


def warns(api, name, text):
    """Asserts a warning, and again after a restart: the new task has to restore it, or find its cause."""
    until(f"the warning {text!r}", lambda: text in warnings(api, name))
    stop(api, name)
    resume(api, name)
    until(f"the warning {text!r} after a restart", lambda: text in warnings(api, name))


def ends(api, name):
    eventually("the warnings", lambda: warnings(api, name), "")


def test_snapshots_apply_the_row_filter(it, api):
    it.sql(f"CREATE TABLE signals {beside_debezium.SIGNALS}; INSERT INTO t (id) VALUES (2), (3);"
           "CREATE PUBLICATION own FOR TABLE t WHERE (id = 1 OR id > 2), signals")
    connector = it.connector(OWN | SIGNALS | {"incremental.snapshot.chunk.size": "1"})
    connector.start().has("r1 r3")
    it.sql(SIGNAL.format(1, ""))
    connector.has("r1 r3 r1 r3")
    connector.request("POST", "/tasks/0/reread", {"table": "public.t", "keys": [{"id": "2"}]})
    connector.has("r1 r3 r1 r3 d2")
    it.sql("ALTER PUBLICATION own SET TABLE t WHERE (id < 3), signals")
    connector.has("r1 r3 r1 r3 d2 r1 r2 d3")
    ends(api, it.name)


def test_another_row_filter(it, api):
    it.sql("CREATE PUBLICATION own FOR TABLE t WHERE (id < 9)")
    it.connector(OWN | OFF).start()
    it.sql("ALTER PUBLICATION own SET TABLE t")
    warns(api, it.name, "another row filter")


@pytest.mark.parametrize(("cause", "text", "remedy"), [
    ("CREATE UNLOGGED TABLE u (id int PRIMARY KEY)", "public.u is unlogged", "ALTER TABLE u SET LOGGED"),
])
def test_table_that_loses_changes(it, api, cause, text, remedy):
    it.connector().start()
    it.sql(cause)
    warns(api, it.name, text)
    it.sql(remedy)
    until("the warning ends", lambda: text not in warnings(api, it.name))


@pytest.mark.parametrize("kind", ["incremental", "blocking"])
def test_failed_snapshot(it, api, kind):
    it.sql(f"CREATE TABLE signals {beside_debezium.SIGNALS}")
    it.connector(SIGNALS).start()
    wrong = '"additional-conditions": [{"data-collection": "public.t", "filter": "typo"}]'
    it.sql(SIGNAL.format(1, f', "type": "{kind}", {wrong}'))
    warns(api, it.name, "public.t may lack rows")
    it.sql(SIGNAL.format(2, f', "type": "{kind}"'))
    ends(api, it.name)


@pytest.fixture(params=[
    pytest.param(name, marks=pytest.mark.requires(*REQUIREMENTS[name])) for name in ("mariadb", "mysql")
])
def binlog(request):
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        flags = ["--innodb-native-foreign-keys"] if request.param == "mysql" else []
        yield start_binlog_source(stack, directory, request.param, flags)


def test_binlog_lacks_changes(binlog, api):
    server, name = binlog, binlog.name
    server.query("""REVOKE ALL ON *.* FROM cdc;
        GRANT SELECT, RELOAD, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO cdc;
        CREATE DATABASE other; CREATE TABLE other.a (n int, id int PRIMARY KEY);
        CREATE TABLE other.b (id int PRIMARY KEY, a int, FOREIGN KEY (a) REFERENCES a (id) ON DELETE CASCADE);
        CREATE TABLE c (id int PRIMARY KEY, b int, FOREIGN KEY (b) REFERENCES other.b (id) ON DELETE CASCADE);
        CREATE TABLE marks (id int PRIMARY KEY); INSERT INTO marks VALUES (0); CREATE VIEW v AS SELECT * FROM marks;
        INSERT INTO other.a VALUES (0, 1), (0, 2); INSERT INTO other.b VALUES (1, 1); INSERT INTO c VALUES (1, 1)""")
    api.create(name, server.connector(name, api.bootstrap) | OFF | {"table.include.list": "shop.c,shop.d,shop.marks"})
    marks = itertools.count(1)

    def after(statement):
        mark = next(marks)
        server.query(f"{statement}; SET binlog_format = ROW; INSERT INTO marks VALUES ({mark})")
        eventually("marks", lambda: count_committed(api.bootstrap, f"{name}.shop.marks"), mark + 1)
        return warnings(api, name)

    eventually("the snapshot", lambda: count_committed(api.bootstrap, f"{name}.shop.marks"), 1)
    assert not after("CREATE TABLE d (id int PRIMARY KEY, a int, FOREIGN KEY (a) REFERENCES other.a (id) "
                     "ON UPDATE CASCADE); INSERT INTO d VALUES (1, 2); UPDATE other.a SET n = 1")
    found = after("UPDATE other.a SET id = 3 WHERE id = 2")
    assert "shop.d may differ" in found and "shop.c" not in found
    assert "shop.c may differ" in after("DELETE FROM other.a WHERE id = 1")
    assert "logged as a statement" in after("SET binlog_format = STATEMENT; DELETE FROM v WHERE id < 0")
    api.request("DELETE", f"/connectors/{name}")


@pytest.mark.requires(*REQUIREMENTS["mysql"])
def test_recent_mysql_logs_cascades(api, stack, directory):
    server = start_binlog_source(stack, directory, "mysql", [])
    server.query("CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (1);"
                 "CREATE TABLE b (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES a (id) ON DELETE CASCADE);"
                 "INSERT INTO b VALUES (1)")
    api.create("logged", server.connector("logged", api.bootstrap))
    eventually("the snapshot", lambda: count_committed(api.bootstrap, "logged.shop.b"), 1)
    server.query("DELETE FROM a")
    eventually("the delete and its tombstone", lambda: count_committed(api.bootstrap, "logged.shop.b"), 3)
    assert not warnings(api, "logged")
    api.request("DELETE", "/connectors/logged")


#: Without it, a sink fails at records that were deleted before it had read them.
SKIPS = {"consumer.override.auto.offset.reset": "earliest"}


def sink(it, api):
    """A JDBC sink from the topic with the case's name into the table `sunk`."""
    ottla("topic", "create", it.name, "--server", api.bootstrap)
    it.sql("CREATE TABLE sunk (n numeric(9,2), exact numeric, t text, p int, o bigint, PRIMARY KEY (t, p, o))")
    api.create(it.name, {
        "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "topics": it.name,
        "connection.url": f"jdbc:postgresql://127.0.0.1:{it.server.port}/{it.name}", "connection.user": "postgres",
        "table.name.format": "sunk", "insert.mode": "upsert", "pk.mode": "kafka", "pk.fields": "t,p,o",
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "false",
        **SKIPS})


def write(it, api, *numbers):
    lines = "".join(json.dumps({"n": number, "exact": 1.2345}) + "\n" for number in numbers)
    ottla("record", "write", it.name, "--server", api.bootstrap, stdin=lines)


def sunk(it, expected):
    eventually("the rows", lambda: it.sql("SELECT n FROM sunk ORDER BY o").split(), expected.split())


ROUNDS = "column n numeric(9,2) of table sunk would round"


def test_sink_rounds(it, api):
    sink(it, api)
    config = api.request("GET", f"/connectors/{it.name}/config")
    api.create(it.name, config | {"errors.accepted.distortions": "rounding"})
    write(it, api, 1.25)
    sunk(it, "1.25")
    assert not warnings(api, it.name)
    write(it, api, 1.2345)
    sunk(it, "1.25 1.23")
    warns(api, it.name, ROUNDS)
    command = ("connector", "--connect", api.url)
    assert f"warning: {ROUNDS}" in ottla(*command, "status", it.name)
    ottla(*command, "dismiss-warnings", it.name)
    assert "warning" not in ottla(*command, "status", it.name).replace(it.name, "")
    stop(api, it.name)
    resume(api, it.name)
    assert not warnings(api, it.name)
    write(it, api, 2.3456)
    warns(api, it.name, ROUNDS)


def test_sink_writes_whole_floats_to_integers(it, api):
    sink(it, api)
    it.sql("ALTER TABLE sunk ALTER n TYPE integer")
    write(it, api, 2.0, -3e3)
    sunk(it, "2 -3000")
    assert not warnings(api, it.name)


def test_sink_misses_deleted_records(it, api):
    sink(it, api)
    write(it, api, 1)
    sunk(it, "1.00")
    stop(api, it.name)
    write(it, api, 2, 3, 4)
    ottla("topic", "trim", it.name, "--offset", 3, "--execute", "--server", api.bootstrap)
    api.request("PUT", f"/connectors/{it.name}/resume")
    sunk(it, "1.00 4.00")
    warns(api, it.name, "lacks up to 2 records")


@pytest.mark.parametrize("is_stopped", [False, True])
def test_sink_stops_at_offsets_that_it_has_written(it, api, is_stopped):
    sink(it, api)
    write(it, api, 1)
    sunk(it, "1.00")
    if is_stopped:
        stop(api, it.name)
    ottla("topic", "delete", it.name, "--server", api.bootstrap)
    ottla("topic", "create", it.name, "--server", api.bootstrap)
    api.request("PUT", f"/connectors/{it.name}/resume")
    write(it, api, 2)
    cause = "gives out offsets that the sink has already written"
    until("the sink stops", lambda: cause in api.failure(it.name))
    config = api.request("GET", f"/connectors/{it.name}/config")
    api.request("DELETE", f"/connectors/{it.name}")
    api.request("PUT", f"/connectors/{it.name}/config", config)
    until("a new connector of that name stops too", lambda: cause in api.failure(it.name))
    sunk(it, "1.00")
    it.sql("TRUNCATE sunk")
    ottla("connector", "--connect", api.url, "reset-offsets", it.name, "--execute")
    sunk(it, "2.00")


@pytest.mark.parametrize("action", ["stop", "pause"])
def test_sink_misses_the_records_of_a_deleted_topic(api, directory, action):
    name, out = f"former_{action}", directory / "out"
    ottla("topic", "create", name, "--server", api.bootstrap)
    api.create(name, {"connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector", "file": out,
                      "topics": name, "value.converter": "org.apache.kafka.connect.storage.StringConverter"})
    ottla("record", "write", name, "--server", api.bootstrap, stdin="a\n")
    until("the first record", lambda: out.exists() and out.read_text() == "a\n")
    stop(api, name)
    resume(api, name)
    assert not warnings(api, name)
    api.request("PUT", f"/connectors/{name}/{action}")
    eventually("the states", lambda: api.states(name), ["STOPPED"] if action == "stop" else ["PAUSED", "PAUSED"])
    ottla("record", "write", name, "--server", api.bootstrap, stdin="b\nc\n")
    ottla("topic", "delete", name, "--server", api.bootstrap)
    ottla("topic", "create", name, "--server", api.bootstrap)
    resume(api, name)
    warns(api, name, "was deleted and created again")
    api.request("DELETE", f"/connectors/{name}")


def test_dismissal_outlasts_a_restart_of_an_idle_source(it, api):
    connector = it.connector(OFF).start()
    it.sql("TRUNCATE t")
    warns(api, it.name, "skipping TRUNCATE")
    assert "skipping TRUNCATE" in str(connector.store_offset())
    connector.stop()
    ottla("connector", "--connect", api.url, "dismiss-warnings", it.name)
    connector.resume().wait_streaming()
    assert not warnings(api, it.name)


@pytest.mark.requires("Apache Kafka")
def test_warning_moves_to_another_worker_past_one_of_apache_kafka(api, directory):
    name, out = "moved", directory / "out"
    path = f"/connectors/{name}"
    ottla("topic", "create", name, "--server", api.bootstrap)

    def deliver(worker, *lines):
        ottla("record", "write", name, "--server", api.bootstrap, stdin="".join(f"{line}\n" for line in lines))
        worker.wait(lambda: out.exists() and out.read_text().endswith(f"{lines[-1]}\n"))

    def run(stack, number, kind):
        (directory / str(number)).mkdir()
        return started(stack, Worker(directory / str(number), api.bootstrap, kind=kind, group=name))

    with ExitStack() as stack:
        first = run(stack, 1, "ottla")
        first.create(name, {"connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector", "file": out,
                            "topics": name, "value.converter": "org.apache.kafka.connect.storage.StringConverter",
                            **SKIPS})
        deliver(first, "a")
        stop(first, name)
        ottla("record", "write", name, "--server", api.bootstrap, stdin="b\nc\n")
        ottla("topic", "trim", name, "--offset", 3, "--execute", "--server", api.bootstrap)
        resume(first, name)
        deliver(first, "d")
    with ExitStack() as stack:
        apache = run(stack, 2, "apache")
        deliver(apache, "e")
        assert len(apache.request("GET", f"{path}/offsets")["offsets"]) == 1
        assert "partition key" not in apache.log.read_text()
    with ExitStack() as stack:
        last = run(stack, 3, "ottla")
        deliver(last, "f")
        assert "lacks up to 2 records" in str(last.request("GET", f"{path}/tasks/0/warnings"))
