"""The systems that sinks write to, each started on loopback in a folder of its own."""

import json
import os
import pathlib
import pwd
import shutil
import signal
import subprocess
import sys
import time
import urllib.request

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))
from harness import nodes  # noqa: E402
from harness.nodes import CACHE, free_port  # noqa: E402

FOLDER = CACHE / "sinks"


def quiet(command, **more):
    done = subprocess.run([str(part) for part in command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **more)
    if done.returncode != 0:
        raise RuntimeError(f"{command}: {done.stdout[-2000:]}")
    return done.stdout


def packages():
    """A Python with the clients that look at the results."""
    wanted = "psycopg[binary]==3.2.* pymysql==1.* pymongo==4.* pika==1.* cassandra-driver==3.* boto3==1.* pyarrow fastavro cramjam chdb==4.*"
    folder, stamp = FOLDER / "python", FOLDER / "python" / ".prepared"
    if not stamp.exists() or stamp.read_text() != wanted:
        shutil.rmtree(folder, ignore_errors=True)
        quiet([sys.executable, "-m", "venv", folder])
        quiet([folder / "bin" / "pip", "install", "-q", *wanted.split()])
        stamp.write_text(wanted)
    return folder / "bin" / "python"


def conda():
    """MongoDB, MinIO and Redis from conda-forge; `None` where micromamba is missing."""
    if not shutil.which("micromamba"):
        return None
    folder = FOLDER / "conda"
    if not (folder / "bin" / "redis-server").exists():
        quiet(["micromamba", "create", "-y", "-q", "-p", folder, "-c", "conda-forge", "mongodb", "minio-server", "redis-server"])
    return folder / "bin"


class Server:
    """A process that can be killed and started again on the same folder and port."""

    def __init__(self, folder, port=None):
        self.folder = pathlib.Path(folder)
        self.port = port or free_port()
        self.process = None
        self.folder.mkdir(parents=True, exist_ok=True)
        self.prepare()

    def prepare(self):
        pass

    def options(self):
        return {}

    def start(self):
        log = open(self.folder.parent / f"{self.folder.name}.log", "ab")
        command = [str(part) for part in self.command()]
        self.process = subprocess.Popen(command, stdout=log, stderr=log, cwd=self.folder, **self.options())
        deadline = time.monotonic() + 240
        while not self.answers():
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"{command[0]} does not start, see {log.name}")
            time.sleep(0.2)
        return self

    def answers(self):
        import socket
        with socket.socket() as s:
            s.settimeout(1)
            return s.connect_ex(("127.0.0.1", self.port)) == 0

    def kill(self):
        self.process.kill()
        self.process.wait()

    def stop(self):
        if self.process and self.process.poll() is None:
            self.process.terminate()
            try:
                self.process.wait(20)
            except subprocess.TimeoutExpired:
                self.kill()


class Postgres(Server):
    def prepare(self):
        self.bin = pathlib.Path(quiet(["pg_config", "--bindir"]).strip())
        # PostgreSQL refuses to run as root.
        self.user = pwd.getpwnam("postgres") if os.getuid() == 0 else None
        if not (self.folder / "data").exists():
            if self.user:
                os.chown(self.folder, self.user.pw_uid, self.user.pw_gid)
                for parent in self.folder.parents:
                    if parent.stat().st_mode & 0o001 == 0:
                        parent.chmod(parent.stat().st_mode | 0o001)
            quiet([self.bin / "initdb", "-D", self.folder / "data", "-A", "trust", "-U", "postgres"], **self.options())

    def options(self):
        return {"user": self.user.pw_uid, "group": self.user.pw_gid, "cwd": self.folder} if self.user else {}

    def command(self):
        return [self.bin / "postgres", "-D", self.folder / "data", "-p", self.port, "-c", "listen_addresses=127.0.0.1",
                "-c", f"unix_socket_directories={self.folder}", "-c", "wal_level=logical", "-c", "fsync=off"]

    def start(self):
        log = open(self.folder.parent / f"{self.folder.name}.log", "ab")
        self.process = subprocess.Popen([str(part) for part in self.command()], stdout=log, stderr=log, **self.options())
        for _ in range(300):
            if subprocess.run([self.bin / "pg_isready", "-q", "-h", "127.0.0.1", "-p", str(self.port)]).returncode == 0:
                return self
            time.sleep(0.1)
        raise RuntimeError(f"PostgreSQL does not start, see {log.name}")


