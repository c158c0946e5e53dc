"""A client on another host that has no login, or a wrong one, and tries to get data from a port of any protocol."""

import base64
import contextlib
import http.client
import json
import socket
import ssl
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import pika
import psycopg
from kafka_wire import Connection, errors

from harness.waiting import TIMEOUT_SECONDS

TOPIC, RECORD = "payroll", "salary-of-ann"
WRONG = "wrong-password"
#: Requests that only a user may make, and of which each HTTP service knows one.
REQUESTS = [
    *(("GET", path, None) for path in ("/subjects", "/topics", "/connectors", "/v1/namespaces", "/api/queues")),
    ("GET", f"/api/topics/{TOPIC}/records", None),
    ("POST", "/ksql", json.dumps({"ksql": "SHOW TOPICS;"})),
]
NOT_LEADER = 6
CORRELATION_ID = (7).to_bytes(4)
API_VERSIONS = bytes.fromhex("0000000a 0012 0000") + CORRELATION_ID + b"\xff\xff"
#: How a server rejects a client. A timeout is not among them, since it proves nothing.
REJECTIONS = (ConnectionError, ssl.SSLError)


def listening_ports(pid: int) -> set[int]:
    """Returns the ports that listen in the network namespace of a process, on any address."""
    tables = (Path(f"/proc/{pid}/net/{name}") for name in ("tcp", "tcp6"))
    rows = (line.split() for table in tables if table.exists() for line in table.read_text().splitlines()[1:])
    return {int(row[1].rpartition(":")[2], 16) for row in rows if row[3] == "0A"}


def tls_context(certificate: Path | None = None) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    if certificate:
        context.load_cert_chain(certificate)
    return context


@dataclass
class Stranger:
    address: str
    port: int
    #: A user that exists, if the node has any.
    user: str
    #: A key and a certificate of an authority that the node does not know.
    certificate: Path

    def gets_data(self) -> bool:
        try:
            self.connect(tls_context()).close()
        except ConnectionRefusedError:
            return False
        except REJECTIONS:
            return self.protocol(None)(None)
        return any(self.protocol(tls)(tls) for tls in (tls_context(), tls_context(self.certificate)))

    def connect(self, tls: ssl.SSLContext | None) -> socket.socket:
        plain = socket.create_connection((self.address, self.port), TIMEOUT_SECONDS)
        return tls.wrap_socket(plain) if tls else plain

    def protocol(self, tls: ssl.SSLContext | None) -> Callable[[ssl.SSLContext | None], bool]:
        """Recognizes the protocol by the port's responses. A port with an unknown one fails the test."""
        # Kafka comes first, since its port answers a browser too.
        if self.first_bytes(tls, API_VERSIONS)[4:] == CORRELATION_ID:
            return self.kafka
        start = self.first_bytes(tls, b"GET / HTTP/1.1\r\nHost: node\r\n\r\n")[:4]
        if known := {b"HTTP": self.http, b"AMQP": self.amqp}.get(start):
            return known
        # With TLS, this is a listener that has rejected the certificate.
        return self.kafka if tls else self.postgres

    def first_bytes(self, tls: ssl.SSLContext | None, request: bytes) -> bytes:
        with contextlib.suppress(*REJECTIONS), self.connect(tls) as connection, connection.makefile("rb") as response:
            connection.sendall(request)
            return response.read(8)
        return b""

    def kafka(self, tls: ssl.SSLContext | None) -> bool:
        def with_plain(connection: Connection) -> None:
            connection.call("SaslHandshake", 0, Mechanism="PLAIN")
            connection.exchange(f"\0{self.user}\0{WRONG}".encode())

        def reads(log_in: Callable[[Connection], object]) -> bool:
            with contextlib.suppress(*REJECTIONS), contextlib.closing(Connection.over(self.connect(tls))) as connection:
                log_in(connection)
                topics = [{"Topic": TOPIC, "Partitions": [{"PartitionMaxBytes": 1 << 20}]}]
                if RECORD in str(connection.call("Fetch", 12, Topics=topics)):
                    return True
                # A controller has no topics, but whoever may ask it this can read and change the metadata.
                topics = [{"TopicName": "__cluster_metadata", "Partitions": [{}]}]
                return errors(connection.call("DescribeQuorum", 0, Topics=topics)) <= {NOT_LEADER}
            return False

        scram = (lambda it, bits=bits: it.log_in(self.user, WRONG, bits) for bits in (256, 512))
        return any(map(reads, (lambda _: None, with_plain, *scram)))

    def http(self, tls: ssl.SSLContext | None) -> bool:
        basic = base64.b64encode(f"{self.user}:{WRONG}".encode()).decode()
        for login in ({}, {"Authorization": f"Basic {basic}"}, {"Authorization": f"Bearer {WRONG}"}):
            for method, path, body in REQUESTS:
                with contextlib.closing(http.client.HTTPConnection(self.address, self.port)) as connection:
                    connection.sock = self.connect(tls)
                    connection.request(method, path, body, {"Content-Type": "application/json", **login})
                    response = connection.getresponse()
                    # The console's page is public. A service that is still starting has let the request in.
                    if response.status in (200, 503) and "json" in response.getheader("Content-Type", ""):
                        return True
        return False

    def amqp(self, tls: ssl.SSLContext | None) -> bool:
        for user, password in (("guest", "guest"), (self.user, WRONG)):
            login = pika.PlainCredentials(user, password)
            options = pika.SSLOptions(tls) if tls else None
            with contextlib.suppress(pika.exceptions.ProbableAuthenticationError):
                parameters = pika.ConnectionParameters(self.address, self.port, "/", login, ssl_options=options)
                pika.BlockingConnection(parameters).close()
                return True
        return False

    def postgres(self, _tls: ssl.SSLContext | None) -> bool:
        for login in ("user=anonymous", f"user={self.user} password={WRONG}"):
            try:
                psycopg.connect(f"{login} gssencmode=disable", host=self.address, port=self.port).close()
            except psycopg.OperationalError as error:
                if "password" not in str(error):
                    raise
            else:
                return True
        return False
