"""Transaction blocks write their rows at COMMIT, all or none."""

import random

import psycopg
import pytest
from confluent_kafka import Producer
from standard_node import sqlstate
from table_support import consume, outcome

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
    assert "53200" in [sqlstate(sql, f"INSERT INTO wide VALUES (-{n}, repeat('x', 300000))") for n in range(4)]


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


def test_a_rollback_past_a_definition_does_not_hide_the_error(node):
    with node.connect(autocommit=False) as connection:
        notices = []
        connection.add_notice_handler(lambda it: notices.append(it.message_primary))
        with pytest.raises(psycopg.errors.UniqueViolation):
            connection.execute("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (1)")
        connection.rollback()
        assert "cannot roll back" in notices[-1]
