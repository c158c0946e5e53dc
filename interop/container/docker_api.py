"""A stand-in for as much of the Docker Engine API as Testcontainers needs to start a container."""

import contextlib
import http.server
import json
import re
import socketserver
import struct
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlsplit

from harness.hosts import RUNNER
from harness.waiting import POLL_SECONDS
from runtime import Container, Image, Json

API = "1.47"
TIME = "2020-01-01T00:00:00Z"
SYSTEM = {"ApiVersion": API, "ServerVersion": "27.0.0", "Version": "27.0.0", "OperatingSystem": "stand-in",
          "OSType": "linux", "Os": "linux", "MemTotal": 1 << 30, "Labels": []}


class Engine(socketserver.ThreadingUnixStreamServer):
    daemon_threads = True

    def __init__(self, path: Path, image: Image, create: Callable[[Json], Container]) -> None:
        super().__init__(str(path), Handler)
        self.url, self.image, self.create = f"unix://{path}", image, create
        self.containers: dict[str, Container] = {}


def inspect(container: Container) -> Json:
    """Runs the health check now, where an engine runs it at intervals."""
    is_running = container.is_running()
    status = "running" if is_running else "exited" if container.process else "created"
    health = "healthy" if container.is_healthy() else "starting" if is_running else "unhealthy"
    state = {"Status": status, "Running": is_running, "ExitCode": 0, "Health": {"Status": health}, "StartedAt": TIME,
             "FinishedAt": "0001-01-01T00:00:00Z", "Paused": False, "Dead": False, "OOMKilled": False}
    ports = {f"{port}/tcp": [{"HostIp": "0.0.0.0", "HostPort": str(listener.getsockname()[1])}]
             for port, listener in container.published.items()}
    networks = {"bridge": {"IPAddress": container.address, "Gateway": RUNNER}}
    return {"Id": container.id, "Name": f"/{container.name}", "Config": {"Tty": False, **container.config},
            "HostConfig": container.config["HostConfig"], "State": state,
            "NetworkSettings": {"Ports": ports, "Networks": networks}}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Engine

    def address_string(self) -> str:
        return "docker"

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            super().handle()

    def read_body(self) -> bytes:
        if "Transfer-Encoding" not in self.headers:
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size + 2)[:size]
        self.rfile.readline()
        return body

    def respond(self, status: int, value: object = None) -> None:
        body = b"" if value is None else json.dumps(value).encode()
        self.send_response(status)
        for name, text in {"Api-Version": API, "Content-Type": "application/json", "Content-Length": len(body)}.items():
            self.send_header(name, str(text))
        self.end_headers()
        self.wfile.write(body)

    def route(self) -> None:
        url, body, image = urlsplit(self.path), self.read_body(), self.server.image
        match unquote(re.sub(r"^/v[\d.]+", "", url.path)).strip("/").split("/"):
            case ["_ping"]:
                self.respond(200)
            case ["info" | "version"]:
                self.respond(200, SYSTEM)
            case ["networks"]:
                self.respond(200, [{"Name": "bridge"}])
            case ["images" | "containers", "json"]:
                self.respond(200, [])
            case ["images", tag, "json"] if tag in image.tags:
                self.respond(200, {"Id": tag, "Created": TIME, "RepoTags": image.tags, "Config": image.config})
            case ["containers", "create"] if json.loads(body)["Image"] in image.tags:
                container = self.server.create(json.loads(body))
                self.server.containers[container.id] = container
                self.respond(201, {"Id": container.id})
            case ["containers", key, *action] if key in self.server.containers:
                self.route_container(self.server.containers[key], "/".join(action), dict(parse_qsl(url.query)), body)
            case _:
                self.respond(404, {"message": f"the stand-in has no {url.path}"})

    do_GET = do_HEAD = do_POST = do_PUT = do_DELETE = route  # noqa: N815

    def route_container(self, container: Container, action: str, query: dict[str, str], body: bytes) -> None:
        match self.command, action:
            case "GET", "json":
                self.respond(200, inspect(container))
            case "GET", "logs":
                self.send_logs(container, {name for name, value in query.items() if value.lower() in ("1", "true")})
            case "POST", "start":
                container.start()
                self.respond(204)
            case "PUT", "archive":
                self.extract(container, query["path"], body)
            case ("POST", "stop" | "kill") | ("DELETE", ""):
                container.kill()
                self.respond(204)
            case _:
                self.respond(404, {"message": f"the stand-in has no {action}"})

    def extract(self, container: Container, path: str, archive: bytes) -> None:
        """Files belong to root, as with Docker. Each appears at once, because the container polls for its script."""
        staging = container.root / ".staging"
        staging.mkdir(exist_ok=True)
        action = "-xzp" if archive.startswith(b"\x1f\x8b") else "-xp"
        subprocess.run(["tar", action, "--no-same-owner", "-C", staging], input=archive, check=True)
        for file in [it for it in staging.rglob("*") if it.is_file()]:
            file.rename(container.root / path.lstrip("/") / file.relative_to(staging))
        self.respond(200)

    def send_logs(self, container: Container, flags: set[str]) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "application/vnd.docker.multiplexed-stream")
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        sent = 0
        while True:
            for stream, line in container.output[sent:]:
                sent += 1
                if ("stdout", "stderr")[stream - 1] in flags:
                    frame = struct.pack(">BxxxI", stream, len(line)) + line
                    self.wfile.write(b"%x\r\n%s\r\n" % (len(frame), frame))
            if "follow" not in flags or not container.is_running():
                break
            time.sleep(POLL_SECONDS)
        self.wfile.write(b"0\r\n\r\n")
