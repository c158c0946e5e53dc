"""An error parks one table of a copy. The others go on, and it comes back once its cause is gone."""

import subprocess

import pytest
from copy_rig import NAME, Rig

from harness import nodes
from harness.eventually import eventually

pytestmark = pytest.mark.requires("PostgreSQL")

OTHER = "CREATE TABLE other (id int PRIMARY KEY); INSERT INTO other VALUES (0)"
#: The longest pause between two attempts is 30 s.
SECONDS = 90


def tables(rig: Rig) -> dict[str, dict]:
    return {it["source"].split(".")[1]: it for it in rig.status()["tables"]}


def expect_failed(rig: Rig, **causes: str) -> None:
    """Waits until exactly these tables are not live, each with a cause that has this text."""

    def stale() -> dict[str, str]:
        found = {}
        for name, table in tables(rig).items():
            state, cause = table.get("state"), table.get("cause")
            if state == "failed" and name in causes and causes[name] in cause:
                found[name] = causes[name]
            elif state != "live":
                found[name] = f"{state}: {cause}"
        return found

    eventually("the tables that are not live", stale, causes, SECONDS)


def other_goes_on(rig: Rig) -> None:
    rig.source("INSERT INTO other SELECT max(id) + 1 FROM other")
    rig.equal("other", seconds=SECONDS)


def recovers(rig: Rig, *names: str) -> None:
    expect_failed(rig)
    for name in names:
        rig.equal(name, seconds=SECONDS)
    eventually("the copy's state", lambda: rig.status()["state"], "running", SECONDS)


def printed(rig: Rig, *arguments: str) -> str:
    """What a command prints as JSON, whatever its exit code."""
    node = rig.cluster.node
    command = [str(node.binary()), *arguments, "--format", "json", "--server", node.bootstrap]
    return subprocess.run(command, capture_output=True, encoding="utf-8", timeout=SECONDS, check=False).stdout


def metrics(rig: Rig) -> str:
    with nodes.HTTP.open(rig.cluster.listeners["connect.listeners"] + "/metrics", timeout=SECONDS) as response:
        return response.read().decode()


def test_a_row_that_the_source_cannot_publish_parks_its_table(rig: Rig):
    rig.source(f"""{OTHER};
        CREATE TABLE prices (id int PRIMARY KEY, amount numeric(9,2) NOT NULL);
        CREATE TABLE files (id int PRIMARY KEY, content bytea);
        INSERT INTO prices VALUES (1, 1), (2, 2); INSERT INTO files VALUES (1, 'a'), (2, 'b')""")
    rig.create()
    rig.source("INSERT INTO prices VALUES (3, 'NaN')")
    rig.source("UPDATE files SET content = convert_to(repeat('x', 17000000), 'UTF8') WHERE id = 2")
    other_goes_on(rig)
    expect_failed(rig, prices="NaN", files="max.request.size")

    rig.source("DELETE FROM prices WHERE id = 1; DELETE FROM files WHERE id = 1; INSERT INTO prices VALUES (4, 4)")
    [(lsn,)] = rig.source("SELECT pg_current_wal_lsn()::text")
    other_goes_on(rig)
    passed = f"SELECT confirmed_flush_lsn >= '{lsn}' FROM pg_replication_slots"
    eventually("whether the slot has advanced", lambda: rig.source(passed), [(True,)])

    shown = rig.copy(f"status {NAME}", fails=True)
    assert "2 of 3 tables failed" in shown and "table public.prices has failed in the source" in shown
    assert tables(rig)["prices"]["lag"] is None
    assert 'ottla_connect_copy_tables{connector="shop.source",state="failed"} 2\n' in metrics(rig)
    assert "the table has failed" in rig.copy(f"verify {NAME}", fails=True)
    eventually("the job list", lambda: "public.prices has NaN" in printed(rig, "job", "list"), True, SECONDS)
    eventually("the problems", lambda: "shop.source has a failed table" in printed(rig, "doctor"), True, SECONDS)
    assert rig.target("SELECT content FROM files WHERE id = 2") == [(b"b",)], "no attempt deletes the large row"

    rig.restart_node()
    other_goes_on(rig)
    expect_failed(rig, prices="NaN", files="max.request.size")
    rig.source("UPDATE prices SET amount = 3 WHERE id = 3; UPDATE files SET content = 'c' WHERE id = 2")
    recovers(rig, "prices", "files")
    rig.copy(f"verify {NAME}")


