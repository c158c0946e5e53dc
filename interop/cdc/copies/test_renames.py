"""What a copy excludes stays excluded, also if it is renamed while the source's task is not looking."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pytest
from copy_rig import Rig
from copy_state import SECRET, leaking, problems, state, stopped_source, tables

from harness.databases import REQUIREMENTS
from harness.eventually import eventually
from harness.waiting import until

pytestmark = pytest.mark.requires("PostgreSQL")

EXCLUSIONS = "--exclude-table vault --exclude-column users.password"
NEEDS_MARIADB = pytest.mark.requires(*REQUIREMENTS["mariadb"])


@dataclass
class Source:
    url: str
    run: Callable[[str], object]


def with_secrets(source: Source) -> Source:
    source.run(f"""
        CREATE TABLE users (id int PRIMARY KEY, password text); INSERT INTO users VALUES (1, '{SECRET}');
        CREATE TABLE vault (id int PRIMARY KEY, code text); INSERT INTO vault VALUES (1, '{SECRET}')""")
    return source


@pytest.fixture(params=["postgres", pytest.param("mariadb", marks=NEEDS_MARIADB)])
def source(rig: Rig, request: pytest.FixtureRequest) -> Source:
    if request.param == "postgres":
        return with_secrets(Source(rig.source.url, rig.source))
    return with_secrets(Source(rig.mariadb_url, rig.mariadb.query))


def expect_only(rig: Rig, source: Source, names: list[str], new: str = "later") -> None:
    """Once a new table has arrived, the copy has also decided on the earlier ones."""
    source.run(f"CREATE TABLE {new} (id int PRIMARY KEY); INSERT INTO {new} VALUES (1)")
    eventually("the new table", lambda: rig.target.rows(new), [{"id": 1}])
    until("the loads", lambda: all(it["state"] != "loading" for it in rig.status()["tables"]))
    assert (leaking(rig), tables(rig)) == ([], sorted([*names, new]))


def test_renames_before_the_source_has_started(rig: Rig, source: Source) -> None:
    # `create` waits for this transaction after it has looked at the source, and before it starts it.
    blocker = rig.target.connect()
    blocker.execute("BEGIN; CREATE TABLE users ()")
    with ThreadPoolExecutor() as threads:
        created = threads.submit(rig.copy, f"create shop {source.url} {rig.target.url} {EXCLUSIONS} --no-wait")
        until("create waits", lambda: created.done() or bool(rig.target("SELECT 1 FROM pg_locks WHERE NOT granted")))
        source.run("ALTER TABLE vault RENAME TO archive; ALTER TABLE users RENAME COLUMN password TO digest")
        blocker.execute("ROLLBACK")
        created.result()
    expect_only(rig, source, ["users"])
    assert rig.target.rows("users") == [{"id": 1}]


def test_an_alter_after_renames_that_the_stopped_source_has_not_seen(rig: Rig, source: Source) -> None:
    source.run("CREATE TABLE a (id int PRIMARY KEY)")
    rig.copy(f"create shop {source.url} {rig.target.url} {EXCLUSIONS}")
    with stopped_source(rig):
        source.run("ALTER TABLE vault RENAME TO archive; ALTER TABLE users RENAME TO people")
        rig.copy("alter shop")
    expect_only(rig, source, ["a", "people", "users"])
    assert rig.target.rows("people") == [{"id": 1}]


def test_renames_after_an_alter_of_a_paused_source(rig: Rig, source: Source) -> None:
    source.run("CREATE TABLE a (id int PRIMARY KEY)")
    rig.copy(f"create shop {source.url} {rig.target.url} --table a")
    rig.cluster.connectors("PUT", "shop.source/pause")
    rig.copy(f"alter shop --table 'a*,l*' {EXCLUSIONS} --no-wait")
    eventually("the state", lambda: rig.status()["state"], "paused")
    source.run("ALTER TABLE vault RENAME TO archive; ALTER TABLE users RENAME TO accounts")
    rig.cluster.connectors("PUT", "shop.source/resume")
    expect_only(rig, source, ["a", "accounts"])


def test_a_column_of_a_table_that_joins_later(rig: Rig) -> None:
    source = with_secrets(Source(rig.source.url, rig.source))
    rig.source("CREATE TABLE a (id int PRIMARY KEY)")
    rig.create(f"{EXCLUSIONS} --table a")
    rig.source("ALTER TABLE users RENAME password TO digest")
    rig.copy("alter shop --table '*'")
    expect_only(rig, source, ["a", "users"])


@NEEDS_MARIADB
def test_mariadb_remembers_each_former_name(rig: Rig) -> None:
    source = with_secrets(Source(rig.mariadb_url, rig.mariadb.query))
    rig.copy(f"create shop {source.url} {rig.target.url} {EXCLUSIONS}")
    with stopped_source(rig):
        source.run("""CREATE TABLE shadow LIKE vault; INSERT INTO shadow SELECT * FROM vault; DROP TABLE vault;
                      RENAME TABLE shadow TO vault; RENAME TABLE vault TO archive""")
    expect_only(rig, source, ["users"])


@NEEDS_MARIADB
def test_mariadb_follows_the_renames_that_a_new_snapshot_skips(rig: Rig) -> None:
    source = with_secrets(Source(rig.mariadb_url, rig.mariadb.query))
    rig.copy(f"create shop {source.url} {rig.target.url} {EXCLUSIONS}")
    with stopped_source(rig):
        rig.cluster.connectors("DELETE", "shop.source/offsets")
        source.run("RENAME TABLE vault TO archive; FLUSH BINARY LOGS; ALTER TABLE users CHANGE password digest text")
    expect_only(rig, source, ["users"])

    def has_purged() -> bool:
        source.run("FLUSH BINARY LOGS; PURGE BINARY LOGS BEFORE now() + INTERVAL 1 DAY")
        return current not in rig.mariadb.query("SHOW BINARY LOGS")

    with stopped_source(rig):
        current = rig.mariadb.query("SHOW MASTER STATUS").split()[0]
        source.run("RENAME TABLE archive TO attic; CREATE TABLE fresh (id int PRIMARY KEY)")
        until("the purge", has_purged)
    until("the doubt", lambda: "shop.attic; it is new since a part of the binlog" in problems(rig))
    rig.copy("alter shop --table fresh")
    expect_only(rig, source, ["fresh", "later", "users"], new="last")


def test_a_table_that_is_gone_is_not_live(rig: Rig, source: Source) -> None:
    rig.copy(f"create shop {source.url} {rig.target.url}")
    source.run("DROP TABLE vault")
    eventually("the state", lambda: state(rig, "vault")[0], "dropped", seconds=60)
    assert " dropped\n" in rig.run("status shop").stdout
    assert state(rig, "users")[0] == "live"
    source.run("CREATE TABLE vault (id int PRIMARY KEY, code text); INSERT INTO vault VALUES (2, 'new')")
    eventually("the rows", lambda: rig.target.rows("vault"), [{"id": 2, "code": "new"}])
    eventually("the state", lambda: state(rig, "vault")[0], "live")
