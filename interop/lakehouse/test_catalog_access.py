"""Who may read a table and its files. security/access compares the routes with the Kafka port's ACLs."""

import json
import os

import pytest
from confluent_kafka import Consumer, TopicPartition

from catalog_nodes import ORDERS, PASSWORD, CatalogLake, add_table, call, ids, wait_reason, wait_status
from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.servers import output
from harness.waiting import until
from judges import DuckDb, PyIceberg


@pytest.fixture
def lake(stack, directory):
    lake = CatalogLake(stack, directory, {"audit.log.topic": "audit"})
    add_table(lake)
    lake.add_user("ann", "Read")
    return lake


def fetch(loaded, *more, location=None, secret=None):
    """Returns the status of a request for a table's metadata file, which curl signs."""
    config = loaded["config"]
    url = config["s3.endpoint"] + (location or loaded["metadata-location"]).removeprefix("s3:/")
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