class MariaDb(Server):
    def prepare(self):
        if not (self.folder / "data").exists():
            quiet(["mariadb-install-db", "--no-defaults", f"--user={os.environ.get('USER', 'root')}",
                   "--auth-root-authentication-method=normal", f"--datadir={self.folder / 'data'}"])

    def command(self):
        return ["mariadbd", "--no-defaults", f"--user={os.environ.get('USER', 'root')}", f"--datadir={self.folder / 'data'}",
                f"--port={self.port}", "--bind-address=127.0.0.1", f"--socket={self.folder}/s.sock", "--skip-networking=0"]


class Minio(Server):
    KEY, SECRET = "AKIDEXAMPLE0000", "wJalrXUtnFEMI0K7MDENG"

    def command(self):
        return [conda() / "minio", "server", self.folder / "data", "--address", f"127.0.0.1:{self.port}",
                "--console-address", f"127.0.0.1:{free_port()}", "--quiet"]

    def options(self):
        return {"env": {**os.environ, "MINIO_ROOT_USER": self.KEY, "MINIO_ROOT_PASSWORD": self.SECRET}}

    def answers(self):
        try:
            return urllib.request.urlopen(f"http://127.0.0.1:{self.port}/minio/health/live", timeout=1).status == 200
        except OSError:
            return False


class Mongo(Server):
    def command(self):
        (self.folder / "data").mkdir(exist_ok=True)
        return [conda() / "mongod", "--dbpath", self.folder / "data", "--port", self.port, "--bind_ip", "127.0.0.1",
                "--nounixsocket", "--wiredTigerCacheSizeGB", "0.25"]


