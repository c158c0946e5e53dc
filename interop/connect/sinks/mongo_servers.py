"""A MongoDB replica set, a proxy that can be cut, and a reader of topics."""

import contextlib
import socket
import subprocess
import threading
from typing import Any, NamedTuple

import pymongo

from harness import databases
from harness.servers import started
from harness.waiting import until

SOURCE = "com.mongodb.kafka.connect.MongoSourceConnector"
SINK = "com.mongodb.kafka.connect.MongoSinkConnector"
DEBEZIUM = "io.debezium.connector.mongodb.MongoDbConnector"
SINK_CLASSES = "com.mongodb.kafka.connect.sink"
STRING = "org.apache.kafka.connect.storage.StringConverter"
STRINGS = {"key.converter": STRING, "value.converter": STRING}


class Member(databases.Mongo):
    def command(self) -> list[Any]:
        return [
            *super().command(),
            "--replSet",
            "rs",
            "--setParameter",
            "enableTestCommands=1",
            "--setParameter",
            "diagnosticDataCollectionEnabled=false",
            "--setParameter",
            "shutdownTimeoutMillisForSignaledShutdown=0",
        ]


class ReplicaSet:
    """The first member starts as the primary."""

    def __init__(self, run: Any, size: int) -> None:
        self.members = [started(run.stack, Member(run.folder / f"mongo{index}")) for index in range(size)]
        self.hosts = [f"127.0.0.1:{member.port}" for member in self.members]
        first: Any = pymongo.MongoClient(self.hosts[0], directConnection=True)
        members = [{"_id": index, "host": host, "priority": 1 if index else 2} for index, host in enumerate(self.hosts)]
        first.admin.command(
            "replSetInitiate", {"_id": "rs", "members": members, "settings": {"electionTimeoutMillis": 3000}}
        )
        until("the first member is the primary", lambda: first.admin.command("hello")["isWritablePrimary"])
        first.close()
        self.client: Any = pymongo.MongoClient(
            self.hosts, replicaSet="rs", datetime_conversion="DATETIME_MS", serverSelectionTimeoutMS=90_000
        )


class Proxy:
    """Forwards a loopback port until it is cut."""

    def __init__(self, target: int) -> None:
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port, self.target, self.is_cut = self.listener.getsockname()[1], target, False
        self.sockets: list[socket.socket] = []
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            client, _ = self.listener.accept()
            if self.is_cut:
                client.close()
                continue
            with contextlib.suppress(OSError):
                server = socket.create_connection(("127.0.0.1", self.target))
                self.sockets += [client, server]
                for pair in [(client, server), (server, client)]:
                    threading.Thread(target=self.forward, args=pair, daemon=True).start()

    @staticmethod
    def forward(source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)

    def cut(self) -> None:
        self.is_cut = True
        for connection in self.sockets:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)


class Record(NamedTuple):
    key: str | None
    value: str | None
    headers: str


def read(run: Any, topic: str) -> list[Record]:
    """The records of a topic; none while it does not exist."""
    command = [
        "kcat",
        "-C",
        "-b",
        run.broker.bootstrap,
        "-t",
        topic,
        "-o",
        "beginning",
        "-e",
        "-q",
        "-X",
        "fetch.wait.max.ms=10",
        "-X",
        "fetch.message.max.bytes=50000000",
        "-f",
        "%K %S %h\n%k%s",
    ]
    output, records, position = subprocess.run(command, capture_output=True, check=False).stdout, [], 0
    while position < len(output):
        end = output.index(b"\n", position)
        key_size, value_size, headers = output[position:end].decode().split(" ", 2)
        position, parts = end + 1, []
        for size in (int(key_size), int(value_size)):
            parts.append(output[position : position + size].decode(errors="backslashreplace") if size >= 0 else None)
            position += max(size, 0)
        records.append(Record(parts[0], parts[1], headers))
    return records
