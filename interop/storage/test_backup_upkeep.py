"""What backups cost in a bucket, write-once buckets, and a location that release 0.1.0 shares."""

import base64
import contextlib
import email.utils
import hmac
import http.client
import http.server
import json
import pathlib
import re
import subprocess
import threading
import time
import urllib.parse
from collections.abc import Callable
from typing import Any

import pytest
from harness import builds, nodes
from harness.local_cluster import error_of, ottla
from harness.servers import Azurite, Minio, output
from harness.waiting import TIMEOUT_SECONDS, Failure, until
from test_backup import Site, doctor, new_site

__all__ = ["new_site"]

AZURE_REASON = "This operation is not permitted as the blob is immutable due to a policy."


class Proxy(http.server.ThreadingHTTPServer):
    """Counts what a store serves. With a retention it also rejects overwrites, and deletes of younger objects, with
    the responses of Azure's immutability policy or of GCS's retention policy, which no emulator has."""

    def __init__(self, stack: contextlib.ExitStack, port: int, is_azure: bool = False) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.store_port, self.is_azure = port, is_azure
        self.retention: float | None = None
        #: When each object was written, by its path.
        self.written: dict[str, float] = {}
        self.bytes_read = 0
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()
        stack.callback(self.server_close)
        stack.callback(self.shutdown)

    def protects(self, path: str) -> bool:
        return self.retention is not None and path in self.written and (
            time.monotonic() - self.written[path] < self.retention)


class Handler(http.server.BaseHTTPRequestHandler):
    server: Proxy
    protocol_version = "HTTP/1.1"

    def log_message(self, format: str, *args: Any) -> None:
        pass

    def respond(self, status: int, headers: dict[str, str], body: bytes) -> None:
        self.send_response_only(status)
        for name, value in ({"content-length": str(len(body))} | headers).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def reject(self) -> None:
        status, code = (409, "BlobImmutableDueToPolicy") if self.server.is_azure else (403, "RetentionPolicyNotMet")
        self.respond(status, {}, f"<Error><Code>{code}</Code><Message>It is retained.</Message></Error>".encode())

    def reject_in_batch(self) -> None:
        part = f"HTTP/1.1 409 {AZURE_REASON}\r\nx-ms-error-code: BlobImmutableDueToPolicy\r\n\r\n"
        body = f"--batchresponse_1\r\nContent-Type: application/http\r\nContent-ID: 0\r\n\r\n{part}\r\n"
        self.respond(202, {"content-type": "multipart/mixed; boundary=batchresponse_1"},
                     f"{body}--batchresponse_1--\r\n".encode())

    def serve(self) -> None:
        proxy, body = self.server, self.rfile.read(int(self.headers.get("content-length", 0)))
        path = urllib.parse.unquote(self.path.partition("?")[0])
        batched = re.search(rb"\nDELETE (\S+) HTTP", body) if "comp=batch" in self.path else None
        if batched:
            path = urllib.parse.unquote(batched[1].decode())
            if proxy.protects(path):
                return self.reject_in_batch()
        replaces = self.command == "PUT" and path in proxy.written and proxy.retention is not None
        if (replaces and "if-none-match" not in self.headers) or (self.command == "DELETE" and proxy.protects(path)):
            return self.reject()
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", proxy.store_port, TIMEOUT_SECONDS)) as store:
            store.request(self.command, self.path, body, dict(self.headers))
            response = store.getresponse()
            content = response.read()
        if self.command == "PUT" and response.status < 300:
            proxy.written[path] = time.monotonic()
        elif self.command == "DELETE" or batched:
            proxy.written.pop(path, None)
        elif self.command == "GET" and "?" not in self.path:
            proxy.bytes_read += len(content)
        headers = {name.lower(): value for name, value in response.getheaders()}
        headers.pop("transfer-encoding", None)
        return self.respond(response.status, headers, content)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve


def run(*words: object) -> str:
    """Returns the messages of a command that succeeds."""
    return subprocess.run([nodes.Ottla.binary(), *map(str, words)], capture_output=True, text=True, check=True).stderr


def states(url: str, binary: object = None) -> list[str]:
    rows = json.loads(output(binary or nodes.Ottla.binary(), "backup", "verify", url, "--format", "json"))
    return [row["state"] for row in rows]


