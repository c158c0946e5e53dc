"""A block, a message or a pipeline changes rows and definitions at its commit, all or none."""

import random
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from confluent_kafka import Producer
from standard_node import Connection, StandardNode, sqlstate
from table_support import consume, outcome

from harness.eventually import eventually

TABLES = ("a (id int PRIMARY KEY, n int)", "b (id int PRIMARY KEY, n int)", "log (id int, n int)")
STATEMENTS = """
INSERT INTO {t} VALUES ({id}, {n}) ON CONFLICT (id) DO UPDATE SET n = {t}.n + 1 RETURNING *
INSERT INTO {t} SELECT id, n FROM a ON CONFLICT DO NOTHING
INSERT INTO {t} VALUES ({id}, {n})
INSERT INTO log SELECT * FROM {t} WHERE id <= {id}
UPDATE {t} SET n = n + {n} WHERE id >= {id}
UPDATE {t} SET id = id + 1 WHERE id = {id}
DELETE FROM {t} WHERE id = {id} RETURNING n
TRUNCATE {t}
SELECT * FROM {t} WHERE id = {id}
SAVEPOINT s
ROLLBACK TO s
""".strip().splitlines()
EVERYTHING = "SELECT 1 AS t, * FROM a UNION ALL SELECT 2, * FROM b UNION ALL SELECT 3, * FROM log"
# Each line is a message. The servers must agree on its outcome, and afterwards on the relations and their rows.
MESSAGES = """
CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1), (2, 2); CREATE VIEW v AS TABLE t
DELETE FROM t; INSERT INTO t VALUES (3, 3), (3, 3)
DELETE FROM t WHERE id = 1; COMMIT; INSERT INTO t VALUES (4, 4); SELECT 1 / 0
INSERT INTO t VALUES (5, 5); ROLLBACK; INSERT INTO t VALUES (6, 6)
INSERT INTO t VALUES (7, 7); BEGIN; INSERT INTO t VALUES (8, 8); ROLLBACK
INSERT INTO t VALUES (7, 7); SAVEPOINT s
SET application_name = changed; CREATE TEMP TABLE kept AS SELECT 1 AS n; SELECT 1 / 0
SELECT current_setting('application_name') = 'changed'
TABLE kept
TRUNCATE t; CREATE TABLE u AS SELECT 1 AS n; CREATE SCHEMA s; CREATE TABLE s.w (n int); SELECT 1 / 0
CREATE TABLE u (n int); INSERT INTO u VALUES (1); CREATE MATERIALIZED VIEW m AS TABLE u; SELECT 1 / (n - 1) FROM m
BEGIN; DROP TABLE t CASCADE; ROLLBACK
DROP VIEW v; DROP TABLE t; TABLE t
DROP TABLE t; SELECT 1
DROP VIEW v; ALTER TABLE t RENAME TO u; ALTER TABLE u ADD note text; COMMENT ON TABLE u IS 'x'; SELECT 1 / 0
CREATE OR REPLACE VIEW v AS SELECT * FROM t WHERE id > 2; SELECT 1 / (count(*) - 1) FROM v
DROP TABLE t CASCADE; CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (1)
DROP TABLE t CASCADE; CREATE TABLE t (id int PRIMARY KEY, n int); SELECT relname FROM pg_class WHERE relname ~ '^[tv]$'
INSERT INTO t VALUES (1, 1); ALTER TABLE t ADD note text; INSERT INTO t VALUES (2, 2, 'new'); TABLE t
BEGIN; INSERT INTO t VALUES (3); SAVEPOINT s; DROP TABLE t; CREATE TABLE t AS SELECT 9 AS n; ROLLBACK TO s; COMMIT
BEGIN; CREATE TABLE u (n int); SAVEPOINT s; CREATE VIEW v AS TABLE u; ROLLBACK TO s; INSERT INTO u VALUES (1); COMMIT
DROP TABLE u; CREATE TABLE u (id serial PRIMARY KEY, n int); INSERT INTO u (n) VALUES (1), (2); UPDATE u SET n = id + 1
INSERT INTO u (n) VALUES (3); DROP TABLE t; ALTER TABLE u RENAME TO t; CREATE TABLE u AS TABLE t; TABLE u
DROP TABLE u; CREATE TABLE u (n int); INSERT INTO u VALUES (5); CREATE MATERIALIZED VIEW m AS SELECT sum(n) FROM u
INSERT INTO u VALUES (6); REFRESH MATERIALIZED VIEW m
""".strip().splitlines()
RELATIONS = ("t", "u", "v", "m", "s.w")


