"""Nodes that serve SQL, and a plain client of ksqlDB's REST API."""

import contextlib
import json
import pathlib
import time
from collections.abc import Callable, Iterator
from typing import Any

import httpx
from harness import nodes

FOLDER = nodes.CACHE / "sql"
SERVICES = ("metrics", "schema.registry", "rest.proxy", "console", "connect")


class Refused(Exception):
    def __init__(self, response: httpx.Response) -> None:
        super().__init__(f"{response.status_code} {response.text}")
        self.code: int = response.json()["error_code"]


class Api:
    def __init__(self, url: str, **options: Any) -> None:
        self.url = url
        self.http = httpx.Client(base_url=url, timeout=60, trust_env=False, **options)

    def post(self, path: str, body: object) -> httpx.Response:
        response = self.http.post(path, json=body)
        if response.status_code != 200:
            raise Refused(response)
        return response

    def execute(self, sql: str, properties: dict[str, str] | None = None) -> Any:
        return self.post(
            "/ksql", {"ksql": sql, "streamsProperties": {"auto.offset.reset": "earliest", **(properties or {})}}
        ).json()

    def rows(self, sql: str) -> list[Any]:
        lines = self.post(
            "/query-stream", {"sql": sql, "properties": {"auto.offset.reset": "earliest"}}
        ).text.splitlines()
        return [json.loads(line) for line in lines[1:]]


def local_url(scheme: str = "http") -> str:
    return f"{scheme}://127.0.0.1:{nodes.free_port()}"


class SqlNode(nodes.Ottla):
    """A node whose HTTP services all listen on free ports."""

    def __init__(self, folder: pathlib.Path, settings: dict[str, object] | None = None) -> None:
        listeners = {f"{name}.listeners": local_url() for name in (*SERVICES, "ksql")}
        super().__init__(nodes.fresh(folder), {**listeners, "ksql.streams.commit.interval.ms": 100, **(settings or {})})
        self.url = str(self.settings["ksql.listeners"])


@contextlib.contextmanager
def running(*started: nodes.Node) -> Iterator[None]:
    try:
        for node in started:
            node.start()
        for node in started:
            node.wait_ready(180)
        yield
    finally:
        for node in started:
            node.stop(kill=len(started) > 1)


def eventually(what: Callable[[], object], wanted: object, seconds: float = 60) -> None:
    until = time.monotonic() + seconds
    while True:
        try:
            found = what()
        except (Refused, httpx.TransportError) as error:
            found = error
        if found == wanted:
            return
        assert time.monotonic() < until, f"expected {str(wanted)[:500]}, got {str(found)[:500]}"
        time.sleep(0.2)


def refusal(request: Callable[[], object]) -> int:
    """The error code with which a request fails."""
    try:
        result = request()
    except Refused as error:
        return error.code
    raise AssertionError(f"it was accepted: {result}")