class RabbitMq(Server):
    """RabbitMQ with the Erlang of conda-forge, in a folder, and with a port mapper, of its own."""

    USER, PASSWORD = "shop", "s3cret"

    def prepare(self):
        self.home = FOLDER / "rabbitmq"
        if not (self.home / "bin" / "rabbitmq-server").exists():
            quiet(["micromamba", "create", "-y", "-q", "-p", self.home, "-c", "conda-forge", "rabbitmq-server"])
        self.mapper_port, self.node_port, self.mapper = free_port(), free_port(), None
        (self.folder / ".erlang.cookie").write_text("interop")
        (self.folder / ".erlang.cookie").chmod(0o400)

    def settings(self):
        return {"listeners.tcp.1": f"127.0.0.1:{self.port}"}

    def options(self):
        return {"start_new_session": True, "env": {
            **os.environ, "HOME": str(self.folder), "PATH": f"{self.home / 'bin'}:{os.environ['PATH']}",
            "ERL_EPMD_ADDRESS": "127.0.0.1", "ERL_EPMD_PORT": str(self.mapper_port), "RABBITMQ_DIST_PORT": str(self.node_port),
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "-kernel inet_dist_use_interface {127,0,0,1}",
            "RABBITMQ_NODENAME": f"interop{self.port}@localhost", "RABBITMQ_CONFIG_FILE": str(self.folder / "rabbitmq.conf"),
            "RABBITMQ_ENABLED_PLUGINS_FILE": str(self.folder / "plugins"), "RABBITMQ_MNESIA_BASE": str(self.folder / "data"),
            "RABBITMQ_LOG_BASE": str(self.folder / "logs"), "RABBITMQ_PID_FILE": str(self.folder / "pid")}}

    def command(self):
        settings = {"default_user": self.USER, "default_pass": self.PASSWORD, **self.settings()}
        (self.folder / "rabbitmq.conf").write_text("".join(f"{name} = {value}\n" for name, value in settings.items()))
        (self.folder / "plugins").write_text("[].")
        return [self.home / "lib" / "rabbitmq" / "sbin" / "rabbitmq-server"]

    def start(self):
        # Erlang would start one that outlives it.
        if not self.mapper:
            self.mapper = subprocess.Popen([self.home / "bin" / "epmd", "-address", "127.0.0.1", "-port", str(self.mapper_port)],
                                           stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        return super().start()

    def kill(self):
        """Erlang is a child of the script that was started."""
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def stop(self):
        super().stop()
        if self.mapper:
            self.mapper.kill()
            self.mapper.wait()
            self.mapper = None


class Cassandra(Server):
    """Cassandra's own jars, which need a look into Java's inside. It begins with the user cassandra and that password."""

    VERSION = "5.0.6"
    EXPORTS = ["java.base/jdk.internal.misc", "java.management.rmi/com.sun.jmx.remote.internal.rmi", "java.rmi/sun.rmi.registry",
               "java.rmi/sun.rmi.server", "java.rmi/sun.rmi.transport.tcp", "java.base/java.lang.ref", "jdk.unsupported/sun.misc"]
    OPENS = ["java.lang.module", "jdk.internal.loader", "jdk.internal.ref", "jdk.internal.reflect", "jdk.internal.math",
             "jdk.internal.module", "jdk.internal.util.jar", "sun.nio.ch", "java.io", "java.lang", "java.lang.reflect", "java.util",
             "java.nio", "java.util.concurrent", "java.util.concurrent.atomic"]

    def prepare(self):
        self.home, self.peers_port = FOLDER / "cassandra", free_port()
        if not (self.home / ".complete").exists():
            self.home.mkdir(exist_ok=True)
            (self.home / "pom.xml").write_text(
                '<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion><groupId>i</groupId>'
                "<artifactId>cassandra</artifactId><version>1</version><dependencies><dependency><groupId>org.apache.cassandra</groupId>"
                f"<artifactId>cassandra-all</artifactId><version>{self.VERSION}</version></dependency></dependencies></project>")
            quiet(["mvn", "-q", "-B", "-f", self.home / "pom.xml", "dependency:copy-dependencies", "-DincludeScope=runtime",
                   f"-DoutputDirectory={self.home / 'libs'}"])
            (self.home / ".complete").touch()

    def settings(self):
        return {
            "cluster_name": "interop", "num_tokens": 1, "partitioner": "org.apache.cassandra.dht.Murmur3Partitioner",
            # What is acknowledged is on the disk.
            "commitlog_sync": "batch", "endpoint_snitch": "SimpleSnitch", "authenticator": "PasswordAuthenticator",
            "authorizer": "CassandraAuthorizer", "listen_address": "127.0.0.1", "rpc_address": "127.0.0.1",
            "storage_port": self.peers_port, "native_transport_port": self.port,
            "seed_provider": [{"class_name": "org.apache.cassandra.locator.SimpleSeedProvider",
                               "parameters": [{"seeds": f"127.0.0.1:{self.peers_port}"}]}]}

    def command(self):
        # JSON is YAML, too.
        (self.folder / "cassandra.yaml").write_text(json.dumps(self.settings()))
        (self.folder / "logback.xml").write_text(
            '<configuration><appender name="out" class="ch.qos.logback.core.ConsoleAppender"><encoder><pattern>%d %-5level %logger{0} %msg%n'
            '</pattern></encoder></appender><root level="INFO"><appender-ref ref="out"/></root></configuration>')
        properties = {"cassandra.config": f"file://{self.folder}/cassandra.yaml", "cassandra.storagedir": self.folder / "data",
                      "logback.configurationFile": self.folder / "logback.xml", "cassandra-foreground": "yes",
                      "cassandra.ring_delay_ms": 100, "cassandra.skip_wait_for_gossip_to_settle": 0,
                      "cassandra.superuser_setup_delay_ms": 0, "java.security.manager": "allow", "jdk.attach.allowAttachSelf": "true"}
        inside = [f"--add-exports={name}=ALL-UNNAMED" for name in self.EXPORTS]
        inside += [f"--add-opens=java.base/{name}=ALL-UNNAMED" for name in self.OPENS]
        inside += ["--add-opens=jdk.management/com.sun.management.internal=ALL-UNNAMED"]
        return ["java", "-Xmx512m", *inside, *(f"-D{name}={value}" for name, value in properties.items()),
                f"-javaagent:{next((self.home / 'libs').glob('jamm-*.jar'))}", "-cp", f"{self.home / 'libs'}/*",
                "org.apache.cassandra.service.CassandraDaemon"]


class ZooKeeper(Server):
    """What KeeperMap tables stand on."""

    JARS = ["netty*", "zookeeper", "zookeeper-jute", "slf4j-api", "slf4j-log4j12", "log4j-1.2", "snappy-java",
            "commons-cli", "metrics-core"]

    def command(self):
        (self.folder / "zoo.cfg").write_text(
            f"tickTime=2000\ndataDir={self.folder}/data\nclientPort={self.port}\nclientPortAddress=127.0.0.1\n"
            "admin.enableServer=false\n")
        jars = [str(jar) for name in self.JARS for jar in pathlib.Path("/usr/share/java").glob(f"{name}.jar")]
        return ["java", "-Xmx128m", "-cp", ":".join(jars), "org.apache.zookeeper.server.quorum.QuorumPeerMain",
                self.folder / "zoo.cfg"]


class ClickHouse(Server):
    def __init__(self, folder, keeper):
        self.keeper = keeper
        super().__init__(folder)

    def command(self):
        config = self.folder / "config.xml"
        config.write_text(
            "<clickhouse><keeper_map_path_prefix>/maps</keeper_map_path_prefix><zookeeper><node><host>127.0.0.1</host>"
            f"<port>{self.keeper.port}</port></node></zookeeper></clickhouse>")
        return [packages(), nodes.HERE / "harness" / "clickhouse.py", self.port, self.folder / "data", config]
