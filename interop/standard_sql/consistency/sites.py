"""Where the views run: on one node or on three secure hosts, beside a PostgreSQL."""

import abc
import contextlib
import itertools
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psycopg
from standard_node import Connection, StandardNode

from harness import formation
from harness.hosts import RUNNER, Host, run
from harness.local_cluster import start
from harness.servers import LOOPBACK, Postgres, started
from harness.waiting import succeed, until

#: Compaction would leave gaps in the offsets, as the markers of transactions do.
SETTINGS = {"log.cleaner.min.compaction.lag.ms": "86400000", "ksql.query.retry.backoff.initial.ms": "500"}


class Site(abc.ABC):
    #: The limit of each statement and wait.
    seconds = 40
    #: The pause between the queries of a reader.
    poll_seconds = 0.2
    #: The settings of a Kafka client.
    client: dict[str, Any]
    logs: list[Path]

    def __init__(self, directory: Path, stack: contextlib.ExitStack, address: str) -> None:
        self.stack, self.postgres = stack, Postgres(directory / "postgres", address)
        self.postgres.configure(timezone="UTC", jit="off")
        started(stack, self.postgres)
        self.notices: list[str] = []
        #: From the first kill on, statements may fail and are repeated.
        self.was_killed = False

    @abc.abstractmethod
    def open(self) -> Connection: ...

    @abc.abstractmethod
    def jobs(self) -> subprocess.CompletedProcess[str]: ...

    def connect(self) -> contextlib.closing[Connection]:
        connection = until("a connection", self.open, self.seconds, tolerate=(psycopg.OperationalError,))
        connection.add_notice_handler(lambda it: self.notices.append(str(it.message_primary)))
        connection.execute(f"SET statement_timeout = '{self.seconds}s'")
        return contextlib.closing(connection)

    def oracle(self) -> Connection:
        target = f"host={self.postgres.address} port={self.postgres.port} user=postgres"
        return self.stack.enter_context(contextlib.closing(psycopg.connect(target, autocommit=True)))

    @contextlib.contextmanager
    def explained(self) -> Iterator[None]:
        """Adds the jobs' states and reasons, the notices of waits and the nodes' logs to a failure."""
        try:
            yield
        except Exception as error:
            jobs = self.jobs()
            error.add_note(f"Jobs:\n{jobs.stdout}{jobs.stderr}")
            error.add_note("\n".join(["Notices:", *dict.fromkeys(self.notices[-12:])]))
            for log in self.logs:
                lines = log.read_text(errors="replace").splitlines()
                panics = [f"{line} {message}" for line, message in itertools.pairwise(lines) if "panicked" in line]
                warnings = [line for line in lines[:-5] if re.search("WARN|ERROR", line)]
                error.add_note("\n".join(it[:400] for it in (f"{log}:", *panics[:3], *warnings[-12:], *lines[-5:])))
            raise


class OneNode(Site):
    def __init__(self, directory: Path, stack: contextlib.ExitStack, program: Path | None = None) -> None:
        super().__init__(directory, stack, LOOPBACK)
        self.node = StandardNode(directory / "node", {**SETTINGS})
        self.node.program = program
        start(stack, self.node, kill=True)
        self.client, self.logs = {"bootstrap.servers": self.node.bootstrap}, [self.node.log]

    def open(self) -> Connection:
        return self.node.connect()

    def jobs(self) -> subprocess.CompletedProcess[str]:
        command = ["timeout", "15", self.node.binary(), "job", "list", "--server", self.node.bootstrap]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def crash(self) -> None:
        self.was_killed = True
        self.node.stop(kill=True)
        self.node.start().wait_ready()

    def upgrade(self) -> None:
        self.node.stop()
        self.node.program = None
        self.node.start().wait_ready()


class SecureHosts(Site):
    """Connections go to the running hosts in turn."""

    seconds, poll_seconds = 120, 1.0
    SQL_PORT = 5432

    def __init__(self, directory: Path, stack: contextlib.ExitStack) -> None:
        super().__init__(directory, stack, RUNNER)
        settings = SETTINGS | {"services.expose": "true"}
        for name, value in (("session.timeout.ms", "10000"), ("heartbeat.interval.ms", "1000")):
            settings |= {f"group.streams.{name}": value, f"group.streams.min.{name}": value}
        self.cluster = cluster = formation.HostCluster(directory, formation.Formation.SECURE, settings)
        stack.callback(cluster.close)
        # This process resolves the nodes' names as the client's host does.
        run(f"mount --bind {cluster.client.home}/etc/hosts /etc/hosts")
        stack.callback(run, "umount /etc/hosts")
        cluster.form()
        # The first node has created the services' topics alone.
        succeed(lambda: cluster.ottla("cluster grow --all --execute"))
        properties = directory / "admin.properties"
        ((self.user, self.password),) = re.findall(r'username="(.*?)" password="(.*?)"', properties.read_text())
        self.client = {
            "bootstrap.servers": cluster.bootstrap, "security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": self.user, "sasl.password": self.password,
            "ssl.ca.pem": formation.setting(properties, "ssl.truststore.certificates").replace("\\n", "\n"),
        }
        self.logs, self.turns = [host.log for host in cluster.hosts], itertools.cycle(cluster.hosts)

    def open(self) -> Connection:
        login = {"user": self.user, "password": self.password, "sslmode": "require", "connect_timeout": 20}
        return psycopg.connect(host=next(self.turns).address, port=self.SQL_PORT, autocommit=True, **login)

    def jobs(self) -> subprocess.CompletedProcess[str]:
        return self.cluster.client.attempt(f"ottla job list {self.cluster.options()}", 15)

    def kill(self, host: Host) -> None:
        self.was_killed = True
        host.kill()
