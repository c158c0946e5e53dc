"""Who may read a table and its files. security/access compares the routes with the Kafka port's ACLs."""

import json
import os

import pytest
from confluent_kafka import Consumer, TopicPartition

from catalog_nodes import (
    JSON,
    ORDERS,
    PASSWORD,
    CatalogLake,
    add_table,
    call,
    ids,
    produce_ids,
    wait_reason,
    wait_status,
)
from harness.eventually import eventually
from harness.local_cluster import error_of, ottla
from harness.servers import output
from harness.waiting import until
from judges import DuckDb, PyIceberg
from lake import TABLE

KEY_TOPIC = "_ottla_iceberg_key"


@pytest.fixture
def lake(stack, directory):
    lake = CatalogLake(stack, directory, {"audit.log.topic": "audit"})
    add_table(lake)
    lake.add_user("ann", "Read")
    return lake


def fetch(loaded, *more, location=None, secret=None):
    """Returns the status of a request for a table's metadata file, which curl signs."""
    config = loaded["config"]
    url = config["s3.endpoint"] + (location or loaded["metadata-location"]).removeprefix("s3://")
    return int(output("curl", "-s", "--noproxy", "*", "-o", os.devnull, "-w", "%{http_code}", *more,
                      "--aws-sigv4", "aws:amz:us-east-1:s3", "-H", f"x-amz-security-token:{config['s3.session-token']}",
                      "--user", f"{config['s3.access-key-id']}:{secret or config['s3.secret-access-key']}", url))


def bearer(token):
    return {"Authorization": f"Bearer {token}"}


def test_keys_are_for_one_table_and_end_with_the_acl(lake):
    add_table(lake, "wages")
    wages = lake.pyiceberg.table("kafka.wages").metadata_location
    assert call(lake.url + ORDERS.replace("orders", "wages"), user="ann").status_code == 404
    lake.acl("--add", "ann", "Read", "wages")
    wait_status(lake.url + ORDERS.replace("orders", "wages"), 200, "ann")
    loaded = call(lake.url + ORDERS, user="ann").json()
    assert fetch(loaded) == 200
    assert fetch(loaded, location=wages) == fetch(loaded, secret="wrong") == 403
    assert fetch(loaded, "-H", "X-Amz-Date: 20200101T000000Z") == 403
    assert call(lake.url + loaded["metadata-location"].removeprefix("s3:/")).status_code == 403
    assert call(lake.url + ORDERS, headers=bearer(loaded["config"]["s3.session-token"])).status_code == 401

    lake.acl("--add", "ann", "Describe")
    lake.acl("--remove", "ann", "Read")
    eventually("the keys end", lambda: fetch(loaded), 403)
    assert "needs READ on topic orders" in call(lake.url + ORDERS, user="ann").text
    audit = Consumer({"bootstrap.servers": lake.bootstrap, "group.id": "test", "enable.auto.commit": False})
    audit.assign([TopicPartition("audit", it, 0) for it in audit.list_topics("audit").topics["audit"].partitions])
    denial = {"service": "iceberg", "principal": "User:ann", "path": ORDERS, "status": 403}.items()
    until("the audit event", lambda: any(denial <= json.loads(it.value()).items() for it in audit.consume(500, 0.2)))
    audit.close()


def test_a_token_outlives_a_restart_but_not_its_password(lake):
    def request(**form):
        return call(f"{lake.url}/v1/oauth/tokens", "POST", data=form).json()

    login = {"grant_type": "client_credentials", "client_id": "ann"}
    assert request(**login, client_secret="wrong")["error"] == "invalid_client"
    assert request()["error"] == "invalid_request"
    first = request(**login, client_secret=PASSWORD)["access_token"]
    token = request(grant_type="urn:ietf:params:oauth:grant-type:token-exchange", subject_token=first)["access_token"]
    loaded = call(lake.url + ORDERS, headers=bearer(token)).json()
    lake.restart()
    wait_status(lake.url + ORDERS, 200, headers=bearer(token))
    assert fetch(loaded) == 200
    assert {call(lake.url + ORDERS, headers=bearer(it)).status_code for it in ("None", token[:-2])} == {401}
    lake.set_password("ann", "another")
    wait_status(lake.url + ORDERS, 401, headers=bearer(token))
    assert fetch(loaded) == 403


