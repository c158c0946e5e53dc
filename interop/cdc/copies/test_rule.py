"""A copy stores which tables and columns it has, and follows that rule through the source's migrations."""

import asyncio
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from copy_rig import Rig
from copy_state import SECRET, leaking, problems, state, stopped_source, tables, topics

from harness.databases import REQUIREMENTS
from harness.eventually import eventually
from harness.servers import LOOPBACK
from harness.waiting import TIMEOUT_SECONDS, until

pytestmark = pytest.mark.requires("PostgreSQL")

PUBLISHED = "SELECT tablename FROM pg_publication_tables ORDER BY 1"


def test_new_tables_join_without_a_restart(rig: Rig) -> None:
    rig.source("CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE tmp_a (id int PRIMARY KEY); INSERT INTO a VALUES (1)")
    rig.create("--exclude-table 'tmp_*'")
    reader = rig.source("SELECT active_pid FROM pg_replication_slots")
    rig.target("CREATE TABLE taken (id int PRIMARY KEY); INSERT INTO taken VALUES (9)")
    rig.source("""CREATE TABLE b (id int PRIMARY KEY, v text); INSERT INTO b VALUES (1, 'before');
                  CREATE SCHEMA s; CREATE TABLE s."Empty" (id int PRIMARY KEY); CREATE TABLE tmp_b (id int PRIMARY KEY);
                  CREATE TABLE log (n int); CREATE TABLE taken (id int PRIMARY KEY); INSERT INTO taken VALUES (1)""")
    rig.equal("b")
    rig.equal('s."Empty"')
    rig.source("INSERT INTO b VALUES (2, 'after'); INSERT INTO a VALUES (2); UPDATE log SET n = 1")
    rig.equal("b")
    rig.equal("a")
    assert rig.source(PUBLISHED) == [("Empty",), ("a",), ("b",)]
    until("both refusals",
          lambda: "public.log; it has no primary key" in problems(rig) and "have rows" in problems(rig))
    assert rig.target.rows("taken") == [{"id": 9}]
    assert "public.log: incomplete" in rig.copy("verify shop", fails=True)

    rig.target("TRUNCATE taken")
    rig.source("INSERT INTO log VALUES (1); ALTER TABLE log ADD PRIMARY KEY (n)")
    rig.equal("log")
    rig.equal("taken")
    assert rig.source("SELECT active_pid FROM pg_replication_slots") == reader
    eventually("the problems", lambda: problems(rig), "")
    assert "public.b: equal" in rig.copy("verify shop")
    assert "unchanged" in rig.create()

    # Neither a reset of the offsets nor a crash loses an added table.
    with stopped_source(rig):
        rig.cluster.connectors("DELETE", "shop.source/offsets")
    rig.restart_node()
    rig.source("DELETE FROM b WHERE id = 1")
    rig.equal("b", seconds=2 * TIMEOUT_SECONDS)
    assert tables(rig) == ["Empty", "a", "b", "log", "taken"]


def test_the_work_tables_of_pg_repack_are_not_copied(rig: Rig) -> None:
    rig.source(f"CREATE TABLE users (id int PRIMARY KEY, password text); INSERT INTO users VALUES (1, '{SECRET}')")
    rig.create("--exclude-column users.password")
    rig.source("""CREATE SCHEMA repack; CREATE TABLE repack.table_16500 AS SELECT * FROM users;
                  CREATE TABLE repack.log_16500 (id bigserial PRIMARY KEY, row users);
                  INSERT INTO repack.log_16500 (row) SELECT it FROM users it;
                  CREATE TABLE later (id int PRIMARY KEY)""")
    rig.equal("later")
    assert (tables(rig), leaking(rig)) == (["later", "users"], [])
    eventually("the problems", lambda: problems(rig), "")


def test_a_copy_without_a_rule_keeps_its_tables(rig: Rig) -> None:
    rig.source("CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (1)")
    rig.create()
    # So an earlier release has stored it.
    rig.cluster.connectors("PATCH", "shop.source/config", {"ottla.copy.tables": None})
    rig.source("CREATE TABLE b (id int PRIMARY KEY); CREATE TABLE c (id int PRIMARY KEY); INSERT INTO b VALUES (1)")
    until("the warning", lambda: "new in the source, and not copied: public.b;" in problems(rig))
    assert "public.b: incomplete" in rig.copy("verify shop", fails=True)
    assert (rig.status()["rule"], tables(rig)) == (None, ["a"])
    rig.copy("alter shop --table b")
    rig.equal("b")
    assert rig.status()["rule"]["tables"] == ["public.a", "public.b"]
    eventually("the problems", lambda: problems(rig), "")


