"""The life of views: creation, dependencies, their topics, permissions and restarts."""

import json
import pathlib
import re
from datetime import date

import httpx
import psycopg
import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import (
    AclBinding,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ResourcePatternType,
    ResourceType,
)
from standard_node import StandardNode, sqlstate

from harness.local_cluster import start
from harness.waiting import until

GUIDE = pathlib.Path(__file__).parents[2] / "docs/guide/sql/views.md"

# Each gives the same rows or error code in PostgreSQL.
DEFINITIONS = """
CREATE TABLE t (id int PRIMARY KEY, n int)
CREATE TABLE t (id int)
CREATE TABLE IF NOT EXISTS t (id int)
CREATE TABLE other.t (id int)
INSERT INTO t VALUES (1, 10), (2, 20)
CREATE VIEW public.v AS SELECT * FROM t
CREATE VIEW "Mixed" (a, "B") AS SELECT * FROM v
CREATE VIEW t AS SELECT 1
CREATE TABLE v (id int)
CREATE VIEW twice AS SELECT id, id FROM t
ALTER TABLE t ADD COLUMN later text
ALTER TABLE t ADD COLUMN later text
ALTER TABLE t ADD COLUMN IF NOT EXISTS later text
ALTER TABLE v ADD COLUMN later text
ALTER TABLE missing ADD COLUMN later text
ALTER TABLE IF EXISTS missing ADD COLUMN later text
SELECT * FROM v ORDER BY 1
SELECT * FROM mixed
SELECT * FROM "V"
CREATE OR REPLACE VIEW v AS SELECT id FROM t
CREATE OR REPLACE VIEW v AS SELECT id, n AS m FROM t
CREATE OR REPLACE VIEW v AS SELECT id, n::text FROM t
CREATE OR REPLACE VIEW t AS SELECT 1
CREATE OR REPLACE VIEW v AS SELECT * FROM t WHERE id > 1
SELECT * FROM v
SELECT * FROM "Mixed"
CREATE MATERIALIZED VIEW m AS SELECT a, sum("B") FROM "Mixed" GROUP BY a
CREATE MATERIALIZED VIEW IF NOT EXISTS m AS SELECT 1
CREATE MATERIALIZED VIEW odd WITH (colour = 1) AS SELECT 1
CREATE MATERIALIZED VIEW constant AS SELECT 1 AS one
SELECT * FROM constant
SELECT * FROM m x JOIN m y USING (a) WHERE x.a IN (1, 2) AND y.a = 2
INSERT INTO m VALUES (1, 1)
REFRESH MATERIALIZED VIEW missing
DROP VIEW m
DROP TABLE v
DROP MATERIALIZED VIEW t
DROP TABLE t
DROP VIEW v, "Mixed"
DROP MATERIALIZED VIEW m, missing
DROP MATERIALIZED VIEW IF EXISTS m, missing, m
DROP VIEW v, "Mixed"
CREATE MATERIALIZED VIEW m AS SELECT later FROM t
SELECT * FROM m
DROP TABLE t CASCADE
SELECT * FROM m
CREATE TABLE t (id int PRIMARY KEY)
SELECT * FROM t
CREATE TABLE reserved (rowtime int)
SELECT * FROM reserved
"""


def outcome(connection, statement):
    try:
        cursor = connection.execute(statement)
    except psycopg.Error as error:
        return error.sqlstate
    return cursor.description and ([column.name for column in cursor.description], cursor.fetchall())


def produce(node, topic, *values):
    producer = Producer({"bootstrap.servers": node.bootstrap})
    for value in values:
        producer.produce(topic, value if isinstance(value, bytes) else json.dumps(value))
    assert producer.flush(30) == 0


@pytest.mark.requires("PostgreSQL")
def test_definitions_behave_as_in_postgres(sql, oracle):
    outcomes = [(it, outcome(sql, it), outcome(oracle, it)) for it in DEFINITIONS.strip().splitlines()]
    assert [it for it in outcomes if it[1] != it[2]] == []


