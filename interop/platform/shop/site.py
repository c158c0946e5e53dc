"""The shop's nodes, the servers beside them, and the ways to reach them."""

import base64
import contextlib
import dataclasses
import itertools
import json
import os
import re
import secrets
import shutil
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from harness.formation import Formation, HostCluster, start
from harness.hosts import JSON, RUNNER, Fault, Host, run
from harness.power import PowerDisk
from harness.servers import Minio, Postgres
from harness.waiting import Failure, succeed, until
from shop.kafka import Client, Login
from shop.ledger import Ledger

CONSOLE, REGISTRY, REST, CONNECT, SQL, ICEBERG, AMQP = 8080, 8081, 8082, 8083, 8088, 8181, 5672
PARTITIONS = 3
BACKUPS = "s3://backups/shop"
KEY = "cards"
PASSPHRASE = "the-passphrase-of-the-shop"
VALUE = re.compile(r"value_\d+")
#: By default AMQP and the balancer are off, Connect and SQL cannot reach other nodes, and tiering takes minutes.
SETTINGS = {
    "amqp.listeners": f"amqp://127.0.0.1:{AMQP}",
    "balancer.enable": "true",
    "connect.listeners": f"http://0.0.0.0:{CONNECT}",
    "connect.rest.advertised.host.name": "{host}",
    "iceberg.warehouse.url": "s3://tables/shop",
    "ksql.listeners": f"http://0.0.0.0:{SQL}",
    "ksql.advertised.listener": f"http://{{host}}:{SQL}",
    "remote.log.storage.system.enable": "true",
    "remote.log.manager.task.interval.ms": "2000",
    "log.retention.check.interval.ms": "2000",
    "encryption.key.check.interval.ms": "2000",
}


@dataclasses.dataclass(frozen=True)
class Side:
    """The first cluster or its standby. Both run on the hosts of `cluster`."""

    cluster: HostCluster
    nodes: list[Host]
    #: The administrator's client properties, which have the CA.
    properties: Path

    @property
    def bootstrap(self) -> str:
        return ",".join(f"{node.name}:{self.cluster.port}" for node in self.nodes)

    @property
    def as_source(self) -> str:
        return f"--from {self.bootstrap} --from-config {self.properties}"

    @property
    def options(self) -> str:
        return f"--server {self.bootstrap} --config {self.properties}"

    def ottla(self, arguments: str) -> str:
        return self.cluster.client.shell(f"ottla {arguments} {self.options}")