@pytest.fixture
def other(node, sql):
    for table in TABLES:
        sql.execute(f"CREATE TABLE {table} WITH (partitions = 3)")
    with node.connect() as connection:
        yield connection


@pytest.mark.requires("PostgreSQL")
def test_generated_blocks_equal_postgresql(sql, other, oracle):
    def same(text):
        expected = outcome(oracle, text)
        assert outcome(sql, text) == expected, text
        return expected

    for table in TABLES:
        oracle.execute(f"CREATE TABLE {table}")
    chance = random.Random(1)
    for _ in range(25):
        before = same(EVERYTHING)
        same("BEGIN; SAVEPOINT s")
        for text in chance.choices(STATEMENTS, k=10):
            if same(text.format(t=chance.choice("ab"), id=chance.randrange(4), n=chance.randrange(99))) == "23505":
                same("ROLLBACK TO s")
        same(EVERYTHING)
        assert outcome(other, EVERYTHING) == before
        same(chance.choice(["COMMIT", "COMMIT", "ROLLBACK"]))


def test_nothing_is_written_without_a_commit(node, sql, other):
    closed = node.connect(autocommit=False)
    closed.execute("INSERT INTO a VALUES (1, 1)")
    with closed.cursor().copy("COPY log FROM STDIN") as copy:
        copy.write_row((1, 1))
    closed.close()
    assert sqlstate(sql, "BEGIN; INSERT INTO b VALUES (1, 1); SELECT 1 / 0") == "22012"
    assert sql.execute("COMMIT").statusmessage == "ROLLBACK"
    sql.execute("CREATE TABLE texts (body text)")
    assert sqlstate(sql, "BEGIN; INSERT INTO a VALUES (1, 1); INSERT INTO texts VALUES (repeat('x', 2000000)); COMMIT")
    sql.execute("ROLLBACK")
    assert other.execute(EVERYTHING).fetchall() == []
    sql.execute("BEGIN; INSERT INTO a VALUES (1, 1); UPDATE a SET n = 2; INSERT INTO b TABLE a; DROP TABLE b; COMMIT")
    assert consume(node, "a", 1, 3)[0].value() == b'{"id":1,"n":2}'


def test_the_first_commit_of_a_row_wins(sql, other):
    sql.execute("INSERT INTO a VALUES (1, 0), (2, 0)")
    for own, rival, state in (
        ("UPDATE a SET n = n + 1 WHERE id = 1", "UPDATE a SET n = 5 WHERE id = 2", None),
        ("UPDATE a SET n = n + 1", "UPDATE a SET n = n + 10 WHERE id = 1", "40001"),
        ("UPDATE a SET n = n + 1", "DELETE FROM a WHERE id = 2", "40001"),
        ("INSERT INTO a VALUES (3, 0)", "INSERT INTO a VALUES (3, 3)", "40001"),
        ("INSERT INTO b VALUES (1, 1)", f"DROP TABLE b; CREATE TABLE {TABLES[1]}", "40001"),
    ):
        sql.execute(f"BEGIN; INSERT INTO log VALUES (0, 0); {own}")
        other.execute(rival)
        assert sqlstate(sql, "COMMIT") == state
    assert sorted(sql.execute(EVERYTHING)) == [(1, 1, 11), (1, 3, 3), (3, 0, 0)]


def test_views_and_memory(sql, other):
    sql.execute("CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM a; TABLE total")
    assert sqlstate(sql, "BEGIN; INSERT INTO a VALUES (0, 0); SAVEPOINT s; TABLE total") == "25001"
    sql.execute("ROLLBACK TO s; COMMIT")
    assert sql.execute("TABLE total").fetchall() == [(1,)]
    sql.execute("CREATE TABLE wide (id int PRIMARY KEY, body text)")
    other.execute("INSERT INTO wide SELECT n, repeat('x', 50000) FROM generate_series(1, 40) n")
    sql.execute("SET ksql.query.transient.state.max.bytes = 1000000; BEGIN; DELETE FROM wide WHERE id = 1")
    assert sql.execute("SELECT count(*) FROM wide").fetchall() == [(39,)]
    for n in range(4):
        sql.execute(f"INSERT INTO wide VALUES (-{n}, repeat('x', 300000))")
    sql.execute("SAVEPOINT s")
    assert sqlstate(sql, "UPDATE wide SET id = id + 100 RETURNING body") == "53200"
    sql.execute("ROLLBACK TO s; COMMIT")
    assert other.execute("SELECT count(*), max(id) FROM wide").fetchall() == [(43, 40)]