def test_a_table_without_a_replica_identity_leaves_the_publication(rig: Rig) -> None:
    rig.source("""CREATE TABLE a (id int PRIMARY KEY, n int); INSERT INTO a VALUES (1, 1), (2, 2);
                  CREATE TABLE parts (id int) PARTITION BY HASH (id); ALTER TABLE parts REPLICA IDENTITY FULL""")
    assert "public.parts cannot be copied" in rig.create(fails=True)
    rig.create("--exclude-table parts")
    rig.source("ALTER TABLE a REPLICA IDENTITY NOTHING")
    eventually("the publication", lambda: rig.source(PUBLISHED), [])
    rig.source("UPDATE a SET n = 3; DELETE FROM a WHERE id = 1")
    eventually("the state", lambda: state(rig, "a")[0], "failed")
    rig.source("ALTER TABLE a REPLICA IDENTITY DEFAULT")
    rig.equal("a")
    eventually("the state", lambda: state(rig, "a")[0], "live")


def test_an_unpublished_table_stays_failed_when_it_is_attempted(rig: Rig) -> None:
    rig.source("CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (1)")
    rig.create()
    rig.source("ALTER TABLE a REPLICA IDENTITY NOTHING")
    eventually("the state", lambda: state(rig, "a")[0], "failed")
    # Requests are answered in their order, and the second leaves a warning.
    for table in ("public.a", "public.absent"):
        rig.cluster.connectors("POST", "shop.source/tasks/0/reread", {"table": table})
    until("the requests are answered", lambda: "public.absent" in problems(rig))
    assert state(rig, "a")[0] == "failed"


def test_a_table_leaves_the_publication_while_another_waits_to_join(rig: Rig) -> None:
    rig.source("CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY)")
    rig.create()
    ((publication,),) = rig.source("SELECT pubname FROM pg_publication")
    writer = rig.source.connect()
    # `CREATE INDEX CONCURRENTLY` holds this lock too.
    writer.execute(f"""BEGIN; ALTER PUBLICATION {publication} DROP TABLE b; ALTER TABLE a REPLICA IDENTITY NOTHING;
        COMMIT; BEGIN; LOCK b IN SHARE UPDATE EXCLUSIVE MODE; INSERT INTO b VALUES (1)""".encode())
    eventually("the publication", lambda: rig.source(PUBLISHED), [])
    writer.execute("COMMIT")
    rig.equal("b")


def test_an_excluded_column_or_table_stays_excluded_through_renames(rig: Rig) -> None:
    rig.source(f"""
        CREATE TABLE users (id int PRIMARY KEY, gone int, password text, name text);
        CREATE TABLE cards (id int PRIMARY KEY, holder text, number text); CREATE TABLE vault (key text PRIMARY KEY);
        ALTER TABLE users DROP gone, REPLICA IDENTITY FULL; INSERT INTO vault VALUES ('{SECRET}');
        INSERT INTO users VALUES (1, '{SECRET}', 'Ann'); INSERT INTO cards VALUES (1, 'Ann', '{SECRET}')""")
    assert "no column public.users.pasword" in rig.create("--exclude-column users.pasword", fails=True)
    assert "part of the key" in rig.create("--table users --exclude-column users.id", fails=True)
    rig.create("--exclude-column 'users.password,*.*_token' --column cards.id,cards.holder --exclude-table vault")
    rig.equal("users", "id, name")

    rig.source(f"""ALTER TABLE users RENAME password TO digest; UPDATE users SET name = 'Bob';
                   ALTER TABLE cards ADD code text DEFAULT '{SECRET}'; INSERT INTO cards VALUES (2, 'Bob');
                   ALTER TABLE vault RENAME TO archive;
                   CREATE TABLE apps (id int PRIMARY KEY, api_token text); INSERT INTO apps VALUES (1, '{SECRET}')""")
    rig.equal("users", "id, name")
    rig.equal("cards", "id, holder")
    rig.equal("apps", "id")
    rig.copy("verify shop")

    # The catalog never shows the name under which this row was logged.
    with stopped_source(rig):
        rig.source(f"ALTER TABLE users RENAME digest TO hash; INSERT INTO users VALUES (2, '{SECRET}', 'Cy')")
        rig.source("ALTER TABLE users RENAME hash TO last")
    rig.equal("users", "id, name")
    rig.source("ALTER TABLE users RENAME TO people; UPDATE people SET name = 'Di' WHERE id = 1")
    rig.equal("people", "id, name")
    with stopped_source(rig):
        rig.cluster.connectors("DELETE", "shop.source/offsets")
        rig.source(f"INSERT INTO people VALUES (3, '{SECRET}', 'Ed')")
    rig.equal("people", "id, name")
    assert "public.archive" not in rig.create("--no-wait")
    assert leaking(rig) == []
    assert tables(rig) == ["apps", "cards", "people", "users"]
    notes = "\n".join(rig.status()["notes"])
    assert "column public.people.last is excluded as the former public.users.password" in notes
    assert "public.archive is excluded as the former public.vault" in notes

    rig.copy("alter shop --forget users.password --table archive")
    rig.equal("people")
    assert leaking(rig) == ["shop.public.archive", "shop.public.people"]


