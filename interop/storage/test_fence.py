"""A cluster that a recovery has replaced comes back, or still runs. PostgreSQL logs every write of a sink."""

import contextlib
import http.server
import json
import threading
import urllib.request
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import LocalCluster, error_of, running
from harness.servers import Minio, Postgres, output, started
from harness.waiting import succeed, until

pytestmark = pytest.mark.requires("micromamba", "PostgreSQL")

BACKUPS = "s3://lake/backups"
PASSPHRASE = "open sesame"
SCHEMA = """
CREATE TABLE stock (id int PRIMARY KEY, origin text);
CREATE TABLE writes (origin text);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
    'BEGIN INSERT INTO writes VALUES (NEW.origin); RETURN NEW; END';
CREATE TRIGGER noted AFTER INSERT OR UPDATE ON stock FOR EACH ROW EXECUTE FUNCTION note();
"""
ROWS = 20
#: The alert of the problem `ClusterReplaced`.
REPLACED = "storage/replaced"


def put(url: str, body: Mapping[str, object]) -> None:
    request = urllib.request.Request(url, json.dumps(body).encode(), {"Content-Type": "application/json"}, method="PUT")
    nodes.HTTP.open(request, timeout=30).close()


class Site:
    """A cluster with Kafka Connect and the console."""

    def __init__(self, stack: contextlib.ExitStack, directory: Path, size: int, settings: Mapping[str, object]) -> None:
        common = {
            "offsets.topic.num.partitions": 1,
            "offsets.topic.replication.factor": size,
            "backup.continuous.interval.ms": 1000,
        }
        self.cluster = LocalCluster(nodes.Ottla, directory, size, {**common, **settings})
        for node in self.cluster.nodes:
            for service in ("connect", "console"):
                node.settings[f"{service}.listeners"] = f"http://127.0.0.1:{nodes.free_port()}"
        self.stack = stack

    def start(self) -> Site:
        self.stack.enter_context(running(*self.cluster.nodes))
        return self

    def kill(self) -> None:
        for node in self.cluster.nodes:
            node.stop(kill=True)

    def __call__(self, line: str, stdin: str = "") -> str:
        """Returns both outputs of a command."""
        words = [nodes.Ottla.binary(), *line.split(), "--server", self.cluster.bootstrap]
        return output("sh", "-c", '"$@" 2>&1', "sh", *words, stdin=stdin)

    def url(self, service: str) -> str:
        return str(self.cluster.nodes[0].settings[f"{service}.listeners"])

    def write(self, origin: str) -> None:
        lines = "".join(f"{json.dumps({'id': n, 'origin': origin})}\n" for n in range(ROWS))
        succeed(lambda: self("record write stock", lines))

    def problems(self) -> str:
        with nodes.HTTP.open(f"{self.url('console')}/api/problems", timeout=30) as response:
            return str(response.read().decode())

    def log(self) -> str:
        return "".join(node.log.read_text() for node in self.cluster.nodes)


class Shop:
    """The database, the receiver of alerts and the backup location, which all clusters share."""

    def __init__(self, stack: contextlib.ExitStack, directory: Path) -> None:
        self.stack, self.directory = stack, directory
        self.postgres = started(stack, Postgres(directory / "postgres"))
        self.postgres.sql("postgres", SCHEMA)
        (directory / "passphrase").write_text(PASSPHRASE)
        self.recover = f"recover {BACKUPS} --passphrase-file {directory / 'passphrase'}"
        self.activate = f"recover --activate --passphrase-file {directory / 'passphrase'}"
        self.alerts: list[dict[str, Any]] = []
        self.receiver = self.serve_alerts()

    def serve_alerts(self) -> str:
        alerts = self.alerts

        class Receiver(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                alerts.extend(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["alerts"])
                self.send_response(204)
                self.end_headers()

            def log_message(self, *_: object) -> None:
                pass

        server = self.stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver))
        self.stack.callback(server.shutdown)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return f"http://127.0.0.1:{server.server_port}/"

    def site(self, name: str, size: int = 1, passphrase: str = PASSPHRASE, url: str = BACKUPS) -> Site:
        return Site(self.stack, self.directory / name, size, {"backup.url": url, "backup.passphrase": passphrase})

    def open(self, site: Site) -> Site:
        """Starts production, with a sink that has delivered and a backup that has it."""
        site.start()
        succeed(lambda: site("topic create stock --partitions 1"))
        sink = {
            "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector",
            "topics": "stock",
            "connection.url": f"jdbc:postgresql://127.0.0.1:{self.postgres.port}/postgres",
            "connection.user": "postgres",
            "insert.mode": "upsert",
            "pk.mode": "record_value",
            "pk.fields": "id",
            "key.converter": "org.apache.kafka.connect.storage.StringConverter",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
            "value.converter.schemas.enable": "false",
        }
        succeed(lambda: put(f"{site.url('connect')}/connectors/stock/config", sink))
        receivers = {"receivers": [{"channel": "webhook", "url": self.receiver}]}
        succeed(lambda: put(f"{site.url('console')}/api/alerts", receivers))
        self.deliver(site, "old")
        until("the schedule has a backup", lambda: json.loads(self.backups()))
        secret = f"--passphrase-file {self.directory / 'passphrase'}"
        has_passphrase = site.cluster.nodes[0].settings["backup.passphrase"]
        succeed(lambda: site(f"backup create {BACKUPS} {secret if has_passphrase else '--without-secrets'}"))
        return site

    def deliver(self, site: Site, origin: str) -> None:
        site.write(origin)
        eventually("the sink's table", self.origins, [origin])

    def origins(self) -> list[str]:
        return self.postgres.sql("postgres", "SELECT DISTINCT origin FROM stock").split()

    def writes(self) -> int:
        return int(self.postgres.sql("postgres", "SELECT count(*) FROM writes"))

    def backups(self) -> str:
        return output(nodes.Ottla.binary(), "backup", "list", BACKUPS, "--format", "json")

    def alerts_of_replacement(self) -> list[dict[str, Any]]:
        return [it for it in self.alerts if it["fingerprint"] == REPLACED]