def test_the_block_of_a_lost_server_is_aborted_from_any_of_its_tables(node, sql, other):
    def begin(name, *topics):
        producer = Producer({"bootstrap.servers": node.bootstrap,
                             "transactional.id": f"_confluent-ksql-default_table_{name}"})
        producer.init_transactions()
        producer.begin_transaction()
        for topic in topics:
            producer.produce(topic, '{"id": 1, "n": 1}', "1")
        assert producer.flush(30) == 0
        return producer

    _lost, unrelated = begin("a", "a", "b"), begin("log", "log")
    sql.execute("INSERT INTO b VALUES (1, 2)")
    unrelated.commit_transaction()
    assert sql.execute("TABLE a UNION ALL TABLE b").fetchall() == [(1, 2)]


@pytest.mark.requires("PostgreSQL")
def test_messages_equal_postgresql(sql: Connection, oracle: Connection) -> None:
    def last_outcome(connection: Connection, message: str) -> object:
        result = connection.pgconn.exec_(message.encode())
        print(message, result.error_message)
        rows = [[result.get_value(row, at) for at in range(result.nfields)] for row in range(result.ntuples)]
        return result.error_field(ord("C")), sorted(rows, key=repr), connection.pgconn.transaction_status

    for message in MESSAGES:
        assert last_outcome(sql, message) == last_outcome(oracle, message), message
        for name in RELATIONS:
            assert outcome(sql, f"TABLE {name}") == outcome(oracle, f"TABLE {name}"), (message, name)


@pytest.mark.requires("PostgreSQL")
def test_generated_messages_and_pipelines(sql: Connection, other: Connection, oracle: Connection) -> None:
    def pipeline(connection: Connection, texts: list[str]) -> str | None:
        try:
            with connection.pipeline():
                for text in texts:
                    connection.execute(text.encode(), prepare=False)
        except psycopg.Error as error:
            return error.sqlstate
        return None

    for table in TABLES:
        oracle.execute(f"CREATE TABLE {table}".encode())
    chance = random.Random(2)
    for run in range(40):
        templates = chance.choices([*STATEMENTS[:-2], "SELECT 1 / {id}"], k=chance.randint(2, 5))
        texts = [it.format(t=chance.choice("ab"), id=chance.randrange(4), n=chance.randrange(99)) for it in templates]
        if run % 2:
            assert pipeline(sql, texts) == pipeline(oracle, texts), texts
        else:
            assert sqlstate(sql, "; ".join(texts)) == sqlstate(oracle, "; ".join(texts)), texts
        assert outcome(other, EVERYTHING) == outcome(oracle, EVERYTHING), texts


def test_a_definition_waits_for_the_commit(node: StandardNode, sql: Connection, other: Connection) -> None:
    sql.execute("INSERT INTO a VALUES (1, 1)")
    sql.execute("BEGIN; DROP TABLE a; CREATE TABLE a (word text PRIMARY KEY); INSERT INTO a VALUES ('new')")
    assert other.execute("TABLE a").fetchall() == [(1, 1)]
    sql.execute("COMMIT")
    assert other.execute("TABLE a").fetchall() == [("new",)]
    assert consume(node, "a", 1)[0].value() == b'{"word":"new"}'

    # What another session does meanwhile fails the commit before its first step.
    for rival, state in (("CREATE VIEW v AS TABLE log", "2BP01"), ("INSERT INTO b VALUES (1, 2)", "40001")):
        sql.execute("BEGIN; CREATE TABLE c (n int); INSERT INTO b VALUES (1, 1); DROP TABLE a; DROP TABLE log")
        other.execute(rival.encode())
        assert sqlstate(sql, "COMMIT") == state
        assert [sqlstate(other, f"TABLE {name}") for name in ("a", "log", "c")] == [None, None, "42P01"]
        assert (1, 1) not in other.execute("TABLE b").fetchall()
        other.execute("DROP VIEW IF EXISTS v")

    with node.connect() as closed:
        closed.execute("BEGIN; CREATE TABLE c AS TABLE b; DROP TABLE b")
        closed.close()
    eventually("the table is dropped", lambda: sqlstate(other, "TABLE c"), "42P01")
    assert other.execute("TABLE b").fetchall() == [(1, 2)]