def test_copied_data_is_deleted_only_with_the_flag(rig: Rig) -> None:
    rig.source(f"""CREATE TABLE users (id int PRIMARY KEY, password text); INSERT INTO users VALUES (1, '{SECRET}');
                   CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY);
                   CREATE TABLE old (id int PRIMARY KEY); INSERT INTO old VALUES (1); INSERT INTO a VALUES (1)""")
    rig.create("--table users,a,b,old")
    rig.cluster.sql().execute("CREATE MATERIALIZED VIEW totals AS SELECT count(*) AS n FROM shop.public.a")
    until("the view in the plan", lambda: "view totals" in rig.copy("delete shop", fails=True))
    rig.source("DROP TABLE old; CREATE TABLE other (id int PRIMARY KEY)")
    assert "public.old no longer exists" in rig.copy("alter shop --dry-run")

    alter = "alter shop --exclude-table a --exclude-column users.password"
    plan = rig.copy(alter, fails=True)
    assert "would delete topic shop.public.a and the target's table public.a" in plan
    assert "to copy public.users again without password" in plan
    assert "view totals will fail" in plan
    assert "would delete topic shop.public.old" in rig.copy(f"{alter} --delete-data --dry-run")
    assert (leaking(rig), tables(rig)) == (["shop.public.users"], ["a", "b", "old", "users"])

    rig.copy(f"{alter} --delete-data")
    assert rig.target.rows("users") == [{"id": 1}]
    assert rig.target("SELECT to_regclass('a'), to_regclass('old')") == [(None, None)]
    assert (leaking(rig), tables(rig)) == ([], ["b", "users"])
    assert not {"shop.public.a", "shop.public.old"} & set(topics(rig))
    assert rig.source(PUBLISHED) == [("b",), ("users",)]
    assert "--table 'public.users,public.b,public.old'" in rig.copy("status shop")

    rig.source("INSERT INTO a VALUES (2); INSERT INTO b VALUES (1)")
    rig.copy("alter shop --table a")
    rig.equal("a")
    rig.equal("b")
    assert "none would be left" in rig.copy("alter shop --exclude-table '*' --delete-data", fails=True)


def test_the_publication_of_an_administrator(rig: Rig) -> None:
    rig.source("""CREATE USER cdc REPLICATION; CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (1);
                  CREATE TABLE b (id int PRIMARY KEY); INSERT INTO b VALUES (1); CREATE TABLE c (id int PRIMARY KEY);
                  GRANT SELECT ON a, b TO cdc; CREATE PUBLICATION reports FOR TABLE a, c""")
    create = f"create shop {rig.source.url_of('cdc')} {rig.target.url}"
    assert "--publication" in rig.copy(create, fails=True)
    assert "publication typo does not exist" in rig.copy(f"{create} --publication typo", fails=True)
    rig.source("CREATE TABLE d (id int PRIMARY KEY)")
    printed = rig.copy(f"{create} --publication reports", fails=True)
    assert "public.c cannot be copied: the user lacks the SELECT" in printed
    assert "public.d" not in printed
    rig.source("ALTER PUBLICATION reports DROP TABLE c")
    rig.copy(f"{create} --publication reports")
    rig.source("ALTER PUBLICATION reports ADD TABLE c, d")
    until("the warning", lambda: "public.d; the user lacks the SELECT" in problems(rig))
    # The server describes this table before the copy has it, and never again.
    writer = rig.source.connect()
    writer.execute("INSERT INTO c VALUES (1); INSERT INTO a VALUES (2)")
    rig.equal("a")
    rig.source("CREATE ROLE readers; GRANT SELECT ON c TO readers; INSERT INTO c VALUES (2); INSERT INTO a VALUES (3)")
    rig.equal("a")
    rig.source("GRANT readers TO cdc")
    rig.equal("c")
    writer.execute("INSERT INTO c VALUES (3)")
    rig.equal("c")

    rig.source("ALTER PUBLICATION reports SET TABLE b, c; DELETE FROM a WHERE id = 1")
    rig.equal("b")
    eventually("the state", lambda: state(rig, "a")[0], "failed")
    rig.source("ALTER PUBLICATION reports ADD TABLE a")
    rig.equal("a")
    assert "publication" not in rig.copy("delete shop --yes")
    assert rig.source(PUBLISHED) == [("a",), ("b",), ("c",)]


