"""A copy is a database in SQL, and its queries and views follow the source or say that they cannot."""

import re
import subprocess
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import psycopg
import pytest
from copy_rig import NAME, Rig

from harness import builds, jars, nodes
from harness.eventually import eventually
from harness.servers import LOOPBACK, Postgres, started
from harness.waiting import Failure, succeed, until

pytestmark = pytest.mark.requires("PostgreSQL")

JDBC = "org.postgresql:postgresql:42.7.15"
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
FILMS = """CREATE TYPE rating AS ENUM ('G', 'PG', 'R', 'NC-17');
    CREATE TABLE film (id int PRIMARY KEY, title text NOT NULL, rating rating);
    INSERT INTO film VALUES (1, 'a', 'NC-17'), (2, 'b', 'G'), (3, 'c', 'R'), (4, 'd', 'PG'), (5, 'e', NULL);
    CREATE TABLE empty (id int PRIMARY KEY);
    CREATE SCHEMA sales; CREATE TABLE sales.orders (id bigint PRIMARY KEY, film int NOT NULL, at date);
    INSERT INTO sales.orders VALUES (1, 2, '2026-01-02')"""
USERS = """CREATE TABLE users (id int PRIMARY KEY, city text, age int);
    INSERT INTO users VALUES (1, 'Bonn', 30), (2, 'Bonn', 40), (3, 'Ulm', 50)"""


class Sql:
    """A connection to Ottla. Calling it returns the rows, and leaves the statement's notices in `notices`."""

    def __init__(self, stack: ExitStack, port: int, database: str, **login: str) -> None:
        self.notices = ""
        options: dict[str, Any] = {"host": LOOPBACK, "port": port, "dbname": database, "user": "postgres", **login}
        self.connection = succeed(lambda: self.connect(options))
        stack.callback(self.connection.close)
        self.connection.add_notice_handler(self.note)

    @staticmethod
    def connect(options: dict[str, Any]) -> psycopg.Connection[Any]:
        try:
            return psycopg.connect(autocommit=True, prepare_threshold=None, **options)
        except psycopg.OperationalError as error:
            raise Failure(str(error)) from error

    def note(self, notice: psycopg.errors.Diagnostic) -> None:
        self.notices += f"{notice.message_primary}\n"

    def __call__(self, statement: str) -> list[tuple[Any, ...]]:
        self.notices = ""
        try:
            cursor = self.connection.execute(statement.encode())
        except psycopg.Error as error:
            raise Failure(f"{statement}: {error}") from error
        return cursor.fetchall() if cursor.description else []

    def error(self, statement: str) -> str:
        try:
            self(statement)
        except Failure as failure:
            return str(failure)
        return ""

    def warns(self, query: str, text: str) -> bool:
        self(query)
        return text in self.notices


def connect(rig: Rig, database: str = NAME) -> Sql:
    return Sql(rig.stack, rig.cluster.sql_port, database)


def psql(rig: Rig, command: str, database: str = NAME) -> list[str]:
    url = f"postgresql://postgres@{LOOPBACK}:{rig.cluster.sql_port}/{database}"
    return subprocess.check_output([rig.postgres.programs / "psql", "-XAt", url, "-c", command], text=True).splitlines()


def follows(rig: Rig, sql: Sql, query: str, in_source: str | None = None) -> None:
    eventually(query, lambda: sql(query), rig.source(in_source or query), 45)


