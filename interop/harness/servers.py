"""Third-party servers, each in a directory of its own and on a free port."""

import base64
import contextlib
import hashlib
import os
import pwd
import re
import shutil
import signal
import socket
import subprocess
import urllib.parse
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from harness import install
from harness.certificates import Authority
from harness.nodes import cpu_seconds_of, free_port
from harness.waiting import TIMEOUT_SECONDS, expect, succeed, until

LOOPBACK = "127.0.0.1"


def output(*words: object, stdin: str = "", **options: Any) -> str:
    """Runs a command, and returns what it prints. An exit code other than 0 is a `Failure`."""
    command = [str(word) for word in words]
    done = subprocess.run(
        command, input=stdin, capture_output=True, encoding="utf-8", timeout=TIMEOUT_SECONDS, check=False, **options
    )
    expect(done.returncode == 0, f"{' '.join(command)}: {done.stdout[-2000:]}{done.stderr[-2000:]}")
    return str(done.stdout)


class Server:
    """A process that can be stopped, and started again on the same directory and port."""

    stop_signal = signal.SIGTERM

    def __init__(self, directory: Path, address: str = LOOPBACK) -> None:
        self.directory, self.address, self.port = directory, address, free_port()
        self.log = directory.with_name(f"{directory.name}.log")
        self.process: subprocess.Popen[bytes] | None = None
        directory.mkdir(parents=True, exist_ok=True)

    def command(self) -> list[object]:
        raise NotImplementedError

    def options(self) -> dict[str, Any]:
        """Returns further arguments of `Popen`."""
        return {}

    def is_ready(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((self.address, self.port)) == 0

    def start(self) -> None:
        self.launch()
        self.wait_ready()

    def launch(self) -> None:
        """Starts the process, and returns at once."""
        command = [str(word) for word in self.command()]
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.directory, **self.options()
            )

    def wait_ready(self) -> None:
        def has_started() -> bool:
            is_running = self.process and self.process.poll() is None
            expect(is_running, f"{self.directory.name} has exited: {self.log.read_text(errors='replace')[-2000:]}")
            return self.is_ready()

        until(f"{self.directory.name} is ready", has_started)

    def cpu_seconds(self) -> float:
        """Includes its children, living or not."""
        assert self.process
        pid = self.process.pid
        ended = sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[13:15]))
        total = cpu_seconds_of(pid) + ended / os.sysconf("SC_CLK_TCK")
        for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            with contextlib.suppress(OSError):
                total += cpu_seconds_of(int(child))
        return total

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def stop(self) -> None:
        if self.process and self.process.poll() is None:
            self.process.send_signal(self.stop_signal)
            try:
                self.process.wait(20)
            except subprocess.TimeoutExpired:
                self.kill()


def started[S: Server](stack: ExitStack, server: S) -> S:
    """Starts a server, which the stack stops."""
    stack.callback(server.stop)
    server.start()
    return server


def postgres_directory() -> Path | None:
    """Returns the directory of PostgreSQL's programs, if the server is installed."""
    directory = Path(output("pg_config", "--bindir").strip()) if shutil.which("pg_config") else None
    return directory if directory and (directory / "initdb").exists() else None


