"""Replays the 140 migrations of Coder (github.com/coder/coder, AGPL-3.0, from the Go module proxy) under write load.

The node is killed on the way. Two copies, into PostgreSQL and Iceberg, and two views must end equal to the source,
and a total over two other tables must be true whenever it is read. The delay of those tables and the longest wait for
a lock of the connector are printed. `REPLAY_MIGRATIONS` limits the number of migrations.
"""

import json
import os
import random
import threading
import time
from pathlib import Path

import psycopg
import pytest
from copy_rig import NAME

from harness.eventually import eventually
from harness.servers import output
from harness.waiting import Failure, succeed

pytestmark = pytest.mark.requires("PostgreSQL", "go")
MODULE = "github.com/coder/coder@v0.27.3"
KILL_EVERY = 45
TOTAL = 20_000
SETTLE_SECONDS = 240
BANK = """CREATE TABLE bank_accounts (id int PRIMARY KEY, balance int NOT NULL);
    INSERT INTO bank_accounts SELECT n, 100 FROM generate_series(1, 200) n;
    CREATE TABLE bank_reserve (id int PRIMARY KEY, balance int NOT NULL, beat bigint NOT NULL);
    INSERT INTO bank_reserve VALUES (1, 0, 0)"""
TABLES = """SELECT c.relname::text, array_agg(a.attname::text ORDER BY a.attnum) FROM pg_class c
    JOIN pg_constraint k ON k.conrelid = c.oid AND k.contype = 'p'
    JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = ANY (k.conkey)
    WHERE c.relnamespace = 'public'::regnamespace AND c.relpersistence = 'p' GROUP BY 1 ORDER BY 1"""
#: For each column of a table, an expression that makes up a value.
VALUES = """SELECT quote_ident(attname), CASE
        WHEN typtype = 'e' THEN format('(SELECT it FROM unnest(enum_range(NULL::%%s)) it ORDER BY random() LIMIT 1)',
                                       t.oid::regtype)
        WHEN typcategory = 'A' THEN '''{}'''
        WHEN typname = 'uuid' THEN 'gen_random_uuid()'
        WHEN typname IN ('json', 'jsonb') THEN 'to_json(ARRAY[md5(random()::text)])'
        WHEN typname = 'bytea' THEN 'decode(md5(random()::text), ''hex'')'
        WHEN typname = 'inet' THEN '''192.0.2.1'''
        WHEN typcategory = 'S' THEN 'left(md5(random()::text), 16)'
        WHEN typcategory = 'N' THEN '(1 + random() * 30000)::int'
        WHEN typcategory = 'D' THEN 'now()'
        WHEN typcategory = 'B' THEN 'random() < 0.5'
        ELSE 'DEFAULT' END
    FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
    WHERE attrelid = %s::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = '' ORDER BY attnum"""
BLOCKED = """SELECT coalesce(max(extract(epoch FROM clock_timestamp() - l.waitstart)), 0)::float FROM pg_locks l
    WHERE NOT granted AND EXISTS (SELECT FROM pg_stat_activity WHERE pid = ANY (pg_blocking_pids(l.pid))
    AND application_name LIKE 'Ottla%')"""


def migrations():
    module = json.loads(output("go", "mod", "download", "-json", MODULE))["Dir"]
    found = sorted(Path(module, "coderd/database/migrations").glob("*.up.sql"))
    assert len(found) == 140
    return found[: int(os.environ.get("REPLAY_MIGRATIONS", "140"))]


class Load:
    """Changes made-up rows in the application's tables, moves money, and watches the target and the view."""

    def __init__(self, rig):
        self.rig, self.dice = rig, random.Random(1)
        self.writer = rig.source.connect()
        # Made-up rows have no parents.
        self.writer.execute("SET session_replication_role = replica")
        self.watcher, self.target = rig.source.connect(), rig.target.connect()
        self.writing, self.stopped = threading.Lock(), threading.Event()
        self.totals, self.errors, self.longest_wait = set(), [], 0.0
        steps = ((self.write, 0.25), (self.watch, 0.02))
        self.threads = [threading.Thread(target=self.repeat, args=step) for step in steps]
        rig.stack.callback(self.stop)
        for thread in self.threads:
            thread.start()

    def repeat(self, step, pause):
        try:
            while not self.stopped.wait(pause):
                step()
        except Exception as error:
            self.errors.append(error)

    def stop(self):
        self.stopped.set()
        for thread in self.threads:
            thread.join()

    def application_tables(self):
        return [name for name, _ in self.writer.execute(TABLES) if not name.startswith("bank_")]

    def write(self):
        with self.writing:
            with self.writer.transaction():
                self.writer.execute("UPDATE bank_accounts SET balance = balance - 1 WHERE id % 20 = "
                                    f"{self.dice.randrange(20)}")
                self.writer.execute("UPDATE bank_reserve SET balance = balance + 10")
            for table in self.application_tables()[self.dice.randrange(8)::8]:
                try:
                    self.change(table)
                except psycopg.Error as error:
                    # A constraint has rejected the row, or a migration came between the two statements.
                    if error.sqlstate is None:
                        raise

    def change(self, table):
        columns = self.writer.execute(VALUES, [table]).fetchall()
        any_row = f"ctid = (SELECT ctid FROM {table} ORDER BY random() LIMIT 1)"
        column, value = self.dice.choice(columns)
        names, values = (", ".join(it) for it in zip(*columns, strict=True))
        insert = f"INSERT INTO {table} ({names}) VALUES ({values})"
        update = f"UPDATE {table} SET {column} = {value} WHERE {any_row}"
        self.writer.execute(self.dice.choice([insert, insert, update, f"DELETE FROM {table} WHERE {any_row}"]))

    def watch(self):
        total = "SELECT (SELECT sum(balance) FROM bank_accounts) + (SELECT balance FROM bank_reserve)"
        self.totals.add(("target", self.target.execute(total).fetchone()[0]))
        self.longest_wait = max(self.longest_wait, self.watcher.execute(BLOCKED).fetchone()[0])

    def migrate(self, script):
        """Returns whether the made-up rows had to go first, as for a new foreign key."""
        try:
            self.rig.source(script)
            return False
        except Failure:
            self.rig.source("ROLLBACK")
        with self.writing:
            for table in self.application_tables():
                self.writer.execute(f"DELETE FROM {table}")
            self.rig.source(script)
        return True


