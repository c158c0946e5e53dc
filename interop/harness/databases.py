"""Database servers other than PostgreSQL, and the databases that CDC connectors read."""

import json
import shutil
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from harness import install, jars
from harness.nodes import free_port
from harness.servers import LOOPBACK, Postgres, Server, output, started

#: What the marker `requires` has to name for each kind of database.
REQUIREMENTS = {
    "postgres": ("PostgreSQL",), "mariadb": ("mariadbd", "mariadb", "mariadb-install-db"), "mysql": ("micromamba",),
    "mongodb": ("micromamba",),
}


class PostgresSource(Postgres):
    """Connectors read the database `postgres`."""

    name, schema = "postgres", "public"

    def query(self, statement: str) -> str:
        return self.sql("postgres", statement)

    def connector(self, prefix: str, bootstrap: str) -> dict[str, str]:
        """Returns a config for Debezium's connector."""
        return {
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector", "topic.prefix": prefix,
            "database.hostname": self.address, "database.port": str(self.port), "database.dbname": "postgres",
            "database.user": "postgres", "database.password": "unused", "plugin.name": "pgoutput", "slot.name": prefix,
            "publication.name": "cdc", "publication.autocreate.mode": "all_tables",
            "provide.transaction.metadata": "true", "skipped.operations": "none",
        }


class MariaDb(Server):
    """MariaDB with a binlog. The user `root` has no password. After `create_shop`, connectors read `shop`."""

    name, schema = "mariadb", "shop"
    connector_class = "io.debezium.connector.mariadb.MariaDbConnector"

    def __init__(self, directory: Path, flags: Sequence[str] = ()) -> None:
        super().__init__(directory)
        self.flags = flags
        # A server that starts deletes all temporary tables in its tmpdir, also those of other servers.
        tmp = directory / "tmp"
        tmp.mkdir(parents=True, exist_ok=True)
        self.common = ("--no-defaults", "--user=root", f"--datadir={directory / 'data'}", f"--tmpdir={tmp}")
        self.initialize()

    def initialize(self) -> None:
        output("mariadb-install-db", *self.common, "--auth-root-authentication-method=normal")

    def program(self) -> list[object]:
        return ["mariadbd", *self.common, "--binlog-format=ROW"]

    def shell(self) -> list[object]:
        return ["mariadb", "--no-defaults"]

    def command(self) -> list[object]:
        listening = (f"--port={self.port}", f"--bind-address={self.address}", f"--socket={self.directory / 's.sock'}")
        binlog = ("--server-id=2", "--log-bin=log-bin", "--binlog-row-image=FULL")
        return [*self.program(), *listening, *binlog, "--innodb-buffer-pool-size=64M", *self.flags]

    def client(self, charset: str = "utf8mb4") -> list[str]:
        """Returns the command of a client that prints rows as lines, with tabs between the columns."""
        target = ("-h", self.address, "-P", self.port, "-u", "root", f"--default-character-set={charset}")
        return [str(word) for word in (*self.shell(), "-NB", *target)]

    def sql(self, database: str, statement: str, directory: Path | None = None) -> str:
        return output(*self.client(), database, stdin=statement, cwd=directory)

    def query(self, statement: str) -> str:
        return self.sql("shop", statement)

    def create_shop(self) -> None:
        self.sql("mysql", "DROP USER IF EXISTS ''@'localhost'; CREATE USER cdc IDENTIFIED BY 'cdc';"
                          "GRANT ALL ON *.* TO cdc; CREATE DATABASE shop")

    def connector(self, prefix: str, bootstrap: str) -> dict[str, str]:
        """Returns a config for Debezium's connector."""
        return {
            "connector.class": self.connector_class, "topic.prefix": prefix, "database.hostname": self.address,
            "database.port": str(self.port), "database.user": "cdc", "database.password": "cdc",
            "database.server.id": str(5400 + len(prefix)), "database.include.list": "shop",
            "schema.history.internal.kafka.bootstrap.servers": bootstrap,
            "schema.history.internal.kafka.topic": f"history-{prefix}", "provide.transaction.metadata": "true",
            "skipped.operations": "none",
        }


