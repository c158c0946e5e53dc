"""The bundle for a bug report has none of the markers that are planted in secrets and records."""

import io
import json
import tarfile
from contextlib import ExitStack
from pathlib import Path

from secured import PASSWORD, Site

from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import error_of, ottla
from harness.waiting import succeed, until

MARKER, NUMBER = "zq7planted", "918273645546"
PASSWORDS = [
    "backup.passphrase",
    "console.assistant.api.key",
    "delegation.token.secret.key",
    "encryption.vault.token",
    "iceberg.catalog.token",
    "ldap.java.naming.security.credentials",
    "mirror.secret.key",
    "ssl.key.password",
    "ssl.keystore.password",
    "ssl.truststore.password",
]
SHARE_STATE = {f"share.coordinator.state.topic.{it}": 1 for it in ("num.partitions", "replication.factor", "min.isr")}


def secret(name):
    return f"{MARKER}-{name}-{'x' * 32}"


def unpack(archive):
    with tarfile.open(fileobj=io.BytesIO(archive), mode="r:gz") as tar:
        return {it.name.removeprefix("ottla-bundle/"): tar.extractfile(it).read().decode() for it in tar}


def plant(site, directory, closed):
    """Secrets go into users, receivers, a queue and connectors; records into a sink and a view that reject them."""
    hook = f"http://user:{secret('login')}@{closed}/{secret('path')}"
    headers = {"X-Token": secret("header")}
    site.put("alerts", {"receivers": [{"channel": "webhook", "url": hook, "headers": headers}]})
    site.put("alerts/heartbeat", {"url": hook, "headers": headers})
    site.put("access/users/ann", {"password": secret("user")})
    site.ottla("config", "set", "broker", "all", f"push.allowed.urls=http://{closed}/{MARKER}")
    site.ottla("queue", "create", "hooks", "--push", f"http://{closed}/{MARKER}")
    site.ottla("record", "write", "hooks", f"{MARKER} in a queue")
    site.ottla("topic", "create", "orders", "--partitions", 1)
    site.ottla("config", "set", "topic", "orders", "retention.ms=987654321")
    site.ottla("record", "write", "orders", json.dumps({"amount": f"{MARKER} {NUMBER}"}), NUMBER + MARKER)
    json_values = {"value.converter": "org.apache.kafka.connect.json.JsonConverter"}
    json_values["value.converter.schemas.enable"] = "false"
    cast = {
        "transforms": "cast",
        "transforms.cast.type": "org.apache.kafka.connect.transforms.Cast$Value",
        "transforms.cast.spec": "amount:int32",
    }
    sink = {"connector.class": "FileStreamSink", "topics": "orders", "file": str(directory / "out")}
    sink |= {"key.converter": "org.apache.kafka.connect.storage.StringConverter"} | json_values | cast
    succeed(lambda: site.put("connect/connectors/strict/config", sink))
    tolerant = {"errors.tolerance": "all", "errors.log.enable": "true", "errors.log.include.messages": "true"}
    site.put("connect/connectors/tolerant/config", sink | tolerant)
    http = {"connector.class": "io.confluent.connect.http.HttpSinkConnector", "topics": "orders"}
    http |= {"http.api.url": f"http://{closed}/{secret('url')}", "auth.type": "BASIC", "connection.user": "u"}
    http |= {"connection.password": secret("connector")}
    http |= {f"{it}.converter": "org.apache.kafka.connect.storage.StringConverter" for it in ("key", "value")}
    site.put("connect/connectors/post/config", http)
    stream = "CREATE STREAM s (amount STRING) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');"
    succeed(lambda: site.call("sql/statements", {"sql": stream, "dialect": "ksql"}))
    view = f"CREATE MATERIALIZED VIEW v AS SELECT sum(amount::int) AS n FROM s WHERE amount <> '{MARKER}';"
    site.call("sql/statements", {"sql": view})


def test_a_bundle_has_no_secret_and_no_record(stack: ExitStack, directory: Path) -> None:
    closed = f"127.0.0.1:{nodes.free_port()}"
    settings = {name: secret(name) for name in PASSWORDS} | SHARE_STATE
    settings |= {f"{it}.listeners": f"http://127.0.0.1:{nodes.free_port()}" for it in ("connect", "ksql")}
    # A password on a line of its own, and one in a setting that is no password.
    settings |= {secret("line"): "", "confluent.schema.registry.url": f"http://{closed}/{secret('registry')}"}
    site = Site(stack, directory / "node", settings)
    plant(site, directory, closed)

    # The test means something only if the product's own views quote the markers.
    until("the view quotes the record", lambda: f"{MARKER} {NUMBER}" in site.ottla("job", "list"), 60)
    until("the list of problems quotes it", lambda: MARKER in site.send("problems")[1], 60)
    until("a heartbeat has failed", lambda: "failed to send the heartbeat" in site.node.log.read_text(), 60)
    assert MARKER in site.node.log.read_text()

    path = directory / "bundle.tar.gz"
    assert f"wrote {path}" in site.ottla("doctor", "--bundle", path)
    with site.open("bundle") as response:
        bundles = [unpack(path.read_bytes()), unpack(response.read())]
    for files in bundles:
        for name, text in files.items():
            leaks = [line for line in text.splitlines() if MARKER in line.lower() or NUMBER in line or PASSWORD in line]
            assert not leaks, name
        assert files["missing.txt"] == ""
        assert "ConnectorFailed" in files["problems.jsonl"]
        jobs = {it["name"]: it for it in map(json.loads, files["jobs.jsonl"].splitlines())}
        assert (jobs["strict"]["state"], jobs["strict"]["reason"]) == ("failed", "[omitted]")
        assert "987654321" in files["history.jsonl"] and "connector post" in files["history.jsonl"]
        shown = json.loads(files["node-1/settings.json"])["settings"]
        assert (shown["node.id"]["value"], shown["ssl.key.password"]["value"]) == ("1", "[omitted]")
        assert 'topic="orders"' in files["node-1/metrics.txt"]
        assert "failed to send the heartbeat: …:… cannot be reached" in files["node-1/log.txt"]
        assert "schema validation is unavailable" in files["node-1/log.txt"]


def test_a_bundle_needs_an_administrator(stack: ExitStack, directory: Path) -> None:
    site = Site(stack, directory / "node")
    site.add_user("bob")
    for operation in ("Describe", "DescribeConfigs"):
        site.allow("bob", operation, "--cluster")
    login = 'org.apache.kafka.common.security.scram.ScramLoginModule required username="bob" password='
    config, path = directory / "bob.properties", directory / "bundle.tar.gz"
    line = f"{login}{json.dumps(PASSWORD)};".replace("\\", "\\\\")
    config.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={line}\n")
    command = ["doctor", "--bundle", path, "--server", site.logins, "--config", config]
    assert "needs an administrator" in error_of(lambda: ottla(*command))
    assert not path.exists() and site.send("bundle", user="bob")[0] == 403
    site.allow("bob", "Alter", "--cluster")
    eventually("the permission", lambda: "wrote" in ottla(*command), True)
    assert "node-1/log.txt" in unpack(path.read_bytes())