def test_create_copies_the_other_tables_and_names_the_one_that_it_cannot_read(rig: Rig):
    rig.source(f"""{OTHER}; CREATE TABLE prices (id int PRIMARY KEY, amount numeric(9,2) NOT NULL);
        INSERT INTO prices VALUES (1, 1), (2, 'NaN')""")
    assert "table public.prices has failed" in rig.create(fails=True)
    assert rig.target("SELECT id FROM other") == [(0,)]
    rig.source("DELETE FROM prices WHERE id = 2")
    recovers(rig, "prices")


def test_an_update_of_a_key_that_is_not_logged_is_repaired(rig: Rig):
    rig.source("""CREATE TABLE t (id int PRIMARY KEY, code int NOT NULL UNIQUE);
                  ALTER TABLE t REPLICA IDENTITY USING INDEX t_code_key; INSERT INTO t VALUES (1, 1), (2, 2)""")
    rig.create()
    rig.source("DELETE FROM t WHERE id = 2")
    rig.equal("t")
    eventually("the problems", lambda: rig.status()["problems"], [])
    rig.source("UPDATE t SET id = 10")
    rig.equal("t")
    eventually("the problems", lambda: rig.status()["problems"], [])


def test_a_lost_privilege_in_the_source_parks_its_table(rig: Rig):
    rig.source(f"""{OTHER}; CREATE TABLE secrets (id int PRIMARY KEY); INSERT INTO secrets VALUES (1);
        CREATE ROLE cdc LOGIN REPLICATION; GRANT CREATE ON DATABASE source TO cdc;
        ALTER TABLE other OWNER TO cdc; ALTER TABLE secrets OWNER TO cdc""")
    rig.copy(f"create {NAME} {rig.source.url_of('cdc')} {rig.target.url}")
    rig.source("REVOKE SELECT ON secrets FROM cdc; TRUNCATE secrets; INSERT INTO secrets VALUES (2)")
    expect_failed(rig, secrets="permission denied")
    other_goes_on(rig)
    rig.source("GRANT SELECT ON secrets TO cdc")
    recovers(rig, "secrets")


def test_an_object_in_the_target_parks_its_table(rig: Rig):
    rig.source(f"""{OTHER}; CREATE TABLE counts (id int PRIMARY KEY, n int);
        CREATE TABLE lost (LIKE counts INCLUDING ALL);
        INSERT INTO counts VALUES (1, 1); INSERT INTO lost SELECT n, n FROM generate_series(1, 1200) n""")
    rig.create()
    rig.target("CREATE VIEW report AS SELECT n FROM counts; DROP TABLE lost")
    rig.source("ALTER TABLE counts ALTER n TYPE bigint; INSERT INTO counts VALUES (2, 5000000000)")
    rig.source("DELETE FROM lost WHERE id = 1")
    other_goes_on(rig)
    rig.equal("lost", seconds=SECONDS)
    expect_failed(rig, counts="view")
    assert "table public.counts has failed in the target" in rig.copy(f"status {NAME}", fails=True)

    rig.restart_node()
    rig.source("DELETE FROM counts WHERE id = 1")
    other_goes_on(rig)
    expect_failed(rig, counts="view")
    rig.target("DROP VIEW report")
    recovers(rig, "counts")
    rig.source("INSERT INTO counts VALUES (3, 3)")
    rig.equal("counts")


FAMILY = """CREATE TABLE parents (id int PRIMARY KEY, favourite int);
    CREATE TABLE children (id int PRIMARY KEY, parent int REFERENCES parents ON DELETE CASCADE ON UPDATE CASCADE);
    ALTER TABLE parents ADD FOREIGN KEY (favourite) REFERENCES children"""


