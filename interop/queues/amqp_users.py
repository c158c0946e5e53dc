"""A node whose AMQP clients log in, and whose administrator is anonymous at the PLAINTEXT listener."""

import pathlib
import subprocess
from collections.abc import Callable
from typing import Any

from amqp_servers import Ottla
from amqp_setup import connect
from amqp_tenants import AUTHORIZER
from pika.exceptions import ChannelClosedByBroker, NackError

from harness.local_cluster import ottla
from harness.nodes import free_port


class WithUsers(Ottla):
    def __init__(self, folder: pathlib.Path) -> None:
        super().__init__(folder, AUTHORIZER)
        self.settings |= {
            "listeners": f"PLAINTEXT://{self.bootstrap},CONTROLLER://127.0.0.1:{self.controller_port},"
            f"LOGIN://127.0.0.1:{free_port()}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT",
            "sasl.enabled.mechanisms": "SCRAM-SHA-512",
            "authentication.method": "BASIC",
            "auto.create.topics.enable": "false",
            "offsets.topic.num.partitions": 1,
            "share.coordinator.state.topic.num.partitions": 1,
            "group.initial.rebalance.delay.ms": 0,
        }

    def cli(self, words: str) -> str:
        option = "--bootstrap-server" if words.startswith("kafka-") else "--server"
        return ottla(*words.split(), option, self.bootstrap)

    def allow(self, user: str, operation: str, prefix: str, more: str = "--add") -> None:
        resources = f"--topic {prefix}" + ("" if operation == "Write" else f" --group {prefix}")
        rule = f"--allow-principal User:{user} --operation {operation} --resource-pattern-type prefixed"
        self.cli(f"kafka-acls {more} {rule} {resources}")

    def add_user(self, user: str, *prefixes: str) -> Any:
        """Returns a channel of the new user."""
        self.cli(f"kafka-configs --alter --user {user} --add-config SCRAM-SHA-512=[password=secret]")
        for prefix in prefixes:
            self.allow(user, "All", prefix)
        return self.channel(user)

    def channel(self, user: str, password: str = "secret") -> Any:
        channel = connect(self.amqp_port, user, password, heartbeat=0).channel()
        channel.confirm_delivery()
        return channel

    def has_logged(self, text: str) -> bool:
        return text in self.log.read_text(errors="replace")


def notes(node: Ottla, words: str) -> str:
    """What a successful command prints on stderr."""
    command = [str(node.binary()), *words.split(), "--server", node.bootstrap]
    return subprocess.run(command, capture_output=True, text=True, check=True).stderr


def result(action: Callable[[], object]) -> str:
    try:
        action()
    except ChannelClosedByBroker as closed:
        return f"{closed.reply_code} {closed.reply_text}"
    except NackError:
        return "nack"
    return "ok"