class MySql(MariaDb):
    """MySQL from conda-forge, since Debian has only MariaDB."""

    name, connector_class = "mysql", "io.debezium.connector.mysql.MySqlConnector"
    VERSION = "9.6.0"

    def server(self) -> Path:
        return install.conda(f"mysql-server={self.VERSION}") / "bin" / "mysqld"

    def initialize(self) -> None:
        # Flags such as --lower-case-table-names cannot change later.
        output(self.server(), *self.common, "--initialize-insecure", *self.flags)

    def program(self) -> list[object]:
        return [self.server(), *self.common, "--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--mysqlx=OFF"]

    def shell(self) -> list[object]:
        # Without --commands, this client has no SOURCE.
        return [install.conda(f"mysql-client={self.VERSION}") / "bin" / "mysql", "--no-defaults", "--commands"]


def start_binlog_source(stack: ExitStack, directory: Path, kind: str, flags: Sequence[str] = ()) -> MariaDb:
    server = started(stack, {"mariadb": MariaDb, "mysql": MySql}[kind](directory / kind, flags))
    server.create_shop()
    return server


def start_source(stack: ExitStack, directory: Path, kind: str) -> PostgresSource | MariaDb:
    """Starts `postgres`, `mariadb` or `mysql`."""
    if kind == "postgres":
        return started(stack, PostgresSource(directory / kind))
    return start_binlog_source(stack, directory, kind)


class Mongo(Server):
    @staticmethod
    def programs() -> Path:
        return install.conda("mongodb=8.3.7") / "bin"

    def command(self) -> list[object]:
        (self.directory / "data").mkdir(exist_ok=True)
        return [self.programs() / "mongod", "--dbpath", self.directory / "data", "--port", self.port,
                "--bind_ip", self.address, "--nounixsocket", "--wiredTigerCacheSizeGB", "0.25"]


class Redis(Server):
    @staticmethod
    def programs() -> Path:
        return install.conda("redis-server=8.8.0") / "bin"

    def command(self) -> list[object]:
        return [self.programs() / "redis-server", "--port", self.port, "--bind", self.address, "--save", ""]


class Cassandra(Server):
    """Cassandra from its jars. The first user is `cassandra`, with the same password."""

    ARTIFACT = "org.apache.cassandra:cassandra-all:5.0.6"
    EXPORTS = ("java.base/jdk.internal.misc", "java.management.rmi/com.sun.jmx.remote.internal.rmi",
               "java.rmi/sun.rmi.registry", "java.rmi/sun.rmi.server", "java.rmi/sun.rmi.transport.tcp",
               "java.base/java.lang.ref", "jdk.unsupported/sun.misc")
    OPENS = ("java.lang.module", "jdk.internal.loader", "jdk.internal.ref", "jdk.internal.reflect", "jdk.internal.math",
             "jdk.internal.module", "jdk.internal.util.jar", "sun.nio.ch", "java.io", "java.lang", "java.lang.reflect",
             "java.util", "java.nio", "java.util.concurrent", "java.util.concurrent.atomic")
    LOGGING = ('<configuration><appender name="out" class="ch.qos.logback.core.ConsoleAppender"><encoder><pattern>'
               '%d %-5level %logger{0} %msg%n</pattern></encoder></appender><root level="INFO">'
               '<appender-ref ref="out"/></root></configuration>')

    def __init__(self, directory: Path, address: str = LOOPBACK) -> None:
        super().__init__(directory, address)
        self.peers_port = free_port()

    def settings(self) -> dict[str, object]:
        seeds = {"class_name": "org.apache.cassandra.locator.SimpleSeedProvider",
                 "parameters": [{"seeds": f"{LOOPBACK}:{self.peers_port}"}]}
        return {
            "cluster_name": "interop", "num_tokens": 1, "partitioner": "org.apache.cassandra.dht.Murmur3Partitioner",
            # An acknowledged write is on the disk.
            "commitlog_sync": "batch", "endpoint_snitch": "SimpleSnitch", "authenticator": "PasswordAuthenticator",
            "authorizer": "CassandraAuthorizer", "listen_address": self.address, "rpc_address": self.address,
            "storage_port": self.peers_port, "native_transport_port": self.port, "seed_provider": [seeds],
        }

    def command(self) -> list[object]:
        libraries = jars.of_project("cassandra", jars.project_of(self.ARTIFACT))
        # JSON is valid YAML.
        (self.directory / "cassandra.yaml").write_text(json.dumps(self.settings()))
        (self.directory / "logback.xml").write_text(self.LOGGING)
        properties = {
            "cassandra.config": f"file://{self.directory}/cassandra.yaml", "cassandra-foreground": "yes",
            "cassandra.storagedir": self.directory / "data", "cassandra.superuser_setup_delay_ms": 0,
            "logback.configurationFile": self.directory / "logback.xml", "cassandra.ring_delay_ms": 100,
            "cassandra.skip_wait_for_gossip_to_settle": 0, "java.security.manager": "allow",
            "jdk.attach.allowAttachSelf": "true",
        }
        access = [f"--add-exports={name}=ALL-UNNAMED" for name in self.EXPORTS]
        access += [f"--add-opens=java.base/{name}=ALL-UNNAMED" for name in self.OPENS]
        access += ["--add-opens=jdk.management/com.sun.management.internal=ALL-UNNAMED"]
        # Cassandra 5.0 supports no later Java.
        java = install.conda("openjdk=17") / "bin" / "java"
        return [java, "-Xmx512m", *access, *(f"-D{name}={value}" for name, value in properties.items()),
                f"-javaagent:{next(libraries.glob('jamm-*.jar'))}", "-cp", f"{libraries}/*",
                "org.apache.cassandra.service.CassandraDaemon"]