def test_a_target_with_the_foreign_keys_of_the_source(rig: Rig):
    audit = """CREATE TABLE audit (id int); CREATE TABLE other (id int PRIMARY KEY);
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN INSERT INTO audit VALUES (NEW.id); RETURN NEW; END';
        CREATE TRIGGER note AFTER INSERT ON other FOR EACH ROW EXECUTE FUNCTION note();
        ALTER TABLE other ENABLE ALWAYS TRIGGER note"""
    rig.target(f"{FAMILY}; {audit}")
    rig.source(f"""{OTHER}; {FAMILY}; INSERT INTO parents VALUES (1), (2); INSERT INTO children VALUES (10, 1), (20, 2);
        UPDATE parents SET favourite = 10 WHERE id = 1""")
    rig.create()
    rig.source("UPDATE parents SET id = 3 WHERE id = 1; DELETE FROM parents WHERE id = 2; INSERT INTO other VALUES (1)")
    recovers(rig, "parents", "children", "other")
    assert rig.target("SELECT id FROM audit ORDER BY 1") == [(0,), (1,)], "a trigger that is enabled ALWAYS fires"


@pytest.mark.parametrize("may_set_role", [True, False])
def test_a_trigger_in_the_target_changes_no_row(rig: Rig, may_set_role: bool) -> None:
    rig.source("CREATE TABLE notes (id int PRIMARY KEY, edits int); INSERT INTO notes VALUES (1, 0)")
    user = f"editor_{may_set_role:d}"
    rig.target(f"CREATE ROLE {user} LOGIN; GRANT ALL ON SCHEMA public TO {user}")
    if may_set_role:
        rig.target(f"GRANT SET ON PARAMETER session_replication_role TO {user}")
    rig.copy(f"create {NAME} {rig.source.url} {rig.target.url_of(user)}")
    rig.target("""CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.edits = 99; RETURN NEW; END';
        CREATE TRIGGER stamp BEFORE INSERT OR UPDATE ON notes FOR EACH ROW EXECUTE FUNCTION stamp()""")
    rig.source("UPDATE notes SET edits = 1")
    if not may_set_role:
        expect_failed(rig, notes="triggers that could change the copied rows: stamp")
        rig.target("ALTER TABLE notes DISABLE TRIGGER stamp")
    rig.equal("notes", seconds=SECONDS)


def test_a_migration_follows_rows_that_wait_for_a_deferred_constraint(rig: Rig):
    rig.source(OTHER)
    rig.create()
    rig.target("""CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
        CREATE CONSTRAINT TRIGGER late AFTER INSERT ON other INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION pass()""")
    rig.source("INSERT INTO other VALUES (1); ALTER TABLE other ADD note text; INSERT INTO other VALUES (2, 'new')")
    rig.equal("other", seconds=SECONDS)


def test_a_lost_privilege_in_the_target_parks_its_table_and_a_rejected_login_parks_none(rig: Rig):
    rig.source(f"{OTHER}; CREATE TABLE notes (id int PRIMARY KEY); INSERT INTO notes VALUES (1)")
    rig.target("CREATE ROLE writer LOGIN; GRANT ALL ON SCHEMA public TO writer")
    rig.copy(f"create {NAME} {rig.source.url} {rig.target.url_of('writer')}")
    rig.target("REVOKE INSERT ON notes FROM writer")
    rig.source("INSERT INTO notes VALUES (2)")
    expect_failed(rig, notes="permission denied")
    other_goes_on(rig)
    rig.target("GRANT INSERT ON notes TO writer")
    recovers(rig, "notes")

    rig.target("ALTER ROLE writer NOLOGIN")
    rig.target("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'writer'")
    rig.source("INSERT INTO notes VALUES (3)")
    eventually("the copy's state", lambda: rig.status()["state"], "failed", SECONDS)
    expect_failed(rig)


