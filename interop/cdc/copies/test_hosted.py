"""What hosted databases give: transaction poolers, channel binding and their certificates."""

import os
import pwd

import psycopg
import pytest
from copy_rig import NAME, Rig
from startup_proxy import NEON, SUPAVISOR, StartupProxy

from harness.certificates import Authority, openssl
from harness.databases import start_binlog_source
from harness.eventually import eventually
from harness.servers import LOOPBACK, Server, output, started

pytestmark = pytest.mark.requires("PostgreSQL")
ITEMS = "CREATE TABLE items (id int PRIMARY KEY, at timestamptz); INSERT INTO items VALUES (1, '2020-02-03 04:05+06')"


class PgBouncer(Server):
    """Pools transactions. Each takes the next server connection, so state that a client leaves is soon missed."""

    def __init__(self, directory, postgres):
        super().__init__(directory)
        (directory / "users").write_text('"postgres" ""\n')
        (directory / "pgbouncer.ini").write_text(
            f"[databases]\n* = host={LOOPBACK} port={postgres.port}\n[pgbouncer]\nlisten_addr = {LOOPBACK}\n"
            f"listen_port = {self.port}\nunix_socket_dir =\nauth_type = trust\nauth_file = users\n"
            "pool_mode = transaction\nserver_round_robin = 1\n")

    def command(self):
        return ["pgbouncer", "pgbouncer.ini"]

    def options(self):
        return {"user": pwd.getpwnam("postgres").pw_uid} if os.geteuid() == 0 else {}

    def url(self, database):
        return f"postgres://postgres@{LOOPBACK}:{self.port}/{database}"

    def leftovers(self, database):
        """What another application finds on three server connections."""
        clients = [psycopg.connect(self.url(database), prepare_threshold=None) for _ in range(3)]
        query = ("SELECT current_setting('statement_timeout'), current_setting('search_path'),"
                 " current_setting('extra_float_digits'), (SELECT count(*) FROM pg_prepared_statements)")
        found = {client.execute(query).fetchone() for client in clients}
        for client in clients:
            client.commit()
            client.close()
        return found


@pytest.fixture
def pooler(rig):
    return started(rig.stack, PgBouncer(rig.directory / "pgbouncer", rig.postgres))


def serve_tls(rig, key):
    key.chmod(0o600)
    rig.postgres.hand_over(key)
    rig.postgres.configure(ssl="on", ssl_cert_file=key, ssl_key_file=key)
    rules = rig.postgres.directory / "data" / "pg_hba.conf"
    rules.write_text("hostssl all bound 127.0.0.1/32 scram-sha-256\nhostssl all clear 127.0.0.1/32 password\n"
                     + rules.read_text())
    rig.source("CREATE ROLE bound SUPERUSER LOGIN PASSWORD 'pw'; CREATE ROLE clear SUPERUSER LOGIN PASSWORD 'pw'")
    rig.source("SELECT pg_reload_conf()")
    eventually("TLS is on", lambda: rig.postgres.sql("source", "SHOW ssl").strip(), "on")


@pytest.mark.requires("pgbouncer")
def test_a_target_behind_a_transaction_pooler_keeps_no_state(rig, pooler):
    untouched = pooler.leftovers("target")
    rig.source(ITEMS)
    rig.copy(f"create {NAME} {rig.source.url} {pooler.url('target')}?pgbouncer=true")
    for number in range(2, 6):
        rig.source(f"INSERT INTO items VALUES ({number}, now())")
        rig.equal("items")
    # So many rows are written with `COPY`.
    rig.source("INSERT INTO items SELECT i, now() FROM generate_series(10, 2000) i")
    rig.equal("items")
    assert pooler.leftovers("target") == untouched


