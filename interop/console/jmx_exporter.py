"""Apache Kafka with the JMX exporter, and the load and the queries of test_jmx_exporter.py."""

import json
import re
import threading
import urllib.error
from pathlib import Path

import prometheus
from confluent_kafka import Consumer, Producer

from harness import jars
from harness.nodes import HTTP, NO_HTTP, Apache, Node, Ottla, free_port

#: The last release of each major version on Maven Central.
RELEASES = {0: "0.20.0", 1: "1.0.1"}
SETTINGS = {"num.partitions": 3, "offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}
#: Labels that the dashboards expect from their own scrape configurations. The queries select any value.
TARGET_LABELS = "job|env|instance|hostname|cluster|kafka_\\w+|namespace|strimzi_io_\\w+|kubernetes_pod_name"

Series = tuple[str, frozenset[tuple[str, str]]]


class ExportedApache(Apache):
    def __init__(self, folder: Path, rules: Path, major: int) -> None:
        super().__init__(folder, SETTINGS)
        self.metrics = f"127.0.0.1:{free_port()}"
        self.agent = next(jars.single(f"io.prometheus.jmx:jmx_prometheus_javaagent:{RELEASES[major]}").glob("*.jar"))
        folder.mkdir(parents=True)
        self.rules = folder / "jmx.yml"
        self.rules.write_text(re.sub(r"(?m)^startDelaySeconds:.*", "", rules.read_text()))

    def command(self) -> list[str]:
        java, *arguments = super().command()
        return [java, f"-javaagent:{self.agent}={self.metrics}:{self.rules}", *arguments]


class ExportedOttla(Ottla):
    def __init__(self, folder: Path, rules: Path, major: int) -> None:
        self.metrics = f"127.0.0.1:{free_port()}"
        own = {"services.enabled": "metrics", "metrics.listeners": f"http://{self.metrics}",
               "metrics.jmx.exporter.config": rules, "metrics.jmx.exporter.version": major}
        super().__init__(folder, {**NO_HTTP, **SETTINGS, **own})


def load(node: Node, stopped: threading.Event) -> None:
    """Runs transactions and a consumer group until `stopped` is set."""
    producer = Producer({"bootstrap.servers": node.bootstrap, "transactional.id": "shop"})
    consumer = Consumer({"bootstrap.servers": node.bootstrap, "group.id": "billing", "auto.offset.reset": "earliest",
                         "allow.auto.create.topics": True, "auto.commit.interval.ms": 500})
    producer.list_topics("orders", 60)
    producer.init_transactions(60)
    consumer.subscribe(["orders"])
    while not stopped.wait(0.2):
        producer.begin_transaction()
        for number in range(30):
            producer.produce("orders", b"order", partition=number % 3)
        producer.commit_transaction(60)
        consumer.consume(100, 0.1)
    consumer.close()


def page(address: str) -> str:
    with HTTP.open(f"http://{address}/metrics", timeout=120) as response:
        return str(response.read().decode())


def samples(text: str) -> dict[Series, float]:
    found: dict[Series, float] = {}
    for name, labels, value in re.findall(r"(?m)^([\w:]+)(\{.*\})? (\S+)$", text):
        series = (name, frozenset(re.findall(r'(\w+)="((?:[^"\\]|\\.)*)"', labels)))
        assert series not in found, f"{series} appears twice"
        found[series] = float(value)
    return found


def queries(directory: Path) -> list[str]:
    """The queries of the dashboards in a directory, except those about the JVM, with everything selected."""
    found = []
    for path in sorted(directory.glob("*.json")):
        # Some published dashboards have text after their JSON.
        dashboard, _ = json.JSONDecoder().raw_decode(path.read_text().lstrip())
        for _, expression in prometheus.expressions(dashboard):
            query = re.sub(rf'\b({TARGET_LABELS})\s*=~?\s*"[^"]*"', r'\1=~".*"', expression)
            query = re.sub(r'=~?\s*"[^"]*\$[\w{][^"]*"', '=~".+"', query)
            query = re.sub(r"\[(?:\$\{?\w+\}?|\d+[smh])(:?)\]", r"[1m\1]", query)
            if not re.search(r"\b(jvm|java_lang)_", query):
                found.append(re.sub(r" offset -?\$\w+", "", query))
    return found


def has_data(port: int, query: str) -> bool:
    try:
        result = prometheus.ask(port, "query", query=query)
    except urllib.error.HTTPError as error:
        print(f"Prometheus rejects {query}: {error.read().decode()}")
        return False
    return bool(result["resultType"] == "vector" and prometheus.has_data(result))