def test_a_copy_is_a_database(rig: Rig):
    rig.source(FILMS)
    rig.create()
    sql, other = connect(rig), connect(rig, "postgres")
    other("CREATE TABLE notes (id int PRIMARY KEY)")
    for query in ("SELECT id, title FROM film ORDER BY id", "SELECT * FROM empty", "SELECT count(*) FROM public.film",
                  "SELECT public.film.title, at FROM public.film JOIN sales.orders ON orders.film = film.id",
                  "WITH film AS (SELECT 7) TABLE film",
                  "SELECT table_name, column_name, is_nullable FROM information_schema.columns "
                  "WHERE table_schema = 'sales' OR table_name = 'empty' ORDER BY 1, ordinal_position"):
        follows(rig, sql, query)
    assert sql("SELECT count(*) FROM shop.public.film") == other("SELECT count(*) FROM shop.public.film") == [(5,)]
    assert "does not exist" in other.error("TABLE film") and "does not exist" in sql.error("TABLE orders")
    assert "cannot change" in sql.error("DELETE FROM film")

    assert [it.split("|")[0] for it in psql(rig, r"\l")] == ["ottla", "shop"]
    assert [it.split("|")[0] for it in psql(rig, r"\l", "postgres")] == ["postgres", "shop"]
    assert [it.split("|")[1] for it in psql(rig, r"\dt") if "processing_log" not in it] == ["empty", "film", "notes"]
    assert [it.split("|")[1] for it in psql(rig, r"\dt sales.*")] == ["orders"]
    for name in ("film", "public.film", "shop.public.film"):
        assert psql(rig, rf"\d {name}") == ["id|integer||not null|", "title|text||not null|", "rating|text|||"]
    assert len(psql(rig, r"\d sales.orders")) == len(sql("DESCRIBE film")) == 3
    assert {"film", "sales.orders", "notes"} <= {name for name, _ in sql("SHOW TABLES")}
    assert sql("SELECT pg_stat_get_numscans(indexrelid) FROM pg_index WHERE indrelid = 'film'::regclass") == [(None,)]
    sql("SET SESSION AUTHORIZATION DEFAULT; RESET SESSION AUTHORIZATION; SET search_path = sales, public")
    assert "permission denied" in sql.error("SET SESSION AUTHORIZATION other")
    assert sql("SELECT count(*) FROM orders") == [(1,)]

    sql("""CREATE VIEW "tïtles" AS SELECT 'é' AS é, public.film.title FROM public.film JOIN orders ON film = film.id;
        CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM film""")
    rig.restart_node()
    sql, other = connect(rig), connect(rig, "postgres")
    eventually("views in another database", lambda: other('SELECT * FROM "tïtles", total'), [("é", "b", 5)])

    other("CREATE TABLE film (id int PRIMARY KEY)")
    assert sql("TABLE film") == [] and 'write "shop.public.film"' in sql.notices