def test_a_transaction_destroys_nothing_of_another_session(sql: Connection, other: Connection) -> None:
    sql.execute("BEGIN; DROP TABLE a")
    other.execute("ALTER TABLE a RENAME TO old; CREATE TABLE a (n int); INSERT INTO a VALUES (1)")
    assert sqlstate(sql, "COMMIT") == "40001"
    sql.execute("BEGIN; CREATE TABLE c (n int)")
    other.execute("INSERT INTO c VALUES (2)")
    assert sqlstate(sql, "ROLLBACK") == "55000"
    assert sorted(other.execute("TABLE a UNION ALL TABLE c")) == [(1,), (2,)]


def test_a_definition_that_would_fail_at_the_commit_drops_nothing(sql: Connection) -> None:
    sql.execute("CREATE TABLE t (n int); INSERT INTO t VALUES (1); CREATE TABLE wide (body text)")
    for rest in (
        "CREATE TABLE t (n int) WITH (replicas = 3)",
        "CREATE TABLE u (n int) WITH (replicas = 3)",
        "ALTER TABLE wide ADD n int; INSERT INTO wide VALUES (repeat('x', 2000000), 1)",
    ):
        assert sqlstate(sql, f"DROP TABLE t; {rest}") not in (None, "40003"), rest
        assert sql.execute("TABLE t").fetchall() == [(1,)]


def test_what_a_rollback_could_not_undo_is_rejected(sql: Connection) -> None:
    sql.execute("CREATE TABLE t (n int); CREATE MATERIALIZED VIEW v AS SELECT count(*) FROM t")
    for message in (
        "PAUSE v; SELECT 1",
        "INSERT INTO t VALUES (1); PAUSE v",
        "INSERT INTO t VALUES (1); TABLE v",
        "ALTER MATERIALIZED VIEW v RENAME TO w; TABLE w",
        "DROP TABLE t CASCADE; CREATE TABLE t (n int) WITH (format = 'avro'); INSERT INTO t VALUES (1)",
        "DROP TABLE t CASCADE; CREATE TABLE t (body text); INSERT INTO t VALUES (repeat('x', 2000000))",
    ):
        assert sqlstate(sql, message) == "25001", message
    assert sql.execute("TABLE v").fetchall() == [(0,)]


def test_a_single_statement_with_parameters_never_conflicts(node: StandardNode, sql: Connection) -> None:
    def raise_often(_: int) -> None:
        with node.connect() as connection:
            for _ in range(20):
                connection.execute("UPDATE t SET n = n + %s", [1])

    sql.execute("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)")
    with ThreadPoolExecutor() as pool:
        list(pool.map(raise_often, range(3)))
    assert sql.execute("SELECT n FROM t").fetchall() == [(60,)]


def test_large_statements(sql: Connection) -> None:
    sql.execute("CREATE TABLE t (id int PRIMARY KEY, body text)")
    values = ", ".join(f"({key}, '{'x' * 1000}')" for key in range(10_000))
    assert sql.execute(f"INSERT INTO t VALUES {values}".encode()).rowcount == 10_000
    assert sql.execute("SELECT length(%s::text)", ["x" * (15 << 20)]).fetchall() == [(15 << 20,)]
    huge = "x" * (17 << 20)
    for text, parameters in ((f"SELECT '{huge}'", None), (f"SELECT '{huge}', %s", [1]), ("SELECT %s::text", [huge])):
        with pytest.raises(psycopg.errors.ProgramLimitExceeded, match="at most 16777216 bytes"):
            sql.execute(text.encode(), parameters)
        assert sql.execute("SELECT count(*) FROM t").fetchall() == [(10_000,)]
