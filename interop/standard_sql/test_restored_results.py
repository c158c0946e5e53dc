"""After a restore, a view, query or sink equals a recomputation from its topics, or its job says that it may not."""

import contextlib
import functools
import json
import pathlib
import subprocess
from collections.abc import Iterator
from typing import Any

import httpx
import psycopg
import pytest
from ksql_api import Ksql
from standard_node import Connection, StandardNode
from test_sinks import await_rows, rows, target

from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import error_of, ottla, start
from harness.servers import Postgres
from harness.waiting import Failure, until

VIEWS = {
    "totals": "SELECT id % 5 AS kind, count(*), sum(n) FROM t GROUP BY 1",
    "whole": "SELECT id, n FROM t",
    "appended": "SELECT * FROM events",
}


class Site:
    """A node, and the location of its backups."""

    def __init__(self, node: StandardNode, directory: pathlib.Path) -> None:
        self.node = node
        self.directory = directory
        (directory / "passphrase").write_text("a long enough passphrase")
        self.location = (f"file://{directory}/backups", "--passphrase-file", directory / "passphrase")

    def ottla(self, *words: object, stdin: str = "") -> str:
        return ottla(*words, "--server", self.node.bootstrap, stdin=stdin)

    def back_up(self) -> None:
        self.ottla("backup", "create", *self.location)

    def restore(self, topic: str) -> None:
        self.ottla("backup", "restore", *self.location, "--topic", topic, "--execute")

    def recover(self, stack: contextlib.ExitStack) -> None:
        self.node.stop()
        self.node = start(stack, StandardNode(self.directory / "new"))
        self.ottla("recover", *self.location, "--execute", "--activate")

    def job(self, name: str) -> dict[str, Any]:
        # The exit code is 1 while a job is not healthy.
        command = [str(nodes.Ottla.binary()), "job", "list", "--format", "json", "--server", self.node.bootstrap]
        jobs = json.loads(subprocess.run(command, capture_output=True, check=False).stdout or "[]")
        found = [it for it in jobs if name in (it["name"], it.get("label")) or it["name"].startswith(f"{name}_")]
        if not found:
            raise Failure(f"no job {name} in {jobs}")
        return dict(found[0])

    def await_job(self, name: str, state: str, text: str) -> None:
        def summary() -> object:
            job = self.job(name)
            return True if job["state"] == state and text in json.dumps(job) else job

        eventually(f"{name} is {state} with {text!r}", summary, True, 60)

    def dismiss(self, name: str, text: str) -> None:
        self.await_job(name, "running", text)
        self.ottla("connector", "dismiss-warnings", name)

    def await_healthy(self, name: str) -> None:
        def summary() -> object:
            job = self.job(name)
            return job["state"], job.get("warnings") or None

        eventually(f"the state and the warnings of {name}", summary, ("running", None), 60)


@pytest.fixture
def site(node: StandardNode, directory: pathlib.Path) -> Site:
    return Site(node, directory)


def write(site: Site, partition: int, count: int) -> None:
    site.ottla("record", "write", "ev", "--partition", partition, stdin='{"n": 1}\n' * count)


@pytest.mark.parametrize("lost_in", [0, 1, None], ids=["written", "empty", "nothing"])
@pytest.mark.parametrize("is_noticed", [True, False], ids=["noticed", "at-once"])
def test_a_view_fails_only_if_its_restored_input_has_lost_records(
    site: Site, sql: Connection, lost_in: int | None, is_noticed: bool
) -> None:
    site.ottla("topic", "create", "ev", "--partitions", 3)
    write(site, 0, 100)
    view = "MATERIALIZED VIEW counted AS SELECT count(n) FROM ev"
    rows(sql, f"CREATE {view}; REFRESH MATERIALIZED VIEW counted")
    site.back_up()
    if lost_in is not None:
        write(site, lost_in, 50)
        rows(sql, "REFRESH MATERIALIZED VIEW counted")
    site.ottla("topic", "delete", "ev")
    if is_noticed:
        site.await_job("counted", "failed", "")
    site.restore("ev")
    write(site, lost_in or 0, 1)
    if lost_in is not None:
        site.await_job("counted", "failed", "has lost records")
        rows(sql, f"CREATE OR REPLACE {view}")
    site.await_healthy("counted")
    until("the view counts the topic", lambda: counts(sql) == [(101,)], 60)


