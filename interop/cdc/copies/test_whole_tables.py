"""A copy has all rows of all tables that its rule selects, or says that it fails."""

import pytest
from copy_rig import Rig
from copy_state import state, tables

from harness.eventually import eventually

pytestmark = pytest.mark.requires("PostgreSQL")
A = "CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (1), (2);"


def test_create_fails_until_each_table_is_fixed_or_excluded(rig: Rig) -> None:
    rig.source(f"""{A} CREATE TABLE links (a int, b int); CREATE TABLE metrics (id int PRIMARY KEY);
        CREATE EXTENSION citext; CREATE SCHEMA internal; ALTER EXTENSION citext ADD SCHEMA internal;
        CREATE TABLE internal.chunk (PRIMARY KEY (id)) INHERITS (metrics); INSERT INTO internal.chunk VALUES (1);
        CREATE TABLE jobs (id int PRIMARY KEY); ALTER EXTENSION citext ADD TABLE jobs""")
    printed = rig.create(fails=True)
    assert "public.links cannot be copied: it has no primary key" in printed
    assert "public.metrics cannot be copied: other tables inherit from it" in printed
    assert "--exclude-table 'public.links,public.metrics'" in printed
    assert not rig.source("TABLE pg_publication")
    rig.source("ALTER TABLE links ADD PRIMARY KEY (a, b)")
    rig.create("--exclude-table metrics")
    assert tables(rig) == ["a", "links"]
    rig.copy("verify shop")
    rig.copy("alter shop --table jobs")
    assert tables(rig) == ["a", "jobs", "links"]

    rig.source("CREATE TABLE heir (PRIMARY KEY (id)) INHERITS (a)")
    eventually("the state", lambda: state(rig, "a")[0], "failed")
    rig.source("ALTER TABLE heir NO INHERIT a")
    eventually("the state", lambda: state(rig, "a")[0], "live")


def test_row_security_fails_its_table(rig: Rig) -> None:
    rig.source(f"""{A} CREATE USER cdc REPLICATION; GRANT SELECT ON a TO cdc; CREATE PUBLICATION reports FOR TABLE a;
        ALTER TABLE a ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON a USING (id = 1)""")
    create = f"create shop {rig.source.url_of('cdc')} {rig.target.url} --publication reports"
    assert "public.a cannot be copied: row-level security" in rig.copy(create, fails=True)
    rig.source("CREATE POLICY everything ON a TO cdc USING (true)")
    rig.copy(create)
    rig.equal("a")
    rig.source("DROP POLICY everything ON a")
    eventually("the state", lambda: state(rig, "a")[0], "failed")
    rig.source("INSERT INTO a VALUES (3); DELETE FROM a WHERE id = 2; ALTER ROLE cdc BYPASSRLS")
    rig.equal("a")
    eventually("the state", lambda: state(rig, "a")[0], "live")


def test_a_table_joins_without_a_lock_against_its_writers(rig: Rig) -> None:
    rig.source(f"{A} CREATE TABLE b (id int PRIMARY KEY)")
    rig.create("--table a")
    writer = rig.source.connect()
    writer.execute("BEGIN; INSERT INTO b VALUES (1)")
    rig.copy("alter shop --table b --no-wait")
    published = "SELECT count(*) FROM pg_publication_tables WHERE tablename = 'b'"
    eventually("the table is published", lambda: rig.source(published), [(1,)])
    writer.execute("INSERT INTO b VALUES (2); COMMIT")
    rig.equal("b")
