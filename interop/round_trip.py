"""Commands, polling and servers for the suites that do not run under pytest."""

import contextlib
import hashlib
import json
import pathlib
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "sinks"))
import servers  # noqa: E402

from harness import nodes  # noqa: E402

#: Only a failure takes this long, so it can be generous for a loaded CI host.
TIMEOUT_SECONDS = 180
MINIO = "minio-server=2025.01.20.14.49.07"
SERVICES = ("metrics", "schema.registry", "rest.proxy", "console", "connect", "ksql")
#: A space, because nodes.py leaves out the line of an empty value, and the default port would apply.
NO_HTTP = {f"{name}.listeners": " " for name in SERVICES}
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class CommandFailed(Exception):
    pass


def run(*words: object, stdin: str = "") -> str:
    command = [str(word) for word in words]
    done = subprocess.run(command, input=stdin, capture_output=True, encoding="utf-8", timeout=TIMEOUT_SECONDS)
    if done.returncode != 0:
        raise CommandFailed(f"{' '.join(command)}: {done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout


def ottla(*words: object, stdin: str = "") -> str:
    return run(nodes.Ottla.binary(), *words, stdin=stdin)


def expect(what: str, read: Callable[[], object], expected: object) -> None:
    """Polls until `read` returns the expected value. Errors count as "not yet", such as a missing table."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            found = read()
        except (CommandFailed, OSError) as error:
            found = error
        if found == expected:
            print(f"  {what}", flush=True)
            return
        if time.monotonic() > deadline:
            raise AssertionError(f"{what}: expected {expected!r}, found {found!r}")
        time.sleep(0.2)


class ConnectNode:
    """A node with its built-in Kafka Connect worker."""

    def __init__(
        self, directory: pathlib.Path, stack: contextlib.ExitStack, settings: dict[str, str] | None = None
    ) -> None:
        self.url = f"http://127.0.0.1:{nodes.free_port()}"
        node = nodes.Ottla(directory / "node", {**NO_HTTP, "connect.listeners": self.url, **(settings or {})})
        stack.callback(node.stop, kill=True)
        self.bootstrap = node.start().wait_ready(TIMEOUT_SECONDS).bootstrap
        expect("Kafka Connect is ready", lambda: self.request("GET", "/connectors"), [])

    def request(self, method: str, path: str, body: object = None) -> object:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, {"Content-Type": "application/json"}, method=method)
        try:
            with HTTP.open(request, timeout=TIMEOUT_SECONDS) as response:
                return json.load(response)
        except urllib.request.HTTPError as error:
            raise CommandFailed(f"{method} {path}: {error.code} {error.read().decode()}") from error

    def create(self, name: str, config: dict[str, str]) -> None:
        self.request("PUT", f"/connectors/{name}/config", config)


class Minio(servers.Minio):
    """MinIO in a pinned version, without the other servers that the sinks suite installs."""

    def prepare(self) -> None:
        prefix = nodes.CACHE / MINIO.replace("=", "-")
        self.binary = prefix / "bin" / "minio"
        if not self.binary.exists():
            install = ("micromamba", "create", "-y", "-q", "-p", prefix, "-c", "conda-forge", MINIO)
            expect("MinIO is installed", lambda: run(*install) is not None, True)

    def command(self) -> list[object]:
        return [self.binary, "server", self.folder / "data", "--address", f"127.0.0.1:{self.port}",
                "--certs-dir", self.folder / "certs", "--quiet"]

    def options(self) -> dict[str, dict[str, str]]:
        return {"env": {**super().options()["env"], "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}}

    def request(self, method: str, path: str) -> str:
        return run("curl", "--silent", "--show-error", "--fail-with-body", "--noproxy", "*", "-X", method,
                   "--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{self.KEY}:{self.SECRET}",
                   "-H", f"x-amz-content-sha256: {hashlib.sha256().hexdigest()}",
                   f"http://127.0.0.1:{self.port}/{path}")