def counts(sql: Connection) -> list[Any]:
    with contextlib.suppress(psycopg.Error):
        return rows(sql, "TABLE counted")
    return []


@pytest.mark.parametrize(("topic", "role"), [("ev", "source"), ("COUNTED", "sink")])
def test_a_query_warns_of_a_restored_topic(site: Site, topic: str, role: str) -> None:
    Ksql(site.node).execute("""
        CREATE STREAM ev (n INT) WITH (KAFKA_TOPIC='ev', PARTITIONS=1, VALUE_FORMAT='JSON');
        CREATE TABLE counted AS SELECT n, COUNT(*) FROM ev GROUP BY n;""")
    site.back_up()
    write(site, 0, 5)
    site.await_healthy("CTAS_COUNTED")
    site.ottla("topic", "delete", topic)
    site.restore(topic)
    site.await_job("CTAS_COUNTED", "running", f"The {role} topic {topic} was deleted")


def test_the_state_of_a_query_is_deleted_only_with_it(site: Site, sql: Connection) -> None:
    def state() -> list[str]:
        names = ottla("kafka-topics", "--bootstrap-server", site.node.bootstrap, "--list").split()
        return [it for it in names if it.endswith(("-changelog", "-repartition"))]

    rows(sql, "CREATE TABLE t (n int) WITH (partitions = 2); INSERT INTO t VALUES (1)")
    rows(sql, "CREATE MATERIALIZED VIEW v AS SELECT n, count(*) FROM t GROUP BY n; REFRESH MATERIALIZED VIEW v")
    topics = state()
    assert {it.rsplit("-", 1)[1] for it in topics} == {"changelog", "repartition"}
    for topic in topics:
        with pytest.raises(Failure, match="it has the state of query MV_V_"):
            site.ottla("topic", "delete", topic)
    rows(sql, "DROP MATERIALIZED VIEW v")
    eventually("the topics with state", state, [])

    rows(sql, "CREATE MATERIALIZED VIEW w AS SELECT count(*) FROM t; REFRESH MATERIALIZED VIEW w")
    topic = state()[0]
    assert "deletion.protection=false" in error_of(lambda: site.ottla("topic", "delete", topic))
    site.ottla("config", "set", "topic", topic, "deletion.protection=false")
    site.ottla("topic", "delete", topic)


def change(statement: str, *connections: Connection) -> None:
    for connection in connections:
        rows(connection, statement)


