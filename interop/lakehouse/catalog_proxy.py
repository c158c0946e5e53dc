"""A proxy before a REST catalog. It adds a prefix, TLS and authentication, and loses requests and responses."""

import collections
import contextlib
import functools
import hashlib
import hmac
import json
import re
import ssl
import threading
import urllib.parse
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

from catalog_nodes import call
from harness.servers import LOOPBACK, Minio

WAREHOUSE = "arn:lake/1"
PREFIX = f"catalogs/{urllib.parse.quote(WAREHOUSE, safe='')}"
CLIENT = {"grant_type": "client_credentials", "client_id": "ottla", "client_secret": "a:b&c", "scope": "ROLE:ALL"}
Response = tuple[int, bytes]


class CatalogProxy(HTTPServer):
    """Serves one request at a time."""

    def __init__(self, stack: contextlib.ExitStack, upstream: str, certificate: Path) -> None:
        super().__init__((LOOPBACK, 0), Exchange)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate)
        self.socket = context.wrap_socket(self.socket, server_side=True)
        self.upstream, self.url = upstream, f"https://{LOOPBACK}:{self.server_port}/api"
        #: The only valid bearer token.
        self.token = "token:1"
        #: Each creation of a table and each commit takes one. See `Exchange.with_fault`.
        self.faults: collections.deque[str] = collections.deque()
        self.delayed: list[functools.partial[Response]] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()
        stack.callback(self.server_close)
        stack.callback(self.shutdown)

    def forward(self, method: str, path: str, body: bytes) -> Response:
        response = call(f"{self.upstream}/v1/{path}", method, data=body, headers={"Content-Type": "application/json"})
        return response.status_code, response.content


def encoded(status: int, **body: Any) -> Response:
    return status, json.dumps(body).encode()


class Exchange(BaseHTTPRequestHandler):
    server: CatalogProxy

    def log_message(self, format: str, *arguments: Any) -> None:
        pass

    def do_GET(self) -> None:
        if response := self.respond(self.rfile.read(int(self.headers.get("Content-Length", 0)))):
            self.send_response(response[0])
            self.send_header("Content-Length", str(len(response[1])))
            self.end_headers()
            self.wfile.write(response[1])

    do_POST = do_DELETE = do_GET

    def respond(self, body: bytes) -> Response | None:
        if self.path == "/api/v1/oauth/tokens":
            is_known = dict(urllib.parse.parse_qsl(body.decode())) == CLIENT
            return encoded(200, access_token=self.server.token) if is_known else encoded(401, error="invalid_client")
        if self.headers["Authorization"] != f"Bearer {self.server.token}" and not self.is_signed(body):
            return encoded(401, error={"message": "unknown token"})
        if self.path == f"/api/v1/config?{urllib.parse.urlencode({'warehouse': WAREHOUSE})}":
            return encoded(200, defaults={"prefix": "unused"}, overrides={"prefix": PREFIX})
        path = self.path.removeprefix(f"/api/v1/{PREFIX}/")
        forward = functools.partial(self.server.forward, self.command, path, body)
        return self.with_fault(forward) if self.command == "POST" and "/tables" in path else forward()

    def with_fault(self, forward: functools.partial[Response]) -> Response | None:
        while self.server.delayed:
            self.server.delayed.pop()()
        fault = self.server.faults.popleft() if self.server.faults else None
        if fault == "delayed":
            self.server.delayed.append(forward)
        if fault in ("delayed", "lost request"):
            return None
        if fault == "throttled":
            return 429, b""
        status, body = forward()
        if fault == "repeated":
            return forward()
        return {None: (status, body), "lost response": None, "cut": (status, body[:50]), "504": (504, b"<html>")}[fault]

    def is_signed(self, body: bytes) -> bool:
        """Checks Signature Version 4. Except for S3, it encodes the path a second time."""
        pattern = r"Credential=\w+/(\d+/eu-west-1/glue/aws4_request), SignedHeaders=(\S+), Signature=(\w+)"
        if not (found := re.search(pattern, self.headers.get("Authorization", ""))):
            return False
        (scope, names, signature), (path, _, query) = found.groups(), self.path.partition("?")
        headers = "".join(f"{name}:{self.headers[name]}\n" for name in names.split(";"))
        request = [self.command, urllib.parse.quote(path), query, headers, names, hashlib.sha256(body).hexdigest()]
        digest, key = hashlib.sha256("\n".join(request).encode()).hexdigest(), f"AWS4{Minio.SECRET}".encode()
        for part in (*scope.split("/"), f"AWS4-HMAC-SHA256\n{self.headers['X-Amz-Date']}\n{scope}\n{digest}"):
            key = hmac.digest(key, part.encode(), "sha256")
        return key.hex() == signature