def through_gcs_rules(request: pytest.FixtureRequest, stack: contextlib.ExitStack) -> tuple[Proxy, str]:
    proxy = Proxy(stack, request.getfixturevalue("minio").port)
    return proxy, f"s3://lake/locked?endpoint={proxy.url}"


def through_azure_rules(request: pytest.FixtureRequest, stack: contextlib.ExitStack) -> tuple[Proxy, str]:
    server = Azurite(request.getfixturevalue("directory") / "azurite")
    stack.callback(server.stop)
    server.start()
    headers = {"x-ms-date": email.utils.formatdate(usegmt=True), "x-ms-version": "2021-12-02"}
    signed = "PUT" + "\n" * 12 + "".join(f"{name}:{value}\n" for name, value in headers.items())
    signed += f"/{server.ACCOUNT}/{server.ACCOUNT}/vault\nrestype:container"
    signature = base64.b64encode(hmac.digest(base64.b64decode(server.KEY), signed.encode(), "sha256")).decode()
    with contextlib.closing(http.client.HTTPConnection(server.address, server.port, TIMEOUT_SECONDS)) as store:
        store.request("PUT", f"/{server.ACCOUNT}/vault?restype=container",
                      headers=headers | {"Authorization": f"SharedKey {server.ACCOUNT}:{signature}"})
        assert store.getresponse().status == 201
    proxy = Proxy(stack, server.port, is_azure=True)
    connection = f"AccountName={server.ACCOUNT};AccountKey={server.KEY};BlobEndpoint={proxy.url}/{server.ACCOUNT}"
    request.getfixturevalue("monkeypatch").setenv("AZURE_STORAGE_CONNECTION_STRING", connection)
    return proxy, "az://vault/locked"


@pytest.mark.parametrize("open_store", [
    pytest.param(through_gcs_rules, marks=pytest.mark.requires("micromamba", "curl"), id="gcs_rules"),
    pytest.param(through_azure_rules, marks=pytest.mark.requires("node", "npm"), id="azure_rules"),
])
def test_write_once(
    open_store: Callable[..., tuple[Proxy, str]], request: pytest.FixtureRequest, stack: contextlib.ExitStack,
    new_site: Callable[..., Site],
) -> None:
    proxy, url = open_store(request, stack)
    proxy.retention = 3_600
    site = new_site("site", 1)
    site.ottla("topic", "create", "large")
    site.fill("large", 400, 50_000)
    # At this rate the backup saves its progress several times.
    quota = ("kafka-configs", "--bootstrap-server", site.bootstrap, "--alter", "--client-defaults")
    ottla(*quota, "--add-config", "consumer_byte_rate=700000")
    [first] = site.table("backup", "create", url)
    assert sum("/progress/" in path for path in proxy.written) > 1
    ottla(*quota, "--delete-config", "consumer_byte_rate")
    site.ottla("backup", "create", url, "--full")
    assert "is write-once" in doctor(site.nodes[0].file, "--override", f"backup.url={url}")

    prune = ("backup", "prune", url, "--execute")
    messages = run(*prune, "--keep-last", 1)
    assert "deleted 0 backups" in messages and "(backups: 1," in messages and "it is write-once" in messages
    assert "it is write-once" in error_of(lambda: ottla(*prune, "--backup", first["backup"]))
    assert states(url) == ["intact", "intact"]
    proxy.retention = 0
    assert "deleted 1 backup" in run(*prune, "--keep-last", 1)
    assert not any("/progress/" in path for path in proxy.written)
    site.ottla("backup", "restore", url, "--topic", "large=copy", "--execute")
    assert site.read("copy") == site.read("large")


@pytest.mark.requires("micromamba", "curl")
def test_a_prune_downloads_one_manifest(
    minio: Minio, stack: contextlib.ExitStack, new_site: Callable[..., Site]
) -> None:
    proxy, site = Proxy(stack, minio.port), new_site("site", 1)
    url = f"s3://lake/counted?endpoint={proxy.url}"
    site.ottla("topic", "create", "wide", "--partitions", 100)
    for _ in range(12):
        site.ottla("record", "write", "wide", "--key-until", "=", stdin="".join(f"{n}=v\n" for n in range(500)))
        [backup] = site.table("backup", "create", url)
        proxy.bytes_read = 0
        ottla("backup", "prune", url, "--keep-last", 10, "--execute")
    manifest = len(minio.read("lake", f"counted/backups/{backup['backup']}"))
    print(f"the last prune downloaded {proxy.bytes_read} bytes; a manifest has {manifest}")
    assert proxy.bytes_read < manifest * 2
    assert states(url) == ["intact"] * 10


