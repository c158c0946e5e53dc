"""Two brokers that both run every service, for SCRAM users and for tokens that are signed here."""

import base64
import http.client
import json
import socket
import struct
import time
from contextlib import closing
from pathlib import Path

from confluent_kafka import Producer
from identity_cluster import SERVICES, Cluster, basic

from harness.certificates import openssl
from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.nodes import free_port

HERE, ELSEWHERE = "127.0.0.1", "127.0.0.2"
REGISTRY = "schema.registry"
SCHEMA = {"schema": '"string"'}
KEY = "a:1=" + "A" * 43 + "="


def encoded(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class ServiceCluster(Cluster):
    """`root` may do everything. A login is the name of a user, or a token."""

    def __init__(self, directory: Path, target: str) -> None:
        self.signing_key, self.keys = directory / "key.pem", directory / "keys"
        openssl("genpkey", "-algorithm", "ed25519", "-out", self.signing_key)
        openssl("pkey", "-in", self.signing_key, "-pubout", "-outform", "DER", "-out", directory / "key.der")
        public = {"kty": "OKP", "crv": "Ed25519", "x": encoded((directory / "key.der").read_bytes()[-32:])}
        (directory / "jwks").write_text(json.dumps({"keys": [public]}))
        self.keys.touch(0o600)
        self.keys.write_text(KEY)
        settings = {
            "sasl.enabled.mechanisms": "SCRAM-SHA-512,OAUTHBEARER",
            "authentication.method": "BEARER",
            "sasl.oauthbearer.jwks.endpoint.url": f"file:{directory}/jwks",
            "sasl.oauthbearer.allow.unverified.issuer": "true",
            "sasl.oauthbearer.allow.unverified.audience": "true",
            "confluent.oauth.groups.claim.name": "groups",
            "encryption.key.file": self.keys,
            "encryption.key.check.interval.ms": 1000,
            "push.allowed.urls": target,
            "share.coordinator.state.topic.replication.factor": 2,
            "share.coordinator.state.topic.num.partitions": 1,
        }
        super().__init__(directory, [settings, settings])
        self.controller.settings["encryption.key.file"] = self.keys
        self.target, self.amqp_port, self.postgres_port = target, free_port(), free_port()
        self.brokers[0].settings |= {
            "amqp.listeners": f"amqp://{HERE}:{self.amqp_port}",
            "sql.postgres.listener": f"{HERE}:{self.postgres_port}",
        }
        self.brokers[1].settings |= {f"{name}.listeners": f"http://{HERE}:{self.ports[1][name]}" for name in SERVICES}

    def run(self, command: str) -> str:
        """Runs a command that must succeed, as the administrator."""
        flag = "--bootstrap-server" if command.startswith("kafka-") else "--server"
        return ottla(*command.split(), flag, f"{HERE}:{self.internal[0]}")

    def produce(self, topic: str) -> None:
        producer = Producer({"bootstrap.servers": f"{HERE}:{self.internal[0]}"})
        producer.produce(topic, b'{"n": 7}')
        assert producer.flush(60) == 0

    def add_user(self, name: str, password: str = "secret") -> None:
        entity = f"--entity-type users --entity-name {name}"
        self.run(f"kafka-configs --alter {entity} --add-config SCRAM-SHA-512=[password={password}]")
        for at in (0, 1):
            self.await_status(f"{name}:{password}", "rest.proxy", "GET /topics", 200, at)

    def add_tenant(self, name: str, more: str = "") -> str:
        self.configure(f"tenant.{name}.state=active,tenant.{name}.super.users=User:admin{more}")
        self.add_user(f"{name}/admin")
        return f"{name}/admin"

    def token(self, name: str, *groups: str) -> str:
        claims = {"sub": name, "groups": groups, "iat": int(time.time()), "exp": int(time.time()) + 3600}
        signed, signature = self.folder / "signed", self.folder / "signature"
        signed.write_text(".".join(encoded(json.dumps(part).encode()) for part in ({"alg": "EdDSA"}, claims)))
        openssl("pkeyutl", "-sign", "-rawin", "-inkey", self.signing_key, "-in", signed, "-out", signature)
        return f"{signed.read_text()}.{encoded(signature.read_bytes())}"

    def ask(
        self, login: str, service: str, request: str, body: object = None, *, at: int = 0, **options: str
    ) -> tuple[int, str]:
        """The options are the client's `host`, and a `voucher`."""
        name, _, password = login.partition(":")
        headers = {
            "Authorization": f"Bearer {login}" if "." in login else basic(name, password or "secret"),
            "Content-Type": "application/vnd.kafka.v2+json" if service == "rest.proxy" else "application/json",
        }
        if "voucher" in options:
            headers["x-ottla-client"] = options["voucher"]
        method, path = request.split()
        source = (options.get("host", HERE), 0)
        with closing(http.client.HTTPConnection(HERE, self.ports[at][service], 120, source)) as connection:
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, response.read().decode()

    def await_status(self, login: str, service: str, request: str, status: int, at: int = 0) -> None:
        eventually(request, lambda: self.ask(login, service, request, at=at)[0], status)

    def sql(self, login: str, text: str) -> tuple[int, str]:
        return self.ask(login, "ksql", "POST /ksql", {"ksql": text})

    def postgres(self, name: str, password: str, query: str, host: str = HERE) -> bytes:
        """Everything that the server sends for a login and one query."""

        def message(kind: bytes, body: bytes) -> bytes:
            return kind + (len(body) + 4).to_bytes(4) + body

        with socket.create_connection((HERE, self.postgres_port), 60, (host, 0)) as peer, peer.makefile("rb") as input_:
            received = b""
            for kind, text in ((b"", f"\0\3\0\0user\0{name}\0"), (b"p", password), (b"Q", query)):
                peer.sendall(message(kind, f"{text}\0".encode()))
                while head := input_.read(5):
                    received += input_.read(int.from_bytes(head[1:]) - 4)
                    if head[:1] == b"E":
                        return received
                    if not kind or head[:1] == b"Z":
                        break
            return received

    def amqp(self, name: str, password: str, exchange: str, host: str = HERE, *, passive: bool = False) -> int:
        """Declares an exchange. Returns 200, or the code with which the server closes the channel or connection."""
        login = f"\0{name}\0{password}".encode()
        declare = bytes([0, 0, len(exchange)]) + exchange.encode() + b"\6direct" + bytes([2 + passive, 0, 0, 0, 0])
        steps = [
            [(0, 10, 11, b"\0\0\0\0\5PLAIN" + len(login).to_bytes(4) + login + b"\5en_US")],
            [(0, 10, 31, bytes(8)), (0, 10, 40, b"\1/\0\0")],
            [(1, 20, 10, b"\0")],
            [(1, 40, 10, declare)],
            [],
        ]
        with socket.create_connection((HERE, self.amqp_port), 60, (host, 0)) as peer, peer.makefile("rb") as input_:
            peer.sendall(b"AMQP\0\0\x09\1")
            for frames in steps:
                frame = input_.read(int.from_bytes(input_.read(7)[3:]) + 1)
                if struct.unpack_from(">HH", frame) in ((10, 50), (20, 40)):
                    return int.from_bytes(frame[4:6])
                for channel, class_id, method, body in frames:
                    peer.sendall(struct.pack(">BHIHH", 1, channel, len(body) + 4, class_id, method) + body + b"\xce")
        return 200