@pytest.mark.requires("mariadbd")
def test_mariadb_with_a_nul_character_and_a_write_without_rows(rig: Rig):
    source = rig.mariadb.query
    source(f"""{OTHER}; CREATE TABLE notes (id int PRIMARY KEY, body text); INSERT INTO notes VALUES (1, 'a');
        CREATE TABLE counts (id int PRIMARY KEY, n int); INSERT INTO counts VALUES (1, 1), (2, 2)""")
    rig.copy(f"create {NAME} {rig.mariadb_url} {rig.target.url}")

    def arrives(query: str, rows: list[tuple]) -> None:
        eventually(query, lambda: rig.target(query), rows, SECONDS)

    source("INSERT INTO notes VALUES (2, CONCAT('b', CHAR(0))), (3, 'c'), (4, CHAR(0)); INSERT INTO other VALUES (1)")
    arrives("SELECT max(id) FROM other", [(1,)])
    expect_failed(rig, notes="offset")

    source("SET SESSION binlog_format = STATEMENT; "
           "UPDATE counts SET n = 7 WHERE id = 1; DELETE FROM counts WHERE id = 2")
    arrives("SELECT * FROM counts", [(1, 7)])

    rig.restart_node()
    source("UPDATE notes SET body = 'b' WHERE id = 2; INSERT INTO other VALUES (2)")
    arrives("SELECT max(id) FROM other", [(2,)])
    expect_failed(rig, notes="offset")
    source("DELETE FROM notes WHERE id = 4")
    expect_failed(rig)
    assert rig.target("SELECT * FROM notes ORDER BY 1") == [(1, "a"), (2, "b"), (3, "c")]


def test_clickhouse_with_a_constraint_and_a_dropped_table(rig: Rig):
    rig.source(f"""{OTHER}; CREATE TABLE counts (id int PRIMARY KEY, n int NOT NULL);
        CREATE TABLE lost (id int PRIMARY KEY);
        INSERT INTO counts VALUES (1, 1); INSERT INTO lost VALUES (1), (2)""")
    rig.copy(f"create {NAME} {rig.source.url} {rig.clickhouse.url}")

    def arrives(table: str, column: str, values: list[int]) -> None:
        query = f"SELECT {column} FROM {table} FINAL ORDER BY id FORMAT JSONEachRow"
        eventually(query, lambda: [it[column] for it in rig.clickhouse.query(query)], values, SECONDS)

    rig.clickhouse.query("ALTER TABLE counts ADD CONSTRAINT positive CHECK n >= 0")
    rig.clickhouse.query("DROP TABLE lost SYNC")
    rig.source("INSERT INTO counts VALUES (2, -2); INSERT INTO lost VALUES (3); INSERT INTO other VALUES (1)")
    arrives("other", "id", [0, 1])
    arrives("lost", "id", [1, 2, 3])
    expect_failed(rig, counts="positive")
    rig.source("UPDATE counts SET n = 2 WHERE id = 2")
    arrives("counts", "n", [1, 2])
    expect_failed(rig)


def test_the_status_names_the_transaction_that_delays_the_slot(rig: Rig):
    rig.source(OTHER)
    holder = rig.source.connect()
    holder.execute("BEGIN; SELECT txid_current()")
    rig.create("--no-wait")
    named = f"the open transaction of process {holder.info.backend_pid}"
    eventually("the problems", lambda: named in str(rig.status()["problems"]), True, SECONDS)
    assert tables(rig)["other"]["state"] == "loading"
    holder.execute("COMMIT")
    recovers(rig, "other")
    eventually("the problems", lambda: rig.status()["problems"], [], SECONDS)


def test_status_and_verify_follow_a_new_iceberg_table(rig: Rig):
    rig.source(OTHER)
    rig.copy(f"create {NAME} {rig.source.url} iceberg")
    rig.cluster.ottla("config set topic shop.public.other iceberg.table=shop.second")
    eventually("the target", lambda: tables(rig)["other"]["target"], "shop.second", SECONDS)
    assert "shop.other is no longer written" in str(rig.status()["notes"])
    assert "compared with Iceberg table shop.second; shop.other is no longer written" in rig.copy(f"verify {NAME}")
