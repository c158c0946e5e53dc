"""The settings of tables, their owners and tenants, and `ottla table`."""

import base64
import functools
import json
import re
import urllib.request
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient, ConfigResource

from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.waiting import Failure, succeed
from judges import Endpoint, PyIceberg
from lake import Lake
from operating import JSON_TABLE, TABLE, Cli, wait_for_numbers

ORDERS = "kafka.orders"


class Secured:
    """A node whose users log in. The node itself has no password, as under the Kubernetes operator."""

    def __init__(self, stack, directory):
        self.directory = directory
        self.clients, controller = (f"127.0.0.1:{nodes.free_port()}" for _ in range(2))
        module = "org.apache.kafka.common.security.scram.ScramLoginModule"
        self.lake = Lake(stack, directory, {
            "listeners": f"PLAINTEXT://127.0.0.1:{{port}},SASL_PLAINTEXT://{self.clients},CONTROLLER://{controller}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
            "controller.quorum.voters": f"1@{controller}", "sasl.enabled.mechanisms": "SCRAM-SHA-512",
            "listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config": f"{module} required;",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS", "authentication.method": "BASIC", "metrics.anonymous.names": "true",
        })
        self.admin = Cli(self.lake.bootstrap)

    def create(self, command):
        """Runs `user create` or `tenant create`, and returns the new user's command and `NAME:PASSWORD`."""
        file = self.directory / f"{command.split()[2]}.properties"
        self.admin(f"{command} --save {file}")
        user = Cli(self.clients, file)
        succeed(lambda: user("whoami"))
        return user, ":".join(re.findall(r'(?:username|password)="([^"]*)"', file.read_text()))

    def acl(self, change, user, *operations):
        options = " ".join(f"--operation {it}" for it in operations)
        line = f"kafka-acls --{change} --force --allow-principal User:{user} {options} --topic orders"
        ottla(*line.split(), "--bootstrap-server", self.lake.bootstrap)


def test_invalid_settings_are_rejected(stack, directory):
    (directory / "keys").write_text(f"k:1={base64.b64encode(bytes(32)).decode()}\n")
    lake = Lake(stack, directory, {"encryption.key.file": directory / "keys"})
    cli = Cli(lake.bootstrap)
    assert cli.tables() == {} and "_ottla_iceberg" not in cli("topic list --all")
    threads = [it.read_text() for it in Path(f"/proc/{lake.node.process.pid}/task").glob("*/comm")]
    assert not [name for name in threads if "tables" in name or "catalog" in name]
    cli(f"topic create web.orders {TABLE}")
    cli("topic create existing")
    for setting, message in [
        ("iceberg.partition.by=week(a)", "not one of the transforms"),
        ("iceberg.commit.interval.ms=10", "at least 1000"),
        ("iceberg.table=../a", "NAMESPACE.TABLE"),
        ("iceberg.table=Web_Orders", "Another topic"),
        ("iceberg.table=kafka.web_orders_errors", "Another topic"),
        ("redpanda.iceberg.target.lag.ms=1", "Use iceberg.commit.interval.ms"),
        ("automq.table.topic.enable=true", "Use iceberg.enable"),
    ]:
        assert message in cli.error(f"topic create new --set iceberg.enable=true --set {setting}")
        assert message in cli.error(f"config set topic existing iceberg.enable=true {setting}")
    encrypted = f"topic create cards {JSON_TABLE} --set encryption.key=k"
    assert "iceberg.plaintext.allow" in cli.error(encrypted)
    cli(f"{encrypted} --set iceberg.plaintext.allow=true")
    cli.write("cards", range(3))
    wait_for_numbers(lake.pyiceberg, "kafka.cards", range(3))
    assert "system topic" in cli.error("config set topic _ottla_iceberg iceberg.enable=true")
    cli("config set topic cards iceberg.plaintext.allow=false")
    cli.wait("kafka.cards", "blocked", "encrypted")


def test_a_table_outlives_its_setting_until_it_is_dropped(lake):
    cli = Cli(lake.bootstrap)
    cli(f"topic create orders {JSON_TABLE}")
    cli("record write orders not-json")
    cli.write("orders", range(9))
    wait_for_numbers(lake.pyiceberg, ORDERS, range(9))
    cli("config set broker all iceberg.max.tables=1")
    cli(f"topic create clicks {TABLE}")
    cli.wait("kafka.clicks", "blocked", "iceberg.max.tables")
    assert re.search(r"orders +kafka.orders +running +append +0 +9 ", cli("table"))
    metrics = nodes.HTTP.open(f"{lake.metrics}/metrics").read().decode().splitlines()
    for sample in ('bad_records_total{topic="orders"} 1', 'lag{topic="orders"} 0', 'failing{topic="orders"} 0',
                   'failing{topic="clicks"} 1'):
        assert f"ottla_iceberg_{sample}" in metrics
    assert all("is in use" in cli.error(f"table drop {it}") for it in (ORDERS, f"{ORDERS}_errors"))
    cli("config set topic orders iceberg.enable=false")
    cli.wait(ORDERS, "detached")
    cli.write("orders", range(9, 12))
    cli("topic delete clicks")
    cli("config set topic orders iceberg.enable=true")
    wait_for_numbers(lake.pyiceberg, ORDERS, range(12))
    cli("topic delete orders")
    cli.wait(ORDERS, "detached")
    assert list(cli.tables()) == [ORDERS] and list(lake.node.folder.rglob("*.parquet"))
    cli(f"table drop {ORDERS}")
    assert cli.tables() == {} and not list(lake.node.folder.rglob("*.parquet"))
    assert "_ottla_iceberg.orders" not in ottla("kafka-groups", "--list", "--bootstrap-server", lake.bootstrap)
    assert "there is no table" in cli.error(f"table drop {ORDERS}")


