"""What the schema registry and the REST proxy cost: look-ups, 100,000 schemas, records over HTTP."""

import json
import re
import shutil
import socket
import subprocess
import threading
import time
import urllib.request

from harness import nodes
from harness.nodes import CACHE

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

JSON = "application/vnd.schemaregistry.v1+json"


def ask(url, body=None):
    data = None if body is None else json.dumps(body).encode()
    with urllib.request.urlopen(urllib.request.Request(url, data, {"content-type": JSON}), timeout=60) as answer:
        return json.load(answer)


def served(url):
    """The answer of a registry that may still start."""
    while True:
        try:
            return ask(url)
        except OSError:
            time.sleep(0.005)


def avro(number):
    fields = [{"name": f"field_{number}_{i}", "type": ["null", "string"], "default": None} for i in range(5)]
    return json.dumps({"type": "record", "name": f"Record{number}", "namespace": "bench", "fields": fields})


def look_ups(node, quick):
    """Schemas by their ids, over 32 connections. Threads of the broker share the machine with wrk, so its CPU counts."""
    if not shutil.which("wrk"):
        raise RuntimeError("wrk is missing, which Debian has as a package")
    schema = ask(f"{node.registry}/subjects/bench/versions", {"schema": avro(0)})["id"]
    figures = {}
    for name, path in [("schema by id", f"/schemas/ids/{schema}"), ("latest version", "/subjects/bench/versions/latest")]:
        cpu = node.cpu_seconds()
        command = ["wrk", "-t1", "-c32", f"-d{2 if quick else 10}s", node.registry + path]
        told = subprocess.run(command, check=True, capture_output=True, text=True).stdout
        if "Non-2xx" in told:
            raise RuntimeError(told)
        count = int(re.search(r"(\d+) requests in", told)[1])
        figures[f"{name}: requests per broker CPU s"] = count / (node.cpu_seconds() - cpu)
    return figures


def load(node, quick):
    """Schemas that another registry wrote: the time until they are served, and their memory."""
    count = 10_000 if quick else 100_000
    admin = AdminClient({"bootstrap.servers": node.bootstrap})
    topic = NewTopic("_schemas", 1, 1, config={"cleanup.policy": "compact"})
    admin.create_topics([topic])["_schemas"].result(60)
    producer = Producer({"bootstrap.servers": node.bootstrap, "linger.ms": 5, "queue.buffering.max.messages": 1_000_000})
    for i in range(1, count + 1):
        key = {"keytype": "SCHEMA", "subject": f"subject-{i // 10}", "version": i % 10 + 1, "magic": 1}
        value = {"subject": key["subject"], "version": key["version"], "id": i, "schema": avro(i), "deleted": False}
        producer.produce("_schemas", json.dumps(value), json.dumps(key), partition=0)
        if i % 1000 == 0:
            producer.poll(0)
    if producer.flush(120):
        raise RuntimeError("not all schemas were written")
    resident, cpu, took = [], [], 0
    for listeners in ("", node.registry):
        node.stop()
        node.settings["schema.registry.listeners"] = listeners
        node.start().wait_ready()
        began = time.perf_counter()
        if listeners:
            served(f"{node.registry}/schemas/ids/{count}")
            took = time.perf_counter() - began
        time.sleep(1)
        resident.append(node.resident_mib())
        cpu.append(node.cpu_seconds())
    name = f"{count:,} schemas"
    return {f"{name}: s until served": took, f"{name}: broker CPU, s": cpu[1] - cpu[0], f"{name}: MiB": resident[1] - resident[0]}


def over_http(node, topic, bodies, content_type):
    """Sends one request whose body never ends until all records are answered; gives records per second."""
    cluster = ask(f"{node.proxy}/v3/clusters")["data"][0]["cluster_id"]
    host, port = node.proxy.removeprefix("http://").split(":")
    link = socket.create_connection((host, int(port)))
    head = f"POST /v3/clusters/{cluster}/topics/{topic}/records HTTP/1.1\r\nHost: {host}\r\nContent-Type: {content_type}\r\n"
    link.sendall(head.encode() + b"Transfer-Encoding: chunked\r\n\r\n")

    def send():
        for body in bodies:
            link.sendall(b"%x\r\n%s\r\n" % (len(body), body))
        link.sendall(b"0\r\n\r\n")
    began = time.perf_counter()
    threading.Thread(target=send).start()
    answers, rest, answer = 0, b"", b'"error_code":200'
    while part := link.recv(1 << 20):
        rest += part
        if found := rest.count(answer):
            answers += found
            rest = rest[rest.rindex(answer) + len(answer):]
        if rest.endswith(b"0\r\n\r\n"):
            break
        rest = rest[-len(answer) + 1:]
    return answers, time.perf_counter() - began


def produce(node, quick):
    """Records of 1 KB over one v3 stream, beside those of a native producer."""
    count = 20_000 if quick else 300_000
    admin = AdminClient({"bootstrap.servers": node.bootstrap})
    [made.result(60) for made in admin.create_topics([NewTopic(name, 1, 1) for name in ("native", "http")]).values()]
    producer = Producer({"bootstrap.servers": node.bootstrap, "acks": "all", "linger.ms": 5, "batch.size": 1_000_000,
                         "queue.buffering.max.messages": 1_000_000, "queue.buffering.max.kbytes": 1_000_000})
    cpu, began = node.cpu_seconds(), time.perf_counter()
    for i in range(count):
        producer.produce("native", bytes(1000), partition=0)
        if i % 1000 == 0:
            producer.poll(0)
    producer.flush(120)
    figures = {"native producer, 1 KB: records/s": count / (time.perf_counter() - began),
               "the same: broker CPU per record, µs": (node.cpu_seconds() - cpu) * 1e6 / count}
    record = json.dumps({"partition_id": 0, "value": {"type": "STRING", "data": "x" * 1000}}).encode()
    cpu = node.cpu_seconds()
    answers, took = over_http(node, "http", [record * 100] * (count // 100), "application/json")
    if answers != count:
        raise RuntimeError(f"{answers} of {count} records were written")
    return figures | {"one v3 stream, 1 KB: records/s": count / took,
                      "v3 stream: broker CPU per record, µs": (node.cpu_seconds() - cpu) * 1e6 / count}


PARTS = {"lookups": look_ups, "load": load, "produce": produce}


def measure(quick, wanted):
    figures = {}
    for name, part in PARTS.items():
        if wanted not in ("all", name):
            continue
        registry, proxy = (f"http://127.0.0.1:{nodes.free_port()}" for _ in range(2))
        # Schemas that are loaded are written before there is a registry.
        settings = {"schema.registry.listeners": "" if part is load else registry, "rest.proxy.listeners": proxy}
        node = nodes.Ottla(nodes.fresh(CACHE / "bench" / "http"), settings)
        node.registry, node.proxy = registry, proxy
        node.start().wait_ready()
        try:
            served(f"{proxy}/v3/clusters")
            if part is not load:
                served(f"{registry}/subjects")
            figures |= part(node, quick)
        finally:
            node.stop()
            nodes.fresh(node.folder)
    return figures