class Site:
    """Everything runs until `stack` is closed."""

    def __init__(
        self,
        root: Path,
        stack: contextlib.ExitStack,
        program: str,
        *,
        is_previous: bool,
        backs_up: bool,
        file_system: str | None = None,
    ) -> None:
        """With a `file_system`, each node has a disk of that kind, whose power can be cut."""
        #: Whether the nodes run `builds.PREVIOUS`, which lacks some features.
        self.is_previous = is_previous
        #: Whether the brokers back up continuously.
        self.backs_up = backs_up
        self.root, self.stack, self.ledger = root, stack, Ledger()
        self.serial = itertools.count()
        self.logins: dict[str, Login] = {}
        self.postgres, self.minio = Postgres(root / "postgres", RUNNER), Minio(root / "minio", RUNNER)
        self.postgres.configure(log_connections="on")
        for server in (self.postgres, self.minio):
            stack.callback(server.stop)
            server.start()
        for bucket in ("backups", "lake", "tables", "tiers"):
            self.minio.request("PUT", bucket)
        keys = {"AWS_ACCESS_KEY_ID": Minio.KEY, "AWS_SECRET_ACCESS_KEY": Minio.SECRET, "AWS_REGION": "us-east-1"}
        os.environ.update(keys, AWS_ENDPOINT_URL=self.minio.url, OTTLA_BACKUP_PASSPHRASE=PASSPHRASE)
        os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
        self.key_file = root / "ottla.keys"
        self.add_key_version(1)
        self.key_store = root / "keys.properties"
        self.key_store.write_text(f"encryption.key.file={self.key_file}\n")
        settings = SETTINGS | {"encryption.key.file": str(self.key_file)}
        self.cluster = HostCluster(root, Formation.SECURE, settings, with_outages=True)
        stack.callback(self.cluster.close)
        self.disks: dict[Host, PowerDisk] = {}
        if file_system:
            for host in self.cluster.hosts:
                image = root / f"{host.name}.img"
                self.disks[host] = PowerDisk(stack, file_system, image, self.cluster.directory(host))
        # The checker resolves the nodes' names as the client's host does.
        run(f"mount --bind {self.cluster.client.home}/etc/hosts /etc/hosts")
        stack.callback(run, "umount /etc/hosts")
        self.cluster.program = program
        self.primary = Side(self.cluster, self.cluster.hosts, root / "admin.properties")
        self.spares = [self.cluster.spare]
        #: Where the products are fed and checked.
        self.active = self.primary
        #: The nodes that are hung, and so are not called.
        self.silent: set[Host] = set()
        self.form()

    def form(self) -> None:
        """Starts a new cluster on empty disks, with a prefix of its own in the object store."""
        self.cluster.settings["remote.log.storage.url"] = f"s3://tiers/cluster-{next(self.serial)}"
        if self.backs_up:
            self.cluster.settings |= {"backup.url": BACKUPS, "backup.passphrase": PASSPHRASE}
        self.cluster.form()
        # The first node has created the services' topics alone.
        succeed(lambda: self.ottla("cluster grow --all --execute"))

    def form_second(self, size: int) -> Side:
        """Starts another cluster with the same broker settings, but with its own prefix for tiers, and no backups."""
        cluster, settings = self.cluster, self.cluster.settings
        while len(self.spares) < size:
            self.spares.append(Host(self.root, self.spares[-1].number + 1, cluster.port))
            cluster.all_hosts.append(self.spares[-1])
            for host in cluster.all_hosts:
                host.set_names({it.name: it.address for it in (*cluster.hosts, *self.spares)})
        side = Side(cluster, self.spares[:size], self.root / "second.properties")
        first, *others = side.nodes
        cluster.settings = {name: value for name, value in settings.items() if not name.startswith("backup.")}
        cluster.settings["remote.log.storage.url"] = f"s3://tiers/second-{next(self.serial)}"
        first.usual_command = cluster.start_command(first, "--secure")
        start(first)
        for host in others:
            cluster.prepare_join(host, first)
            start(host)
        cluster.settings = settings
        succeed(lambda: shutil.copy(cluster.directory(first) / "client.properties", side.properties))
        if others:
            until("the second cluster has its nodes", lambda: side.ottla("cluster --format json").count('"up"') == size,
                  tolerate=(Failure,))
            succeed(lambda: side.ottla("cluster grow --all --execute"))
        return side

    def wipe(self, host: Host) -> None:
        host.kill()
        shutil.rmtree(self.cluster.directory(host), ignore_errors=True)

    @contextlib.contextmanager
    def silenced(self, node: Host, fault: Fault) -> Iterator[None]:
        self.silent.add(node)
        with node.silenced(fault):
            yield
        self.silent.remove(node)

    def add_key_version(self, version: int) -> None:
        with self.key_file.open("a") as file:
            print(f"{KEY}:{version}={base64.b64encode(secrets.token_bytes(32)).decode()}", file=file)

    @property
    def admin_properties(self) -> Path:
        return self.active.properties

    def ottla(self, arguments: str) -> str:
        return self.active.ottla(arguments)

    def create_topic(self, name: str, *settings: str) -> None:
        options = "".join(f" --set {setting}" for setting in settings)
        self.ottla(f"topic create {name} --partitions {PARTITIONS} --replicas 3{options}")

    def create_login(self, command: str) -> Login:
        """Runs `user create` or `tenant create`. The login stays in `logins`, by its user's name."""
        file = self.root / f"login-{next(self.serial)}.properties"
        self.ottla(f"{command} --save {file}")
        login = Login.read(file)
        self.logins[login.user] = login
        return login

    def login(self, user: str) -> Login:
        """Each cluster has its own administrator."""
        return Login.read(self.admin_properties) if user == "admin" else self.logins[user]

    def kafka(self, user: str | Login = "shop") -> Client:
        login = self.login(user) if isinstance(user, str) else user
        return Client(",".join(f"{it.name}:{self.cluster.port}" for it in self.nodes()), self.admin_properties, login)

    def nodes(self) -> list[Host]:
        """Returns the nodes that a load balancer would use."""
        return [node for node in self.active.nodes if node.is_running() and node not in self.silent]

    def last_warnings(self) -> str:
        """Returns each node's last errors and warnings, for a report that is read without the logs."""
        logs = {host.name: host.output().splitlines() for host in self.active.nodes}
        found = [[f"{name}: {line[:300]}" for line in lines if level in line][-5:]
                 for name, lines in logs.items() for level in ("ERROR", "WARN")]
        return "\n".join(itertools.chain(*found))

    def unhealthy_jobs(self) -> str:
        """Returns what the cluster itself says is wrong."""
        done = self.cluster.client.attempt(f"ottla job list --format json {self.active.options}", 30)
        jobs = [it for it in json.loads(done.stdout or "[]") if it.get("health") != "running"]
        lines = [f"{it['kind']} {it['name']} is {it.get('health')}: {it.get('reason')}" for it in jobs]
        return "\n".join(lines) or done.stderr or "all jobs report that they are healthy"

    def note(self, text: str) -> None:
        with (self.root / "checks.log").open("a") as log:
            print(time.strftime("%X"), text, file=log)

    def any_node(self) -> Host:
        return secrets.choice(self.nodes())

    def http(
        self, port: int, method: str, path: str, body: object = None, user: str = "shop", media_type: str = JSON
    ) -> Any:
        return self.any_node().http(port, method, path, body, media_type, str(self.login(user)))

    def connect(self, method: str, path: str, body: object = None) -> Any:
        """Manages a connector. Only administrators may use object storage, or name a registry."""
        return self.http(CONNECT, method, f"/connectors/{path}", body, "admin")

    def sql(self, statement: str, user: str = "shop", *, exactly_once: bool = False) -> Any:
        guarantee = {"processing.guarantee": "exactly_once_v2"} if exactly_once else {}
        body = {"ksql": statement, "streamsProperties": {"auto.offset.reset": "earliest"} | guarantee}
        return self.http(SQL, "POST", "/ksql", body, user)

    def standard_sql(self, statement: str, path: str = "/ksql") -> Any:
        return self.http(SQL, "POST", path, {"ksql": statement, "dialect": "postgres"}, "shop")