@pytest.mark.requires("pgbouncer")
def test_jdbc_connectors_keep_their_schema_behind_a_pooler(rig, pooler):
    untouched = pooler.leftovers("target")
    pooler.leftovers("source")
    rig.source(f"CREATE SCHEMA app; SET search_path = app; {ITEMS}")
    rig.target("CREATE SCHEMA app")

    def connection(database):
        url = f"jdbc:postgresql://{LOOPBACK}:{pooler.port}/{database}?currentSchema=app&prepareThreshold=0"
        return {"connection.url": url, "connection.user": "postgres"}

    rig.cluster.connectors("PUT", "in/config", connection("source") | {
        "connector.class": "io.confluent.connect.jdbc.JdbcSourceConnector", "query": "SELECT id FROM items",
        "mode": "incrementing", "incrementing.column.name": "id", "topic.prefix": "items", "poll.interval.ms": "100"})
    rig.cluster.connectors("PUT", "out/config", connection("target") | {
        "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "topics": "items", "auto.create": "true"})
    for number in range(2, 6):
        rig.source(f"INSERT INTO items VALUES ({number})")
        rig.equal("app.items", "id")
    assert rig.target("SELECT to_regclass('public.items')") == [(None,)]
    assert pooler.leftovers("target") == untouched


@pytest.mark.requires("pgbouncer", "kcat")
def test_enums_and_types_of_extensions_are_read_behind_a_pooler(rig, pooler):
    untouched = pooler.leftovers("target")
    rig.source("""CREATE EXTENSION citext; CREATE TYPE mood AS ENUM ('ok'); CREATE TYPE pair AS (a int, b mood);
        CREATE TABLE moods (id int PRIMARY KEY, mood mood); INSERT INTO moods VALUES (1, 'ok');
        CREATE TABLE people (id int PRIMARY KEY, mail citext, pair pair);
        INSERT INTO people VALUES (1, 'A', '(1,ok)')""")
    rig.copy(f"create {NAME} {rig.source.url} {pooler.url('target')}")
    rig.copy(f"verify {NAME}")
    assert pooler.leftovers("target") == untouched

    rig.cluster.connectors("PUT", "in/config", {
        "connector.class": "io.confluent.connect.jdbc.JdbcSourceConnector", "connection.user": "postgres",
        "connection.url": f"jdbc:postgresql://{LOOPBACK}:{pooler.port}/target", "table.whitelist": "moods,people",
        "mode": "incrementing", "incrementing.column.name": "id", "topic.prefix": "read_"})
    eventually("the topics", lambda: rig.cluster.ottla("topic list").count("read_"), 2)
    assert "(1,ok)" in output("kcat", "-Cqc1", "-b", rig.cluster.node.bootstrap, "-t", "read_people")
    assert pooler.leftovers("target") == untouched


@pytest.mark.requires("pgbouncer")
def test_a_source_behind_a_pooler_is_told_to_connect_directly(rig, pooler):
    rig.source(ITEMS)
    assert "direct address" in rig.copy(f"create {NAME} {pooler.url('source')} {rig.target.url}", fails=True)


def test_a_pooler_that_drops_startup_parameters_is_recognized(rig: Rig) -> None:
    rig.source(ITEMS)
    proxy = StartupProxy(rig.postgres.port, SUPAVISOR)
    rig.stack.callback(proxy.close)
    assert "direct address" in rig.copy(f"create {NAME} {proxy.url('source')} {rig.target.url} --dry-run", fails=True)
    # Other applications would get these sessions next.
    assert b"SET " not in proxy.requests


def test_a_proxy_that_drops_the_formats_changes_no_value(rig: Rig) -> None:
    rig.source("""ALTER DATABASE source SET DateStyle = 'German'; ALTER DATABASE source SET extra_float_digits = -5;
        ALTER DATABASE source SET bytea_output = 'escape'; ALTER DATABASE source SET TimeZone = 'Asia/Kolkata';
        CREATE TABLE spans (id int PRIMARY KEY, span interval DEFAULT '1 day', day date DEFAULT '2020-02-03',
            at timestamptz DEFAULT '2020-02-03 04:05+06', pi float8 DEFAULT pi(), data bytea DEFAULT '\\x00ff');
        INSERT INTO spans VALUES (1)""")
    proxy = StartupProxy(rig.postgres.port, NEON)
    rig.stack.callback(proxy.close)
    rig.copy(f"create {NAME} {proxy.url('source')} {rig.target.url}")
    rig.source("INSERT INTO spans VALUES (2)")
    rig.equal("spans")


def test_the_parameters_of_libpq_are_taken(rig: Rig) -> None:
    rig.source(ITEMS)
    serve_tls(rig, Authority(rig.directory / "certificates").sign("server"))

    def create(source: str, target: str, fails: bool) -> str:
        return rig.copy(f"create {NAME} {rig.source.url}?{source} {rig.target.url}?{target}", fails)

    # The test's CA is not one of the system's.
    for ends in (("sslrootcert=system", ""), ("", "sslrootcert=system")):
        assert "UnknownIssuer" in create(*ends, fails=True)
        assert "verify-full" in create(*(it and f"{it}&sslmode=require" for it in ends), fails=True)
    assert "takes only the parameters" in create("options=-csearch_path%3Dx", "", fails=True)
    usual = "sslmode=require&sslnegotiation=direct&connect_timeout=10&application_name=app"
    create(usual, usual, fails=False)
    rig.equal("items")


@pytest.mark.requires("mariadbd")
def test_a_missing_replication_client_privilege_is_named(rig: Rig) -> None:
    rig.mariadb.query("CREATE TABLE items (id int PRIMARY KEY); REVOKE ALL ON *.* FROM cdc;"
                      "GRANT SELECT, RELOAD, REPLICATION SLAVE ON *.* TO cdc")
    printed = rig.copy(f"create {NAME} {rig.mariadb_url} {rig.target.url} --dry-run", fails=True)
    assert "GRANT REPLICATION CLIENT" in printed


def test_channel_binding_works_at_both_ends_and_is_enforced(rig):
    rig.source(ITEMS)
    serve_tls(rig, Authority(rig.directory / "certificates").sign("server"))

    def create(source_user, target_user, fails):
        ends = (rig.source.url_of(f"{source_user}:pw"), rig.target.url_of(f"{target_user}:pw"))
        urls = " ".join(f"{url}?sslmode=require&channel_binding=require" for url in ends)
        return rig.copy(f"create {NAME} {urls}", fails)

    # The server trusts `postgres` without a password, and asks `clear` for its password.
    for unbound in ("postgres", "clear"):
        assert "channel binding" in create(unbound, "bound", fails=True)
        assert "channel binding" in create("bound", unbound, fails=True)
    create("bound", "bound", fails=False)
    rig.equal("items")


def test_a_version_1_certificate_passes_without_verification(rig):
    rig.source(ITEMS)
    key, request, certificate = (rig.directory / name for name in ("old.pem", "old.csr", "old.crt"))
    openssl("req", "-new", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-subj", "/CN=old", "-out", request)
    openssl("x509", "-req", "-in", request, "-signkey", key, "-out", certificate)
    key.write_text(key.read_text() + certificate.read_text())
    serve_tls(rig, key)
    rig.create()
    rig.equal("items")
    clients = """SELECT bool_and(ssl) FROM pg_stat_ssl JOIN pg_stat_activity USING (pid)
        WHERE application_name ILIKE 'ottla%'"""
    assert rig.source(clients) == [(True,)]


@pytest.mark.requires("mariadbd")
def test_verify_ca_checks_the_ca_and_not_the_host_name_in_mysql(rig):
    authority, other = (Authority(rig.directory / name, name) for name in ("right", "other"))
    key = authority.sign("server", host="db.invalid")
    server = start_binlog_source(rig.stack, rig.directory, "mariadb", (f"--ssl-cert={key}", f"--ssl-key={key}"))
    server.query("CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items VALUES (7)")

    def create(mode, root, fails):
        source = f"mariadb://cdc:cdc@{LOOPBACK}:{server.port}/shop?ssl-mode={mode}&sslrootcert={root.certificate}"
        return rig.copy(f"create {NAME} {source} {rig.target.url}", fails)

    assert "not valid for name" in create("VERIFY_IDENTITY", authority, fails=True)
    assert "UnknownIssuer" in create("VERIFY_CA", other, fails=True)
    create("VERIFY_CA", authority, fails=False)
    assert rig.target("SELECT id FROM items") == [(7,)]

    rig.cluster.connectors("PUT", "back/config", {
        "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": f"{NAME}.shop.items",
        "connection.url": f"jdbc:mariadb://{LOOPBACK}:{server.port}/mysql?sslMode=verify-ca"
                          f"&serverSslCert={authority.certificate}",
        "connection.username": "cdc", "connection.password": "cdc", "schema.evolution": "basic",
        "collection.name.format": "returned"})
    tables = "SELECT count(*) FROM information_schema.tables WHERE table_name = 'returned'"
    eventually("the sink has connected", lambda: server.query(tables).strip(), "1")
