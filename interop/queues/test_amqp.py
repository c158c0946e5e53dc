"""RabbitMQ's clients get the same results from Ottla's AMQP 0-9-1 server as from RabbitMQ.

Accepted differences are in amqp_clients/differences.txt. RabbitMQ's results are cached until a scenario's source
changes. With three nodes, publishers and consumers use different ones.

AMQP_SEEDS=FIRST..END selects the generated sequences, and AMQP_KILLS says how many single nodes the crash test kills.
AMQP_SEED_OFFSET is added to every seed.
"""

import contextlib
import functools
import hashlib
import json
import os
import pathlib
import pickle
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

import amqp_combined
import amqp_faults
import amqp_generated
import amqp_malformed
import amqp_rules
import amqp_servers
import amqp_setup
import amqp_tenants
import pytest
from amqp_servers import CLIENTS, SMALL_JVM, Server

from harness import nodes
from harness.install import installed
from harness.plugin import kept_after_failure

HERE = pathlib.Path(__file__).resolve().parent
AMQPLIB, SPRING, AMQP091_GO = "2.4.6", "4.2.1", "v1.17.0"
GO_TESTS_TO_PASS = 58
PROGRAM_SECONDS = 900
GENERATED = {"plain": (amqp_generated.PLAIN, "0..100"), "combined": (amqp_combined.COMBINED, "100..112")}
Cluster = Sequence[Server]
#: The files that it consists of, and what gives its facts.
Scenario = tuple[list[pathlib.Path], Callable[[Cluster], list[str]]]

#: RabbitMQ comes from conda-forge. A test may have to run its scenario there first.
with_rabbitmq = pytest.mark.requires("micromamba")
on_one_and_three_nodes = pytest.mark.parametrize("count", [1, 3], ids=["one_node", "three_nodes"])
pytestmark = pytest.mark.timeout(3600)


def recorded(name: str, sources: Iterable[pathlib.Path], record: Callable[[], Any]) -> Any:
    """Returns what RabbitMQ gives, from the cache if the versions and the sources are the same."""
    versions = repr((amqp_servers.RABBITMQ, AMQPLIB, SPRING, AMQP091_GO)).encode()
    content = b"".join([versions, *map(pathlib.Path.read_bytes, [HERE / "requirements.txt", *sources])])
    file = nodes.CACHE / "amqp" / "recorded" / f"{name}-{hashlib.sha256(content).hexdigest()[:8]}"
    if not file.exists():
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(pickle.dumps(record()))
    return pickle.loads(file.read_bytes())


def log_of(name: str, cluster: Cluster) -> pathlib.Path:
    return cluster[0].folder / f"{name}.log"


def program(name: str, cluster: Cluster, command: Sequence[object], *arguments: str) -> list[str]:
    """Runs a client with the URLs of the first and the last node. A failure on RabbitMQ is the scenario's fault."""
    words = ["timeout", str(PROGRAM_SECONDS), *map(str, command), cluster[0].url, cluster[-1].url, *arguments]
    with log_of(name, cluster).open("wb") as log:
        done = subprocess.run(words, stdout=subprocess.PIPE, stderr=log, text=True, check=False)
    failed = done.returncode or ", failure: " in done.stdout
    assert not (failed and cluster[0].name == "RabbitMQ"), f"{done.stdout}\nsee {log.name}"
    return [*done.stdout.splitlines(), f"exit code: {done.returncode}"]


def amqplib_folder() -> pathlib.Path:
    def install(folder: pathlib.Path) -> None:
        options = ["--silent", "--no-audit", "--no-fund", "--prefix", str(folder)]
        subprocess.run(["npm", "install", *options, f"amqplib@{AMQPLIB}"], check=True)

    return installed(f"amqplib-{AMQPLIB}", install)


def amqplib(cluster: Cluster) -> list[str]:
    script = shutil.copy(CLIENTS / "amqplib.mjs", amqplib_folder())
    return program("amqplib", cluster, ["node", script])


def spring(cluster: Cluster) -> list[str]:
    jars = amqp_servers.classpath("org.springframework.amqp", "spring-rabbit", SPRING)
    return program("spring", cluster, ["java", *SMALL_JVM, "-cp", jars, CLIENTS / "SpringScenario.java"])


