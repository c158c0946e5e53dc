"""The JDBC source, as a user with only SELECT: rows that commit out of order, replicas, and the server's time zone."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import look
import pytest
from connectors import Config, Connectors
from sink_run import Run

from harness import databases, servers

pytestmark = pytest.mark.requires("kcat")

MODES = ["incrementing", "timestamp", "timestamp+incrementing"]
#: 2020-01-01 12:00 UTC in milliseconds.
NOON = 1_577_880_000_000
HOUR = 3_600_000


class Shop:
    """A database with the user `reader`."""

    def __init__(self, run: Run, kind: str) -> None:
        self.is_postgres = kind == "postgres"
        self.server = run.start({"postgres": servers.Postgres, "mariadb": databases.MariaDb,
                                 "mysql": databases.MySql}[kind])
        if not self.is_postgres:
            look.mariadb(self.server).cursor().execute("CREATE DATABASE shop")
        self.run = self.session()
        if self.is_postgres:
            self.run("CREATE USER reader", "ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO reader")
        else:
            self.run("CREATE USER reader@'127.0.0.1'", "GRANT SELECT ON shop.* TO reader@'127.0.0.1'")
        self.connectors = Connectors(run, "ottla")

    def session(self) -> Callable[..., list[Any]]:
        connection = look.postgres(self.server) if self.is_postgres else look.mariadb(self.server, "shop")
        cursor = connection.cursor()

        def execute(*statements: str) -> list[Any]:
            for statement in statements:
                cursor.execute(statement)
            return list(cursor.fetchall()) if cursor.description else []
        return execute

    def create(self, table: str) -> None:
        key, time = ("serial", "timestamp") if self.is_postgres else ("int AUTO_INCREMENT", "datetime")
        self.run(f"CREATE TABLE {table} (id {key} PRIMARY KEY, at {time} NOT NULL DEFAULT now(), n int)")

    def start(self, name: str, mode: str, more: Config | None = None) -> None:
        url = "postgresql://{}/postgres" if self.is_postgres else "mysql://{}/shop"
        self.connectors.start(name, {
            "connector.class": "JdbcSourceConnector", "mode": mode, "topic.prefix": f"{name}-",
            "connection.url": f"jdbc:{url.format(f'127.0.0.1:{self.server.port}')}", "connection.user": "reader",
            "timestamp.column.name": "at", "incrementing.column.name": "id", "poll.interval.ms": 100,
        } | (more or {}))

    def expect(self, name: str, table: str, column: str, wanted: list[int]) -> None:
        def found() -> list[int]:
            return sorted(row["payload"][column] for row in self.connectors.read(f"{name}-{table}"))
        self.connectors.expect(name, f"{column} of {table}", found, wanted)

    def let_polls_pass(self) -> None:
        """Returns after every source has polled for longer than its margin of a second."""
        self.run("SELECT pg_sleep(2.5)" if self.is_postgres else "SELECT sleep(2.5)")


@pytest.fixture(params=[
    pytest.param("postgres", marks=pytest.mark.requires("PostgreSQL")),
    pytest.param("mariadb", marks=pytest.mark.requires(*databases.REQUIREMENTS["mariadb"])),
    pytest.param("mysql", marks=pytest.mark.requires(*databases.REQUIREMENTS["mysql"])),
])
def shop(run: Run, request: pytest.FixtureRequest) -> Shop:
    return Shop(run, request.param)


def start_all_modes(shop: Shop) -> list[str]:
    shop.create("t")
    shop.run("INSERT INTO t (n) VALUES (0)")
    names = [mode.replace("+", "-") for mode in MODES]
    for name, mode in zip(names, MODES, strict=True):
        shop.start(name, mode)
        shop.expect(name, "t", "n", [0])
    return names


def test_a_row_that_commits_late_arrives(shop: Shop) -> None:
    """Also if the task restarts meanwhile, and behind a transaction that is rolled back."""
    names, slow, aborted = start_all_modes(shop), shop.session(), shop.session()
    slow("BEGIN", "INSERT INTO t (n) VALUES (1)")
    aborted("BEGIN", "INSERT INTO t (n) VALUES (-1)")
    shop.run("INSERT INTO t (n) VALUES (2)")
    shop.let_polls_pass()
    for name in names:
        shop.connectors.worker.request("POST", f"/connectors/{name}/tasks/0/restart")
    shop.let_polls_pass()
    slow("COMMIT")
    aborted("ROLLBACK")
    for name in names:
        shop.expect(name, "t", "n", [0, 1, 2])


def test_a_row_that_is_written_late_arrives(shop: Shop) -> None:
    """PostgreSQL's now() is the start of the transaction, and MySQL's that of a statement which waits for a lock."""
    shop.create("t")
    shop.run("INSERT INTO t (n) VALUES (0)")
    shop.start("late", "timestamp+incrementing")
    shop.expect("late", "t", "n", [0])
    slow, holder = shop.session(), shop.session()
    holder("BEGIN", "SELECT * FROM t WHERE id = 1 FOR UPDATE")
    with ThreadPoolExecutor() as pool:
        update = pool.submit(slow, "UPDATE t SET n = 1, at = now() WHERE id = 1")
        shop.let_polls_pass()
        shop.run("INSERT INTO t (n) VALUES (2)")
        shop.let_polls_pass()
        holder("COMMIT")
        update.result()
    shop.expect("late", "t", "n", [0, 1, 2])


def test_rows_flow_while_some_transaction_is_always_open(shop: Shop) -> None:
    names, sessions = start_all_modes(shop), [shop.session(), shop.session()]
    sessions[0]("BEGIN", "INSERT INTO t (n) VALUES (1)")
    written = 1

    def overlap_and_read() -> bool:
        nonlocal written
        written += 1
        sessions[1]("BEGIN", f"INSERT INTO t (n) VALUES ({written})")
        sessions[0]("COMMIT")
        sessions.reverse()
        return all(len(shop.connectors.read(f"{name}-t")) > 3 for name in names)
    shop.connectors.expect(names[0], "rows", overlap_and_read, True)
    sessions[0]("COMMIT")
    for name in names:
        shop.expect(name, "t", "n", list(range(written + 1)))


def test_the_time_zone_is_the_servers(shop: Shop) -> None:
    def set_zone(hours: int) -> None:
        shop.run(f"ALTER DATABASE postgres SET TimeZone = 'Etc/GMT-{hours}'" if shop.is_postgres
                 else f"SET GLOBAL time_zone = '+0{hours}:00'")
    set_zone(9)
    shop.create("t")
    shop.session()("INSERT INTO t (n, at) VALUES (0, '2020-01-01 12:00:00')", "INSERT INTO t (n) VALUES (1)")
    shop.start("server", "timestamp")
    shop.start("given", "incrementing", {"db.timezone": "UTC"})
    for name, wanted in (("server", NOON - 9 * HOUR), ("given", NOON)):
        shop.expect(name, "t", "n", [0, 1])
        assert shop.connectors.read(f"{name}-t")[0]["payload"]["at"] == wanted

    # An offset without a zone is one that was read in UTC.
    worker = shop.connectors.worker
    worker.request("PUT", "/connectors/server/stop")
    shop.connectors.expect("server", "states", lambda: worker.states("server"), ["STOPPED"])
    (stored,) = worker.request("GET", "/connectors/server/offsets")["offsets"]
    assert "timezone" in stored["offset"]
    worker.request("PATCH", "/connectors/server/offsets", {"offsets": [stored | {"offset": {"timestamp": NOON}}]})
    worker.request("PUT", "/connectors/server/resume")
    shop.connectors.expect_status("server", "FAILED", "set db.timezone=UTC to go on as before")


@pytest.mark.requires(*databases.REQUIREMENTS["mariadb"])
def test_a_replica_needs_a_delay(run: Run) -> None:
    shop = Shop(run, "mariadb")
    shop.create("t")
    shop.run("INSERT INTO t (n) VALUES (0)", "SET GLOBAL read_only = 1")
    shop.start("blind", "incrementing")
    shop.start("delayed", "incrementing", {"timestamp.delay.interval.ms": 500})
    shop.expect("delayed", "t", "n", [0])
    assert "is a read-only replica" in shop.connectors.status("blind")
    assert shop.connectors.read("blind-t") == []


@pytest.mark.requires(*databases.REQUIREMENTS["mariadb"])
def test_a_large_table_is_compared_in_pages(run: Run) -> None:
    shop = Shop(run, "mariadb")
    shop.create("t")
    shop.run("INSERT INTO t (n) SELECT seq FROM seq_1_to_100100")
    shop.start("pages", "incrementing", {"batch.max.rows": 5000})
    shop.expect("pages", "t", "n", list(range(1, 100_101)))
