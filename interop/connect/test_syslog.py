"""Messages from logger and rsyslog arrive over UDP, TCP and TLS, in both formats and framings.

The variable SYSLOG_BURST sets the number of messages in the burst.
"""

import os
from contextlib import ExitStack
from pathlib import Path

import pytest
import syslog_messages

from harness.nodes import Ottla, free_port
from harness.servers import started
from harness.worker import JSON, Worker, start_broker

pytestmark = pytest.mark.requires("kcat")


@pytest.fixture
def broker(directory: Path, stack: ExitStack) -> Ottla:
    return start_broker(stack, directory)


@pytest.fixture
def ports() -> dict[str, int]:
    return {kind: free_port() for kind in ("UDP", "TCP", "TCPSSL")}


@pytest.fixture
def worker(broker: Ottla, ports: dict[str, int], directory: Path, stack: ExitStack) -> Worker:
    connectors = {
        kind.lower(): {
            "connector.class": syslog_messages.CLASS, "syslog.listener": kind, "syslog.port": port,
            "syslog.listen.address": "127.0.0.1", "syslog.ssl.self.signed.certificate.enable": kind == "TCPSSL",
            "value.converter": JSON, "value.converter.schemas.enable": "false",
        }
        for kind, port in ports.items()
    }
    worker = started(stack, Worker(directory / "worker", broker.bootstrap, connectors=connectors))
    for name in connectors:
        worker.wait_running(name)
    return worker


@pytest.mark.requires("logger", "rsyslogd")
def test_logger_and_rsyslog(broker: Ottla, worker: Worker, ports: dict[str, int], directory: Path) -> None:
    """Debian's package rsyslog-openssl has to be installed too."""
    assert not syslog_messages.messages(broker, worker, ports, directory)


def test_udp_losses_are_counted_exactly(broker: Ottla, worker: Worker, ports: dict[str, int]) -> None:
    assert not syslog_messages.burst(broker, worker, ports, int(os.environ.get("SYSLOG_BURST", "100000")))
