"""The HTTP sink writes one report for each record to Confluent's reporter topics."""

import base64
import http.server
import os
import threading

import pytest
import web
from topics import Topics

from harness.eventually import eventually
from harness.servers import output
from harness.waiting import until
from harness.worker import STRING, start_broker, start_built_in


class Picky(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        is_bad = b"bad" in self.rfile.read(int(self.headers["content-length"]))
        self.send_response(400 if is_bad else 200)
        self.send_header("content-length", "2")
        self.end_headers()
        self.wfile.write(b"no" if is_bad else b"ok")


@pytest.mark.requires("kcat")
@pytest.mark.parametrize("is_elsewhere", [False, True], ids=["own_cluster", "other_cluster"])
def test_reports(stack, directory, is_elsewhere):
    server = stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Picky))
    threading.Thread(target=server.serve_forever).start()
    stack.callback(server.shutdown)
    connect = start_built_in(stack, directory)
    servers = start_broker(stack, directory / "other").bootstrap if is_elsewhere else ""
    Topics(connect.bootstrap).write("t", [("a", "one"), ("b", "bad"), ("c", "two")])
    connect.create("hook", {
        "connector.class": web.HTTP, "topics": "t", "key.converter": STRING, "value.converter": STRING,
        "http.api.url": f"http://127.0.0.1:{server.server_port}/", "batch.max.size": 3, "behavior.on.error": "log",
        "reporter.bootstrap.servers": servers, "reporter.result.topic.name": "${connector}-success",
        "reporter.result.topic.replication.factor": 1, "reporter.error.topic.name": "errors",
        **({"report.errors.as": "http_response"} if is_elsewhere else {}),
    })
    connect.wait_running("hook")

    def read(topic, layout):
        brokers = servers or connect.bootstrap
        return output("kcat", "-C", "-b", brokers, "-t", topic, "-e", "-q", "-f", f"{layout}\n").splitlines()

    eventually("the results", lambda: read("hook-success", "%k %s"), ['a "ok"', 'c "ok"'])
    (headers,) = read("errors", "%h")
    assert headers.startswith("input_record_offset=1,")
    assert headers.endswith("input_record_topic=t,response_content=no,status_code=400,payload=bad")
    (value,) = read("errors", "%s")
    assert value == '"no"' if is_elsewhere else "400" in value


def test_reports_of_an_encrypted_topic_are_not_stored_in_clear(stack, directory):
    """The reporter's cluster has neither the source topic nor its key."""
    (directory / "keys").write_text(f"k:1={base64.b64encode(os.urandom(32)).decode()}\n")
    connect = start_built_in(stack, directory, {"encryption.key.file": directory / "keys"})
    other = start_broker(stack, directory / "other")
    Topics(connect.bootstrap).create("t", 1, "--set", "encryption.key=k")
    connect.create("hook", {"connector.class": web.HTTP, "topics": "t", "http.api.url": connect.url,
                            "reporter.bootstrap.servers": other.bootstrap, "reporter.error.topic.name": "errors"})
    failure = until("the task fails", lambda: connect.failure("hook"), 60)
    assert "cannot create reporter topic errors" in failure and "key" in failure
