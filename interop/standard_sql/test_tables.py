"""Writes to tables, beside PostgreSQL."""

import json
import random
import re
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from ksql_api import Ksql
from standard_node import StandardNode, sqlstate
from table_support import FILL_EXTREMES, FILL_KINDS, KINDS, consume, create_topic, outcome, produce

from harness.eventually import eventually
from harness.local_cluster import LocalCluster, ottla, start

beside_postgres = pytest.mark.requires("PostgreSQL")

WRITES = [
    "INSERT INTO t VALUES ({a}, {n}, 'x'), ({b}, DEFAULT, NULL) RETURNING *",
    "INSERT INTO t (id, n) VALUES ({a}, nullif({n}, 3))",
    "INSERT INTO t VALUES ({a}.00, {n}), ({b}, 1), ({a}, 2) ON CONFLICT DO NOTHING RETURNING id",
    "INSERT INTO t VALUES ({a}, {n}), ({b}, 1) ON CONFLICT (id) DO UPDATE SET n = t.n + excluded.n WHERE t.n < 9",
    "INSERT INTO t SELECT g, 1, repeat('y', 900) FROM generate_series({a}, {b}) g ON CONFLICT DO NOTHING",
    "INSERT INTO t SELECT id + 1, n FROM t WHERE id = {a}",
    "UPDATE t SET n = n - {n} WHERE id = {a} RETURNING n, note",
    "UPDATE t SET n = n - 1, note = DEFAULT WHERE id > {a}",
    "UPDATE t SET id = {b} WHERE id = {a}",
    "UPDATE t SET n = 60 / n WHERE id IN ({a}, {b})",
    "UPDATE t SET n = t.n + 1 FROM t other WHERE other.n = t.id",
    "DELETE FROM t WHERE id = {a} RETURNING *",
    "DELETE FROM t USING t other WHERE t.n = {n} AND other.id < t.id",
    "SELECT * FROM t WHERE id = {a}",
]


@beside_postgres
@pytest.mark.parametrize("options", ["partitions = 3", "format = 'avro'", "partitions = 1"], ids=["3", "avro", "1"])
def test_generated_writes(sql, oracle, options):
    table = "CREATE TABLE t (id numeric PRIMARY KEY, n int NOT NULL DEFAULT 5 CHECK (n >= 0), note text DEFAULT 'd')"
    oracle.execute(table)
    sql.execute(f"{table} WITH ({options})")
    chance = random.Random(options)
    for _ in range(70):
        numbers = {"a": chance.randrange(12), "b": chance.randrange(12), "n": chance.randrange(-1, 6)}
        write = chance.choice(WRITES).format(**numbers)
        for statement in (write, "SELECT * FROM t"):
            assert outcome(sql, statement) == outcome(oracle, statement), write
    sql.execute("TRUNCATE t")
    assert sql.execute("SELECT * FROM t").fetchall() == []


@beside_postgres
@pytest.mark.parametrize("form", ["json", "avro"])
def test_values_survive_tables_and_views(node, sql, oracle, form):
    for connection, options in ((oracle, ""), (sql, f"WITH (format = '{form}')")):
        for statement in (
            f"CREATE TABLE kinds {KINDS} {options}", FILL_KINDS, FILL_EXTREMES,
            f"CREATE MATERIALIZED VIEW keyed {options} AS SELECT DISTINCT n, doc, span, f4, tz, raw FROM kinds",
            "CREATE MATERIALIZED VIEW above AS SELECT * FROM keyed",
            "ALTER TABLE kinds ADD COLUMN more json", "UPDATE kinds SET more = ' [1,  2]' WHERE id = 3",
        ):
            connection.execute(statement)
    for query in ("SELECT * FROM kinds", "SELECT * FROM above"):
        assert outcome(sql, query) == outcome(oracle, query)
    pushed = Ksql(node).rows("SELECT id, price, d, t, ts, tz, numbers FROM kinds WHERE id = 1 EMIT CHANGES LIMIT 1;")
    times = ["2024-02-29", "04:05:06", "2024-02-03T04:05:06.789", "2024-02-02T22:35:06.000"]
    assert pushed == [[1, -12.5, *times, [1, 2]]]


def test_consumers_get_plain_json_and_only_whole_statements(node, sql):
    sql.execute("CREATE TABLE t (id int PRIMARY KEY, at timestamptz, doc jsonb, pad text)")
    assert sqlstate(sql, "INSERT INTO t (id, pad) SELECT g, repeat('x', g * 600000) FROM generate_series(1, 2) g")
    sql.execute("""INSERT INTO t VALUES (1, '2024-01-02 03:04:05.5+01', '{"a": 1}')""")
    assert sql.execute("UPDATE t SET id = id + 1").rowcount == 1
    row = {"id": 1, "at": "2024-01-02T02:04:05.5Z", "doc": {"a": 1}, "pad": None}
    records = [(it.key(), it.value() and json.loads(it.value())) for it in consume(node, "t", 3)]
    assert records == [(b"1", row), (b"1", None), (b"2", {**row, "id": 2})]