@pytest.mark.requires("PostgreSQL")
@pytest.mark.parametrize("commits", [True, False], ids=["committed", "new"])
def test_the_tables_of_sinks_equal_their_views_after_a_recovery(
    site: Site, sql: Connection, oracle: Connection, postgres: Postgres, stack: contextlib.ExitStack, commits: bool
) -> None:
    change("CREATE TABLE t (id int PRIMARY KEY, n int); CREATE TABLE events (n int)", sql, oracle)
    for name, query in VIEWS.items():
        rows(sql, f"CREATE MATERIALIZED VIEW {name} WITH (partitions = 3) AS {query}")
        rows(sql, f"CREATE SINK {name} FROM {name} {target(postgres)}")
    change("INSERT INTO t VALUES (1, 1), (2, 2), (3, 3); UPDATE t SET n = 10 WHERE id = 1", sql, oracle)
    change("INSERT INTO events VALUES (1)", sql, oracle)
    for name, query in VIEWS.items():
        await_rows(sql, oracle, name, query)
        if commits:
            site.ottla("connector", "pause", name.upper())
            site.await_job(name.upper(), "paused", "")
            site.ottla("connector", "resume", name.upper())
    site.back_up()

    # The oracle does not get these, since the recovery loses them.
    rows(sql, "UPDATE t SET n = 20 WHERE id = 1; DELETE FROM t WHERE id = 2")
    rows(sql, "INSERT INTO t SELECT i, i FROM generate_series(4, 2500) i")
    rows(sql, "INSERT INTO events SELECT i FROM generate_series(2, 50) i")
    for name, count in {"totals": 5, "whole": 2499, "appended": 50}.items():
        eventually(name, functools.partial(rows, oracle, f"SELECT count(*) FROM {name}"), [(count,)])
    # A row must not go through its older values.
    rows(oracle, "ALTER TABLE whole ADD CHECK (id <> 1 OR n > 1)")
    site.recover(stack)

    recovered = stack.enter_context(site.node.connect())
    for name, count in {"totals": 2, "whole": 2497, "appended": 49}.items():
        site.dismiss(name.upper(), f"to table _ottla_removed_{name} (rows: {count})")
    for statement in ("SELECT 1", "INSERT INTO t VALUES (7, 7); INSERT INTO events VALUES (7)"):
        change(statement, recovered, oracle)
        for name, query in VIEWS.items():
            await_rows(recovered, oracle, name, query)
            site.await_healthy(name.upper())


@pytest.mark.requires("PostgreSQL")
def test_the_tables_of_sinks_equal_their_views_after_a_lifted_fence(
    site: Site, sql: Connection, oracle: Connection, postgres: Postgres, stack: contextlib.ExitStack
) -> None:
    views = {name: VIEWS[name] for name in ("whole", "appended")}
    change("CREATE TABLE t (id int PRIMARY KEY, n int); CREATE TABLE events (n int)", sql, oracle)
    for name, query in views.items():
        rows(sql, f"CREATE MATERIALIZED VIEW {name} AS {query}; CREATE SINK {name} FROM {name} {target(postgres)}")
    change("INSERT INTO t VALUES (1, 1), (2, 2); INSERT INTO events VALUES (1)", sql, oracle)
    await_records(site, len(views))
    site.back_up()
    change("INSERT INTO t VALUES (3, 3); INSERT INTO events VALUES (2)", sql, oracle)
    for name, query in views.items():
        await_rows(sql, oracle, name, query)

    # The oracle does not get the changes of the replacement.
    old = site.node
    site.recover(stack)
    with site.node.connect() as new:
        rows(new, "UPDATE t SET n = 10 WHERE id = 1; INSERT INTO t VALUES (4, 4); INSERT INTO events VALUES (4)")
        await_rows(new, oracle, "whole", "VALUES (1, 10), (2, 2), (4, 4)")
        await_rows(new, oracle, "appended", "VALUES (1), (4)")
    site.node.stop()

    old.settings |= {"backup.url": site.location[0], "backup.passphrase": site.location[2].read_text()}
    site.node = old.start().wait_ready()
    site.ottla("recover", "--activate", "--fence")
    with old.connect() as reinstated:
        for name, query in views.items():
            await_rows(reinstated, oracle, name, query)
            site.dismiss(name.upper(), "was replaced by that of another cluster")
            site.await_healthy(name.upper())


def await_records(site: Site, count: int) -> None:
    """Waits until so many sinks have stored the IDs of their topics."""
    read = ("record", "read", "connect-offsets", "--from", "beginning")
    until("the sinks have their records", lambda: site.ottla(*read).count("assumptions") >= count)


