"""The jobs of an LDAP user do not run on groups that are not known."""

from contextlib import ExitStack
from pathlib import Path

import pytest
from identity_cluster import Cluster, basic, check, ldap_settings
from slapd import group, start_slapd, user

from harness.certificates import Authority
from harness.eventually import eventually


@pytest.mark.requires("apt-get", "dpkg-deb", "openssl")
@pytest.mark.parametrize("cause", ["outage", "ambiguity"])
def test_a_query_needs_known_groups(stack: ExitStack, directory: Path, cause: str) -> None:
    slapd = start_slapd(stack, directory, Authority(directory / "certificates"))
    slapd.modify(user("lea", "lea"), group("admins", "lea"))
    settings = {**ldap_settings(slapd), "sasl.enabled.mechanisms": "PLAIN", "authentication.method": "BASIC"}
    cluster = Cluster(directory, [settings]).start(stack)
    broker = cluster.brokers[0]
    text = "CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='s', PARTITIONS=1, VALUE_FORMAT='JSON');"
    body = {"ksql": f"{text} CREATE STREAM c AS SELECT * FROM s;"}
    eventually("the query is created", lambda: cluster.http("ksql", "/ksql", basic("lea", "of lea"), body)[0], 200)

    def logs(line: str) -> None:
        eventually(f"the log has {line!r}", lambda: line in broker.log.read_text(), True, 30)

    if cause == "ambiguity":
        slapd.modify(user("namesake", "lea"))
        logs("Authorization denied to Read")
        return
    slapd.stop()
    broker.stop()
    broker.start()
    logs("Waiting for the groups of lea")
    assert "LDAP is unavailable" in cluster.ottla("user", "create", "bob", "--prefix", "bob.")
    cluster.ottla("record", "write", "s", stdin='{"n": 4711}')
    check("a record is copied", "4711" in cluster.ottla("record", "read", "C"), False)
    slapd.start()
    eventually("the query continues", lambda: "4711" in cluster.ottla("record", "read", "C"), True, 90)


@pytest.mark.requires("apt-get", "dpkg-deb", "openssl")
def test_a_connector_waits_for_the_groups_of_its_owner(stack: ExitStack, directory: Path) -> None:
    slapd = start_slapd(stack, directory, Authority(directory / "certificates"))
    slapd.modify(user("lea", "lea"), group("admins", "lea"))
    settings = {**ldap_settings(slapd), "sasl.enabled.mechanisms": "PLAIN", "authentication.method": "BASIC"}
    cluster = Cluster(directory, [settings]).start(stack)
    broker, output = cluster.brokers[0], directory / "output"
    output.touch()
    cluster.ottla("topic", "create", "s")
    config = {"connector.class": "FileStreamSink", "topics": "s", "file": str(output), "ottla.owner": "lea"}
    body = {"name": "c", "config": config | {"value.converter": "org.apache.kafka.connect.storage.StringConverter"}}
    eventually("it is created", lambda: cluster.http("connect", "/connectors", basic("lea", "of lea"), body)[0], 201)
    slapd.stop()
    broker.stop()
    broker.start()
    eventually("it has tried to read", lambda: "the groups of lea are not known" in broker.log.read_text(), True, 60)
    cluster.ottla("record", "write", "s", stdin="4711")
    check("the output in the outage", output.read_text(), "")
    slapd.start()
    eventually("it continues", output.read_text, "4711\n", 90)
