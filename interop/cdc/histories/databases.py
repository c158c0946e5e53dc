"""PostgreSQL and MySQL servers that can crash, and be replaced by a standby."""

import copy
import shutil
import signal
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Self

import psycopg
import pymysql
import source_servers
from source_servers import SourceTable

from harness import databases, install, servers
from harness.nodes import free_port
from harness.servers import LOOPBACK, Server, output
from harness.waiting import until
from histories.comparison import Row

#: The schema, or MySQL's database, of the generated tables.
NAMESPACE = "ns"
#: Of the user `cdc`.
PASSWORD = "cdc"


def postgres_18() -> Path:
    return install.conda("postgresql=18") / "bin"


def text_rows(connection: Any, query: str) -> list[Row]:
    """Returns values as the server prints them, without the driver's conversions."""
    result = connection.execute(query).pgresult
    return [{result.fname(at).decode(): None if (value := result.get_value(row, at)) is None else value.decode()
             for at in range(result.nfields)} for row in range(result.ntuples)]


def clone[S: Server](stack: ExitStack, stopped: S) -> S:
    server = copy.copy(stopped)
    server.directory, server.port = stopped.directory.with_name(f"{stopped.directory.name}-standby"), free_port()
    server.log = server.directory.with_suffix(".log")
    output("cp", "-a", stopped.directory, server.directory)
    stack.callback(server.stop)
    return server


class Postgres(source_servers.Postgres):
    def __init__(self, stack: ExitStack, directory: Path, address: str, programs: Path | None = None) -> None:
        self.server = servers.Postgres(directory, address, programs)
        # An immediate shutdown is a crash that leaves no backend behind.
        self.server.stop_signal = signal.SIGQUIT
        self.server.configure(jit="off", timezone="UTC", hot_standby_feedback="on", wal_keep_size="64MB")
        stack.callback(self.server.stop)
        self.start()
        self.query("""
            CREATE USER cdc SUPERUSER; CREATE EXTENSION citext; CREATE EXTENSION ltree;
            CREATE TYPE mood AS ENUM ('sad', 'so so', 'glücklich'); CREATE DOMAIN price AS numeric(9,2)""")

    @property
    def url(self) -> str:
        return f"postgres://cdc@{self.server.address}:{self.server.port}/postgres"

    @property
    def conninfo(self) -> str:
        return f"host={self.server.address} port={self.server.port} user=postgres"

    def start(self) -> None:
        self.server.start()
        self.connection = psycopg.connect(self.conninfo, autocommit=True, prepare_threshold=None)

    def crash(self) -> None:
        self.server.stop()
        self.connection.close()

    def catalog(self, namespace: str) -> list[tuple[Any, ...]]:
        """PostgreSQL 18 also publishes generated columns."""
        return [*super().catalog(namespace), *self.query(f"""
            SELECT table_name, column_name, data_type, false FROM information_schema.columns
            WHERE table_schema = '{namespace}' AND is_generated = 'ALWAYS'
            AND current_setting('server_version_num')::int >= 180000""")]

    def select(self, table: SourceTable, relation: str) -> list[Row]:
        return text_rows(self.connection, f"SELECT * FROM {relation}")

    def position(self) -> str:
        return str(self.query("SELECT pg_current_wal_flush_lsn()")[0][0])

    def has_released(self, position: str) -> bool:
        """Tells whether no slot can deliver the changes before the position again."""
        return not self.query(f"SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn <= '{position}'")

    def start_standby(self, stack: ExitStack, *, has_slots: bool) -> Self:
        """With `has_slots`, the standby has copies of the slots' files, as a cluster manager makes them."""
        self.crash()
        standby = copy.copy(self)
        standby.server = clone(stack, self.server)
        data = standby.server.directory / "data"
        (data / "standby.signal").touch()
        for slot in () if has_slots else list((data / "pg_replslot").iterdir()):
            shutil.rmtree(slot)
        standby.server.configure(primary_conninfo=self.conninfo)
        self.start()
        standby.start()
        return standby

    def stop_replication_at(self, position: str) -> None:
        until("the standby has caught up", lambda: self.query(f"SELECT pg_last_wal_replay_lsn() >= '{position}'")[0][0])
        self.query("ALTER SYSTEM SET primary_conninfo = ''")
        self.query("SELECT pg_reload_conf()")
        until("the standby is cut off", lambda: not self.query("SELECT 1 FROM pg_stat_wal_receiver"))

    def promote(self) -> None:
        assert self.query("SELECT pg_promote()") == [(True,)]


class MySql(source_servers.MySql):
    def __init__(self, stack: ExitStack, directory: Path, address: str) -> None:
        # With a weaker flush, a killed server would lose rows that its binlog has.
        flags = [*source_servers.FAST_INNODB, "--innodb-flush-log-at-trx-commit=2", "--innodb-redo-log-capacity=16M",
                 f"--bind-address={','.join({LOOPBACK, address})}"]
        self.server, self.address = databases.MySql(directory, flags), address
        self.server.stop_signal = signal.SIGKILL
        stack.callback(self.server.stop)
        self.start()
        self.server.create_shop()
        self.query("CREATE DATABASE uncaptured")
        self.query("CREATE TABLE uncaptured.template (id int, a text CHARSET gbk)")

    @property
    def url(self) -> str:
        return f"mysql://cdc@{self.address}:{self.server.port}/{NAMESPACE}"

    def start(self) -> None:
        self.server.start()
        self.connection = pymysql.connect(host=LOOPBACK, port=self.server.port, user="root", autocommit=True, conv={})

    def crash(self) -> None:
        self.server.stop()

    def as_text(self, column: str, type_name: str) -> str:
        return f"bin({column})" if type_name.startswith("bit") else column

    def select(self, table: SourceTable, relation: str) -> list[Row]:
        return list(self.rows(table, relation))

    def position(self) -> str:
        return str(self.query("SELECT @@gtid_executed")[0][0])

    def has_released(self, position: str) -> bool:
        """The binlog does not wait for its readers."""
        return True

    def purge_binlog(self) -> None:
        self.query("FLUSH BINARY LOGS")
        newest = self.query("SHOW BINARY LOGS")[-1][0]
        # The server keeps a file until it notices that its reader is gone.
        until("the binlog is purged",
              lambda: self.query(f"PURGE BINARY LOGS TO '{newest}'") or len(self.query("SHOW BINARY LOGS")) == 1)

    def start_standby(self, stack: ExitStack, *, has_slots: bool) -> Self:
        self.crash()
        standby = copy.copy(self)
        standby.server = server = clone(stack, self.server)
        # The file has the server's UUID.
        (server.directory / "data" / "auto.cnf").unlink()
        server.flags = [*server.flags, f"--datadir={server.directory / 'data'}", "--server-id=3"]
        self.start()
        standby.start()
        standby.query(f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '{LOOPBACK}', SOURCE_PORT = {self.server.port}, "
                      "SOURCE_USER = 'root', SOURCE_AUTO_POSITION = 1")
        standby.query("START REPLICA")
        return standby

    def stop_replication_at(self, position: str) -> None:
        waited = self.query(f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{position}', 60)")
        assert waited == [("0",)], self.query("SHOW REPLICA STATUS")
        self.query("STOP REPLICA")

    def promote(self) -> None:
        self.query("RESET REPLICA ALL")


def start_source(stack: ExitStack, directory: Path, address: str, name: str) -> Postgres | MySql:
    """`postgres15` is the host's PostgreSQL, which is that version in Debian 12."""
    if name == "mysql":
        return MySql(stack, directory, address)
    return Postgres(stack, directory, address, postgres_18() if name == "postgres18" else None)
