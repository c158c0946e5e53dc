"""The checksums of a backup's uploads: with MinIO, and with a proxy that behaves like servers without CRC-32C."""

import contextlib
import http.client
import http.server
import pathlib
import ssl
import threading
from collections.abc import Callable
from typing import Any

import pytest
from harness import builds
from harness.certificates import Authority
from harness.servers import Minio, output
from harness.waiting import TIMEOUT_SECONDS
from test_backup import Site, new_site
from test_backup_upkeep import create_locked_bucket, states

__all__ = ["new_site"]

pytestmark = pytest.mark.requires("micromamba", "curl")

CRC32C = "x-amz-checksum-crc32c"
#: Enough for three packs.
RECORDS, RECORD_BYTES = 80, 500_000


class Proxy(http.server.ThreadingHTTPServer):
    """Passes requests to MinIO, and notes the checksums of each pack that is sent."""

    def __init__(self, stack: contextlib.ExitStack, minio: Minio, certificate: pathlib.Path | None) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.store_port = minio.port
        self.url = f"{'https' if certificate else 'http'}://127.0.0.1:{self.server_port}"
        self.behaviour = "verifies"
        #: For each request: its checksums, and whether it has succeeded.
        self.packs: list[tuple[str, bool]] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()
        stack.callback(self.server_close)
        stack.callback(self.shutdown)


class Handler(http.server.BaseHTTPRequestHandler):
    server: Proxy
    protocol_version = "HTTP/1.1"

    def log_message(self, format: str, *args: Any) -> None:
        pass

    def checksums(self) -> str:
        present = {"crc32c": CRC32C in self.headers, "md5": "content-md5" in self.headers,
                   "sha256": self.headers["x-amz-content-sha256"] != "UNSIGNED-PAYLOAD"}
        return " ".join(name for name, is_present in present.items() if is_present)

    def exchange(self, body: bytes) -> tuple[int, dict[str, str], bytes]:
        behaviour = self.server.behaviour
        if behaviour == "rejects" and CRC32C in self.headers:
            return 501, {}, b"<Error><Code>NotImplemented</Code></Error>"
        if behaviour == "denies_unsigned" and "sha256" not in self.checksums():
            return 403, {}, b"<Error><Code>AccessDenied</Code></Error>"
        if behaviour == "corrupts" and self.checksums() == "crc32c":
            body = body[:-1] + bytes([body[-1] ^ 1])
        store = http.client.HTTPConnection("127.0.0.1", self.server.store_port, TIMEOUT_SECONDS)
        with contextlib.closing(store):
            store.request(self.command, self.path, body, dict(self.headers))
            response = store.getresponse()
            headers = {name.lower(): value for name, value in response.getheaders()}
            headers.pop("transfer-encoding", None)
            if behaviour == "ignores":
                headers.pop(CRC32C, None)
            return response.status, headers, response.read()

    def serve(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        status, headers, content = self.exchange(body)
        if self.command == "PUT" and len(body) >= RECORD_BYTES:
            self.server.packs.append((self.checksums(), status == 200))
        self.send_response_only(status)
        for name, value in ({"content-length": str(len(content))} | headers).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve


@pytest.fixture
def site(new_site: Callable[..., Site]) -> Site:
    site = new_site("site", 1)
    site.ottla("topic", "create", "orders", "--partitions", 1)
    site.fill("orders", RECORDS, RECORD_BYTES)
    return site


@pytest.fixture
def tls_proxy(
    stack: contextlib.ExitStack, directory: pathlib.Path, minio: Minio, monkeypatch: pytest.MonkeyPatch
) -> Proxy:
    authority = Authority(directory / "authority")
    monkeypatch.setenv("AWS_CA_BUNDLE", str(authority.certificate))
    return Proxy(stack, minio, authority.sign("proxy"))


def test_each_kind_of_server_verifies_every_pack(site: Site, tls_proxy: Proxy) -> None:
    hashed = ("md5 sha256", True)
    expected = {
        "verifies": [("crc32c md5", True), ("crc32c", True), ("crc32c", True)],
        "ignores": [("crc32c md5", True), hashed, hashed],
        "rejects": [("crc32c md5", False), hashed, hashed, hashed],
        "denies_unsigned": [("crc32c md5", False), hashed, hashed, hashed],
        # It is MinIO that rejects the pack.
        "corrupts": [("crc32c md5", True), ("crc32c", False), hashed, hashed],
    }
    for behaviour, requests in expected.items():
        tls_proxy.behaviour = behaviour
        tls_proxy.packs.clear()
        site.ottla("backup", "create", f"s3://lake/{behaviour}?endpoint={tls_proxy.url}")
        assert tls_proxy.packs == requests, behaviour
        assert states(f"s3://lake/{behaviour}") == ["intact"], behaviour


def test_without_tls_the_payload_stays_signed(site: Site, stack: contextlib.ExitStack, minio: Minio) -> None:
    proxy = Proxy(stack, minio, None)
    site.ottla("backup", "create", f"s3://lake/plain?endpoint={proxy.url}")
    assert proxy.packs == [("crc32c md5 sha256", True), ("crc32c sha256", True), ("crc32c sha256", True)]


def test_object_lock_takes_the_crc_and_the_previous_release_continues(
    site: Site, tls_proxy: Proxy, minio: Minio, directory: pathlib.Path
) -> None:
    create_locked_bucket(minio, directory, "vault")
    url = f"s3://vault/kafka?endpoint={tls_proxy.url}"
    site.ottla("backup", "create", url)
    assert tls_proxy.packs[-1] == ("crc32c", True)
    site.fill("orders", 3, RECORD_BYTES)
    old = builds.release_0_1()
    output(old, "backup", "create", url, "--server", site.bootstrap)
    assert states(url, old) == states(url) == ["intact"] * 2
    output(old, "backup", "restore", url, "--topic", "orders=copy", "--execute", "--server", site.bootstrap)
    assert site.read("copy") == site.read("orders")
