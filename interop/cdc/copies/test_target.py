"""A lock or a deferred constraint in the target parks one table, and the live ones keep the source's states."""

from typing import Any

import pytest
from copy_rig import NAME, Rig

from harness.eventually import eventually
from harness.worker import count_committed

pytestmark = pytest.mark.requires("PostgreSQL")

#: The longest pause between two attempts is 30 s.
SECONDS = 90
#: How long the other tables may take on a busy host.
OTHERS_SECONDS = 30
TABLES = """CREATE TABLE other (id int PRIMARY KEY, n int); INSERT INTO other VALUES (1, 0);
    CREATE TABLE seats (id int PRIMARY KEY, n int); INSERT INTO seats SELECT n, n FROM generate_series(1, 3000) n"""
FAMILY = """CREATE TABLE parents (id int PRIMARY KEY);
    CREATE TABLE children (id int PRIMARY KEY, parent int REFERENCES parents INITIALLY DEFERRED)"""


def table(rig: Rig, name: str) -> dict[str, Any]:
    return next(it for it in rig.status()["tables"] if it["source"] == f"public.{name}")


def records(rig: Rig, name: str) -> int:
    """The status counts offsets, and so commits too."""
    return count_committed(rig.cluster.node.bootstrap, table(rig, name)["topic"])


def expect_parked(rig: Rig, name: str, cause: str) -> None:
    """Also changes `other`, which has to follow."""
    rig.source("UPDATE other SET n = n + 1")
    rig.equal("other", seconds=OTHERS_SECONDS)
    eventually(f"the cause of {name}", lambda: cause in (table(rig, name)["cause"] or ""), True, OTHERS_SECONDS)
    assert [it["source"] for it in rig.status()["tables"] if it["state"] != "live"] == [f"public.{name}"]


def expect_live(rig: Rig, name: str) -> None:
    eventually(f"the state of {name}", lambda: table(rig, name)["state"], "live", SECONDS)
    assert rig.target.rows(name) == rig.source.rows(name)


def test_a_locked_table_is_parked_and_is_live_only_when_it_is_current(rig: Rig):
    rig.source(TABLES)
    rig.create()
    before = records(rig, "seats")
    holder = rig.target.connect()
    holder.execute("BEGIN; CREATE INDEX ON seats (n)")
    rig.source("UPDATE seats SET n = 0 WHERE id = 1")
    expect_parked(rig, "seats", f"locked in the target by process {holder.info.backend_pid} (ShareLock)")
    holder.execute("COMMIT")

    # Both tables change together until the parked one is back.
    pair = "SELECT (SELECT n FROM other), (SELECT n FROM seats WHERE id = 1)"
    changes = []

    def is_live() -> bool:
        rig.source("UPDATE other SET n = n + 1; UPDATE seats SET n = (SELECT n FROM other) WHERE id = 1")
        changes.append(rig.source(pair)[0])
        return table(rig, "seats")["state"] == "live"

    eventually("whether the table is live", is_live, True, SECONDS)
    assert rig.target(pair)[0] in [(1, 0), *changes]
    rig.equal("seats")
    assert records(rig, "seats") == before + 1 + len(changes), "the source has not read the table again"


def test_a_locked_row_and_a_reader_before_a_migration_park_their_table(rig: Rig):
    rig.source(TABLES)
    rig.create()
    holder = rig.target.connect()
    for lock, change in (
        ("SELECT FROM seats WHERE id = 2 FOR UPDATE", "DELETE FROM seats WHERE id = 2"),
        ("SELECT FROM seats", "ALTER TABLE seats ADD note text; INSERT INTO seats VALUES (0, 0, 'new')"),
    ):
        holder.execute(f"BEGIN; {lock}".encode())
        rig.source(change)
        expect_parked(rig, "seats", f"by process {holder.info.backend_pid}")
        holder.execute("COMMIT")
        expect_live(rig, "seats")


def test_a_deferred_unique_constraint_parks_its_table(rig: Rig):
    rig.source(TABLES)
    rig.create()
    rig.target("ALTER TABLE seats ADD CONSTRAINT taken UNIQUE (n) INITIALLY DEFERRED; "
               "ALTER TABLE other ADD UNIQUE (n) INITIALLY DEFERRED")
    rig.source("UPDATE other SET n = n + 1; UPDATE seats SET n = 2 WHERE id = 1")
    expect_parked(rig, "seats", '"taken"')
    # Only the whole of this transaction satisfies the constraint, and it has more rows than a batch.
    rig.source("UPDATE seats SET n = 3001 - id")
    expect_live(rig, "seats")


def test_a_deferred_trigger_parks_its_table_until_the_row_is_corrected(rig: Rig):
    rig.source(TABLES)
    rig.create()
    rig.target("""CREATE FUNCTION positive() RETURNS trigger LANGUAGE plpgsql
            AS $$BEGIN IF NEW.n < 0 THEN RAISE 'a negative seat'; END IF; RETURN NULL; END$$;
        CREATE CONSTRAINT TRIGGER late AFTER UPDATE ON seats INITIALLY DEFERRED
            FOR EACH ROW EXECUTE FUNCTION positive()""")
    rig.source("UPDATE seats SET n = -1 WHERE id = 1; UPDATE seats SET n = n + 1 WHERE id > 1")
    expect_parked(rig, "seats", "a negative seat")
    rig.source("UPDATE seats SET n = 1 WHERE id = 1")
    expect_live(rig, "seats")


def test_all_tables_wait_for_a_locked_one_whose_foreign_keys_are_checked(rig: Rig):
    rig.source(FAMILY)
    rig.target(f"""CREATE ROLE writer LOGIN; GRANT ALL ON SCHEMA public TO writer;
        SET ROLE writer; {FAMILY}; RESET ROLE""")
    rig.copy(f"create {NAME} {rig.source.url} {rig.target.url_of('writer')}")
    holder = rig.target.connect()
    holder.execute("BEGIN; LOCK parents IN SHARE MODE")
    rig.source("INSERT INTO parents VALUES (2); INSERT INTO children VALUES (2, 2)")
    cause = f"process {holder.info.backend_pid} (ShareLock); its foreign keys are checked, so all tables wait"
    eventually("the problems", lambda: cause in str(rig.status()["problems"]), True, OTHERS_SECONDS)
    holder.execute("COMMIT")
    rig.equal("children", seconds=SECONDS)
