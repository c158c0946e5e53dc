"""The load, the server and the queries of test_prometheus.py."""

import json
import math
import pathlib
import re
import shutil
import subprocess
import urllib.parse
import urllib.request

from harness import nodes

ROOT = nodes.ROOT
# What scraping in a cluster of Kubernetes adds.
ADDED = {"namespace": "kafka", "strimzi_io_cluster": "ottla", "strimzi_io_name": "ottla-kafka", "strimzi_io_kind": "Kafka",
         "kubernetes_pod_name": "ottla-kafka-0", "node_name": "node", "container": "kafka", "pod": "ottla-kafka-0",
         "strimzi_io_broker_role": "true", "strimzi_io_controller_role": "true"}


def tool(node, name, *arguments, **options):
    command = [node.binary(), name, "--bootstrap-server", node.bootstrap, *arguments]
    return subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, **options)


def load(node, stopped):
    """Records, a transaction of reading, and groups, until `stopped` is set."""
    tool(node, "kafka-topics", "--create", "--topic", "orders", "--partitions", "3").wait(30)
    while not stopped.is_set():
        producer = tool(node, "kafka-console-producer", "--topic", "orders", stdin=subprocess.PIPE)
        producer.communicate(b"".join(b"order %d\n" % i for i in range(2000)), timeout=60)
        for group, count in (("billing", 1500), ("shipping", 700)):
            tool(node, "kafka-console-consumer", "--topic", "orders", "--group", group, "--from-beginning", "--max-messages",
                 str(count), "--timeout-ms", "3000").wait(60)


def prometheus(folder, targets, port, interval="1s"):
    shutil.copy(ROOT / "deploy" / "prometheus" / "rules.yml", folder / "rules.yml")
    labels = "".join(f"          {name}: '{value}'\n" for name, value in ADDED.items())
    (folder / "prometheus.yml").write_text(
        f"global: {{scrape_interval: {interval}, scrape_timeout: {interval}, evaluation_interval: 1s}}\n"
        "rule_files: [rules.yml]\nscrape_configs:\n"
        f"  - job_name: ottla\n    static_configs:\n      - targets: {json.dumps(targets)}\n        labels:\n{labels}")
    return subprocess.Popen(["prometheus", f"--config.file={folder / 'prometheus.yml'}", f"--web.listen-address=127.0.0.1:{port}",
                             f"--storage.tsdb.path={folder / 'tsdb'}"], stdout=subprocess.DEVNULL,
                            stderr=(folder / "prometheus.log").open("wb"))


def ask(port, path, **parameters):
    query = urllib.parse.urlencode(parameters)
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/{path}?{query}", timeout=20) as answer:
        return json.load(answer)["data"]


def expressions(dashboard):
    """Title and expression of every target."""
    panels = list(dashboard.get("panels", []))
    for row in dashboard.get("rows", []):
        panels += row.get("panels", [])
    while panels:
        panel = panels.pop(0)
        panels += panel.get("panels", [])
        for target in panel.get("targets", []):
            if target.get("expr"):
                yield panel.get("title", "?"), target["expr"]


def filled_in(expression):
    """The expression with everything selected that its variables could select."""
    expression = re.sub(r"\$__\w+|\$\{__\w+\}", "10s", expression)
    expression = re.sub(r"\[\d+[smh]\]", "[10s]", expression)
    expression = expression.replace('"$request"', '"Produce"')
    expression = re.sub(r'=("[^"]*(?:\$|\[\[)[^"]*")', r"=~\1", expression)
    return re.sub(r"\$\w+|\$\{\w+\}|\[\[\w+\]\]", ".+", expression)


def has_data(result):
    return any(not math.isnan(float(sample["value"][1])) for sample in result["result"])


def look(port, dashboards):
    """Names of panels without data."""
    empty, count = [], 0
    for path in dashboards:
        for title, expression in expressions(json.loads(pathlib.Path(path).read_text())):
            count += 1
            if not has_data(ask(port, "query", query=filled_in(expression))):
                empty.append(f"{pathlib.Path(path).name}: {title}: {expression}")
    print(f"{count - len(empty)} of {count} expressions give data")
    return empty
