"""The query of an LDAP user does not run on groups that are not known."""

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