@pytest.mark.requires("java", "mvn")
def test_jdbc_sees_what_it_sees_in_the_source(rig: Rig):
    rig.source(FILMS)
    rig.create()
    driver = jars.of_project("postgresql-jdbc", jars.project_of(JDBC))

    def printed(port: int, database: str) -> list[str]:
        java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{driver}/*"]
        url = f"jdbc:postgresql://{LOOPBACK}:{port}/{database}?user=postgres"
        lines = subprocess.check_output([*java, Path(__file__).with_name("Catalogs.java"), url], text=True)
        return [it for it in lines.splitlines() if "processing_log" not in it]

    follows(rig, connect(rig), "SELECT count(*) FROM film")
    assert printed(rig.cluster.sql_port, NAME) == printed(rig.postgres.port, "source")


def test_enums_have_their_order(rig: Rig):
    rig.source(FILMS)
    rig.create()
    sql = connect(rig)
    sql("CREATE MATERIALIZED VIEW adult AS SELECT rating, count(*) FROM film WHERE rating >= 'R' GROUP BY rating")
    follows(rig, sql, "SELECT * FROM adult ORDER BY 1", "VALUES ('R', 1), ('NC-17', 1)")
    sql(f"CREATE SINK report FROM adult WITH (url = '{rig.target.url}')")
    eventually("the sink", lambda: rig.target("SELECT rating FROM adult ORDER BY 1"), [("NC-17",), ("R",)])
    assert sql("SELECT count FROM adult WHERE rating = 'R'") == [(1,)]
    for query in ("SELECT id FROM film WHERE rating >= 'R' ORDER BY id", "SELECT min(rating), max(rating) FROM film",
                  "SELECT DISTINCT rating FROM film ORDER BY rating DESC", "SELECT id FROM film ORDER BY rating::text",
                  "SELECT id FROM film WHERE rating BETWEEN 'PG' AND 'NC-17' AND rating IN ('R', 'NC-17') ORDER BY 1",
                  "SELECT id, rank() OVER (ORDER BY rating), greatest(rating, 'R') FROM film ORDER BY id",
                  "SELECT count(*) FROM film a JOIN film b ON a.rating < b.rating AND a.id < b.id",
                  "SELECT id FROM film WHERE rating > ANY ('{R}') OR rating = ANY ('{G}') ORDER BY id",
                  "SELECT string_agg(title, '' ORDER BY coalesce(rating, 'G'), id) FROM film",
                  "SELECT to_json(rating)::text FROM film ORDER BY id"):
        follows(rig, sql, query)
    assert sql.connection.execute("SELECT count(*) FROM film WHERE rating > %s", ["PG"]).fetchall() == [(2,)]
    # It is still text wherever its order does not matter.
    text = "SELECT lower(rating) || rating FROM film JOIN (VALUES ('G')) v (it) ON it = rating AND rating LIKE 'G%'"
    assert sql(text + " WHERE rating <> 'X'") == [("gG",)]

    rig.source("ALTER TYPE rating ADD VALUE 'X' BEFORE 'NC-17'")
    rig.source("INSERT INTO film VALUES (6, 'f', 'X')")
    follows(rig, sql, "SELECT id FROM film ORDER BY rating")
    eventually("the view stops", lambda: "new label" in sql.error("TABLE adult"), True)
    sql("CREATE OR REPLACE MATERIALIZED VIEW adult AS SELECT rating, count(*) FROM film WHERE rating >= 'R' GROUP BY 1")
    follows(rig, sql, "SELECT * FROM adult ORDER BY 1", "VALUES ('R', 1), ('X', 1), ('NC-17', 1)")


AS_TEXT = [
    "SELECT id FROM film WHERE rating > 'H' ORDER BY id",
    "SELECT id FROM film WHERE rating BETWEEN 'A' AND 'O' OR rating < upper(title) || 'x' ORDER BY id",
    "SELECT coalesce(rating, 'None') FROM film ORDER BY 1",
    "SELECT CASE WHEN id > 1 THEN rating ELSE 'H' END FROM film ORDER BY 1",
    "SELECT rating FROM film UNION SELECT title FROM film ORDER BY 1",
    "SELECT rating FROM film UNION SELECT 'H' ORDER BY 1",
    "SELECT count(*) FROM film WHERE rating IN ('G', 'other')",
    "SELECT length(rating), rating || id, rating ~ 'G', rating::char(2), format('%s', rating) FROM film ORDER BY id",
    'SELECT id FROM film ORDER BY rating COLLATE "C"',
    "SELECT array_agg(rating ORDER BY id) || ARRAY['x'], array_agg(rating) @> ARRAY['G'] FROM film",
    "SELECT jsonb_object_agg(rating, id)::text, string_agg(rating, ',' ORDER BY id) FROM film WHERE id < 5",
    "SELECT CASE rating WHEN 'no' THEN 1 WHEN 'G' THEN 2 END, nullif(rating, 'no') FROM film ORDER BY id",
    "SELECT lag(rating, 1, 'no') OVER (ORDER BY id), (rating, id) = ('no', 1) FROM film ORDER BY id",
    "SELECT id FROM film JOIN (VALUES ('G')) v (rating) USING (rating) WHERE rating NOT IN (SELECT title FROM film)",
]


def start_release(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setenv("OTTLA", str(builds.release_0_2()))
        rig.cluster.start()
    succeed(lambda: rig.cluster.http("connect", "GET", "/connectors"))


def test_statements_and_views_outlast_an_upgrade_and_a_rollback(rig: Rig, monkeypatch: pytest.MonkeyPatch):
    rig.source(f"{FILMS}; {USERS}")
    rig.cluster.destroy()
    start_release(rig, monkeypatch)
    rig.create()
    sql = connect(rig, "postgres")
    sql("""CREATE VIEW film AS SELECT id, title, rating FROM shop.public.film;
        CREATE VIEW plain_highest AS SELECT max(rating) FROM shop.public.film;
        CREATE MATERIALIZED VIEW highest AS SELECT max(rating), count(*) FROM shop.public.film;
        CREATE MATERIALIZED VIEW cities AS SELECT city, count(*) FROM shop.public.users GROUP BY city;
        CREATE MATERIALIZED VIEW ages AS SELECT sum(age) FROM shop.public.users""")
    eventually("the view", lambda: sql("TABLE highest"), [("R", 5)])
    released = [sql(query) for query in AS_TEXT]

    rig.cluster.node.stop()
    rig.cluster.start()
    sql = connect(rig, "postgres")
    until("the definitions", lambda: "table_definitions" in str(rig.cluster.connectors("GET", "shop.source/offsets")))
    rig.source("UPDATE film SET title = title; ALTER TABLE users RENAME city TO town")
    rig.source("INSERT INTO users VALUES (4, 'Ulm', 60)")
    eventually("the enum", lambda: sql("SELECT max(rating) FROM shop.public.film"), [("NC-17",)])
    sql("CREATE OR REPLACE VIEW film AS SELECT id, title, rating FROM shop.public.film")
    for query, rows in zip(AS_TEXT, released, strict=True):
        assert sql(query) == rows, query
    assert sql("TABLE plain_highest") == [("R",)]
    eventually("the renamed column", lambda: sql("SELECT * FROM cities ORDER BY 1"), [("Bonn", 2), ("Ulm", 2)])
    # No row is read again, so the view cannot get the new column's value for its old rows.
    rig.source("ALTER TABLE users DROP age, ADD age int DEFAULT 1; INSERT INTO users VALUES (5, 'Ulm', 1)")
    eventually("the view stops", lambda: "was dropped" in sql.error("TABLE ages"), True)
    sql("""CREATE VIEW towns AS SELECT town FROM shop.public.users;
        CREATE MATERIALIZED VIEW people AS SELECT count(town) FROM shop.public.users;
        CREATE MATERIALIZED VIEW ordered AS SELECT max(rating) FROM shop.public.film""")
    eventually("the new views", lambda: sql("SELECT * FROM people, ordered"), [(5, "NC-17")])

    rig.cluster.node.stop()
    start_release(rig, monkeypatch)
    sql = connect(rig, "postgres")
    rig.source("INSERT INTO film VALUES (6, 'f', 'G'); INSERT INTO users VALUES (6, 'Kiel', 1)")
    eventually("the older build", lambda: sql("SELECT * FROM highest, people"), [("R", 6, 6)])
    assert sql("SELECT count(*) FROM towns WHERE town = 'Kiel'") == [(1,)]
    assert sql.error("TABLE ordered")


def test_a_view_follows_a_rename_and_keeps_its_sink_at_a_drop(rig: Rig):
    rig.source(USERS)
    rig.create()
    sql = connect(rig)
    sql(f"""CREATE VIEW places AS SELECT id, city FROM shop.public.users;
        CREATE MATERIALIZED VIEW cities AS SELECT city, count(*) AS n FROM shop.public.users GROUP BY city;
        CREATE SINK report FROM cities WITH (url = '{rig.target.url}') -- ;""")

    def sink() -> list[tuple[Any, ...]]:
        return rig.target("SELECT city, n FROM cities ORDER BY 1")

    eventually("the sink", sink, [("Bonn", 2), ("Ulm", 1)])
    rig.source("ALTER TABLE users RENAME city TO town; ALTER TABLE users ADD active boolean NOT NULL DEFAULT true")
    follows(rig, sql, "SELECT * FROM users ORDER BY id")
    sql("CREATE VIEW towns AS SELECT id, town FROM users")
    rig.source("ALTER TABLE users RENAME town TO place; ALTER TABLE users ADD city text DEFAULT 'other'")
    rig.source("INSERT INTO users VALUES (4, 'Ulm', 60, false); ALTER TABLE users DROP age")
    eventually("the sink", sink, [("Bonn", 2), ("Ulm", 2)])
    follows(rig, sql, "SELECT * FROM users ORDER BY id")
    for view in ("places", "towns"):
        follows(rig, sql, f"SELECT * FROM {view} ORDER BY id", "SELECT id, place FROM users ORDER BY id")

    rig.source("ALTER TABLE users DROP place; UPDATE users SET active = true")
    eventually("the view stops", lambda: "CREATE OR REPLACE" in sql.error("TABLE cities"), True)
    follows(rig, sql, "SELECT * FROM users ORDER BY id")
    assert sink() == [("Bonn", 2), ("Ulm", 2)]
    sql("CREATE OR REPLACE MATERIALIZED VIEW cities AS SELECT city, count(*) AS n FROM users GROUP BY city")
    eventually("the sink", sink, [("other", 4)])


def test_only_the_readers_of_a_parked_table_fail(rig: Rig):
    rig.source(f"""{USERS}; CREATE TABLE files (id int PRIMARY KEY, size numeric(9) NOT NULL);
        INSERT INTO files VALUES (1, 1)""")
    rig.create()
    sql = connect(rig)
    sql("""CREATE MATERIALIZED VIEW people AS SELECT count(*) FROM users;
        CREATE MATERIALIZED VIEW stored AS SELECT count(*) FROM files""")
    subscriber = connect(rig)
    subscriber("BEGIN; DECLARE changes CURSOR FOR SUBSCRIBE stored; FETCH 1 changes")
    rig.source("INSERT INTO files VALUES (2, 'NaN'); INSERT INTO users VALUES (4, 'Ulm', 1)")
    for query in ("SELECT count(*) FROM files", "TABLE stored"):
        eventually(query, lambda query=query: "copy of table shop.public.files has failed" in sql.error(query), True)
    eventually("the subscription", lambda: subscriber.warns("FETCH 1 changes WITH (timeout = '1s')", "stalled"), True)
    rig.source("INSERT INTO files VALUES (3, 3); INSERT INTO users VALUES (5, 'Ulm', 1)")
    for query in ("SELECT count(*) FROM users", "TABLE people"):
        # A view that waited for the events of the parked table would take a minute.
        eventually(query, lambda query=query: (sql(query), sql.notices), ([(5,)], ""), 30)
    rig.source("DELETE FROM files WHERE id = 2")
    eventually("the table is back", lambda: (sql("TABLE stored"), sql.notices), ([(2,)], ""), 90)


def test_the_readers_of_a_loading_table_fail_and_its_views_wait(rig: Rig):
    rig.source(USERS + "; CREATE TABLE slow (id int PRIMARY KEY); INSERT INTO slow VALUES (1)")
    rig.create()
    sql = connect(rig)
    sql("CREATE MATERIALIZED VIEW above AS SELECT count(*) FROM slow")
    rig.cluster.connectors("PUT", f"{NAME}.source/pause")
    eventually("the pause", lambda: sql.warns("TABLE users", "is paused"), True)
    rig.source("ALTER TABLE slow ADD token uuid DEFAULT gen_random_uuid(); INSERT INTO slow VALUES (2)")
    blocker = rig.source.connect()
    # This lock on the index blocks any query of the table, but none of the catalogs.
    blocker.execute("BEGIN; REINDEX INDEX slow_pkey")
    rig.cluster.connectors("PUT", f"{NAME}.source/resume")
    for query in ("SELECT count(*) FROM slow", "TABLE above"):
        eventually(query, lambda query=query: "still loading table shop.public.slow" in sql.error(query), True)
    sql("CREATE MATERIALIZED VIEW later AS SELECT count(*) AS n FROM slow")
    assert "still loading" in sql.error("TABLE later")
    eventually("another table", lambda: (sql("SELECT count(*) FROM users"), sql.notices), ([(3,)], ""))
    blocker.execute("COMMIT")
    query = "SELECT * FROM slow ORDER BY id"
    eventually("the loaded table", lambda: (sql(query), sql.notices), (rig.source(query), ""), 90)
    assert sql("TABLE above") == sql("TABLE later") == [(2,)]
    # The view has published no count of a part of the table.
    published = rig.cluster.ottla("record read later --from beginning")
    assert set(re.findall(r'"n": ?(\d+)', published)) == {"2"}, published


@pytest.mark.requires("mariadbd")
def test_a_copy_of_mariadb_needs_no_schema(rig: Rig):
    rig.mariadb.query("CREATE TABLE shop.customer (id int PRIMARY KEY); INSERT INTO shop.customer VALUES (1)")
    rig.copy(f"create {NAME} {rig.mariadb_url} {rig.target.url}")
    sql = connect(rig)
    eventually("the row", lambda: sql("SELECT id FROM customer"), [(1,)])
    assert sql("SELECT id FROM shop.customer") == [(1,)]
    assert any(it.startswith("shop|customer|") for it in psql(rig, r"\dt"))


class SecureNode:
    """A node with logins, ACLs and tenants. Users are named as they log in, such as `acme/ann`."""

    def __init__(self, stack: ExitStack, directory: Path) -> None:
        self.stack, self.directory = stack, directory
        self.sql_port, self.connect_url = nodes.free_port(), f"http://{LOOPBACK}:{nodes.free_port()}"
        self.node = nodes.Ottla(directory / "node")
        login = f"{PLAIN} username=node password=pw"
        client = f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login};"
        self.file("node").write_text(client)
        controller = f"{LOOPBACK}:{self.node.controller_port}"
        self.node.settings = nodes.NO_HTTP | {
            "listeners": f"LOGIN://{self.node.bootstrap},CONTROLLER://{controller}",
            "listener.security.protocol.map": "LOGIN:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name": "LOGIN",
            "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
            "sasl.mechanism.inter.broker.protocol": "PLAIN",
            "listener.name.login.plain.sasl.jaas.config": f"{login} user_node=pw;",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:node;User:ANONYMOUS",
            "connect.listeners": self.connect_url,
            "schema.registry.listeners": f"http://{LOOPBACK}:{nodes.free_port()}",
            "ksql.listeners": f"http://{LOOPBACK}:{nodes.free_port()}",
            "sql.postgres.listener": f"{LOOPBACK}:{self.sql_port}",
        }
        stack.callback(self.node.stop, kill=True)
        self.node.start().wait_ready()

    def file(self, user: str) -> Path:
        return self.directory / (user.replace("/", "-") + ".properties")

    def run(self, user: str, *words: object) -> None:
        address = ["--connect", self.connect_url] if words[0] == "copy" else ["--server", self.node.bootstrap]
        command = [self.node.binary(), *map(str, words), *address, "--config", self.file(user)]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Failure(f"{words}: {done.stdout}{done.stderr}")

    def sql(self, user: str, database: str) -> Sql:
        password = re.findall(r'password="([^"]+)"', self.file(user).read_text())[0]
        return Sql(self.stack, self.sql_port, database, user=user, password=password)


def test_a_database_has_only_what_its_user_may_read(stack: ExitStack, directory: Path, binary: Path):
    postgres, node = started(stack, Postgres(directory / "postgres")), SecureNode(stack, directory)
    postgres.sql("postgres", FILMS)
    for tenant in ("acme", "globex"):
        node.run("node", "tenant", "create", tenant, "--save", node.file(f"{tenant}/admin"))
    node.run("node", "tenant", "set", "acme", "--connector-hosts", f"{LOOPBACK}:{postgres.port}")
    for user, prefix in (("ann", "shop.public.f"), ("bob", "bob.")):
        node.run("acme/admin", "user", "create", user, "--prefix", prefix, "--save", node.file(f"acme/{user}"))
    source = f"postgres://postgres@{LOOPBACK}:{postgres.port}/postgres"
    postgres.sql("postgres", "CREATE DATABASE target")
    ends = (source, source.removesuffix("postgres") + "target")
    succeed(lambda: node.run("acme/admin", "copy", "create", NAME, *ends, "--event-format", "avro"))

    tables = "SELECT tablename FROM pg_tables WHERE schemaname IN ('public', 'sales') AND tablename !~ 'log' ORDER BY 1"
    for user, names in (("acme/admin", ["empty", "film", "orders"]), ("acme/ann", ["film"]), ("acme/bob", []),
                        ("globex/admin", [])):
        sql = node.sql(user, NAME)
        eventually(f"the tables of {user}", lambda sql=sql: [it for (it,) in sql(tables)], names)
        assert ((NAME,) in node.sql(user, "ottla")("SELECT datname FROM pg_database")) == bool(names), user
        assert (sql.error("SELECT title FROM film") == "") == bool(names), user
        assert (sql.error("SELECT at FROM sales.orders") == "") == ("orders" in names), user
