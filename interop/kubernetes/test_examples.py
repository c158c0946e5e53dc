"""Strimzi's examples become Ready or name what they lack, over the chart's CRDs and over Strimzi's own.

The directory in the variable STRIMZI has the files of `examples.txt` in each `examples/VERSION`, and a directory in
`crds` for each set of CRDs.
"""

import contextlib
import json
import os
import re
import time
from pathlib import Path

import pytest
import workload
import yaml
from applications import read, write
from kube_api import Object
from namespace import CLUSTER, Bed, Namespace, condition, delete_crds, kafka, pool

from harness.nodes import ROOT
from harness.servers import output
from harness.waiting import Failure, expect, succeed, until

#: By kind, what a resource may name instead of becoming Ready.
MAY_LACK = {
    "Kafka": r"^spec.kafka.authorization is not supported|spec.kafka.authorization is not set",
    "KafkaBridge": r"REST Proxy",
    "KafkaConnect": r"groupId",
    "KafkaConnector": r"use-connector-resources",
    "KafkaUser": r"authorization",
    "KafkaRebalance": r"[Bb]roker",
}
FAILED = "FAILED"
Examples = dict[Path, list[Object]]


def read_examples(directory: Path) -> Examples:
    files = sorted(directory / name for name in Path(__file__).with_name("examples.txt").read_text().split())
    return {file: [it for it in yaml.load_all(file.read_text(), yaml.CSafeLoader) if it] for file in files}


def prerequisites(file: Path, examples: Examples) -> list[Path]:
    """Returns the examples that define the clusters that one refers to: a neighbour, or else the smallest."""

    def defined(other: Path) -> set[str]:
        return {it["metadata"]["name"] for it in examples[other] if it["kind"] in ("Kafka", "KafkaConnect")}

    def cost(other: Path) -> tuple[bool, int, int]:
        nodes = sum(it.get("spec", {}).get("replicas", 0) for it in examples[other])
        return other.parent != file.parent, nodes, len(json.dumps(examples[other]))

    text = json.dumps(examples[file])
    wanted = set(re.findall(r'strimzi.io/cluster": "([\w-]+)', text) + re.findall(r"([\w-]+)-kafka-bootstrap", text))
    found: list[Path] = []
    for name in sorted(wanted - defined(file)):
        if candidates := [other for other in examples if name in defined(other)]:
            best = min(candidates, key=cost)
            found += [*prerequisites(best, examples), best]
    return list(dict.fromkeys(found))


def verdict(space: Namespace, example: Object) -> str | None:
    kind, name = example["kind"], example["metadata"]["name"]
    item = space.get(f"{kind.lower()}s", name)
    if "strimzi.io/rebalance-template" in example["metadata"].get("annotations", {}):
        return "a template"
    for state in ("Ready", "ProposalReady"):
        if condition(item, state).get("status") == "True":
            return state
    message = condition(item, "NotReady").get("message", "")
    return f"lacks: {message}" if kind in MAY_LACK and re.search(MAY_LACK[kind], message) else None


def client(space: Namespace, cluster: str) -> Object:
    return {"bootstrap.servers": space.bootstrap(9092, cluster), "log_level": 0}


def apply(space: Namespace, items: list[Object]) -> list[str]:
    """Applies an example, and returns what became of each resource."""
    for item in items:
        if item["kind"].startswith("Kafka") and space.bed.api.get("/apis/core.strimzi.io"):
            item["metadata"].setdefault("labels", {})["ottla.io/managed"] = "true"
    # MirrorMaker looks for new topics only every ten minutes, so this one has to exist before it starts.
    topic = f"topic-{time.monotonic_ns()}" if any(it["kind"] == "KafkaMirrorMaker2" for it in items) else None
    if topic:
        expect(write(client(space, "cluster-a"), topic, "mirrored") == "ok", "cannot write to the source")
    try:
        space.apply(*items)
    except Failure as error:
        expect(re.search("Required value|missing required field", str(error)), str(error))
        return ["rejected by the API server for a required field"]
    resources = [it for it in items if it["kind"].startswith("Kafka") and it["kind"] != "KafkaNodePool"]
    with contextlib.suppress(Failure):
        until("all have a verdict", lambda: all(verdict(space, it) for it in resources), 90)
    if topic and all(verdict(space, it) for it in resources):
        expect(read(client(space, "cluster-b"), f"cluster-a.{topic}", 1) == ["mirrored"], "the copy differs")

    def failure(example: Object) -> str:
        status = space.get(f"{example['kind'].lower()}s", example["metadata"]["name"]).get("status", {})
        return f"{FAILED} {[(it['type'], it.get('message')) for it in status.get('conditions', [])]}"

    return [f"{it['kind']} {verdict(space, it) or failure(it)}" for it in resources]