class Postgres(Server):
    """PostgreSQL with logical decoding. Every user is trusted."""

    #: A fast shutdown, which does not wait for clients.
    stop_signal = signal.SIGINT

    def __init__(self, directory: Path, address: str = LOOPBACK, programs: Path | None = None) -> None:
        super().__init__(directory, address)
        programs = programs or postgres_directory()
        assert programs, "the test needs the marker requires('PostgreSQL')"
        self.programs = programs
        # PostgreSQL refuses to run as root.
        self.user = pwd.getpwnam("postgres") if os.geteuid() == 0 else None
        self.hand_over(directory)
        self.initialize()

    def hand_over(self, path: Path) -> None:
        """Makes the server's user the owner of a file."""
        if self.user:
            os.chown(path, self.user.pw_uid, self.user.pw_gid)

    def configure(self, **settings: object) -> None:
        """Adds settings, which apply from the next start."""
        with (self.directory / "data" / "postgresql.conf").open("a") as file:
            file.writelines(f"{name} = '{value}'\n" for name, value in settings.items())

    def initialize(self) -> None:
        data = self.directory / "data"
        initdb = ("-D", data, "-A", "trust", "-U", "postgres", "-E", "UTF8", "--locale", "C", "--no-sync")
        output(self.programs / "initdb", *initdb, cwd=self.directory, **self.options())
        with (data / "pg_hba.conf").open("a") as rules:
            rules.write("host all,replication all samenet trust\n")

    def options(self) -> dict[str, Any]:
        return {"user": self.user.pw_uid, "group": self.user.pw_gid} if self.user else {}

    def command(self) -> list[object]:
        settings = (f"listen_addresses={self.address}", "unix_socket_directories=", "wal_level=logical", "fsync=off")
        options = [word for setting in settings for word in ("-c", setting)]
        return [self.programs / "postgres", "-D", self.directory / "data", "-p", self.port, *options]

    def is_ready(self) -> bool:
        probe = [str(self.programs / "pg_isready"), "-q", "-h", self.address, "-p", str(self.port)]
        return subprocess.run(probe, check=False).returncode == 0

    def client(self, database: str) -> list[str]:
        """Returns the command of a client that prints rows as lines, with tabs between the columns."""
        target = f"host={self.address} port={self.port} user=postgres dbname={database} client_encoding=UTF8"
        return [str(self.programs / "psql"), "-XAqt", "-F", "\t", "-v", "ON_ERROR_STOP=1", target]

    def sql(self, database: str, statement: str, directory: Path | None = None) -> str:
        """Returns what the client prints. It looks for included files in `directory`."""
        return output(*self.client(database), stdin=statement, cwd=directory)


class Minio(Server):
    """An S3 server, which checks the signature of each request."""

    KEY, SECRET = "AKIDEXAMPLE0000", "wJalrXUtnFEMI0K7MDENG"
    #: The CA certificate, once the server has TLS.
    trusted: Path | None = None

    @staticmethod
    def program() -> Path:
        return install.conda("minio-server=2025.01.20.14.49.07") / "bin" / "minio"

    @property
    def url(self) -> str:
        return f"{'https' if self.trusted else 'http'}://{self.address}:{self.port}"

    def require_tls(self, authority: Authority) -> None:
        """Applies from the next start."""
        pem, directory = authority.sign("minio", self.address), self.directory / "certs"
        directory.mkdir(exist_ok=True)
        shutil.copy(pem.with_suffix(".crt"), directory / "public.crt")
        shutil.copy(pem.with_suffix(".key"), directory / "private.key")
        self.trusted = authority.certificate

    def command(self) -> list[object]:
        options = ("--address", f"{self.address}:{self.port}", "--certs-dir", self.directory / "certs", "--quiet")
        return [self.program(), "server", self.directory / "data", *options]

    def options(self) -> dict[str, Any]:
        keys = {"MINIO_ROOT_USER": self.KEY, "MINIO_ROOT_PASSWORD": self.SECRET}
        return {"env": {**os.environ, **keys, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}}

    def start(self) -> None:
        super().start()
        succeed(lambda: self.request("GET", ""))

    def request(self, method: str, path: str) -> str:
        signature = ("--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{self.KEY}:{self.SECRET}")
        digest = ("-H", f"x-amz-content-sha256: {hashlib.sha256().hexdigest()}")
        options = ("--silent", "--show-error", "--fail-with-body", "--noproxy", "*", "-X", method)
        trust = ("--cacert", self.trusted) if self.trusted else ()
        return output("curl", *options, *trust, *signature, *digest, f"{self.url}/{path}")

    def sink(self, bucket: str) -> dict[str, object]:
        """Creates a bucket, and returns the config of an S3 sink for it."""
        succeed(lambda: self.request("PUT", bucket))
        return {"connector.class": "io.confluent.connect.s3.S3SinkConnector", "store.url": self.url,
                "s3.bucket.name": bucket, "s3.region": "us-east-1",
                "aws.access.key.id": self.KEY, "aws.secret.access.key": self.SECRET}

    def read(self, bucket: str, key: str) -> str:
        return self.request("GET", f"{bucket}/{urllib.parse.quote(key)}")

    def objects(self, bucket: str) -> dict[str, str]:
        """Returns the ETag of each object by its key."""
        found: dict[str, str] = {}
        while True:
            marker = f"?marker={urllib.parse.quote(max(found), safe='')}" if found else ""
            page = self.request("GET", f"{bucket}{marker}")
            found.update(re.findall(r"<Key>(.*?)</Key>.*?<ETag>(.*?)</ETag>", page))
            if "<IsTruncated>true" not in page:
                return found


