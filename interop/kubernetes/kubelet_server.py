"""The kubelet's endpoints behind `kubectl logs` and `kubectl exec`. There is no terminal, attach or port forwarding.

For scenarios, `/kill/NAMESPACE/POD/CONTAINER` sends SIGKILL, and `/memory/...` returns the resident memory in KiB.
"""

import base64
import hashlib
import json
import signal
import ssl
import struct
import subprocess
import threading
import time
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import IO
from urllib.parse import parse_qs, urlsplit

from control_plane import STATE
from kube_api import spawn
from pod_worker import Container, PodWorker

PORT = 10250
WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
BINARY, CLOSE, PING, PONG = 2, 8, 9, 10
#: The channels of the protocol v5.channel.k8s.io, in the first byte of each message.
STDIN, STDOUT, STDERR, STATUS, END_OF_CHANNEL = 0, 1, 2, 3, 255
Query = dict[str, list[str]]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    find: Callable[[str, str], PodWorker | None]

    def log_message(self, format: str, *args: object) -> None:
        pass

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        action, namespace, pod, name = [*url.path.strip("/").split("/"), "", "", ""][:4]
        worker, query = Handler.find(namespace, pod), parse_qs(url.query)
        container = next((it for it in worker.containers if it.spec["name"] == name), None) if worker else None
        self.close_connection = True
        try:
            if worker and container and action == "containerLogs":
                self.logs(worker, container, query)
            elif container and action == "exec" and self.headers["Sec-WebSocket-Key"]:
                self.execute(container, query)
            elif container and container.process and action in ("kill", "memory"):
                if action == "kill":
                    container.process.signal(signal.SIGKILL)
                self.reply(200, "" if action == "kill" else container.process.memory())
            else:
                self.refuse("the test bed supports only logs and exec, for pods that exist")
        except OSError:
            pass

    do_POST = do_GET

    def refuse(self, message: str) -> None:
        self.reply(400, message)

    def reply(self, status: int, message: str) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(message)))
        self.end_headers()
        self.wfile.write(message.encode())

    def logs(self, worker: PodWorker, container: Container, query: Query) -> None:
        process = container.process
        path = worker.log(container, container.runs - ("previous" in query and process is not None))
        if not path.exists():
            return self.refuse("the container has not run yet")
        self.send_response(200)
        self.send_header("Connection", "close")
        self.end_headers()
        with path.open("rb") as log:
            lines = log.readlines()
            self.wfile.write(b"".join(lines[max(len(lines) - int(query.get("tailLines", [len(lines)])[0]), 0) :]))
            while "follow" in query and process and container.process is process:
                time.sleep(0.3)
                self.wfile.write(log.read())

    def execute(self, container: Container, query: Query) -> None:
        if not container.process:
            return self.refuse("the container is not running")
        digest = hashlib.sha1((self.headers["Sec-WebSocket-Key"] + WEBSOCKET_GUID).encode()).digest()
        self.send_response(101)
        self.send_header("Upgrade", "websocket")
        self.send_header("Connection", "Upgrade")
        self.send_header("Sec-WebSocket-Accept", base64.b64encode(digest).decode())
        self.send_header("Sec-WebSocket-Protocol", "v5.channel.k8s.io")
        self.end_headers()
        self.sending = threading.Lock()
        stdin = subprocess.PIPE if "input" in query else subprocess.DEVNULL
        command = container.process.execute(query["command"], stdin)
        receiver = spawn(self.receive, command)
        for copier in [spawn(self.copy, *pair) for pair in ((command.stdout, STDOUT), (command.stderr, STDERR))]:
            copier.join()
        code = command.wait()
        causes = [{"reason": "ExitCode", "message": str(code % 256)}]
        failure = {"status": "Failure", "reason": "NonZeroExitCode", "details": {"causes": causes}}
        self.send(BINARY, bytes([STATUS]) + json.dumps(failure if code else {"status": "Success"}).encode())
        self.send(CLOSE, struct.pack(">H", 1000))
        receiver.join(2)

    def copy(self, stream: IO[bytes], channel: int) -> None:
        with stream:
            while data := stream.read(16384):
                self.send(BINARY, bytes([channel]) + data)

    def send(self, opcode: int, payload: bytes) -> None:
        length = bytes([len(payload)]) if len(payload) < 126 else struct.pack(">BH", 126, len(payload))
        with self.sending:
            self.wfile.write(bytes([0x80 | opcode]) + length + payload)

    def receive(self, command: subprocess.Popen[bytes]) -> None:
        message = b""
        try:
            while len(header := self.rfile.read(2)) == 2 and header[0] & 15 != CLOSE:
                length = header[1] & 127
                if length >= 126:
                    length = int.from_bytes(self.rfile.read(2 if length == 126 else 8))
                mask = (self.rfile.read(4) * (length // 4 + 1))[:length]
                payload = (int.from_bytes(self.rfile.read(length)) ^ int.from_bytes(mask)).to_bytes(length)
                if header[0] & 15 == PING:
                    self.send(PONG, payload)
                    continue
                message += payload
                if header[0] & 0x80:
                    if command.stdin and message[:1] == bytes([STDIN]):
                        command.stdin.write(message[1:])
                    elif command.stdin and message == bytes([END_OF_CHANNEL, STDIN]):
                        command.stdin.close()
                    message = b""
        except (OSError, ValueError):
            pass


def start(find: Callable[[str, str], PodWorker | None]) -> None:
    Handler.find = find
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(STATE / "pki/serving.crt", STATE / "pki/serving.key")
    server = ThreadingHTTPServer(("0.0.0.0", PORT), Handler)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    spawn(server.serve_forever, 60)