def test_copy_and_append_only_tables(sql):
    def copy(table, lines):
        with sql.cursor() as cursor:
            with cursor.copy(f"COPY {table} (id) FROM STDIN (FORMAT csv)") as writer:
                writer.write("".join(f"{line}\n" for line in lines))
            return cursor.rowcount

    sql.execute("CREATE TABLE t (id int PRIMARY KEY, n int DEFAULT 2) WITH (partitions = 3)")
    assert copy("t", range(5000)) == 5000
    with pytest.raises(psycopg.errors.UniqueViolation, match=r"Key \(id\)=\(7\) already exists"):
        copy("t", [-1, 7])
    assert sql.execute("SELECT sum(n) FROM t").fetchall() == [(10000,)]
    for partitions in (4, 1, 4):
        sql.execute("DROP TABLE t")
        sql.execute(f"CREATE TABLE t (id int) WITH (partitions = {partitions})")
        assert copy("t", [1, 1]) + sum(sql.execute("INSERT INTO t VALUES (1)").rowcount for _ in range(3)) == 5
        assert sql.execute("SELECT * FROM t").fetchall() == [(1,)] * 5
    assert {sqlstate(sql, it) for it in ("UPDATE t SET id = 2", "DELETE FROM t", "TRUNCATE t")} == {"0A000"}


def test_servers_lose_no_update(directory):
    with LocalCluster(StandardNode, directory, 3, {}) as cluster, ThreadPoolExecutor(6) as pool:
        sql = cluster.nodes[0].connect()
        sql.execute("CREATE TABLE t (id int PRIMARY KEY, n int) WITH (partitions = 3, replicas = 3)")
        sql.execute("INSERT INTO t VALUES (-1, 0), (-2, 0), (-3, 0)")

        def work(node):
            seen, won = [], []
            with node.connect() as own:
                for number in range(20):
                    seen += {n for (n,) in own.execute("UPDATE t SET n = n + 1 WHERE id < 0 RETURNING n")}
                    won += own.execute(f"INSERT INTO t VALUES ({number}) ON CONFLICT DO NOTHING RETURNING id")
            return seen, won

        results = list(pool.map(work, cluster.nodes * 2))
        assert sorted(n for seen, _ in results for n in seen) == list(range(1, 121))
        assert sorted(n for _, won in results for (n,) in won) == list(range(20))


@pytest.mark.parametrize("how", ["cancel", "kill"])
def test_an_interrupted_statement_writes_all_or_nothing(node, sql, how):
    sql.execute("CREATE TABLE t (id int PRIMARY KEY, pad text) WITH (partitions = 2)")
    watcher = Consumer({"bootstrap.servers": node.bootstrap, "group.id": "g", "isolation.level": "read_uncommitted"})
    watcher.assign([TopicPartition("t", 0, 0)])
    with ThreadPoolExecutor(1) as pool:
        ended = pool.submit(sqlstate, sql, "INSERT INTO t SELECT g, repeat('x', 500) FROM generate_series(1, 30000) g")
        assert watcher.poll(120)
        if how == "cancel":
            sql.cancel()
        else:
            node.stop(kill=True)
            node.start()
        watcher.close()
        # The interruption can come too late.
        counts = (1, 30001) if ended.result() else (30001,)
    sql = node.connect()
    sql.execute("INSERT INTO t VALUES (0)")
    assert sql.execute("SELECT count(*) FROM t").fetchone()[0] in counts


def test_the_store_follows_the_topic(node, sql):
    sql.execute("CREATE TABLE t (id int PRIMARY KEY, n int)")
    sql.execute("INSERT INTO t VALUES (1, 1), (2, 2)")
    produce(node, "t", [("1", None), ("3", '{"n": 3}'), ("4", "broken")])
    other = Producer({"bootstrap.servers": node.bootstrap, "transactional.id": "other"})
    other.init_transactions()
    other.begin_transaction()
    other.produce("t", '{"n": 0}', "2")
    other.flush()
    other.abort_transaction()
    sql.execute("INSERT INTO t VALUES (4, 4) ON CONFLICT (id) DO UPDATE SET n = excluded.n")
    assert sql.execute("SELECT * FROM t ORDER BY id").fetchall() == [(2, 2), (3, 3), (4, 4)]
    produce(node, "t", [("no number", "{}")])
    assert sqlstate(sql, "SELECT * FROM t")
    produce(node, "t", [("no number", None)])
    assert sql.execute("SELECT count(*) FROM t").fetchall() == [(3,)]
    ottla("kafka-topics", "--bootstrap-server", node.bootstrap, "--delete", "--topic", "t")
    assert sqlstate(sql, "INSERT INTO t VALUES (9, 9)") == "42P01"
    create_topic(node, "t", "compact")
    produce(node, "t", [("5", '{"n": 5}')] * 20)
    sql.execute("INSERT INTO t VALUES (2, 0)")
    node.stop(kill=True)
    node.start().wait_ready(60)
    assert sorted(node.connect().execute("UPDATE t SET n = n + 1 RETURNING *")) == [(2, 1), (5, 6)]