def test_tables_without_a_key(rig: Rig) -> None:
    rig.source("""CREATE TABLE log (at int, note text, doc json); CREATE TABLE twice (n int);
                  ALTER TABLE log REPLICA IDENTITY FULL; ALTER TABLE twice REPLICA IDENTITY FULL;
                  INSERT INTO log VALUES (1, 'a', '{}'), (1, NULL, NULL), (2, 'b', NULL);
                  INSERT INTO twice VALUES (1), (1)""")
    assert "public.twice cannot be copied: it has no key, and rows that are equal" in rig.create(fails=True)
    rig.create("--exclude-table twice")

    def equal() -> None:
        rows = "SELECT to_jsonb(log) - '_ottla_row' FROM log ORDER BY 1"
        eventually("the rows", lambda: rig.target(rows), rig.source(rows))

    rig.source("UPDATE log SET at = 3 WHERE note IS NULL; DELETE FROM log WHERE at = 2; INSERT INTO log VALUES (4)")
    equal()
    rig.source("ALTER TABLE log ADD seen boolean DEFAULT true; DELETE FROM log WHERE at = 1")
    equal()
    rig.copy("verify shop")

    # The events of this transaction alone would remove the row.
    rig.source("""INSERT INTO log VALUES (4); INSERT INTO log VALUES (5);
                  DELETE FROM log WHERE ctid = (SELECT max(ctid) FROM log WHERE at = 4)""")
    equal()
    rig.source("INSERT INTO log VALUES (5)")
    eventually("the state", lambda: state(rig, "log")[0], "failed")
    assert "rows that are equal" in state(rig, "log")[1]
    rig.source("DELETE FROM log WHERE at = 5; INSERT INTO log VALUES (6)")
    equal()
    eventually("the state", lambda: state(rig, "log")[0], "live")


def test_a_copy_without_a_target(rig: Rig) -> None:
    rig.source("CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (1), (2)")
    rig.copy(f"create shop {rig.source.url}")
    assert "to no target" in rig.copy("status shop")
    assert rig.status()["connectors"] == ["shop.source"]
    assert "has no target" in rig.copy("verify shop", fails=True)
    assert "another name" in rig.create(fails=True)
    rig.source("CREATE TABLE b (id int PRIMARY KEY); INSERT INTO b VALUES (2)")
    until("the new table", lambda: tables(rig) == ["a", "b"] and state(rig, "b")[0] == "live")
    joined = rig.cluster.sql().execute("SELECT id FROM shop.public.a JOIN shop.public.b USING (id)")
    assert joined.fetchall() == [(2,)]


