"""Database servers on loopback, with the settings that change data capture needs."""

import os
import pathlib
import subprocess
import time

from harness.nodes import CACHE

HERE = pathlib.Path(__file__).resolve().parent


def install(package, program):
    if not any(os.access(os.path.join(folder, program), os.X_OK) for folder in [*os.environ["PATH"].split(":"), "/usr/sbin"]):
        subprocess.run(["apt-get", "install", "-y", "-q", "--no-install-recommends", package], check=True, stdout=subprocess.DEVNULL)


class Postgres:
    name, schema = "postgres", "public"

    def __init__(self, folder, port):
        self.folder, self.port = folder, port

    def start(self):
        install("postgresql-15", "pg_config")
        self.programs = subprocess.check_output(["pg_config", "--bindir"], text=True).strip()
        self.folder.mkdir(parents=True)
        # The server refuses to run as root.
        subprocess.run(["chown", "postgres", self.folder], check=True)
        self.run(f"initdb -D {self.folder} -A trust -U postgres -E UTF8 --locale=C.UTF-8")
        self.launch()

    def launch(self):
        options = f"-p {self.port} -c listen_addresses=127.0.0.1 -c unix_socket_directories={self.folder} -c wal_level=logical"
        self.run(f"pg_ctl -D {self.folder} -w -l {self.folder}/log -o '{options}' start")

    def run(self, command):
        subprocess.run(["su", "postgres", "-c", f"cd / && {self.programs}/{command}"], check=True, stdout=subprocess.DEVNULL)

    def stop(self):
        if (self.folder / "postmaster.pid").exists():
            self.run(f"pg_ctl -D {self.folder} -m immediate stop")

    def load(self, part):
        subprocess.run(["psql", "-h", "127.0.0.1", "-p", str(self.port), "-U", "postgres", "-q", "-v", "ON_ERROR_STOP=1",
                        "-f", f"postgres-{part}.sql"], check=True, cwd=HERE, stdout=subprocess.DEVNULL)

    def query(self, sql):
        subprocess.run(["psql", "-h", "127.0.0.1", "-p", str(self.port), "-U", "postgres", "-q", "-c", sql], check=True)

    def connector(self, prefix, _):
        return {"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "database.hostname": "127.0.0.1",
                "database.port": str(self.port), "database.user": "postgres", "database.password": "x",
                "database.dbname": "postgres", "topic.prefix": prefix, "plugin.name": "pgoutput", "slot.name": prefix,
                "publication.name": "both", "provide.transaction.metadata": "true", "skipped.operations": "none"}


class MariaDb:
    name, schema, shell = "mariadb", "shop", ["mariadb"]
    connector_class = "io.debezium.connector.mariadb.MariaDbConnector"

    def __init__(self, folder, port):
        self.folder, self.port, self.process = folder, port, None

    def start(self):
        install("mariadb-server", "mariadbd")
        self.folder.mkdir(parents=True)
        subprocess.run(["mariadb-install-db", "--no-defaults", "--user=root", "--auth-root-authentication-method=normal",
                        f"--datadir={self.folder}"], check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.launch()
        self.client("DROP USER IF EXISTS ''@'localhost'; CREATE USER cdc IDENTIFIED BY 'cdc'; GRANT ALL ON *.* TO cdc; CREATE DATABASE shop")

    def command(self):
        return ["mariadbd", "--binlog-format=ROW"]

    def launch(self):
        name, *more = self.command()
        command = [name, "--no-defaults", "--user=root", f"--datadir={self.folder}", f"--port={self.port}", "--bind-address=127.0.0.1",
                   f"--socket={self.folder}/s.sock", "--server-id=2", "--log-bin=log-bin", "--binlog-row-image=FULL",
                   "--innodb-buffer-pool-size=64M", *more]
        log = (self.folder.parent / "database.log").open("ab")
        self.process = subprocess.Popen([str(part) for part in command], stdout=log, stderr=log)
        for _ in range(600):
            if self.client("SELECT 1", check=False).returncode == 0:
                return
            time.sleep(0.1)
        raise RuntimeError(f"{self.name} does not start, see {log.name}")

    def client(self, sql, database="", check=True):
        command = [*self.shell, "-h", "127.0.0.1", "-P", str(self.port), "-u", "root", "--default-character-set=utf8mb4", database]
        return subprocess.run([part for part in command if part], input=sql, text=True, cwd=HERE, check=check,
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def stop(self):
        if self.process and self.process.poll() is None:
            self.process.terminate()
            self.process.wait(60)

    def query(self, sql):
        self.client(sql, "shop")

    def load(self, part):
        self.client((HERE / f"mysql-{part}.sql").read_text(), "shop")

    def connector(self, prefix, bootstrap):
        return {"connector.class": self.connector_class, "database.hostname": "127.0.0.1",
                "database.port": str(self.port), "database.user": "cdc", "database.password": "cdc",
                "database.server.id": str(5400 + len(prefix)), "database.include.list": "shop", "topic.prefix": prefix,
                "schema.history.internal.kafka.bootstrap.servers": bootstrap,
                "schema.history.internal.kafka.topic": f"history-{prefix}", "provide.transaction.metadata": "true",
                "skipped.operations": "none"}


class MySql(MariaDb):
    """MySQL itself, from conda-forge: Debian has only MariaDB."""

    name, connector_class = "mysql", "io.debezium.connector.mysql.MySqlConnector"
    #: Options that must already be given when the data directory is initialized.
    options: tuple[str, ...] = ()

    def start(self):
        programs = CACHE / "cdc" / "mysql"
        if not (programs / ".complete").exists():
            subprocess.run(["micromamba", "create", "-y", "-q", "-p", programs, "-c", "conda-forge", "mysql-server", "mysql-client"],
                           check=True, stdout=subprocess.DEVNULL)
            (programs / ".complete").touch()
        # Without --commands this client knows no SOURCE.
        self.server, self.shell = programs / "bin" / "mysqld", [str(programs / "bin" / "mysql"), "--commands"]
        self.folder.parent.mkdir(parents=True, exist_ok=True)
        subprocess.run([self.server, "--no-defaults", "--user=root", "--initialize-insecure", f"--datadir={self.folder}", *self.options],
                       check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.launch()
        self.client("CREATE USER cdc IDENTIFIED BY 'cdc'; GRANT ALL ON *.* TO cdc; CREATE DATABASE shop")

    def command(self):
        return [self.server, "--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--mysqlx=OFF"]


KINDS = {"postgres": Postgres, "mariadb": MariaDb, "mysql": MySql}
