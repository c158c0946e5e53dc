"""Tools and drivers see the same schema and rows in Ottla as in PostgreSQL.

The environment variable PSQL names another psql than the one on the PATH.
"""

import asyncio
import contextlib
import os
import pathlib
import re
import subprocess

import asyncpg
import pandas
import pytest
import sqlalchemy
from standard_node import Connection, StandardNode, connect, sqlstate

from harness import install, jars, nodes
from harness.local_cluster import start
from harness.plugin import kept_after_failure
from harness.servers import Postgres, started

pytestmark = pytest.mark.requires("PostgreSQL")

JDBC = "org.postgresql:postgresql:42.7.15"
NODE_POSTGRES = "8.23.1"
SCHEMA = [
    """CREATE TABLE orders (id int PRIMARY KEY, customer varchar(20) NOT NULL, total numeric(10, 2),
        paid boolean DEFAULT false, placed timestamptz, due date, tags text[], details jsonb, token uuid,
        weight float8, wait interval, photo bytea, country char(2), seen timestamp(3))""",
    """CREATE TABLE "Order-Lines" (line smallint, "order" bigint, quantity int DEFAULT 1 CHECK (quantity > 0),
        PRIMARY KEY ("order", line))""",
    "CREATE VIEW unpaid AS SELECT id, total FROM orders WHERE NOT paid",
    "CREATE MATERIALIZED VIEW totals AS SELECT customer, sum(total) AS total FROM orders GROUP BY customer",
    """INSERT INTO orders VALUES (1, 'ann', 12.5, true, '2024-05-06 07:08:09.5+00', '2024-06-01', '{a,"b c"}',
        '{"a": [1]}', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', 0.1, '1 day 2 hours', 'ab', 'de', '2024-05-06 01:02')""",
    "INSERT INTO orders (id, customer, total, placed) VALUES (2, 'bob', 3, '2024-05-06 07:20+00')",
    "REFRESH MATERIALIZED VIEW totals",
]


@pytest.fixture(scope="module")
def ports(request):
    """The ports of Ottla and of PostgreSQL, which both have the schema."""
    settings = {"ksql.logging.processing.stream.auto.create": "false"}
    with kept_after_failure(request.session) as directory, contextlib.ExitStack() as stack:
        node = start(stack, StandardNode(directory / "node", settings), kill=False)
        postgres = Postgres(directory / "postgres")
        postgres.configure(timezone="UTC")
        started(stack, postgres)
        for port in (node.sql_port, postgres.port):
            with connect(port) as connection:
                for statement in SCHEMA:
                    connection.execute(statement)
        # Ottla shows the key of a materialized view as an index.
        postgres.sql("postgres", "CREATE UNIQUE INDEX totals_key ON totals (customer)")
        postgres.sql("postgres", "ALTER SCHEMA public OWNER TO postgres")
        yield node.sql_port, postgres.port


def same(ports, observe):
    found, expected = map(observe, ports)
    assert found == expected
    return found


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False, **options)
    assert done.returncode == 0, done.stderr
    return done.stdout


def url(port, scheme="postgresql"):
    return f"{scheme}://postgres@127.0.0.1:{port}/postgres"


def psql(port, command):
    return run(os.environ.get("PSQL", "psql"), "-X", url(port), "-c", command)


def fetch(port, query):
    with connect(port) as connection:
        return connection.execute(query).fetchall()


@pytest.mark.requires("psql")
@pytest.mark.parametrize(
    "command",
    [
        *("d", "dt", "dv", "dm", "di", "dn", "df", "df+", "dT", "dp", "dt public.ord*"),
        *("d orders", 'd "Order-Lines"', "d unpaid", "d totals", "d orders_pkey", "d+ orders"),
    ],
)
def test_psql_prints_the_same(ports, command):
    assert same(ports, lambda port: psql(port, f"\\{command}"))


@pytest.mark.requires("psql")
@pytest.mark.parametrize(
    ("command", "pattern"),
    [
        ("d+", r"totals +\| materialized view \| postgres \| permanent"),
        ("d+ unpaid", "View definition:\n SELECT id, total FROM orders WHERE NOT paid;"),
        ("d+ totals", "GROUP BY customer;"),
        ("sv unpaid", "VIEW public.unpaid AS\n SELECT id"),
        ("d pg_class", r"relname +\| name"),
        ("l+", r"postgres \| postgres \| UTF8"),
        ("du+", r"postgres +\|"),
        ("dn+", r"public \| postgres"),
        ("dx", "0 rows"),
    ],
)
def test_psql_prints_what_is_particular(ports, command, pattern):
    assert re.search(pattern, psql(ports[0], f"\\{command}"))