def go(cluster: Cluster) -> list[str]:
    """Each test runs in a process of its own, so that a panic or a leaked goroutine counts against it alone."""
    module = "github.com/rabbitmq/amqp091-go"

    def install(folder: pathlib.Path) -> None:
        folder.mkdir(parents=True)
        run = functools.partial(subprocess.run, cwd=folder, check=True, stdout=subprocess.PIPE)
        run(["go", "mod", "init", "suite"])
        source = json.loads(run(["go", "mod", "download", "-json", f"{module}@{AMQP091_GO}"]).stdout)["Dir"]
        run(["go", "test", "-tags", "integration", "-vet=off", "-c", "-o", folder / "tests"], cwd=source)
        shutil.copyfile(pathlib.Path(source) / "integration_test.go", folder / "source.txt")

    folder = installed(f"amqp091-go-{AMQP091_GO}", install)
    # Of the file's 63 functions named `Test...`, one is `TestMain`.
    tests = re.findall(r"^func (Test\w+)\(t \*testing\.T\)", (folder / "source.txt").read_text(), re.MULTILINE)
    facts, environment = [], {**os.environ, "AMQP_URL": f"{cluster[0].url}/"}
    with log_of("go", cluster).open("w") as log:
        for test in tests:
            command = [str(folder / "tests"), "-test.v", f"-test.run=^{test}$", "-test.timeout=900s"]
            done = subprocess.run(command, env=environment, capture_output=True, text=True, errors="replace")
            log.write(done.stdout + done.stderr)
            passes = done.returncode == 0 and f"--- PASS: {test} " in done.stdout
            facts.append(f"{test}: {'passes' if passes else 'fails'}")
    passed = sum(fact.endswith("passes") for fact in facts)
    print(f"{passed} of {len(tests)} tests pass on {cluster[0].name}")
    return [*facts, f"at least {GO_TESTS_TO_PASS} pass: {passed >= GO_TESTS_TO_PASS}"]


def malformed(cluster: Cluster) -> list[str]:
    return list(amqp_malformed.facts(list(cluster)))


def python(name: str, script: str, *arguments: str) -> Scenario:
    return [CLIENTS / script], lambda cluster: program(name, cluster, [sys.executable, CLIENTS / script], *arguments)


#: Scenarios that give facts on any server.
COMPARED: dict[str, Scenario] = {
    "go": ([], go),
    "pika": python("pika", "with_pika.py"),
    "amqplib": ([CLIENTS / "amqplib.mjs"], amqplib),
    "spring": ([CLIENTS / "SpringScenario.java"], spring),
    "celery": python("celery", "with_celery.py", "classic"),
    "celery-quorum": python("celery-quorum", "with_celery.py", "quorum"),
    "rules": ([HERE / "amqp_rules.py"], lambda cluster: list(amqp_rules.facts(cluster))),
    "malformed": ([HERE / "amqp_malformed.py"], malformed),
}


def compare(scenario: str, expected: list[str], found: list[str]) -> None:
    rows = [line.split(" | ") for line in (CLIENTS / "differences.txt").read_text().splitlines() if line[:1].isalpha()]
    accepted = dict(fact.split(": ", 1) for name, fact, _reason in rows if name == scenario)
    theirs, ours = (dict(line.split(": ", 1) for line in lines) for lines in (expected, found))
    assert len(theirs) == len(expected), "two facts have the same name"
    wrong = [f"{name}: is listed as a difference" for name in accepted if accepted[name] == theirs.get(name)]
    for name in {**theirs, **ours, **accepted}:
        if ours.get(name) != accepted.get(name, theirs.get(name)):
            wrong.append(f"{name}:\n    RabbitMQ: {theirs.get(name)}\n    Ottla:    {ours.get(name)}")
    assert not wrong, "\n  ".join([f"{len(wrong)} of {len(theirs)} facts differ", *wrong])
    print(f"{len(theirs) - len(accepted)} facts are the same, {len(accepted)} differ as listed")


@pytest.fixture(scope="module")
def rabbitmq(request: pytest.FixtureRequest) -> Iterator[Callable[[], Cluster]]:
    """Starts RabbitMQ at the first call, which only a result that is not in the cache needs."""
    with kept_after_failure(request.session) as directory, contextlib.ExitStack() as stack:
        yield functools.cache(lambda: stack.enter_context(amqp_servers.rabbitmq_with_management(directory)))


def facts_of_rabbitmq(name: str, rabbitmq: Callable[[], Cluster]) -> Any:
    sources, play = COMPARED[name]
    return recorded(name, sources, lambda: play(rabbitmq()))


def compare_brokers(name: str, count: int, directory: pathlib.Path, rabbitmq: Callable[[], Cluster]) -> None:
    expected = facts_of_rabbitmq(name, rabbitmq)
    with amqp_servers.ottla(directory, count) as cluster:
        compare(name, expected, COMPARED[name][1](cluster))


@with_rabbitmq
@on_one_and_three_nodes
@pytest.mark.parametrize(
    "client",
    [
        "pika",
        pytest.param("amqplib", marks=pytest.mark.requires("node", "npm")),
        pytest.param("spring", marks=pytest.mark.requires("java", "mvn")),
        "celery",
        pytest.param("go", marks=pytest.mark.requires("go")),
    ],
)
def test_client(directory: pathlib.Path, rabbitmq: Callable[[], Cluster], client: str, count: int) -> None:
    """The programs in amqp_clients/, and the unchanged integration tests of amqp091-go."""
    compare_brokers(client, count, directory, rabbitmq)