@pytest.mark.requires("micromamba", "curl")
def test_only_the_packs_of_backups_have_the_storage_class(minio: Minio, new_site: Callable[..., Site]) -> None:
    url = "s3://lake/classes?storage_class=REDUCED_REDUNDANCY"
    intervals = {"backup.interval.ms": "5000", "backup.continuous.interval.ms": "1000"}
    site = new_site("site", 1, {"backup.url": url, **intervals})
    site.ottla("topic", "create", "t", "--partitions", 1)

    def is_copied() -> bool:
        site.fill("t", 1, 600_000)
        return "created backup" in site.nodes[0].log.read_text().partition("keeps the records of cut")[2]

    until("a backup has kept the packs of cuts", is_copied, 60, pause=0.5)
    site.nodes[0].stop()
    listed = re.findall(r"<Key>classes/(.*?)/.*?<StorageClass>(.*?)<", minio.request("GET", "lake"))
    assert {name for name, of in listed if of == "REDUCED_REDUNDANCY"} == {"data"}
    assert {name for name, of in listed if of == "STANDARD"} - {"locks", "progress"} == {
        "backups", "cuts", "cut-data", "prune-index"}


def create_locked_bucket(minio: Minio, directory: pathlib.Path, name: str) -> None:
    signed = ("curl", "--silent", "--fail", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", "--user",
              f"{minio.KEY}:{minio.SECRET}", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD")
    output(*signed, "-X", "PUT", "-H", "x-amz-bucket-object-lock-enabled: true", f"{minio.url}/{name}")
    rule = directory / "rule"
    rule.write_text("<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
                    "<Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>")
    output(*signed, "-X", "PUT", "--data-binary", f"@{rule}", f"{minio.url}/{name}?object-lock=")


@pytest.mark.requires("micromamba", "curl")
def test_object_lock(minio: Minio, directory: pathlib.Path, new_site: Callable[..., Site]) -> None:
    """With S3's Object Lock, a delete only hides the locked version, so a prune works as anywhere."""
    create_locked_bucket(minio, directory, "vault")
    url, site = "s3://vault/kafka", new_site("site", 1)
    site.ottla("topic", "create", "orders")
    site.fill("orders", 10, 10)
    for _ in range(2):
        site.ottla("backup", "create", url, "--full")
    assert "deleted 1 backup" in run("backup", "prune", url, "--keep-last", 1, "--execute")
    assert states(url) == ["intact"] and "<DeleteMarker>" in minio.request("GET", "vault?versions=")


def test_the_previous_release_shares_the_location(directory: pathlib.Path, new_site: Callable[..., Site]) -> None:
    """The two take turns. Each prune repacks, so the index is stale after every other one."""
    location, site = directory / "backups", new_site("site", 1)
    url, old, new = location.as_uri(), builds.release_0_1(), nodes.Ottla.binary()
    site.ottla("topic", "create", "ledger")
    for number, (creator, pruner) in enumerate([(old, new), (new, old), (old, old), (new, new)] * 2):
        site.ottla("topic", "create", f"clicks-{number}")
        for topic in ("ledger", f"clicks-{number}"):
            site.fill(topic, 3, 100)
        output(creator, "backup", "create", url, "--server", site.bootstrap)
        site.ottla("topic", "delete", f"clicks-{number}")
        output(pruner, "backup", "prune", url, "--keep-last", 3, "--execute")
        assert states(url, old) == states(url, new) == ["intact"] * min(number + 1, 3)
    site.ottla("backup", "restore", url, "--topic", "ledger=copy", "--execute")
    assert site.read("copy") == site.read("ledger")
    # The renewal of a lock in a write-once bucket.
    (location / "locks").mkdir(exist_ok=True)
    (location / "locks" / "read-00000000000000ab.1").touch()
    for binary in (old, new):
        with pytest.raises(Failure, match="a restore or a verification is running"):
            output(binary, "backup", "prune", url, "--keep-last", 1, "--execute")
