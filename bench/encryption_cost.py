"""The broker's CPU time for plain and for encrypted records, without and with TLS. OTTLA names the binary."""

import base64
import contextlib
import os
import pathlib
import statistics
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "interop"))
from harness import nodes  # noqa: E402
from harness.certificates import Authority  # noqa: E402
from harness.local_cluster import ottla, start  # noqa: E402
from runs import use_memory  # noqa: E402


def measure(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    port, authority = nodes.free_port(), Authority(directory / "certificates")
    (directory / "keys").write_text(f"k:1={base64.b64encode(os.urandom(32)).decode()}\n")
    node = nodes.Ottla(directory / "node")
    node.settings = {
        **nodes.NO_HTTP, "encryption.key.file": directory / "keys", "log.segment.delete.delay.ms": 0,
        "trash.retention.ms": 0,
        "listeners": f"PLAINTEXT://{node.bootstrap},SSL://127.0.0.1:{port},CONTROLLER://127.0.0.1:{node.controller_port}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
        "ssl.keystore.type": "PEM", "ssl.keystore.location": authority.sign("node")}
    start(stack, node)
    (directory / "PLAINTEXT").write_text("")
    (directory / "TLS").write_text(
        f"security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={authority.certificate}\n"
    )
    for listener, address in (("PLAINTEXT", node.bootstrap), ("TLS", f"127.0.0.1:{port}")):
        plain: list[list[float]] = []
        encrypted: list[list[float]] = []
        for turn in range(5):
            for runs, name in ((plain, ""), (encrypted, "k")):
                use_memory(1)
                topic = ("--bootstrap-server", address, "--command-config", directory / listener,
                         "--topic", f"{listener}{name}{turn}")
                runs.append(cpu_per_record(node, topic, name))
        for nth, step in enumerate(("produce", "consume", "both")):
            columns = [[each[nth] for each in runs] for runs in (encrypted, plain)]
            cells = " | ".join(f"{statistics.median(it):.2f} ({min(it):.2f}–{max(it):.2f})" for it in columns)
            ratio = statistics.median(columns[0]) / statistics.median(columns[1])
            print(f"| {listener}: {step} | {cells} | {ratio:.2f} |")


def cpu_per_record(node: nodes.Node, topic: tuple[object, ...], key: str) -> list[float]:
    """The broker's µs to take a record, to serve it, and both."""
    count, spent = 200_000, []
    ottla("kafka-topics", *topic, "--create", "--config", f"encryption.key={key}")
    time.sleep(0.2)
    for words in (("kafka-producer-perf-test", *topic, "--record-size", 1024, "--throughput", -1,
                   "--command-property", "batch.size=131072"), ("kafka-consumer-perf-test", *topic)):
        began = node.cpu_seconds()
        ottla(*words, "--num-records", count)
        spent.append((node.cpu_seconds() - began) / count * 1e6)
    ottla("kafka-topics", *topic, "--delete")
    return [*spent, sum(spent)]


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary, contextlib.ExitStack() as exit_stack:
        measure(pathlib.Path(temporary), exit_stack)