@pytest.mark.parametrize("driver", ["psycopg", "psycopg2"])
def test_sqlalchemy_and_pandas(ports, driver, stack):
    def observe(port):
        engine = sqlalchemy.create_engine(url(port, f"postgresql+{driver}"))
        stack.callback(engine.dispose)
        inspector, metadata = sqlalchemy.inspect(engine), sqlalchemy.MetaData()
        kinds = ("schema", "table", "view", "materialized_view", "sequence", "temp_table")
        seen = {kind: sorted(getattr(inspector, f"get_{kind}_names")()) for kind in kinds}
        seen["exists"] = [inspector.has_table("orders"), inspector.has_table("absent")]
        assert "paid" in inspector.get_view_definition("unpaid")
        metadata.reflect(engine, views=True)
        for name, table in metadata.tables.items():
            statements = [sqlalchemy.schema.CreateTable(table), *map(sqlalchemy.schema.CreateIndex, table.indexes)]
            seen[name] = [str(statement.compile(engine)) for statement in statements]
        orders = metadata.tables["orders"]
        query = orders.select().where(orders.c.customer.ilike("A%"), orders.c.details["a"][0].as_integer() == 1)
        for name, source in (("by name", "unpaid"), ("by text", "TABLE totals ORDER BY 1"), ("by query", query)):
            frame = pandas.read_sql(source, engine)
            seen[name] = (frame.to_csv(), str(frame.dtypes))
        return seen

    assert 'PRIMARY KEY ("order", line)' in same(ports, observe)["Order-Lines"][0]


@pytest.mark.requires("java", "mvn")
def test_jdbc(ports):
    driver = jars.of_project("postgresql-jdbc", jars.project_of(JDBC))
    program = pathlib.Path(__file__).with_name("Metadata.java")
    java = ("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{driver}/*", program)
    printed = same(ports, lambda port: run(*java, f"jdbc:postgresql://127.0.0.1:{port}/postgres?user=postgres"))
    assert "PK_NAME=orders_pkey" in printed


@pytest.mark.parametrize(("condition", "value"), [("id > $1", 0), ("tags @> $1", ["a"]), ("id = ANY($1)", [1, 3])])
def test_asyncpg(ports, condition, value):
    """asyncpg looks up most array types in the catalogs, and its pool resets a connection after use."""

    async def observe(port):
        async with asyncpg.create_pool(url(port), min_size=1, max_size=1) as pool:
            return [dict(row) for row in await pool.fetch(f"SELECT * FROM orders WHERE {condition} ORDER BY id", value)]

    assert same(ports, lambda port: asyncio.run(observe(port)))


@pytest.mark.requires("node", "npm")
def test_node_postgres(ports):
    npm = ("npm", "install", "--silent", "--no-audit", "--no-fund", f"pg@{NODE_POSTGRES}", "--prefix")
    folder = install.installed(f"node-postgres-{NODE_POSTGRES}", lambda folder: run(*npm, folder))
    program = """
        const pool = new (require("pg").Pool)({ connectionString: process.argv[1] });
        pool.query("SELECT * FROM orders WHERE id = ANY($1) AND placed > $2 ORDER BY id", [[1, 2], new Date(0)])
            .then((result) => console.log(JSON.stringify(result.rows)))
            .finally(() => pool.end());
    """
    assert '"tags":["a","b c"]' in same(ports, lambda port: run("node", "-e", program, url(port), cwd=folder))