def remove(space: Namespace, items: list[Object]) -> None:
    listed = json.dumps({"apiVersion": "v1", "kind": "List", "items": items[::-1]})
    space.kubectl("delete", "-f", "-", "--ignore-not-found", "--cascade=background", "--timeout=60s", stdin=listed)
    for name in [
        it["metadata"]["name"] for it in items if it["kind"] in ("Kafka", "KafkaConnect", "KafkaMirrorMaker2")
    ]:
        selector = f"?labelSelector=strimzi.io/cluster={name}"
        space.api.call("DELETE", space.path("pods") + selector, {"gracePeriodSeconds": 0})
        space.api.call("DELETE", space.path("persistentvolumeclaims") + selector)

        def is_gone(selector: str = selector) -> bool:
            return not any(
                space.api.get(space.path(it) + selector)["items"] for it in ("pods", "persistentvolumeclaims")
            )

        until(f"the pods and claims of {name} are gone", is_gone)


def run_examples(space: Namespace, directory: Path) -> None:
    examples = read_examples(directory)
    # A cluster's example comes just before those that need it.
    chains = sorted([*prerequisites(file, examples), file] for file in examples)
    applied: list[Path] = []
    failures = 0
    for chain in chains:
        while applied != chain[: len(applied)]:
            remove(space, examples[applied.pop()])
        for file in chain[len(applied) :]:
            applied.append(file)
            results = "; ".join(apply(space, examples[file]))
            print(f"  {file.relative_to(directory.parent)}: {results}"[:600], flush=True)
            failures += FAILED in results
    expect(not failures, f"{failures} examples neither became Ready nor named what they lack")
    workload.expect_quiet(space)
    while applied:
        remove(space, examples[applied.pop()])


@pytest.fixture(scope="session")
def strimzi() -> Path:
    return ROOT / os.environ["STRIMZI"]


def directories(parent: Path) -> list[Path]:
    return sorted(path for path in parent.iterdir() if path.is_dir())


@pytest.mark.requires("$STRIMZI")
def test_examples(strimzi: Path, bed: Bed) -> None:
    for directory in directories(strimzi / "examples"):
        with bed.namespace("examples") as space:
            run_examples(space, directory)


@pytest.mark.requires("$STRIMZI")
def test_strimzi_crds(strimzi: Path, bed: Bed) -> None:
    """The chart leaves Strimzi's CRDs alone, and the operator the resources that are not labelled for it."""
    bed.require_exclusive()
    for crds in directories(strimzi / "crds"):
        delete_crds()
        output("kubectl", "create", "-f", crds.resolve())
        # kubectl fails on a CRD that has no conditions yet.
        succeed(lambda: output("kubectl", "wait", "--for=condition=Established", "crd", "--all"))
        versions = ["kubectl", "get", "crd", "--selector=app=strimzi", "-o=jsonpath={..metadata.resourceVersion}"]
        before = output(*versions)
        try:
            with bed.namespace("strimzi") as space:
                expect(output(*versions) == before, "the chart changed Strimzi's CRDs")
                space.apply(pool("nodes", 1), kafka())
                time.sleep(3)
                expect(not space.nodes() and "status" not in space.get("kafkas", CLUSTER), "it took Strimzi's Kafka")
                space.kubectl("delete", "kafka,kafkanodepool", "--all")
                # The oldest version that these CRDs serve.
                served = {it["version"] for it in bed.api.get("/apis/kafka.strimzi.io")["versions"]}
                run_examples(space, max(it for it in directories(strimzi / "examples") if it.name in served))
        finally:
            delete_crds()