@pytest.mark.requires("PostgreSQL")
def test_the_guide_and_what_it_rules_out(sql, postgres):
    guide = re.sub(r"'postgres://.*?'", f"'postgres://postgres@127.0.0.1:{postgres.port}/postgres'", GUIDE.read_text())
    for block in re.findall(r"```sql\n(.*?)```", guide, re.DOTALL):
        for statement in block.splitlines():
            sql.execute(statement)
    assert sql.execute("SELECT * FROM revenue").fetchall() == [("ann", 120)]
    assert sql.execute("SELECT sum(count) FROM recent").fetchall() == [(2,)]
    for subject in ("VIEW large", "MATERIALIZED VIEW revenue", "CREATE MATERIALIZED VIEW m AS SELECT id FROM large"):
        assert "orders" in str(sql.execute(f"EXPLAIN {subject}").fetchall())
    for query in (
        "SELECT * FROM recent",
        "SELECT sum(random()) FROM orders",
        "SELECT id FROM orders WHERE EXISTS (SELECT WHERE id = extract(day FROM current_date))",
        "SELECT id, 'today'::date FROM orders",
        "SELECT id, current_user FROM orders",
        "SELECT relname FROM pg_class",
    ):
        assert sqlstate(sql, f"CREATE MATERIALIZED VIEW m AS {query}") == "0A000", query
    for options, code in (("parallelism = 0", "22023"), ("topic = 'orders'", "42710"), ("topic = 'a b'", "42602")):
        assert sqlstate(sql, f"CREATE MATERIALIZED VIEW m WITH ({options}) AS SELECT * FROM large") == code
    assert sqlstate(sql, "CREATE OR REPLACE VIEW large AS SELECT * FROM orders") == "2BP01"
    assert sqlstate(sql, "CREATE OR REPLACE VIEW recent AS SELECT * FROM recent") == "42P17"


def test_drop_deletes_only_what_create_made(node, sql):
    admin = AdminClient({"bootstrap.servers": node.bootstrap})
    subjects = node.urls["schema.registry"] + "/subjects"
    produce(node, "clicks", {"page": "a"}, {"page": "a"}, b"not JSON")
    assert sqlstate(sql, "CREATE TABLE clicks (page text)") == "42P07"
    assert sqlstate(sql, "CREATE VIEW clicks AS SELECT 1") == "42P07"
    assert sqlstate(sql, "DROP TABLE clicks") == "42809"
    sql.execute("CREATE TABLE clicks (page text) WITH (topic = 'clicks')")
    sql.execute(
        "CREATE MATERIALIZED VIEW pages WITH (topic = 'out', format = 'avro', partitions = 3, parallelism = 2, "
        "dead_letter_topic = 'bad') AS SELECT page, count(*) FROM clicks GROUP BY page"
    )
    assert sql.execute("SELECT * FROM pages WHERE page = 'a'").fetchall() == [("a", 2)]
    assert sql.execute("SELECT * FROM bad").fetchall() == [("not JSON",)]
    assert len(admin.list_topics(timeout=30).topics["out"].partitions) == 3
    assert httpx.get(subjects, trust_env=False).json() == ["out-key", "out-value"]
    sql.execute('CREATE VIEW by_topic AS SELECT * FROM "out"')
    assert sqlstate(sql, "DROP MATERIALIZED VIEW pages") == "2BP01"

    notices = []
    sql.add_notice_handler(lambda notice: notices.append(notice.message_primary))
    sql.execute("DROP TABLE clicks CASCADE")
    assert notices == [
        "drop cascades to materialized view pages",
        "drop cascades to view by_topic",
        'topic "clicks" is kept',
    ]
    assert httpx.get(subjects, trust_env=False).json() == []
    until("the deletion", lambda: not any(it == "out" or "MV_" in it for it in admin.list_topics(timeout=30).topics))
    assert {"clicks", "bad"} <= set(admin.list_topics(timeout=30).topics)