def test_the_constructs_of_grafana(ports):
    """Grafana itself is not run. These queries have the form of its query builder's and of its macros' output."""
    path = "string_to_array(current_setting('search_path'), ',')"
    in_path = f"""quote_ident(table_schema) IN (SELECT CASE WHEN trim(p[n]) = '"$user"' THEN user ELSE trim(p[n]) END
        FROM generate_series(array_lower({path}, 1), array_upper({path}, 1)) AS n, {path} p)"""
    tables = f"""SELECT CASE WHEN {in_path} THEN quote_ident(table_name) ELSE table_schema || '.' END AS "table"
        FROM information_schema.tables WHERE quote_ident(table_schema) NOT IN ('information_schema', 'pg_catalog')
        ORDER BY CASE WHEN {in_path} THEN 0 ELSE 1 END, 1"""
    assert fetch(ports[0], tables) == sorted([*fetch(ports[1], tables), ("totals",)])
    assert fetch(ports[0], "SELECT current_setting('server_version_num')::int/100 as version") == [(1500,)]
    assert fetch(ports[0], "SELECT extversion FROM pg_extension WHERE extname = 'timescaledb'") == []
    columns = f"""SELECT quote_ident(column_name) AS "column", data_type AS "type" FROM information_schema.columns
        WHERE CASE WHEN array_length(parse_ident('orders'), 1) = 2 THEN table_name = (parse_ident('orders'))[2]
        ELSE quote_ident(table_name) = 'orders' AND {in_path} END"""
    assert same(ports, lambda port: sorted(fetch(port, columns)))
    series = """SELECT floor(extract(epoch from placed)/300)*300 AS "time", avg(total) FROM orders
        WHERE placed BETWEEN '2024-05-06T00:00:00.123Z' AND '2024-05-07T00:00:00Z' GROUP BY 1 ORDER BY 1"""
    assert len(same(ports, lambda port: fetch(port, series))) == 2


@pytest.mark.parametrize(
    "query",
    [
        "SELECT * FROM information_schema.columns WHERE table_name ILIKE 'order%' ORDER BY 3, 5",
        "SELECT * FROM information_schema.tables WHERE table_name = 'orders'",
        """SELECT * FROM information_schema.table_constraints NATURAL JOIN information_schema.key_column_usage
            WHERE table_schema = 'public' ORDER BY table_name, ordinal_position""",
        "SELECT * FROM pg_tables NATURAL LEFT JOIN pg_indexes WHERE schemaname = 'public' ORDER BY 2",
        "SELECT * FROM pg_indexes WHERE schemaname = 'public' ORDER BY 2",
        """SELECT t.oid, typname, typlen, typbyval, typcategory, typelem, typarray, typalign, typstorage, atttypmod
            FROM pg_attribute JOIN pg_type t ON t.oid = atttypid WHERE attrelid = 'orders'::regclass AND attnum > 0
            ORDER BY attnum""",
        """SELECT 'public."Order-Lines"'::regclass, to_regclass('absent'), 'pg_class'::regclass::oid,
            current_schemas(true), has_table_privilege('orders', 'select'), current_setting('a.b', true)""",
    ],
    ids=["columns", "tables", "keys", "pg_tables", "pg_indexes", "pg_type", "functions"],
)
def test_catalogs(ports, query):
    assert same(ports, lambda port: fetch(port, query))


def test_recursion_over_the_catalogs_is_complete_or_rejected(ports):
    query = """WITH RECURSIVE r (n) AS (SELECT 1 FROM pg_type WHERE oid = 23 UNION ALL SELECT n + 1 FROM r WHERE n < {})
        SELECT {}"""
    assert same(ports, lambda port: fetch(port, query.format(2, "n FROM r ORDER BY n"))) == [(1,), (2,)]
    with connect(ports[0]) as connection:
        for rest in ("n FROM r", "count(*) FROM r", "n FROM r WHERE n = 5"):
            assert sqlstate(connection, query.format(9, rest)) == "0A000", rest


@pytest.mark.requires("psql")
def test_psql_lists_user_defined_functions(directory, stack):
    settings = {"ksql.extension.dir": nodes.ROOT / "crates" / "sql" / "wasm" / "examples"}
    node = start(stack, StandardNode(directory / "node", settings), kill=False)
    node.connect().close()
    assert re.search(r"luhn_valid \| boolean +\| text +\| func", psql(node.sql_port, r"\df"))


def test_a_topic_of_three_parts_comes_before_the_database(sql: Connection) -> None:
    sql.execute("CREATE TABLE t AS SELECT 'table' AS origin")
    assert sql.execute("TABLE postgres.public.t").fetchall() == [("table",)]
    sql.execute("CREATE TABLE other (origin text) WITH (topic = 'postgres.public.t')")
    sql.execute("INSERT INTO other VALUES ('topic')")
    assert sql.execute("TABLE postgres.public.t").fetchall() == [("topic",)]