def query(rig, text):
    def attempt():
        try:
            with rig.cluster.sql() as connection:
                cursor = connection.execute(text)
                return cursor.fetchall() if cursor.description else []
        except psycopg.Error as error:
            raise Failure(f"{text}: {error}") from error

    return succeed(attempt, SETTLE_SECONDS)


def delay(rig, beat):
    """Seconds until a change of an unrelated table is in the target."""
    began = time.monotonic()
    rig.source(f"UPDATE bank_reserve SET beat = {beat}")
    eventually("the change arrives", lambda: rig.target("SELECT beat FROM bank_reserve"), [(beat,)], SETTLE_SECONDS)
    return time.monotonic() - began


def assert_iceberg_keys(rig, table, key):
    def keys(rows):
        return sorted([str(row[column]) for column in key] for row in rows)

    expected = keys(rig.source.rows(table, ", ".join(f'"{it}"::text' for it in key)))
    eventually(f"the keys of lake.{table}", lambda: keys(rig.iceberg_rows(f"lake.{table}")), expected, SETTLE_SECONDS)


def test_an_applications_migrations_leave_every_output_equal(rig):
    first, *later = migrations()
    rig.source(BANK)
    rig.create()
    rig.copy(f"create lake {rig.source.url} iceberg")
    # Some of its tables get their keys only later, and `create` would reject them.
    rig.source(first.read_text())
    query(rig, f"""CREATE MATERIALIZED VIEW total AS SELECT sum(balance) AS total FROM
        (SELECT balance FROM {NAME}.public.bank_accounts
         UNION ALL SELECT balance FROM {NAME}.public.bank_reserve) it""")
    query(rig, f"CREATE MATERIALIZED VIEW mails AS SELECT email, username FROM {NAME}.public.users")
    eventually("the first total", lambda: query(rig, "SELECT total FROM total"), [(TOTAL,)])

    load, delays, emptied = Load(rig), [], 0
    for number, migration in enumerate(later, 1):
        emptied += load.migrate(migration.read_text())
        if number % KILL_EVERY == 0:
            rig.restart_node()
            delay(rig, -number)
        delays.append(delay(rig, number))
        load.totals.add(("view", query(rig, "SELECT total FROM total")[0][0]))
        print(f"{migration.name}: {delays[-1]:.1f} s", flush=True)
    load.stop()
    print(f"{len(later) + 1} migrations, {emptied} after deleting all rows; another table was at most "
          f"{max(delays):.1f} s late; the longest wait for the connector's lock took {load.longest_wait:.2f} s")
    assert not load.errors
    assert load.totals == {("target", TOTAL), ("view", TOTAL)}

    # The one unlogged table, which PostgreSQL cannot publish.
    assert "public.workspace_agent_metadata" in rig.run(f"status {NAME}").stdout or len(later) < 139
    tables = rig.source(TABLES)
    assert sum(len(rig.source.rows(table)) > 0 for table, _ in tables) > len(tables) // 2
    for table, key in tables:
        rig.equal(table, seconds=SETTLE_SECONDS)
        assert_iceberg_keys(rig, table, key)
    mails = sorted(rig.source("SELECT email, username FROM users"))
    eventually("the view", lambda: sorted(query(rig, "SELECT * FROM mails")), mails, SETTLE_SECONDS)
    # `verify` fails while the rule selects a table that cannot be copied.
    everything = {name for (name,) in rig.source("SELECT tablename::text FROM pg_tables WHERE schemaname = 'public'")}
    left_out = ",".join(sorted(everything - {table for table, _ in tables}))
    for name in (NAME, "lake"):
        if left_out:
            rig.copy(f"alter {name} --exclude-table {left_out} --delete-data")
        succeed(lambda name=name: rig.copy(f"verify {name}"), SETTLE_SECONDS)
