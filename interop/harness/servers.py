"""Third-party servers, each in a directory of its own and on a free port."""

import hashlib
import os
import pwd
import re
import shutil
import signal
import socket
import subprocess
import urllib.parse
from pathlib import Path
from typing import Any

from harness import install
from harness.nodes import free_port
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
        command = [str(word) for word in self.command()]
        with self.log.open("ab") as log:
            process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.directory, **self.options()
            )
        self.process = process

        def has_started() -> bool:
            expect(process.poll() is None, f"{command[0]} has exited: {self.log.read_text(errors='replace')[-2000:]}")
            return self.is_ready()

        until(f"{command[0]} is ready", has_started)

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


def postgres_directory() -> Path | None:
    """Returns the directory of PostgreSQL's programs, if the server is installed."""
    directory = Path(output("pg_config", "--bindir").strip()) if shutil.which("pg_config") else None
    return directory if directory and (directory / "initdb").exists() else None


class Postgres(Server):
    """PostgreSQL with logical decoding. Every user is trusted."""

    #: A fast shutdown, which does not wait for clients.
    stop_signal = signal.SIGINT

    def __init__(self, directory: Path, address: str = LOOPBACK) -> None:
        super().__init__(directory, address)
        programs = postgres_directory()
        assert programs, "the test needs the marker requires('PostgreSQL')"
        self.programs = programs
        # PostgreSQL refuses to run as root.
        self.user = pwd.getpwnam("postgres") if os.geteuid() == 0 else None
        if self.user:
            os.chown(directory, self.user.pw_uid, self.user.pw_gid)
        data = directory / "data"
        initdb = ("-D", data, "-A", "trust", "-U", "postgres", "-E", "UTF8", "--locale", "C", "--no-sync")
        output(programs / "initdb", *initdb, cwd=directory, **self.options())
        with (data / "pg_hba.conf").open("a") as rules:
            rules.write("host all all samenet trust\n")

    def options(self) -> dict[str, Any]:
        return {"user": self.user.pw_uid, "group": self.user.pw_gid} if self.user else {}

    def command(self) -> list[object]:
        settings = (f"listen_addresses={self.address}", "unix_socket_directories=", "wal_level=logical", "fsync=off")
        options = [word for setting in settings for word in ("-c", setting)]
        return [self.programs / "postgres", "-D", self.directory / "data", "-p", self.port, *options]

    def is_ready(self) -> bool:
        probe = [str(self.programs / "pg_isready"), "-q", "-h", self.address, "-p", str(self.port)]
        return subprocess.run(probe, check=False).returncode == 0

    def sql(self, database: str, statement: str) -> str:
        """Returns the rows as lines, with tabs between the columns."""
        target = f"host={self.address} port={self.port} user=postgres dbname={database} client_encoding=UTF8"
        return output(self.programs / "psql", "-XAqt", "-F", "\t", "-v", "ON_ERROR_STOP=1", target, stdin=statement)


class Minio(Server):
    """An S3 server, which checks the signature of each request."""

    KEY, SECRET = "AKIDEXAMPLE0000", "wJalrXUtnFEMI0K7MDENG"

    @staticmethod
    def program() -> Path:
        return install.conda("minio-server=2025.01.20.14.49.07") / "bin" / "minio"

    @property
    def url(self) -> str:
        return f"http://{self.address}:{self.port}"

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
        return output("curl", *options, *signature, *digest, f"{self.url}/{path}")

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