@pytest.fixture
def shop(stack: contextlib.ExitStack, directory: Path, minio: Minio) -> Shop:
    return Shop(stack, directory)


def test_old_hosts_that_return_change_no_sink(shop: Shop, minio: Minio) -> None:
    old = shop.open(shop.site("old", 3))
    # The sink commits once a minute, so it would deliver these again.
    shop.deliver(old, "last")
    old.kill()
    new = shop.site("new").start()
    new(f"{shop.recover} --execute")
    new(shop.activate)
    shop.deliver(new, "new")
    until("the new cluster has a backup", lambda: len({it["history"] for it in json.loads(shop.backups())}) == 2)
    new.kill()
    writes, backups, shop.alerts[:] = shop.writes(), shop.backups(), []

    # The power returns, and the brokers are up before the store.
    minio.stop()
    for node in old.cluster.nodes:
        node.start()
    old.write("stale")
    minio.start()
    for node in old.cluster.nodes:
        node.wait_ready()
    until("an alert is sent, or the sink writes", lambda: shop.alerts or shop.writes() != writes)
    assert (shop.origins(), shop.writes()) == (["new"], writes)
    assert "has replaced this one" in old("recover")

    # The hold outlasts a restart, and the alert is not repeated.
    old.cluster.nodes[0].stop()
    old.cluster.nodes[0].start().wait_ready()
    until("the problem is listed", lambda: "ClusterReplaced" in old.problems(), tolerate=(OSError,))
    assert shop.backups() == backups
    assert (shop.origins(), shop.writes()) == (["new"], writes)
    assert [(it["fingerprint"], it["status"]) for it in shop.alerts] == [(REPLACED, "firing")]

    assert "--fence" in error_of(lambda: old("recover --activate"))
    old("recover --activate --fence")
    eventually("the sink's table", shop.origins, ["stale"])
    until("the alert is resolved", lambda: shop.alerts_of_replacement()[-1]["status"] == "resolved")
    assert [it["status"] for it in shop.alerts_of_replacement()] == ["firing", "resolved"]
    assert "has replaced this one" in new.start()("recover")


def test_a_running_source_is_held_only_on_request_and_before_the_jobs_start(shop: Shop) -> None:
    old, new = shop.open(shop.site("old")), shop.site("new").start()
    new(f"{shop.recover} --execute")
    question = error_of(lambda: new(shop.activate))
    assert "add --fence" in question and "or --no-fence" in question
    assert "needs that passphrase too" in error_of(lambda: new("recover --activate --fence"))
    shop.deliver(old, "unharmed")
    assert "The source has stopped its jobs" in new(f"{shop.activate} --fence")
    assert "read-only" in error_of(lambda: old("record write stock rejected"))
    shop.deliver(new, "new")
    until("the source sends its alert", shop.alerts_of_replacement)

    old("recover --activate --no-fence")
    shop.deliver(old, "stale")
    shop.deliver(new, "both")


def test_without_a_passphrase_or_a_store_nothing_is_held(shop: Shop, minio: Minio) -> None:
    old, new = shop.open(shop.site("old", passphrase="")), shop.site("new", passphrase="").start()
    new(f"recover {BACKUPS} --execute")
    assert "only a backup with a passphrase" in error_of(lambda: new("recover --activate --fence"))
    old.kill()
    assert "keep the source from starting again" in new("recover --activate")
    new.kill()
    old.start()
    until("the problem is listed", lambda: "its jobs still run" in old.problems(), tolerate=(OSError,))
    shop.deliver(old, "unsigned")
    old("recover --activate --no-fence")
    until("the problem is gone", lambda: "ClusterReplaced" not in old.problems())

    minio.stop()
    shop.deliver(old, "running")
    old.kill()
    old.start()
    assert "jobs start although the backup location cannot tell" in old.log()
    shop.deliver(old, "restarted")


def test_the_source_of_a_failover_is_held_through_its_location(shop: Shop) -> None:
    old, standby = shop.open(shop.site("old")), shop.site("standby", passphrase="", url="")
    standby.cluster.nodes[0].cluster_id = "c3RhbmRieS1jbHVzdGVyMQ"
    standby.start()(f"mirror create dr --from {old.cluster.bootstrap}")

    def has_caught_up() -> bool:
        plan = standby("recover --link dr")
        return "jdbc:postgresql" in plan and "The last known lag was 0 records.\n" in plan

    until("the standby has the sink and its records", has_caught_up)
    old.kill()
    assert "Lost: what the source got after" in standby("recover --link dr --execute")
    standby("recover --activate")
    # The link would fence the source too.
    standby("mirror delete dr")
    standby.cluster.ottla("config", "set", "cluster", f"backup.url={BACKUPS}", f"backup.passphrase={PASSPHRASE}")
    shop.deliver(standby, "new")
    until("the standby has a backup", lambda: len({it["cluster"] for it in json.loads(shop.backups())}) == 2)
    writes = shop.writes()
    old.start()
    until("an alert is sent, or the sink writes", lambda: shop.alerts_of_replacement() or shop.writes() != writes)
    assert (shop.origins(), shop.writes()) == (["new"], writes)