def test_a_view_keeps_its_columns_and_time_zone_after_a_restart(node, sql):
    produce(node, "shop.public.events", {"seen": "2024-01-01T20:00:00Z"})
    sql.execute("SET TIME ZONE 'Asia/Tokyo'")
    sql.execute("CREATE VIEW plain AS SELECT * FROM shop.public.events")
    sql.execute("CREATE MATERIALIZED VIEW days AS SELECT seen::timestamptz::date, count(*) FROM plain GROUP BY 1")
    sql.execute("REFRESH MATERIALIZED VIEW days")
    node.stop()
    node.start()
    node.wait_ready()
    produce(node, "shop.public.events", {"added": 1, "seen": "2024-01-01T21:00:00Z"})
    with node.connect() as again:
        again.execute("REFRESH MATERIALIZED VIEW days")
        assert again.execute("SELECT * FROM days").fetchall() == [(date(2024, 1, 2), 2)]
        assert outcome(again, "SELECT * FROM plain")[0] == ["seen"]


def test_a_plain_view_grants_and_shows_nothing(directory, stack):
    node = StandardNode(directory / "node")
    logins = (
        "org.apache.kafka.common.security.plain.PlainLoginModule required "
        'username=node password="secret" user_node="secret" user_bob="secret";'
    )
    node.settings |= {
        "listeners": f"SASL_PLAINTEXT://{node.bootstrap},CONTROLLER://127.0.0.1:{node.controller_port}",
        "listener.security.protocol.map": "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "inter.broker.listener.name": "SASL_PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "sasl.mechanism.controller.protocol": "PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": logins,
        "listener.name.controller.plain.sasl.jaas.config": logins,
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:node",
    }
    start(stack, node, kill=False)
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "node"}
    admin = AdminClient({"bootstrap.servers": node.bootstrap, "sasl.password": "secret", **login})
    prefix = (ResourceType.TOPIC, "bob", ResourcePatternType.PREFIXED)
    rule = AclBinding(*prefix, "User:bob", "*", AclOperation.ALL, AclPermissionType.ALLOW)
    admin.create_acls([rule])[rule].result(30)
    owner, bob = (stack.enter_context(node.connect(user=user, password="secret")) for user in ("node", "bob"))
    owner.execute("CREATE TABLE salaries (id int PRIMARY KEY, amount int)")
    owner.execute("INSERT INTO salaries VALUES (1, 5)")
    owner.execute("CREATE VIEW bob_plain AS SELECT * FROM salaries")
    owner.execute("CREATE VIEW bob_constant AS SELECT 1 AS one")
    owner.execute("CREATE MATERIALIZED VIEW bob_total AS SELECT sum(amount) FROM bob_plain")
    owner.execute("REFRESH MATERIALIZED VIEW bob_total")

    assert bob.execute("SELECT * FROM bob_total").fetchall() == [(5,)]
    for statement in (
        "SELECT * FROM bob_plain",
        "SELECT * FROM bob_plain WHERE false",
        "EXPLAIN VIEW bob_plain",
        "EXPLAIN MATERIALIZED VIEW bob_total",
        "CREATE VIEW bob_copy AS SELECT * FROM bob_plain",
        "CREATE MATERIALIZED VIEW bob_copy AS SELECT * FROM bob_plain",
        "CREATE MATERIALIZED VIEW bob_copy WITH (dead_letter_topic = 'salaries') AS SELECT * FROM bob_total",
        "CREATE OR REPLACE VIEW bob_constant AS SELECT 2 AS one",
        "DROP VIEW bob_constant",
        "DROP TABLE salaries CASCADE",
    ):
        assert sqlstate(bob, statement) == "42501", statement
    listed = "SELECT relname, pg_get_viewdef(oid) FROM pg_class WHERE relnamespace = 'public'::regnamespace"
    shown = str(bob.execute(listed).fetchall())
    assert "bob_total" in shown
    assert not re.search("salaries|amount|bob_plain", shown)

    # An error can quote a value, whether the view waits for a correction or has stopped.
    for table, key in (("notes", "PRIMARY KEY"), ("log", "")):
        owner.execute(f"CREATE TABLE {table} (id int {key}, body text)")
        owner.execute(f"CREATE MATERIALIZED VIEW bob_{table} AS SELECT sum(body::int) FROM {table}")
        owner.execute(f"INSERT INTO {table} VALUES (1, 'confidential')")
        with pytest.raises(psycopg.Error, match="confidential"):
            owner.execute(f"TABLE bob_{table}")
        with pytest.raises(psycopg.Error, match="need the Read permission") as hidden:
            bob.execute(f"TABLE bob_{table}")
        assert "confidential" not in str(hidden.value)