class ZooKeeper(Server):
    """Debian's ZooKeeper, which ClickHouse needs for KeeperMap tables."""

    LIBRARIES = Path("/usr/share/java")
    JARS = ("netty*", "zookeeper", "zookeeper-jute", "slf4j-api", "slf4j-log4j12", "log4j-1.2", "snappy-java",
            "commons-cli", "metrics-core")

    def command(self) -> list[object]:
        file = self.directory / "zoo.cfg"
        file.write_text(f"tickTime=2000\ndataDir={self.directory}/data\nclientPort={self.port}\n"
                        f"clientPortAddress={self.address}\nadmin.enableServer=false\n")
        path = ":".join(str(jar) for name in self.JARS for jar in self.LIBRARIES.glob(f"{name}.jar"))
        return ["java", "-Xmx128m", "-cp", path, "org.apache.zookeeper.server.quorum.QuorumPeerMain", file]


class ClickHouse(Server):
    """Debian's clickhouse-server: a real server, but an old one."""

    def command(self) -> list[object]:
        (self.directory / "users.xml").write_text(
            "<yandex><profiles><default/></profiles><quotas><default/></quotas><users><default><password/>"
            "<networks><ip>127.0.0.1</ip></networks><profile>default</profile><quota>default</quota>"
            "</default></users></yandex>")
        (self.directory / "config.xml").write_text(
            f"<yandex><listen_host>{self.address}</listen_host><http_port>{self.port}</http_port>"
            f"<path>{self.directory}/data/</path><users_config>users.xml</users_config>"
            "<mark_cache_size>16777216</mark_cache_size><logger><level>warning</level><console>1</console></logger>"
            "</yandex>")
        binary = shutil.which("clickhouse-server") or "/usr/sbin/clickhouse-server"
        return [binary, f"--config-file={self.directory / 'config.xml'}"]


class Chdb(Server):
    """A current ClickHouse engine behind a stand-in for its HTTP interface. KeeperMap tables need a `keeper`."""

    PACKAGE = "chdb==4.6.0"

    def __init__(self, directory: Path, keeper: ZooKeeper | None = None, address: str = LOOPBACK) -> None:
        super().__init__(directory, address)
        self.keeper = keeper

    def command(self) -> list[object]:
        keeper = self.keeper and (
            "<keeper_map_path_prefix>/maps</keeper_map_path_prefix><zookeeper><node>"
            f"<host>{self.keeper.address}</host><port>{self.keeper.port}</port></node></zookeeper>")
        config = self.directory / "config.xml"
        config.write_text(f"<clickhouse>{keeper or ''}</clickhouse>")
        stand_in = Path(__file__).with_name("clickhouse.py")
        return [install.python(Chdb.PACKAGE), stand_in, f"{self.address}:{self.port}", self.directory / "data", config]