def test_iceberg_and_clickhouse_follow_the_rule(rig: Rig) -> None:
    rig.source(f"CREATE TABLE a (id int PRIMARY KEY, password text); INSERT INTO a VALUES (1, '{SECRET}')")

    def has_short_interval(table: str) -> bool:
        return "iceberg.commit.interval.ms" in rig.cluster.ottla(f"config show topic shop.public.{table}")

    rig.copy(f"create shop {rig.source.url} iceberg --no-wait")
    eventually("the commit interval of the load", lambda: has_short_interval("a"), True)
    rig.copy(f"create house {rig.source.url} {rig.clickhouse.url}")
    rig.source("""CREATE TABLE b (id int PRIMARY KEY); INSERT INTO b VALUES (1);
                  CREATE TABLE log (n int); ALTER TABLE log REPLICA IDENTITY FULL;
                  INSERT INTO log VALUES (1), (NULL)""")
    for table, column, expected in (("b", "id", {1}), ("log", "n", {1, None})):
        eventually("Iceberg", lambda t=table, c=column: {it[c] for it in rig.iceberg_rows(f"shop.{t}")}, expected)
        query = f"SELECT {column} FROM {table} FINAL"
        eventually("ClickHouse", lambda q=query, c=column: {it[c] for it in rig.clickhouse.query(q)}, expected)
    for name in ("shop", "house"):
        rig.copy(f"alter {name} --exclude-column a.password --exclude-table log --delete-data")
    assert rig.iceberg_rows("shop.a") == [{"id": 1}]
    assert "password" not in rig.clickhouse.query("SELECT * FROM a FINAL")[0]
    assert "shop.log" not in rig.cluster.ottla("table list")

    # A store bills each commit.
    eventually("the short commit interval", lambda: has_short_interval("b"), False)


@pytest.mark.requires(*REQUIREMENTS["mariadb"])
def test_mariadb_follows_the_rule(rig: Rig) -> None:
    query = rig.mariadb.query
    query(f"""CREATE TABLE users (id int PRIMARY KEY, password text, name text); CREATE TABLE vault LIKE users;
              INSERT INTO users VALUES (1, '{SECRET}', 'Ann'); INSERT INTO vault VALUES (1, '{SECRET}', '')""")
    rig.copy(f"create shop {rig.mariadb_url} {rig.target.url} --exclude-column users.password --exclude-table vault")
    query(f"""ALTER TABLE users RENAME COLUMN password TO digest, ADD age int;
              INSERT INTO users VALUES (2, '{SECRET}', 'Bob', 7); RENAME TABLE vault TO archive;
              CREATE TABLE b (id int PRIMARY KEY); INSERT INTO b VALUES (1)""")
    rows = [{"id": 2, "name": "Bob", "age": 7}, {"id": 1, "name": "Ann", "age": None}]
    eventually("the users", lambda: rig.target.rows("users"), rows)
    eventually("the new table", lambda: rig.target.rows("b"), [{"id": 1}])
    query("INSERT INTO b VALUES (2); RENAME TABLE users TO people")
    eventually("its change", lambda: rig.target.rows("b"), [{"id": 1}, {"id": 2}])
    eventually("the renamed table", lambda: rig.target.rows("people"), rows)
    assert (leaking(rig), tables(rig)) == ([], ["b", "people", "users"])
    assert "deleted topic shop.shop.users" in rig.copy("alter shop --delete-data")
    rig.copy("verify shop")


@contextmanager
def distant(port: int, seconds: float) -> Iterator[int]:
    """Returns a port that forwards to this one, with so much delay for a round trip."""
    loop = asyncio.new_event_loop()

    async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # Timers that are due at the same time may run in any order, so each writes the oldest data.
        waiting: list[bytes] = []
        try:
            while data := await reader.read(1 << 16):
                waiting.append(data)
                loop.call_later(seconds / 2, lambda: writer.write(waiting.pop(0)))
        except OSError:
            pass
        loop.call_later(seconds, writer.close)

    async def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        answers, requests = await asyncio.open_connection(LOOPBACK, port)
        await asyncio.gather(forward(reader, requests), forward(answers, writer))

    server = loop.run_until_complete(asyncio.start_server(accept, LOOPBACK, 0))
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    try:
        yield server.sockets[0].getsockname()[1]
    finally:
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        server.close()


def test_500_tables_at_50_ms(rig: Rig) -> None:
    rig.source("".join(f"CREATE TABLE t{it} (id int PRIMARY KEY, v text, at timestamptz);" for it in range(500)))
    with distant(rig.postgres.port, 0.05) as port:
        ends = " ".join(f"postgres://postgres@{LOOPBACK}:{port}/{it}" for it in ("source", "target"))
        assert "would save" in rig.copy(f"create shop {ends} --dry-run")
        began = time.monotonic()
        rig.copy(f"create shop {ends} --exclude-column '*.v' --no-wait")
        print(f"create took {time.monotonic() - began:.1f} s")
        assert len(tables(rig)) == 500
        assert rig.target("SELECT count(*) FROM pg_tables WHERE schemaname = 'public'") == [(500,)]