@pytest.mark.filterwarnings("ignore:alter_configs")
def test_a_table_runs_while_its_owner_may_read(stack, directory):
    site = Secured(stack, directory)
    admin, (ann, _) = site.admin, site.create("user create ann --prefix ann.")
    site.acl("add", "ann", "Create", "AlterConfigs", "Describe")
    assert "requires Read" in ann.error(f"topic create orders {TABLE}")
    ann("topic create orders --partitions 3")
    assert "requires Read" in ann.error("config set topic orders iceberg.enable=true")
    site.acl("add", "ann", "Read")
    for setting in ("iceberg.principal=User:ANONYMOUS", "iceberg.principal.host=127.0.0.2", "iceberg.principal.id=ldap",
                    "ottla.owner=lake"):
        assert "Alter on the cluster" in ann.error(f"config set topic orders iceberg.enable=true {setting}")
    admin.write("orders", range(3))
    ann("config set topic orders iceberg.enable=true")
    eventually("the rows", lambda: ann.tables().get(ORDERS, {}).get("rows"), 3)
    assert "requires Delete" in ann.error("table rebuild orders")
    assert "Alter on the cluster" in ann.error("table resume orders --take-over")
    # Terraform and others write back all settings with AlterConfigs. Ann stays the owner.
    client, topic = AdminClient({"bootstrap.servers": admin.bootstrap}), ConfigResource("topic", "orders")
    for name, entry in client.describe_configs([topic])[topic].result().items():
        topic.set_config(name, entry.value)
    client.alter_configs([topic])[topic].result()
    site.acl("remove", "ann", "Read")
    admin.wait(ORDERS, "blocked", "User:ann is denied Read")

    # A topic with the same name gives no power over the table.
    site.acl("add", "ann", "Read", "Delete")
    ann("topic delete orders")
    assert "Alter on the cluster" in ann.error(f"table drop {ORDERS}")
    ann(f"topic create orders {TABLE}")
    ann.wait(ORDERS, "stopped")
    assert all("Alter on the cluster" in ann.error(f"table {it} orders") for it in ("rebuild", "resume --skip"))
    admin("table resume orders --skip")

    admin("user delete ann")
    admin.wait(ORDERS, "blocked", "was deleted")
    admin("service-account create lake --for User:bob")
    site.acl("add", "lake", "Read")
    admin("config set topic orders ottla.owner=lake")
    admin.wait(ORDERS, "running")
    assert "User:lake" in admin("config show topic orders")


def test_a_tenant_has_its_own_namespace_and_schemas(stack, directory):
    site = Secured(stack, directory)
    lake, admin = site.lake, site.admin
    tenants = {name: site.create(f"tenant create {name} --storage 1GB") for name in ("acme", "globex")}
    for name, (cli, login) in tenants.items():
        assert "max.tables (0)" in cli.error(f"topic create orders {TABLE}")
        admin(f"tenant set {name} --tables 1")
        assert "must be in the namespace" in cli.error(f"topic create orders {TABLE} --set iceberg.table=kafka.a")
        cli(f"topic create orders {TABLE}")
        # Both tenants' schemas get the ID 1.
        schema = json.dumps({"type": "record", "name": "order", "fields": [{"name": name, "type": "int"}]})
        headers = {"Content-Type": "application/json", "Authorization": b"Basic " + base64.b64encode(login.encode())}
        body = json.dumps({"schema": schema}).encode()
        nodes.HTTP.open(urllib.request.Request(f"{lake.registry}/subjects/orders-value/versions", body, headers))
        lake.produce(f"{name}.orders", [{"value": b"\0\0\0\0\1\x0e"}])
        reader = PyIceberg(Endpoint(lake.url, credential=login))
        eventually(name, functools.partial(reader.rows, f"{name}.orders", columns=name), [{name: 7}])
        assert [(it["topic"], it["table"]) for it in cli.tables().values()] == [("orders", f"{name}.orders")]
    acme, globex = (cli for cli, _ in tenants.values())
    with pytest.raises(Failure):
        reader.rows("acme.orders")
    assert "belongs to a tenant" in admin.error(f"topic create a {TABLE} --set iceberg.table=acme.a")
    assert "not available to tenants" in acme.error("config set topic orders iceberg.plaintext.allow=true")
    acme("table rebuild orders")
    eventually("the rows", lambda: acme.tables()["acme.orders"]["rows"], 1)
    acme("topic delete orders")
    assert "there is no table" in globex.error("table drop acme.orders")
    assert "--with-topics" in admin.error("tenant delete acme")
    admin("tenant delete acme --with-topics")
    assert list(admin.tables()) == ["globex.orders"]
    admin("tenant delete globex --with-topics")
    assert admin.tables() == {} and not list(lake.node.folder.rglob("*.parquet"))