class Azurite(Server):
    """Microsoft's emulator of Azure Blob Storage."""

    PACKAGE = "azurite@3.38.0"
    ACCOUNT, KEY = "shop", base64.b64encode(b"k" * 64).decode()

    @property
    def url(self) -> str:
        return f"http://{self.address}:{self.port}/{self.ACCOUNT}"

    def command(self) -> list[object]:
        def install_package(prefix: Path) -> None:
            flags = ("--ignore-scripts", "--no-audit", "--no-fund", "--silent")
            subprocess.run(["npm", "install", "--prefix", prefix, *flags, self.PACKAGE], check=True)

        programs = install.installed(self.PACKAGE.replace("@", "-"), install_package) / "node_modules" / ".bin"
        return [programs / "azurite-blob", "--blobHost", self.address, "--blobPort", self.port,
                "--inMemoryPersistence", "--disableTelemetry", "--skipApiVersionCheck"]

    def options(self) -> dict[str, Any]:
        return {"env": {**os.environ, "AZURITE_ACCOUNTS": f"{self.ACCOUNT}:{self.KEY}"}}


class RabbitMq(Server):
    """RabbitMQ with an Erlang port mapper of its own."""

    USER, PASSWORD = "shop", "s3cret"

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.home = install.conda("rabbitmq-server=4.2.5")
        self.mapper_port, self.node_port = free_port(), free_port()
        self.mapper: subprocess.Popen[bytes] | None = None
        (directory / ".erlang.cookie").write_text("interop")
        (directory / ".erlang.cookie").chmod(0o400)

    def settings(self) -> dict[str, object]:
        return {"listeners.tcp.1": f"{self.address}:{self.port}"}

    def options(self) -> dict[str, Any]:
        files = {"CONFIG_FILE": "rabbitmq.conf", "ENABLED_PLUGINS_FILE": "plugins", "MNESIA_BASE": "data",
                 "LOG_BASE": "logs", "PID_FILE": "pid"}
        variables = {
            "HOME": str(self.directory), "PATH": f"{self.home / 'bin'}:{os.environ['PATH']}",
            "ERL_EPMD_ADDRESS": LOOPBACK, "ERL_EPMD_PORT": str(self.mapper_port),
            "RABBITMQ_DIST_PORT": str(self.node_port), "RABBITMQ_NODENAME": f"interop{self.port}@localhost",
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "-kernel inet_dist_use_interface {127,0,0,1}",
            **{f"RABBITMQ_{name}": str(self.directory / file) for name, file in files.items()},
        }
        return {"start_new_session": True, "env": {**os.environ, **variables}}

    def command(self) -> list[object]:
        settings = {"default_user": self.USER, "default_pass": self.PASSWORD, **self.settings()}
        (self.directory / "rabbitmq.conf").write_text("".join(f"{name} = {it}\n" for name, it in settings.items()))
        (self.directory / "plugins").write_text("[].")
        return [self.home / "lib" / "rabbitmq" / "sbin" / "rabbitmq-server"]

    def launch(self) -> None:
        # Erlang would start a port mapper that outlives it.
        if not self.mapper:
            command = [str(self.home / "bin" / "epmd"), "-address", LOOPBACK, "-port", str(self.mapper_port)]
            self.mapper = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        super().launch()

    def kill(self) -> None:
        """Kills the process group, since Erlang is a child of the script that was started."""
        if self.process and self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()

    def stop(self) -> None:
        super().stop()
        if self.mapper:
            self.mapper.kill()
            self.mapper.wait()
            self.mapper = None