def test_the_key_of_tokens_is_in_no_backup_and_can_be_replaced(lake, directory):
    loaded = call(lake.url + ORDERS, user="ann").json()
    key = ottla("kafka-console-consumer", "--bootstrap-server", lake.bootstrap, "--topic", KEY_TOPIC,
                "--partition", 0, "--offset", "earliest", "--max-messages", 1).strip()
    assert len(key) == 64 and fetch(loaded) == 200
    lake.ottla("backup", "create", f"file://{directory}/backups", "--without-secrets")
    copy = b"".join(it.read_bytes() for it in (directory / "backups").rglob("*") if it.is_file())
    assert b"table/s3://ottla/" in copy and key.encode() not in copy
    assert "system topic" in error_of(lambda: lake.alter(KEY_TOPIC, TABLE))
    lake.ottla("topic", "delete", KEY_TOPIC)
    eventually("the keys end", lambda: fetch(loaded), 403)
    assert fetch(call(lake.url + ORDERS, user="ann").json()) == 200
    assert fetch(loaded) == 403


def test_an_entry_with_the_wrong_topic_does_not_open_a_table(lake):
    add_table(lake, "wages")
    entry = {"table": {"namespace": "kafka", "name": "alias"}, "topic": "orders"}
    location = lake.pyiceberg.table("kafka.wages").location()
    lake.produce("_ottla_iceberg", [{"key": f"table/{location}", "value": json.dumps(entry)}])
    assert call(lake.url + ORDERS.replace("orders", "alias"), user="ann").status_code == 404


def test_resetting_the_tables_name_needs_read(lake):
    lake.alter("orders", {"iceberg.table": "private.orders"})
    lake.add_user("bob", "AlterConfigs")
    bob = lake.cli("bob")
    assert "requires Read" in bob.error("config set topic orders iceberg.table=")
    assert "requires Read" in bob.error("config unset topic orders iceberg.table")
    bob("config unset topic orders iceberg.table iceberg.enable")


def test_a_tenant_gets_no_table_from_before_its_creation(lake):
    lake.create("acme.wages", JSON)
    produce_ids(lake, range(3), "acme.wages")
    lake.wait_rows("kafka.acme_wages", 3)
    lake.ottla("topic", "delete", "acme.wages")
    lake.ottla("tenant", "create", "acme")
    assert PyIceberg(lake.add_user("acme/admin")).catalog.list_namespaces() == []
    assert call(lake.url + ORDERS.replace("orders", "acme_wages"), user="acme/admin").status_code == 404
    assert lake.cli("acme/admin").tables() == {}
    assert "there is no table" in lake.cli("acme/admin").error("table drop kafka.acme_wages")


def test_a_new_tenant_gets_a_table_in_its_namespace_only_if_asked(lake):
    lake.create("acme.wages", {**JSON, "iceberg.table": "acme.wages"})
    produce_ids(lake, range(3), "acme.wages")
    lake.wait_rows("acme.wages", 3)
    lake.ottla("topic", "delete", "acme.wages")
    assert "table acme.wages would belong to it" in lake.cli("admin").error("tenant create acme")
    lake.ottla("tenant", "create", "acme", "--adopt")


def test_a_namesake_topic_does_not_open_the_table(lake):
    loaded = call(lake.url + ORDERS, user="ann").json()
    ottla("kafka-topics", "--bootstrap-server", lake.bootstrap, "--delete", "--topic", "orders")
    wait_status(lake.url + ORDERS, 403, "ann")
    assert ids(lake.duckdb) == list(range(30))
    lake.create("orders", {"iceberg.value.format": "json"})
    wait_reason(lake, "orders", "stopped")
    assert "an earlier topic orders" in call(lake.url + ORDERS, user="ann").text
    assert fetch(loaded) == 403
    lake.ottla("table", "resume", "orders", "--skip")
    wait_status(lake.url + ORDERS, 200, "ann")


def test_a_tenant_sees_only_its_namespace(lake):
    for tenant in ("acme", "other"):
        lake.ottla("tenant", "create", tenant)
    acme, other = lake.add_user("acme/admin"), lake.add_user("other/admin")
    add_table(lake, "acme.orders")
    assert ids(DuckDb(acme), "acme.orders") == ids(PyIceberg(acme), "acme.orders") == list(range(30))
    assert [PyIceberg(it).catalog.list_namespaces() for it in (acme, other)] == [[("acme",)], []]
    assert call(lake.url + ORDERS, user="acme/admin").status_code == 404
    assert call(lake.url + ORDERS.replace("kafka", "acme"), user="other/admin").status_code == 404
    lake.ottla("topic", "delete", "acme.orders")
    wait_reason(lake, "acme.orders", "detached")
    assert ids(DuckDb(acme), "acme.orders") == list(range(30))
