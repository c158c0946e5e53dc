"""How quick the console is, and what it costs: the targets are a first picture in 100 ms and 150 kB, a list of 10,000 topics in 300 ms,
filtering in 50 ms, 200 MB of records searched per second of a core, and less than 1 % of a core for an open page."""

import json
import os
import subprocess
import time
import urllib.request

from console import console
from harness import nodes
from harness.browser import chromium, copy_with_packages
from confluent_kafka.admin import AdminClient, NewTopic

FOLDER = nodes.CACHE / "console"
TOPICS = 10_000
SEARCHED = 1_000_000
OPEN_S = 30


def create(node, count):
    admin = AdminClient({"bootstrap.servers": node.bootstrap})
    for first in range(0, count, 500):
        topics = [NewTopic(f"t{number:05}.events", 10, 1) for number in range(first, first + 500)]
        for created in admin.create_topics(topics, request_timeout=120).values():
            created.result(120)


def browse(url, browser, seconds=0):
    """Runs the browser, and returns what it measured."""
    programs = copy_with_packages(nodes.HERE / "console", nodes.fresh(FOLDER / "programs"))
    command = ["node", programs / "speed.mjs", url, str(seconds)]
    return subprocess.Popen(command, env={**os.environ, "CHROMIUM": browser}, stdout=subprocess.PIPE, text=True)


def cpu_share(node, seconds):
    """The share of a core that a node takes, in percent."""
    began = node.cpu_seconds()
    time.sleep(seconds)
    return (node.cpu_seconds() - began) / seconds * 100


def search(node, url):
    """Megabytes of records that are searched per second, and per second of a core."""
    words = ["--topic", "searched", "--num-records", str(SEARCHED), "--record-size", "1000", "--throughput", "-1"]
    subprocess.run([nodes.Ottla.binary(), "kafka-producer-perf-test", *words, "--producer-props", f"bootstrap.servers={node.bootstrap}"],
                   check=True, stdout=subprocess.DEVNULL)
    began = node.cpu_seconds()
    with urllib.request.urlopen(f"{url}/api/topics/searched/records?from=earliest&search=nowhere-to-be-found") as answer:
        last = [json.loads(line) for line in answer][-2]["progress"]
    megabytes = last["bytes"] / 1e6
    return megabytes / (last["ms"] / 1000), megabytes / (node.cpu_seconds() - began)


def measure():
    browser = chromium()
    url = f"http://127.0.0.1:{nodes.free_port()}"
    other = {f"{name}.listeners": "http://127.0.0.1:0" for name in ["schema.registry", "rest.proxy", "metrics"]}
    settings = {"console.listeners": url, "connect.listeners": "", "console.connect.url": "http://127.0.0.1:1", **other}
    node = nodes.Ottla(nodes.fresh(FOLDER / "speed"), settings)
    node.start().wait_ready()
    try:
        console.wait_for(url)
        time.sleep(20)
        figures = {"idle, % of a core": cpu_share(node, OPEN_S)}
        page = browse(url, browser, OPEN_S + 10)
        small = json.loads(page.stdout.readline())
        time.sleep(2)
        figures |= {"open page, % of a core": cpu_share(node, OPEN_S), "first picture, ms": small["paint"], "its files, kB": small["bytes"] / 1000}
        page.wait(60)
        alone, of_core = search(node, url)
        figures |= {"records searched, MB/s": alone, "the same for a second of a core": of_core}
        create(node, TOPICS)
        time.sleep(15)
        page = browse(url, browser)
        large = json.loads(page.stdout.readline())
        page.wait(60)
        return figures | {f"{TOPICS:,} topics of 10 partitions: list, ms": large["list"], "the same: filter, ms": large["filter"],
                          "the same: idle, % of a core": cpu_share(node, 2 * OPEN_S)}
    finally:
        node.stop()


def text():
    return "\n".join(f"{name:55} {value:10.1f}" for name, value in measure().items())
