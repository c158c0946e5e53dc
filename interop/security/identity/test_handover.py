"""What an administrator is told to do with the jobs of a user who has left can be done."""

import json
import re
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest
from identity_cluster import Cluster, basic

from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.plugin import kept_after_failure

STRINGS = "org.apache.kafka.connect.storage.StringConverter"
ROOT = basic("root", "secret")


@pytest.fixture(scope="module")
def cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        settings = {
            "sasl.enabled.mechanisms": "SCRAM-SHA-256,SCRAM-SHA-512",
            "authentication.method": "BASIC",
            "share.coordinator.state.topic.replication.factor": 1,
            "share.coordinator.state.topic.min.isr": 1,
            # The backoff that a query has reached after a quarter of an hour without access.
            "ksql.query.retry.backoff.initial.ms": 900_000,
        }
        cluster = Cluster(directory, [settings]).start(stack)
        add_user(cluster, "root")
        yield cluster


def add_user(cluster: Cluster, name: str) -> None:
    change = f"--alter --entity-type users --entity-name {name} --add-config SCRAM-SHA-512=[password=secret]"
    ottla("kafka-configs", "--bootstrap-server", f"127.0.0.1:{cluster.internal[0]}", *change.split())
    cluster.ottla("role", "grant", "SystemAdmin", "--to", f"User:{name}")
    eventually("it logs in", lambda: cluster.http("connect", "/connectors", basic(name, "secret"))[0], 200)


def sink(cluster: Cluster, name: str, topic: str, **more: str) -> dict[str, Any]:
    config = {"connector.class": "FileStreamSink", "topics": topic, "file": str(cluster.folder / name)}
    return {"name": name, "config": config | {"value.converter": STRINGS} | more}


def create_sink(cluster: Cluster, name: str, topic: str, **more: str) -> int:
    return cluster.http("connect", "/connectors", ROOT, sink(cluster, name, topic, **more))[0]


def create_view(cluster: Cluster, user: str) -> None:
    """Creates the view `USER.total`, which counts the records of `USER.in`."""
    add_user(cluster, user)
    cluster.ottla("topic", "create", f"{user}.in")
    cluster.ottla("record", "write", f"{user}.in", '{"n": 1}')
    view = {"ksql": f'CREATE MATERIALIZED VIEW "{user}.total" AS SELECT count(*) AS n FROM "{user}.in";'}
    status, text = cluster.http("ksql", "/ksql", basic(user, "secret"), view | {"dialect": "postgres"})
    assert status == 200, text
    eventually("it is listed", lambda: len(owned(cluster, user)), 1)


def disable(cluster: Cluster, user: str) -> None:
    cluster.ottla("user", "disable", user, "--execute")
    eventually("its job stops", lambda: "is disabled" in str(owned(cluster, user)), True, 40)


def owned(cluster: Cluster, user: str) -> list[dict[str, Any]]:
    return list(json.loads(cluster.ottla("job", "owners", "--of", user, "--format", "json")))


def test_a_sink_names_its_disabled_owner(cluster: Cluster) -> None:
    add_user(cluster, "ann")
    cluster.ottla("topic", "create", "lines")
    assert create_sink(cluster, "lines", "lines", **{"ottla.owner": "ann"}) == 201
    cluster.ottla("record", "write", "lines", "one")
    output = cluster.folder / "lines"
    eventually("it writes", lambda: output.exists() and output.read_text(), "one\n")
    disable(cluster, "ann")
    cluster.ottla("user", "enable", "ann")
    cluster.ottla("record", "write", "lines", "two")
    eventually("it continues", lambda: "two" in output.read_text(), True)
    eventually("it is not suspended", lambda: owned(cluster, "ann")[0].get("suspended"), None)


def test_a_view_resumes_with_its_owner_whatever_its_backoff(cluster: Cluster) -> None:
    create_view(cluster, "eve")
    disable(cluster, "eve")
    cluster.ottla("record", "write", "eve.in", '{"n": 1}')
    cluster.ottla("user", "enable", "eve")
    read = ("record", "read", "eve.total", "--from", "beginning")
    eventually("it counts what has waited", lambda: '{"n":2}' in cluster.ottla(*read), True, 30)


def test_a_view_with_a_dot_is_handed_over_as_its_status_says(cluster: Cluster) -> None:
    create_view(cluster, "bob")
    deletion = cluster.ottla("user", "delete", "bob")
    eventually("it has advice", lambda: "RESUME" in str(owned(cluster, "bob")), True, 30)
    [advice] = re.findall("SET .*;", owned(cluster, "bob")[0]["suspended"])
    status, text = cluster.http("ksql", "/ksql", ROOT, {"ksql": advice.replace("NAME", "root")})
    assert status == 200, text
    eventually("it runs", lambda: [it.get("suspended") for it in owned(cluster, "root")], [None])
    assert "ottla job owners --of bob" in deletion


def test_a_new_user_is_told_that_its_name_is_disabled(cluster: Cluster) -> None:
    assert "disabled" not in cluster.ottla("user", "create", "flo")
    cluster.ottla("user", "disable", "flo", "--execute")
    cluster.ottla("user", "delete", "flo")
    assert "ottla user enable flo" in cluster.ottla("user", "create", "flo")


def test_a_queue_is_not_given_to_a_misspelled_or_disabled_user(cluster: Cluster) -> None:
    for name in ("cy", "dee", "gone"):
        add_user(cluster, name)
    cluster.ottla("user", "disable", "gone", "--execute")
    assert "created queue" in cluster.ottla("queue", "create", "jobs")
    assert "adopted 1" in cluster.ottla("job", "adopt", "--from", "ANONYMOUS", "--owner", "cy", "--execute")
    eventually("the first owner has it", lambda: len(owned(cluster, "cy")), 1)
    for name in ("de", "gone"):
        assert "cannot be the new owner" in cluster.ottla("job", "adopt", "--from", "cy", "--owner", name, "--execute")
    cluster.ottla("job", "adopt", "--from", "User:cy", "--owner", "User:dee", "--execute")
    eventually("the next owner has it", lambda: [it["owner"] for it in owned(cluster, "User:dee")], ["User:dee"])