def test_tables_and_streams_of_ksqldb(node, sql):
    ksql = Ksql(node)
    ksql.execute("""CREATE TABLE k (id STRING PRIMARY KEY, ts TIMESTAMP, tags MAP<STRING, INT>, s STRUCT<a INT>)
                      WITH (KAFKA_TOPIC='k_topic', PARTITIONS=2, VALUE_FORMAT='AVRO');
                    CREATE STREAM s (id INT KEY, n INT) WITH (KAFKA_TOPIC='s_topic', PARTITIONS=1, FORMAT='JSON');
                    INSERT INTO k (id, s) VALUES ('a', STRUCT(a := 1)); CREATE TABLE copied AS SELECT * FROM k;""")
    sql.execute("INSERT INTO k (id) VALUES ('b')")
    sql.execute("""UPDATE k SET ts = '2024-01-02 03:04:05.678', tags = '{"x": 1}' WHERE (s).a = 1""")
    assert sqlstate(sql, """UPDATE k SET tags = '{"x": 1.5}'""") == "22000"
    assert sql.execute("DELETE FROM k WHERE id = 'b'").rowcount == 1
    expected = [["a", "2024-01-02T03:04:05.678", {"x": 1}, {"A": 1}]]
    eventually("the copy", lambda: ksql.rows("SELECT * FROM copied;"), expected)
    sql.execute("INSERT INTO s VALUES (1, 2), (NULL, 3)")
    assert ksql.rows("SELECT * FROM s;") == [[1, 2], [None, 3]]


def test_the_acls_of_a_tenants_user_decide(directory, stack):
    node = StandardNode(directory / "node")
    login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=node password=pw"
    node.settings |= {
        "listeners": f"LOGIN://{node.bootstrap},CONTROLLER://127.0.0.1:{node.controller_port}",
        "listener.security.protocol.map": "LOGIN:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "inter.broker.listener.name": "LOGIN",
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "listener.name.login.plain.sasl.jaas.config": f"{login} user_node=pw;",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:node;User:ANONYMOUS",
    }
    start(stack, node)
    properties = f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login};"
    (directory / "root").write_text(properties)

    def create(by, kind, name, *words):
        ottla(kind, "create", name, *words, "--save", directory / name, "--server", node.bootstrap,
              "--config", directory / by)
        user, password = re.findall(r'(?:username|password)="([^"]+)"', (directory / name).read_text())
        return node.connect(user=user, password=password)

    def user(name, operation):
        ottla("kafka-acls", "--bootstrap-server", node.bootstrap, "--command-config", directory / "acme", "--add",
              "--allow-principal", f"User:{name}", "--operation", operation, "--topic", "t")
        return create("acme", "user", name, "--prefix", f"{name}.")

    outside, acme = node.connect(user="node", password="pw"), create("root", "tenant", "acme")
    for number, connection in enumerate((outside, acme)):
        connection.execute("CREATE TABLE t (id int PRIMARY KEY, n int) WITH (format = 'avro')")
        connection.execute(f"INSERT INTO t VALUES (1, {number})")
    reader, writer = user("reader", "Read"), user("writer", "Write")
    writer.execute("INSERT INTO t VALUES (2, 2), (3, 3)")
    both = ["UPDATE t SET n = 9", "DELETE FROM t WHERE id = 1 RETURNING n",
            "INSERT INTO t VALUES (1) ON CONFLICT (id) DO UPDATE SET n = t.n RETURNING n"]
    assert {sqlstate(writer, it) for it in (*both, "SELECT * FROM t WHERE id = 1")} == {"42501"}
    assert {sqlstate(reader, it) for it in (*both, "INSERT INTO t VALUES (4)", "TRUNCATE t")} == {"42501"}
    assert sorted(reader.execute("SELECT * FROM t")) == [(1, 1), (2, 2), (3, 3)]
    assert sorted(outside.execute("SELECT * FROM t")) == [(1, 0)]
    # A definition is authorized at its statement, also for a topic that only the commit will create.
    assert sqlstate(writer, "DROP TABLE t; SELECT 1 / 0") == "42501"
    writer.execute('CREATE TABLE "writer.a" (n int)')
    writer.execute('DROP TABLE "writer.a"; CREATE TABLE "writer.b" (n int); INSERT INTO "writer.b" VALUES (1)')
    assert writer.execute('TABLE "writer.b"').fetchall() == [(1,)]