@pytest.mark.requires("PostgreSQL")
def test_the_table_of_a_sink_follows_a_restored_topic_but_not_a_new_one(
    site: Site, sql: Connection, oracle: Connection, postgres: Postgres
) -> None:
    rows(sql, "CREATE TABLE t (id int PRIMARY KEY, n int) WITH (format = 'json'); INSERT INTO t VALUES (1, 1), (2, 2)")
    rows(sql, f"CREATE SINK s FROM t {target(postgres)}")
    site.back_up()
    rows(sql, "UPDATE t SET n = 5 WHERE id = 1; DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (3, 3)")
    await_rows(sql, oracle, "t", "VALUES (1, 5), (3, 3)")
    rows(oracle, r"INSERT INTO t (_key, id, n) VALUES ('by \ ''hand', 9, 9)")
    site.ottla("topic", "delete", "t")
    site.restore("t")
    await_rows(sql, oracle, "t", "VALUES (1, 1), (2, 2)")
    site.dismiss("S", "to table _ottla_removed_t (rows: 2)")
    site.await_healthy("S")
    rows(oracle, "INSERT INTO t SELECT (jsonb_populate_record(NULL::t, content)).* FROM _ottla_removed_t")
    await_rows(sql, oracle, "t", "VALUES (1, 1), (2, 2), (3, 3), (9, 9)")

    # The same backup again, which is not of the topic that the sink has read last.
    site.ottla("topic", "delete", "t")
    site.restore("t")
    await_rows(sql, oracle, "t", "VALUES (1, 1), (2, 2)")
    site.dismiss("S", "(rows: 2)")

    site.ottla("topic", "delete", "t")
    site.ottla("topic", "create", "t")
    site.await_job("S", "running", "was deleted and created again")
    await_rows(sql, oracle, "t", "VALUES (1, 1), (2, 2)")


@pytest.mark.requires("PostgreSQL")
@pytest.mark.parametrize(
    ("look", "warning"), [("offsets", "no record of that event"), ("gap", "not read the topic that was copied")]
)
def test_a_new_topic_that_looks_restored_costs_no_row(
    site: Site, sql: Connection, oracle: Connection, postgres: Postgres, look: str, warning: str
) -> None:
    rows(sql, "CREATE TABLE t (id int PRIMARY KEY, n int) WITH (format = 'json'); INSERT INTO t VALUES (1, 1)")
    rows(sql, f"CREATE SINK s FROM t {target(postgres)}")
    await_rows(sql, oracle, "t", "VALUES (1, 1)")
    await_records(site, 1)
    with stopped(site, "S"):
        site.ottla("topic", "delete", "t")
        site.ottla("topic", "create", "t", "--partitions", 1)
        if look == "gap":
            site.back_up()
            site.ottla("topic", "delete", "t")
            site.restore("t")
        else:
            reset = ("--group", "connect-S", "--topic", "t", "--reset-offsets", "--to-earliest", "--execute")
            ottla("kafka-consumer-groups", "--bootstrap-server", site.node.bootstrap, *reset)
    until("the sink warns or deletes", lambda: warning in json.dumps(site.job("S")) or not rows(oracle, "TABLE t"), 60)
    assert rows(oracle, "SELECT id FROM t") == [(1,)]


@pytest.mark.requires("PostgreSQL")
@pytest.mark.parametrize("verb", ["promote", "failover"])
def test_only_an_unplanned_failover_moves_rows(
    site: Site, sql: Connection, oracle: Connection, postgres: Postgres, stack: contextlib.ExitStack, verb: str
) -> None:
    rows(sql, "CREATE TABLE t (id int PRIMARY KEY, n int) WITH (format = 'json'); INSERT INTO t VALUES (1, 1)")
    rows(sql, f"CREATE SINK s FROM t {target(postgres)}")
    await_rows(sql, oracle, "t", "VALUES (1, 1)")
    await_records(site, 1)
    rows(oracle, "INSERT INTO t (_key, id, n) VALUES ('9', 9, 9)")
    source, site.node = site.node, start(stack, StandardNode(site.directory / "standby"))
    site.ottla("mirror", "create", "dr", "--from", source.bootstrap)
    await_records(site, 1)
    until("the link has a cut", lambda: json.loads(site.ottla("mirror", "status", "dr", "--format", "json"))["cut_ms"])
    if verb == "failover":
        source.stop()
    site.ottla("mirror", verb, "dr", "--fence", "--execute")
    site.ottla("record", "write", "t", "--key", "2", stdin='{"id": 2, "n": 2}\n')
    until("the sink runs here", lambda: rows(oracle, "SELECT id FROM t WHERE _key = '2'"), 60)
    if verb == "failover":
        site.dismiss("S", "to table _ottla_removed_t (rows: 1)")
    assert rows(oracle, "SELECT count(*) FROM t WHERE id = 9") == [(int(verb == "promote"),)]
    site.await_healthy("S")


