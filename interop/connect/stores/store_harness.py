"""What the tests of this directory share: servers that end with the test, and a Connect worker."""

import contextlib
import http.server
import json
import os
import pathlib
import subprocess
import threading
from collections.abc import Callable, Iterable, Mapping
from typing import Any
from unittest import mock

from harness import certificates, nodes
from harness.eventually import eventually
from harness.servers import Server, output
from harness.worker import STRING, ConnectApi, start_built_in

STORE_PASSWORD = "changeit"

#: Takes the method, path, headers and body of a request, and returns a status and a body.
Responder = Callable[[str, str, Any, bytes], tuple[int, str]]


class Sinks(ConnectApi):
    """The sink connectors of a node's built-in worker."""

    def produce(self, topic: str, records: Iterable[tuple[str, object]]) -> None:
        """Each record has the header `origin`. A value of None is a tombstone; one that is no string is JSON."""

        def text(value: object) -> str:
            return "NULL" if value is None else value if isinstance(value, str) else json.dumps(value)

        options = ("parse.key=true", "parse.headers=true", "null.marker=NULL")
        output(nodes.Ottla.binary(), "kafka-console-producer", "--bootstrap-server", self.bootstrap, "--topic", topic,
               *(word for option in options for word in ("--reader-property", option)),
               stdin="".join(f"origin:test\t{key}\t{text(value)}\n" for key, value in records))

    def sink(self, name: str, config: Mapping[str, object]) -> None:
        self.create(name, texts(config))

    def task(self, name: str) -> dict[str, Any]:
        status: Any = self.request("GET", f"/connectors/{name}/status")
        return dict(status["tasks"][0]) if status["tasks"] else {}

    def expect_failure(self, name: str, reason: str) -> None:
        def read() -> object:
            task = self.task(name)
            return task.get("state") == "FAILED" and reason in task["trace"] or task

        eventually(f"{name} stops: {reason}", read, True)

    def expect_committed(self, name: str, offset: int) -> None:
        def read() -> object:
            found: Any = self.request("GET", f"/connectors/{name}/offsets")
            return [entry["offset"]["kafka_offset"] for entry in found["offsets"]] or self.task(name)

        eventually(f"{name} commits offset {offset}", read, [offset])


def texts(config: Mapping[str, object]) -> dict[str, str]:
    converters = {"key.converter": STRING, "value.converter": STRING}
    return {name: str(value) for name, value in {**converters, **config}.items()}


class Harness:
    def __init__(self, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.directory, self.stack = directory, stack
        self.authority = certificates.Authority(directory / "certificates")

    def start[S: Server](self, server: S) -> S:
        self.stack.callback(server.kill)
        server.start()
        return server

    def worker(self, **variables: str) -> Sinks:
        with mock.patch.dict(os.environ, variables):
            directory = self.directory / f"worker-{nodes.free_port()}"
            api = start_built_in(self.stack, directory, {"connect.offset.flush.interval.ms": "500"})
        return Sinks(api.url, api.bootstrap)

    def expect_test(self, worker: Sinks, config: Mapping[str, object], passes: bool, text: str) -> None:
        """Runs `ottla connector test`."""
        file = self.directory / "test.json"
        file.write_text(json.dumps({"name": "test", "config": texts(config)}))
        command = [nodes.Ottla.binary(), "connector", "test", "--connect", worker.url, str(file)]
        done = subprocess.run(command, capture_output=True, text=True)
        printed = " ".join((done.stdout + done.stderr).split())
        assert (done.returncode == 0) == passes and text in printed, printed

    def keystore(self, name: str, host: str = "127.0.0.1") -> pathlib.Path:
        """A PKCS#12 file, beside which the same key and certificate are in PEM."""
        pem = self.authority.sign(name, host)
        file = pem.with_suffix(".p12")
        output("openssl", "pkcs12", "-export", "-in", pem, "-out", file, "-passout", f"pass:{STORE_PASSWORD}")
        return pathlib.Path(file)

    def mock(self, respond: Responder) -> str:
        """Starts an HTTP server, and returns its URL."""

        class Handler(http.server.BaseHTTPRequestHandler):
            def handle_any(self) -> None:
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                status, text = respond(self.command, self.path, self.headers, body)
                self.send_response_only(status)
                self.send_header("ETag", '"1"')
                self.send_header("Content-Length", str(len(text.encode())))
                self.end_headers()
                self.wfile.write(text.encode())

            do_GET = do_HEAD = do_PUT = do_POST = handle_any

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.stack.callback(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}"
