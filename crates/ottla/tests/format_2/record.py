"""Records the fixtures of ../stored_format.rs from a binary that writes format version 2 (commit bf4255c).

record.py BINARY

It takes about five minutes, since the console stores metrics in steps of two minutes. In the fixtures, {directory}
stands for the test's directory and {peer} for the address of a webhook or another registry.
"""

import http.server
import json
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

HERE = pathlib.Path(__file__).resolve().parent
BINARY = sys.argv[1]
TOPICS = ["_schemas", "_ottla_schema_exporters", "_ottla_alerts",
          "connect-configs", "connect-offsets", "connect-status"]
FILES = ["ottla-alerts.json", "ottla-day.json", "ottla-assistants-may-change"]
SETTINGS = """process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:0
listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0
controller.listener.names=CONTROLLER
offsets.topic.replication.factor=1
metrics.listeners=
rest.proxy.listeners=
schema.registry.listeners=http://127.0.0.1:0
console.listeners=http://127.0.0.1:0
connect.offset.flush.interval.ms=1000
"""
#: The service, the path, and a JSON pointer to the part of the response that must stay the same.
QUERIES = [
    "schemas /subjects?deleted=true", "schemas /subjects", "schemas /subjects/orders-value/versions/1",
    "schemas /subjects/orders-value/versions/2", "schemas /subjects/cities-value/versions/1",
    "schemas /subjects/visits-value/versions/1", "schemas /config/orders-value", "schemas /mode/cities-value",
    "schemas /exporters/backup", "schemas /exporters/backup/status /state", "schemas /exporters/backup/status /offset",
    "connect /connectors/lines/config", "connect /connectors/lines/offsets",
    "connect /connectors/lines/topics", "connect /connectors/paused/status /connector/state",
    "console /api/alerts /settings", "console /api/assistants /may_change",
]


class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(204)
        self.end_headers()


def call(service, method, path, body=None):
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json"}
    request = urllib.request.Request(f"http://{addresses[service]}{path}", data, headers, method=method)
    return json.loads(urllib.request.urlopen(request).read() or "null")


def tool(name, *words):
    command = [BINARY, name, "--bootstrap-server", addresses["PLAINTEXT"], *words]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def register(subject, schema, **more):
    text = schema if isinstance(schema, str) else json.dumps(schema)
    call("schemas", "POST", f"/subjects/{subject}/versions", {"schema": text, **more})


def fill():
    order = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}
    register("orders-value", order)
    register("orders-value", {**order, "fields": [*order["fields"], {"name": "city", "type": "string", "default": ""}]})
    register("cities-value", {"type": "object", "properties": {"name": {"type": "string"}}}, schemaType="JSON")
    register("visits-value", 'syntax = "proto3"; message Visit { string page = 1; }', schemaType="PROTOBUF")
    register("deleted-value", {"type": "string"})
    call("schemas", "DELETE", "/subjects/deleted-value")
    call("schemas", "PUT", "/config/orders-value", {"compatibility": "FULL"})
    call("schemas", "PUT", "/mode/cities-value", {"mode": "READONLY"})
    call("schemas", "POST", "/exporters", {
        "name": "backup", "subjects": ["orders-*"], "contextType": "CUSTOM", "context": "copy",
        "config": {"schema.registry.url": f"http://{addresses['schemas']}"}})
    (directory / "lines.txt").write_text("one\ntwo\n")
    (directory / "empty.txt").touch()
    for name, file in [("lines", "lines.txt"), ("paused", "empty.txt")]:
        config = {"connector.class": "FileStreamSource", "file": str(directory / file), "topic": "lines"}
        call("connect", "PUT", f"/connectors/{name}/config", config)
    call("connect", "PUT", "/connectors/paused/pause")
    # This one fails, so that an alert is sent and stored as sent.
    config = {"connector.class": "FileStreamSink", "file": str(directory / "missing/out.txt"), "topics": "lines"}
    call("connect", "PUT", "/connectors/failing/config", config)
    call("console", "PUT", "/api/assistants", {"may_change": True})
    call("console", "PUT", "/api/alerts", {
        "lag_seconds": 120, "except_groups": ["batch-*"], "disk_percent": 0,
        "quiet": {"from": "03:00", "to": "03:01", "zone": "+01:00"},
        "receivers": [{"channel": "webhook", "url": f"http://{webhook}/alerts"}]})
    call("console", "POST", "/api/topics", {"name": "visits"})
    day, alerts = (directory / "data" / name for name in ("ottla-day.json", "ottla-alerts.json"))
    while not (day.exists() and "visits" in day.read_text() and "failing" in alerts.read_text()):
        for _ in range(5):
            call("console", "POST", "/api/topics/visits/records", {"value": {"text": "a page"}})
        time.sleep(1)
    call("schemas", "PUT", "/exporters/backup/pause")


def save(name, text):
    for actual, placeholder in [(directory, "{directory}"), (webhook, "{peer}"), (addresses["schemas"], "{peer}"),
                                (addresses["connect"], "{peer}")]:
        text = text.replace(str(actual), placeholder)
    (HERE / name).parent.mkdir(exist_ok=True)
    (HERE / name).write_text(text)


def record():
    responses = []
    for query in QUERIES:
        service, path, pointer = [*query.split(), ""][:3]
        value = call(service, "GET", path)
        for key in pointer.split("/")[1:]:
            value = value[key]
        responses.append(f"{service}\t{path}\t{pointer}\t{json.dumps(value, ensure_ascii=False)}\n")
    save("responses.txt", "".join(responses))
    for topic in TOPICS:
        partitions = re.search(r"PartitionCount: (\d+)", tool("kafka-topics", "--describe", "--topic", topic))[1]
        records = tool("kafka-console-consumer", "--topic", topic, "--from-beginning", "--timeout-ms", "10000",
                       "--formatter-property", "print.key=true").splitlines(keepends=True)
        # The session key is a secret with a lifetime of an hour; a worker creates a new one.
        records = [line for line in records if not line.startswith("session-key\t")]
        save(f"topics/{topic}.txt", f"partitions={partitions}\n" + "".join(records))
    for name in FILES:
        save(f"files/{name}", (directory / "data" / name).read_text())


server = http.server.HTTPServer(("127.0.0.1", 0), Webhook)
threading.Thread(target=server.serve_forever, daemon=True).start()
webhook = f"127.0.0.1:{server.server_port}"
with tempfile.TemporaryDirectory() as temporary:
    directory = pathlib.Path(temporary)
    with socket.create_server(("127.0.0.1", 0)) as probe:
        connect = f"http://127.0.0.1:{probe.getsockname()[1]}"
    more = f"connect.listeners={connect}\nconsole.connect.url={connect}\nlog.dirs={directory / 'data'}\n"
    (directory / "server.properties").write_text(SETTINGS + more)
    node = subprocess.Popen([BINARY, "start", directory / "server.properties"], stdout=subprocess.PIPE, text=True)
    try:
        addresses = dict(re.findall(r"(\w+)(?: http)?://([\d.:]+)", node.stdout.readline()))
        fill()
        record()
    finally:
        node.terminate()
        node.wait()