def test_the_lag_of_a_sink_leaves_out_the_gap(site: Site, directory: pathlib.Path) -> None:
    create_file_sink(site, directory / "out")
    write(site, 0, 1)
    until("the record arrives", lambda: (directory / "out").exists() and (directory / "out").read_text())
    with stopped(site, "ARCHIVE"):
        write(site, 0, 3)
        site.back_up()
        site.ottla("topic", "delete", "ev")
        site.restore("ev")
        assert site.job("ARCHIVE")["lag"] == 3


@pytest.mark.requires("PostgreSQL")
@pytest.mark.parametrize(
    ("settings", "reason"),
    [({"delete.enabled": "false"}, "the target may have records"), ({"errors.tolerance": "all"}, "skipped a record")],
    ids=["no-deletions", "skipped-record"],
)
def test_a_sink_deletes_no_row_if_it_must_not_or_has_not_read_all(
    site: Site, sql: Connection, oracle: Connection, postgres: Postgres, settings: dict[str, str], reason: str
) -> None:
    rows(sql, "CREATE TABLE t (id int PRIMARY KEY, n int) WITH (format = 'json'); INSERT INTO t VALUES (1, 1)")
    rows(sql, f"CREATE SINK s FROM t {target(postgres)}")
    await_rows(sql, oracle, "t", "VALUES (1, 1)")
    reconfigure(site, "S", settings)
    if "errors.tolerance" in settings:
        site.ottla("record", "write", "t", "--key", "3", stdin="no JSON\n")
    site.back_up()
    rows(oracle, "INSERT INTO t (_key, id, n) VALUES ('2', 2, 2)")
    site.ottla("topic", "delete", "t")
    site.restore("t")
    site.await_job("S", "running", reason)
    assert rows(oracle, "SELECT id FROM t ORDER BY id") == [(1,), (2,)]


@contextlib.contextmanager
def stopped(site: Site, name: str) -> Iterator[httpx.Client]:
    """Yields the API of a connector while it has no tasks."""
    with httpx.Client(base_url=f"{site.node.urls['connect']}/connectors/{name}", timeout=60, trust_env=False) as api:
        api.put("stop").raise_for_status()
        eventually("the tasks", lambda: api.get("status").json()["tasks"], [])
        yield api
        api.put("resume").raise_for_status()


def reconfigure(site: Site, name: str, settings: dict[str, str]) -> None:
    """Changes the settings of a connector, and waits until its task has them."""
    with stopped(site, name) as api:
        api.patch("config", json=settings).raise_for_status()
    site.await_healthy(name)


def create_file_sink(site: Site, out: pathlib.Path) -> None:
    site.ottla("topic", "create", "ev")
    Ksql(site.node).execute(f"""CREATE SINK CONNECTOR archive WITH ('topics' = 'ev', 'file' = '{out}',
        'connector.class' = 'org.apache.kafka.connect.file.FileStreamSinkConnector',
        'value.converter' = 'org.apache.kafka.connect.storage.StringConverter');""")
    await_records(site, 1)


def test_another_sink_warns_after_a_recovery(site: Site, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    out = directory / "out"
    create_file_sink(site, out)
    site.back_up()
    write(site, 0, 1)
    until("the record arrives", lambda: out.exists() and out.read_text())
    site.recover(stack)
    site.await_job("ARCHIVE", "running", "the target may have records that the topic has lost")
