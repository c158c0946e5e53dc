"""A migrated config means what it meant: our defaults are the originals', or a worker can select those."""

import configparser
from pathlib import Path

from harness.local_cluster import ottla
from harness.worker import start_built_in

#: Why a difference changes no data that the original delivers.
HARMLESS = {
    "only tunes": "batch.max.rows rabbitmq.prefetch.count read.timeout.ms",
    "retries an outage for ever, and a rejection never": "max.retries retry.on.status.codes",
    "is the same by another name": "topic.naming.strategy s3.credentials.provider.class http.proxy.port plugin.name",
    "is detected for each file": "csv.separator.char csv.escape.char csv.skip.lines csv.file.charset",
    "follows errors.tolerance in both": "mongo.errors.tolerance",
    "applies only to a new publication": "publication.autocreate.mode",
    "accepts more": "parser.timestamp.date.formats",
}
#: With these, every default has an effect.
CONDITIONS = {"request.body.format": "json", "auth.type": "oauth2", "format.class": "JsonFormat"}


def test_every_difference_is_known(stack, directory):
    connect = start_built_in(stack, directory, {"connect.connector.defaults": "original"})
    originals = configparser.ConfigParser(interpolation=None, delimiters="=")
    originals.optionxform = str
    originals.read(Path(__file__).with_name("original_defaults.txt"))
    different = set()
    for name in originals.sections():
        found = connect.request("PUT", f"/connector-plugins/{name}/config/validate",
                                {"connector.class": name, **CONDITIONS})
        ours = {it["definition"]["name"]: it["definition"]["default_value"] or "" for it in found["configs"]}
        different |= {key for key, value in originals[name].items() if ours[key].lower() != value.lower()}
    assert different == set(" ".join(HARMLESS.values()).split())


def test_a_moved_connector_keeps_its_defaults(stack, directory):
    original = start_built_in(stack, directory / "original", {"connect.connector.defaults": "original"})
    first, second = (start_built_in(stack, directory / name) for name in ("first", "second"))
    config = {"connector.class": "io.confluent.connect.http.HttpSinkConnector", "topics": "t",
              "http.api.url": f"{first.url}/unused", "request.body.format": "json"}
    found = first.request("PUT", f"/connector-plugins/{config['connector.class']}/config/validate", config)
    assert [it.partition(":")[0] for it in found["warnings"]] == ["batch.json.as.array"]
    config |= {f"{part}.converter": "org.apache.kafka.connect.json.JsonConverter" for part in ("key", "value")}
    for name, source, expected in (("migrated", original, "true"), ("ours", first, None)):
        source.create(name, config)
        source.wait_running(name)
        ottla("connector", "--connect", second.url, "move", name, "--from", source.url)
        assert second.request("GET", f"/connectors/{name}/config").get("batch.json.as.array") == expected
