"""A migrated config means what it meant: our defaults are the originals', or the config gets those."""

import configparser
import json
import threading
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from harness.local_cluster import ottla
from harness.nodes import free_port
from harness.servers import LOOPBACK
from harness.waiting import TIMEOUT_SECONDS, until
from harness.worker import JSON, ConnectApi, start_broker, start_built_in

#: Why a difference changes no data that the original delivers.
HARMLESS = {
    "only tunes": "rabbitmq.prefetch.count read.timeout.ms rotate.schedule.interval.ms",
    "retries an outage for ever, and a rejection never": "max.retries retry.on.status.codes",
    "is the same by another name": "topic.naming.strategy s3.credentials.provider.class http.proxy.port plugin.name "
                                   "csv.file.charset",
    "is detected for each file": "csv.separator.char csv.escape.char csv.skip.lines",
    "matters only on a replica, where the source asks for it": "timestamp.delay.interval.ms",
    "follows errors.tolerance in both": "mongo.errors.tolerance",
    "applies only to a new publication": "publication.autocreate.mode",
    "keeps NULL": "replace.null.with.default csv.null.field.indicator",
    "loses or misplaces records": "db.timezone timestamp.extractor file.minimum.age.ms csv.first.row.as.header",
    "applies a delete by its key, or rejects it": "delete.enabled delete.on.null.values behavior.on.null.values",
    "accepts more": "parser.timestamp.date.formats",
}
#: With these, every default has an effect.
CONDITIONS = {"request.body.format": "json", "auth.type": "oauth2", "format.class": "JsonFormat"}
ARRAY = "batch.json.as.array"
HTTP_SINK = {"connector.class": "io.confluent.connect.http.HttpSinkConnector", "topics": "t",
             "request.body.format": "json", "key.converter": JSON, "value.converter": JSON}


def test_every_difference_is_known(stack, directory):
    connect = start_built_in(stack, directory)
    originals = configparser.ConfigParser(interpolation=None, delimiters="=")
    originals.optionxform = str
    originals.read(Path(__file__).with_name("original_defaults.txt"))
    different = set()
    for name in originals.sections():
        found = connect.request("PUT", f"/connector-plugins/{name}/config/validate",
                                {"connector.class": name, **CONDITIONS})
        ours = {it["definition"]["name"]: it["definition"]["default_value"] or "" for it in found["configs"]}
        ours |= found.get("original_defaults", {})
        different |= {key for key, value in originals[name].items() if ours[key].lower() != value.lower()}
    assert different == set(" ".join(HARMLESS.values()).split())


def as_original(stack: ExitStack, worker: ConnectApi) -> str:
    """Returns the URL of a proxy through which the worker's plugins have the defaults of their originals."""

    class Handler(BaseHTTPRequestHandler):
        def forward(self) -> None:
            sent = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, found = worker.ask(self.command, self.path, json.loads(sent) if sent else None)
            if "/config/validate" in self.path:
                originals = found.pop("original_defaults", {})
                for definition in (it["definition"] for it in found["configs"]):
                    definition["default_value"] = originals.get(definition["name"], definition["default_value"])
            body = b"" if found is None else json.dumps(found).encode()
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        do_GET = do_PUT = do_POST = do_PATCH = do_DELETE = forward  # noqa: N815

    server = stack.enter_context(ThreadingHTTPServer((LOOPBACK, 0), Handler))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stack.callback(server.shutdown)
    return f"http://{LOOPBACK}:{server.server_port}"


def test_a_moved_connector_keeps_its_defaults(stack: ExitStack, directory: Path) -> None:
    first, second = (start_built_in(stack, directory / name) for name in ("first", "second"))
    config = HTTP_SINK | {"http.api.url": f"{first.url}/unused"}
    found = first.request("PUT", f"/connector-plugins/{config['connector.class']}/config/validate", config)
    assert [it.partition(":")[0] for it in found["warnings"]] == [ARRAY]
    for name, source, expected in (("migrated", as_original(stack, first), "true"), ("ours", first.url, None)):
        first.create(name, config)
        first.wait_running(name)
        ottla("connector", "--connect", second.url, "move", name, "--from", source)
        assert second.request("GET", f"/connectors/{name}/config").get(ARRAY) == expected


@pytest.mark.parametrize(("version", "settings", "expected"), [
    ("1.7.7", {}, "true"),
    ("0.3.0", {}, None),
    ("0.3.0", {"connect.connector.defaults": "original"}, "true"),
], ids=["handover", "upgrade", "upgrade_with_original_defaults"])
def test_a_connector_that_nodes_take_over_keeps_its_defaults(
    stack: ExitStack, directory: Path, version: str, settings: dict[str, str], expected: str | None
) -> None:
    node = start_broker(stack, directory)
    api = ConnectApi(f"http://{LOOPBACK}:{free_port()}", node.bootstrap)
    config = HTTP_SINK | {"name": "web", "http.api.url": f"{api.url}/unused"}
    status = {"state": "UNASSIGNED", "worker_id": "old:8083", "generation": 1, "version": version}
    stored = {"connect-configs": {"connector-web": {"properties": config}, "task-web-0": {"properties": config},
                                  "commit-web": {"tasks": 1}},
              "connect-status": {"status-connector-web": status}}
    for topic, records in stored.items():
        ottla("topic", "create", topic, "-c", "cleanup.policy=compact", "--server", node.bootstrap)
        for key, value in records.items():
            ottla("record", "write", topic, "--key", key, "--server", node.bootstrap, stdin=json.dumps(value))
    node.stop()
    node.settings |= {"connect.listeners": api.url, "connect.config.storage.topic": "connect-configs", **settings}
    node.start().wait_ready(TIMEOUT_SECONDS)
    until("Kafka Connect is ready", api.is_ready)
    api.wait_running("web")
    assert api.request("GET", "/connectors/web/config").get(ARRAY) == expected
    assert api.request("GET", "/connectors/web/tasks")[0]["config"].get(ARRAY) == expected
    if settings:
        status_code, refusal = api.ask("PUT", "/connectors/new/config", config | {"name": "new"})
        assert status_code == 400 and f"add {ARRAY}=true" in refusal["message"]
