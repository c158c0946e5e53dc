"""Sinks over HTTP: OpenSearch and a web server, both of which fail on the way."""

import http.server
import json
import pathlib
import ssl
import threading
import time
import urllib.error
import urllib.request

import records
from connectors import Connectors

from harness import jars
from harness.servers import Server

ELASTICSEARCH = "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector"
OPENSEARCH = "io.aiven.kafka.connect.opensearch.OpensearchSinkConnector"
HTTP = "io.confluent.connect.http.HttpSinkConnector"
HERE = pathlib.Path(__file__).parent


class OpenSearch(Server):
    def command(self):
        libraries = jars.of_project("opensearch", (HERE / "opensearch.xml").read_text())
        return ["java", "-Xmx512m", "-cp", f"{libraries}/*", HERE / "Search.java", self.directory / "data", self.port]

    def is_ready(self):
        try:
            return self.ask("/_cluster/health")["status"] in ("yellow", "green")
        except OSError:
            return False

    def ask(self, path, body=None, method=None):
        request = urllib.request.Request(f"http://127.0.0.1:{self.port}{path}", headers={"content-type": "application/json"},
                                         data=body and json.dumps(body).encode(), method=method)
        with urllib.request.urlopen(request, timeout=10) as answer:
            return json.load(answer)

    def documents(self, index):
        """Documents by id; none while there is no such index."""
        try:
            self.ask(f"/{index}/_refresh")
            found = self.ask(f"/{index}/_search?size=10000", {"query": {"match_all": {}}})
        except OSError:
            return {}
        return {hit["_id"]: hit["_source"] for hit in found["hits"]["hits"]}


class Web:
    """A web server that is busy every seventh time, and keeps what it took. With a certificate it speaks TLS."""

    def __init__(self, certificate=None):
        self.taken, self.count = [], 0
        outer = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_PUT(self):
                body = self.rfile.read(int(self.headers["content-length"]))
                outer.count += 1
                if is_busy := outer.count % 7 == 0:
                    status = 503
                else:
                    status = 200
                    outer.taken.append((self.path, json.loads(body)))
                self.send_response(status)
                self.send_header("content-length", "0")
                self.end_headers()
                self.close_connection = is_busy

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.port = self.server.server_address[1]
        if certificate:
            context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
            context.load_cert_chain(certificate)
            self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()


def blocked(run, search):
    """An index that is blocked for a while loses nothing, although malformed documents are ignored."""
    search.ask("/blocked", {"settings": {"index.blocks.write": True}, "mappings": {"properties": {"n": {"type": "long"}}}}, "PUT")
    sinks = Connectors(run, "ottla", "blocked")
    sinks.send("blocked", [{"n": 1}, {"n": "malformed"}, {"n": 3}])
    sinks.start("blocked", {"connector.class": ELASTICSEARCH, "topics": "blocked", "key.ignore": "true",
                            "connection.url": f"http://127.0.0.1:{search.port}", "value.converter.schemas.enable": "false",
                            "value.converter": "org.apache.kafka.connect.json.JsonConverter", "behavior.on.malformed.documents": "ignore"})
    sinks.expect_status("blocked", "RUNNING", "cluster_block_exception")
    search.ask("/blocked/_settings", {"index.blocks.write": False}, "PUT")
    sinks.expect("blocked", "documents", lambda: sorted(row["n"] for row in search.documents("blocked").values()), [1, 3])


def run(scenario, run, rows):
    """Every record is a document, deletions included, though OpenSearch is killed; the web server has every record."""
    search, web = run.start(OpenSearch), Web()
    search.ask("/_index_template/again", {"index_patterns": ["again*"],
                                          "template": {"mappings": {"dynamic": False, "properties": {"name": {"type": "keyword"}}}}}, "PUT")
    half = rows // 2
    pairs = list(records.flat(rows))
    scenario.send(run.broker.bootstrap, "flat", pairs[:half])
    by_id = {"transforms": "id", "transforms.id.type": "org.apache.kafka.connect.transforms.ExtractField$Key",
             "transforms.id.field": "id", "connection.url": f"http://127.0.0.1:{search.port}", "behavior.on.null.values": "delete"}
    one = run.worker("ottla", "worker", {
        "elasticsearch": {"connector.class": ELASTICSEARCH, "topics": "flat", **by_id},
        "opensearch": {"connector.class": OPENSEARCH, "topics": "flat", **by_id, "topic.index.map": "flat:again",
                       "index.write.method": "upsert"},
        "http": {"connector.class": HTTP, "topics": "flat", "http.api.url": f"http://127.0.0.1:{web.port}/${{topic}}",
                 "request.method": "PUT", "request.body.format": "json", "batch.max.size": 10, "batch.json.as.array": "true",
                 "retry.backoff.ms": 10, "behavior.on.null.values": "ignore"}})
    one.wait(lambda: len(search.documents("flat")) == half)
    search.kill()
    scenario.send(run.broker.bootstrap, "flat", pairs[half:])
    gone = [key for key, _ in pairs[::5]]
    scenario.send(run.broker.bootstrap, "flat", [(key, None) for key in gone])
    time.sleep(1)
    search.start()
    left = rows - len(gone)
    one.wait(lambda: len(search.documents("flat")) == left and len(search.documents("again")) == left)
    one.wait(lambda: sum(len(body) for _, body in web.taken) >= rows)
    wanted = {str(row["id"]): row["name"] for row in (json.loads(value)["payload"] for _, value in pairs)}
    for key in gone:
        del wanted[str(json.loads(key)["payload"]["id"])]
    failed = 0
    for index in ("flat", "again"):
        found = {id: document["name"] for id, document in search.documents(index).items()}
        failed += scenario.expect(f"OpenSearch, {index}", found, wanted)
    types = search.ask("/flat/_mapping")["flat"]["mappings"]["properties"]
    failed += scenario.expect("types of fields", {name: types[name]["type"] for name in ("id", "name", "made")},
                              {"id": "long", "name": "text", "made": "date"})
    failed += scenario.expect("types of a template", search.ask("/again/_mapping")["again"]["mappings"]["properties"],
                              {"name": {"type": "keyword"}})
    blocked(run, search)
    ids = [row["id"] for _, body in web.taken for row in body]
    failed += scenario.expect("web server", (sorted(ids), {path for path, _ in web.taken}), (list(range(rows)), {"/flat"}))
    return failed