@with_rabbitmq
def test_celery_with_quorum_queues(directory: pathlib.Path, rabbitmq: Callable[[], Cluster]) -> None:
    compare_brokers("celery-quorum", 1, directory, rabbitmq)


def test_celery_with_many_eta_tasks(directory: pathlib.Path) -> None:
    with amqp_servers.ottla(directory) as cluster:
        command = [sys.executable, CLIENTS / "with_celery.py"]
        assert program("celery-eta", cluster, command, "classic", "50000") == ["task behind them: 5", "exit code: 0"]


@on_one_and_three_nodes
def test_many_delayed_messages(directory: pathlib.Path, count: int) -> None:
    with amqp_servers.ottla(directory, count) as cluster:
        amqp_rules.delays(cluster)


@with_rabbitmq
@on_one_and_three_nodes
def test_rules(directory: pathlib.Path, rabbitmq: Callable[[], Cluster], count: int) -> None:
    compare_brokers("rules", count, directory, rabbitmq)


@with_rabbitmq
def test_malformed_frames(directory: pathlib.Path, rabbitmq: Callable[[], Cluster]) -> None:
    compare_brokers("malformed", 1, directory, rabbitmq)


@with_rabbitmq
@on_one_and_three_nodes
@pytest.mark.parametrize("name", GENERATED)
def test_generated(directory: pathlib.Path, rabbitmq: Callable[[], Cluster], name: str, count: int) -> None:
    """Seeded sequences of operations."""
    kind, usual_seeds = GENERATED[name]

    def record(seed: int) -> Any:
        return amqp_generated.record(kind, rabbitmq(), seed)

    sources = [HERE / "amqp_generated.py", HERE / "amqp_combined.py", HERE / "amqp_wire.py"]
    offset = int(os.environ.get("AMQP_SEED_OFFSET", "0"))
    seeds = range(*(offset + int(bound) for bound in os.environ.get("AMQP_SEEDS", usual_seeds).split("..")))
    traces = {seed: recorded(f"{name}-{seed}", sources, functools.partial(record, seed)) for seed in seeds}
    failed = []
    with amqp_servers.ottla(directory, count) as cluster:
        for seed, trace in traces.items():
            if difference := amqp_generated.replay(kind, cluster, seed, trace):
                file = directory / f"seed-{seed}.txt"
                file.write_text(amqp_generated.report(trace, *difference))
                print(f"seed {seed} differs after {trace[difference[0]][0]}; see {file}", flush=True)
                failed.append(seed)
        assert not failed, f"{len(failed)} of {len(traces)} seeds differ"
    print(f"{sum(map(len, traces.values()))} operations of {len(traces)} seeds have the same results")


@with_rabbitmq
@on_one_and_three_nodes
def test_definitions(directory: pathlib.Path, count: int) -> None:
    """definitions.json is exported from RabbitMQ, and imported."""
    record = functools.partial(amqp_setup.definitions_on_rabbitmq, directory)
    expected, exported = recorded("definitions", [HERE / "amqp_setup.py"], record)
    compare("definitions", expected, amqp_setup.definitions_on_ottla(directory, exported, count))


@with_rabbitmq
@pytest.mark.requires("openssl")
def test_security(directory: pathlib.Path) -> None:
    """TLS, users and permissions."""
    record = functools.partial(amqp_setup.security_on_rabbitmq, directory / "rabbitmq")
    expected = recorded("security", [HERE / "amqp_setup.py"], record)
    compare("security", expected, amqp_setup.security_on_ottla(directory))


@with_rabbitmq
@on_one_and_three_nodes
def test_tenants(directory: pathlib.Path, rabbitmq: Callable[[], Cluster], count: int) -> None:
    """pika runs in two tenants at once, with the same names."""
    expected = facts_of_rabbitmq("pika", rabbitmq)
    for found in amqp_tenants.facts(directory, count):
        compare("pika", expected, found)


def test_mutated_frames(directory: pathlib.Path) -> None:
    with amqp_servers.ottla(directory) as (node,):
        amqp_malformed.mutations(node, seed=1)


@pytest.mark.parametrize("case", amqp_faults.ON_ONE_NODE)
def test_abuse(directory: pathlib.Path, case: Callable[[Server], None]) -> None:
    """Consumers that never acknowledge or read, poison messages and dead-letter cycles have a bounded cost."""
    with amqp_servers.ottla(directory) as (node,):
        case(node)


def test_consumer_timeout(directory: pathlib.Path) -> None:
    amqp_faults.consumer_timeout(directory)


def test_crash(directory: pathlib.Path) -> None:
    """Three nodes under kill -9 lose no confirmed message."""
    amqp_faults.crash(directory, int(os.environ.get("AMQP_KILLS", "6")))
