"""A small client of the Kubernetes API: requests, and caches that follow watches."""

import http.client
import json
import ssl
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

Object = dict[str, Any]
#: The address of the bridge, on which the control plane and the cluster's DNS listen.
GATEWAY = "10.244.0.1"
MERGE = "application/merge-patch+json"
STRATEGIC = "application/strategic-merge-patch+json"
AWAY = (OSError, http.client.HTTPException)


class ApiError(Exception):
    def __init__(self, status: int, message: str) -> None:
        super().__init__(f"{status}: {message}")
        self.status = status


def now() -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


def spawn(target: Callable[..., object], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=target, args=arguments, daemon=True)
    thread.start()
    return thread


def core_path(resource: str, item: Object) -> str:
    """Returns the path of a namespaced object of the core group."""
    return f"/api/v1/namespaces/{item['metadata']['namespace']}/{resource}/{item['metadata']['name']}"


class Api:
    """The administrator's client. Each thread keeps a connection."""

    def __init__(self, state: Path) -> None:
        self.tls = ssl.create_default_context(cafile=state / "pki/apiserver.crt")
        self.authorization = {"Authorization": "Bearer " + (state / "pki/tokens.csv").read_text().split(",")[0]}
        self.local = threading.local()

    def connect(self, seconds: float) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection(GATEWAY, 6443, context=self.tls, timeout=seconds)

    def raw(self, method: str, path: str, body: object = None, content_type: str = "application/json") -> bytes:
        """Sends a request, and repeats it for two minutes while the API server is away."""
        deadline = time.monotonic() + 120
        while True:
            try:
                if getattr(self.local, "connection", None) is None:
                    self.local.connection = self.connect(60)
                headers = {**self.authorization, "Content-Type": content_type}
                self.local.connection.request(method, path, None if body is None else json.dumps(body), headers)
                response = self.local.connection.getresponse()
                content: bytes = response.read()
                break
            except AWAY:
                self.local.connection = None
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.5)
        if response.status >= 400:
            raise ApiError(response.status, f"{method} {path}: {content[:600].decode(errors='replace')}")
        return content

    def call(self, method: str, path: str, body: object = None, content_type: str = "application/json") -> Object:
        """Returns an empty object if the target is missing, or exists already."""
        try:
            result: Object = json.loads(self.raw(method, path, body, content_type))
            return result
        except ApiError as error:
            if error.status in (404, 409):
                return {}
            raise

    def get(self, path: str) -> Object:
        return self.call("GET", path)

    def patch(self, path: str, body: Object, content_type: str = MERGE) -> Object:
        return self.call("PATCH", path, body, content_type)


class Informer:
    """The objects of one collection by namespace and name. Calls `changed(object, is_deleted)` in its own thread."""

    def __init__(self, api: Api, path: str, changed: Callable[[Object, bool], None] = lambda *_: None) -> None:
        self.api, self.path, self.changed = api, path, changed
        self.items: dict[tuple[str, str], Object] = {}
        self.synced = threading.Event()
        self.is_stopped = False

    def start(self) -> Informer:
        spawn(self.follow)
        self.synced.wait()
        return self

    def all(self) -> list[Object]:
        return list(self.items.values())

    def apply(self, item: Object, is_deleted: bool) -> None:
        key = (item["metadata"].get("namespace", ""), item["metadata"]["name"])
        if is_deleted:
            self.items.pop(key, None)
        else:
            self.items[key] = item
        self.changed(item, is_deleted)

    def follow(self) -> None:
        while not self.is_stopped:
            try:
                listed = json.loads(self.api.raw("GET", self.path))
                uids = {item["metadata"]["uid"] for item in listed["items"]}
                for gone in [item for item in self.all() if item["metadata"]["uid"] not in uids]:
                    self.apply(gone, True)
                for item in listed["items"]:
                    self.apply(item, False)
                self.synced.set()
                self.watch(listed["metadata"]["resourceVersion"])
            except (*AWAY, ApiError, ValueError) as error:
                print(f"{now()} watch of {self.path}: {error!r}", flush=True)
                time.sleep(1)

    def watch(self, version: str) -> None:
        connection = self.api.connect(7200)
        try:
            query = f"{'&' if '?' in self.path else '?'}watch=1&resourceVersion={version}"
            connection.request("GET", self.path + query, None, self.api.authorization)
            for line in connection.getresponse():
                event = json.loads(line)
                if self.is_stopped or event.get("type") not in ("ADDED", "MODIFIED", "DELETED"):
                    return
                self.apply(event["object"], event["type"] == "DELETED")
        finally:
            connection.close()
