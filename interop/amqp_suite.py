"""RabbitMQ's clients get the same results from Ottla's AMQP 0-9-1 server as from RabbitMQ.

go           the integration tests of amqp091-go, unchanged
pika, amqplib, spring, celery, celery-quorum
             the programs in amqp_clients/
malformed    the errors for malformed and misplaced frames
generated    seeded sequences of operations
definitions  definitions.json, exported from RabbitMQ and imported
security     TLS, users and permissions
tenants      pika in two tenants at once, with the same names
abuse        mutated frames, consumers that never acknowledge or read, poison messages, dead-letter cycles
crash        three nodes under kill -9 lose no confirmed message

Accepted differences are in amqp_clients/differences.txt. RabbitMQ's results are cached until a scenario's source
changes. The variable OTTLA names the binary.
"""

import argparse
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
import traceback
from collections.abc import Callable, Iterable, Sequence
from typing import Any

import amqp_servers
from amqp_servers import CLIENTS, FOLDER, SMALL_JVM, Server, installed
from harness.nodes import HERE

PYTHON_PACKAGES = ("celery==5.7.0", "pika==1.5.2", "confluent-kafka==2.16.*")
AMQPLIB, SPRING, AMQP091_GO = "2.4.4", "4.2.0", "v1.17.0"
GO_TESTS_TO_PASS = 58
PROGRAM_SECONDS = 900
Cluster = Sequence[Server]
#: The files that it consists of, and what gives its facts.
Scenario = tuple[list[pathlib.Path], Callable[[Cluster], list[str]]]


def enter_virtual_environment() -> None:
    def install(folder: pathlib.Path) -> None:
        subprocess.run([sys.executable, "-m", "venv", folder], check=True)
        subprocess.run([folder / "bin" / "python", "-m", "pip", "install", "-q", *PYTHON_PACKAGES], check=True)

    folder = installed(f"amqp-python-{digest(' '.join(PYTHON_PACKAGES).encode())}", install)
    if pathlib.Path(sys.prefix).resolve() != folder.resolve():
        os.execv(folder / "bin" / "python", [str(folder / "bin" / "python"), *sys.argv])


def digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:8]


def recorded(name: str, sources: Iterable[pathlib.Path], record: Callable[[], Any]) -> Any:
    """Returns what RabbitMQ gives, from the cache if the versions and the sources are the same."""
    versions = repr((amqp_servers.RABBITMQ, PYTHON_PACKAGES, AMQPLIB, SPRING, AMQP091_GO)).encode()
    file = FOLDER / "recorded" / f"{name}-{digest(b''.join([versions, *map(pathlib.Path.read_bytes, sources)]))}"
    if not file.exists():
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(pickle.dumps(record()))
    return pickle.loads(file.read_bytes())


def log_of(name: str, cluster: Cluster) -> pathlib.Path:
    return FOLDER / "run" / f"{name}-{cluster[0].name.lower()}.log"


def program(name: str, cluster: Cluster, command: Sequence[object], *arguments: str) -> list[str]:
    """Runs a client with the URLs of the first and the last node. A failure on RabbitMQ is the scenario's fault."""
    words = ["timeout", str(PROGRAM_SECONDS), *map(str, command), cluster[0].url, cluster[-1].url, *arguments]
    with log_of(name, cluster).open("wb") as log:
        done = subprocess.run(words, stdout=subprocess.PIPE, stderr=log, text=True, check=False)
    failed = done.returncode or ", failure: " in done.stdout
    assert not (failed and cluster[0].name == "RabbitMQ"), f"{done.stdout}\nsee {log.name}"
    return [*done.stdout.splitlines(), f"exit code: {done.returncode}"]


def amqplib(cluster: Cluster) -> list[str]:
    def install(folder: pathlib.Path) -> None:
        options = ["--silent", "--no-audit", "--no-fund", "--prefix", str(folder)]
        subprocess.run(["npm", "install", *options, f"amqplib@{AMQPLIB}"], check=True)

    script = shutil.copy(CLIENTS / "amqplib.mjs", installed(f"amqplib-{AMQPLIB}", install))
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
    print(f"  {passed} of {len(tests)} tests pass on {cluster[0].name}")
    return [*facts, f"at least {GO_TESTS_TO_PASS} pass: {passed >= GO_TESTS_TO_PASS}"]


def malformed(cluster: Cluster) -> list[str]:
    import amqp_malformed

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
    "malformed": ([HERE / "amqp_malformed.py"], malformed),
}
SCENARIOS = [*COMPARED, "generated", "definitions", "security", "tenants", "abuse", "crash"]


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
    print(f"  {len(theirs) - len(accepted)} facts are the same, {len(accepted)} differ as listed")


class Suite:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options, self.stack = options, contextlib.ExitStack()
        self.started: Cluster = []

    def rabbitmq(self) -> Cluster:
        """Starts it when a result is not in the cache."""
        self.started = self.started or self.stack.enter_context(amqp_servers.rabbitmq())
        return self.started

    def stop_rabbitmq(self) -> None:
        self.stack.close()
        self.started = []

    def expected(self, name: str) -> Any:
        import amqp_generated
        import amqp_setup

        if name == "tenants":
            return self.expected("pika")
        if name in COMPARED:
            sources, play = COMPARED[name]
            return recorded(name, sources, lambda: play(self.rabbitmq()))
        if name == "generated":
            sources = [HERE / "amqp_generated.py", HERE / "amqp_wire.py"]

            def record(seed: int) -> Any:
                return amqp_generated.record(self.rabbitmq()[0].amqp_port, seed)

            seeds = range(*map(int, self.options.seeds.split("..")))
            return {seed: recorded(f"seed-{seed}", sources, functools.partial(record, seed)) for seed in seeds}
        setups = {"definitions": amqp_setup.definitions_on_rabbitmq, "security": amqp_setup.security_on_rabbitmq}
        if name not in setups:
            return None
        self.stop_rabbitmq()
        return recorded(name, [HERE / "amqp_setup.py"], setups[name])

    def check(self, name: str, expected: Any) -> None:
        import amqp_faults
        import amqp_setup
        import amqp_tenants

        if name == "definitions":
            compare(name, expected[0], amqp_setup.definitions_on_ottla(expected[1], self.options.nodes))
        elif name == "security":
            compare(name, expected, amqp_setup.security_on_ottla())
        elif name == "tenants":
            for found in amqp_tenants.facts(self.options.nodes):
                compare("pika", expected, found)
        elif name == "crash":
            amqp_faults.crash(self.options.rounds)
        elif name == "abuse":
            abuse()
        else:
            with amqp_servers.ottla(self.options.nodes) as cluster:
                if name == "generated":
                    generated(cluster, expected)
                else:
                    compare(name, expected, COMPARED[name][1](cluster))


def generated(cluster: Cluster, traces: dict[int, Any]) -> None:
    import amqp_generated

    failed = []
    for seed, trace in traces.items():
        if difference := amqp_generated.replay([cluster[0].amqp_port, cluster[-1].amqp_port], seed, trace):
            file = FOLDER / "run" / f"seed-{seed}.txt"
            file.write_text(amqp_generated.report(trace, *difference))
            print(f"  seed {seed} differs after {trace[difference[0]][0]}; see {file}", flush=True)
            failed.append(seed)
    assert not failed, f"{len(failed)} of {len(traces)} seeds differ"
    print(f"  {sum(map(len, traces.values()))} operations of {len(traces)} seeds have the same results")


def abuse() -> None:
    import amqp_faults
    import amqp_malformed

    for case in (functools.partial(amqp_malformed.mutations, seed=1), *amqp_faults.ON_ONE_NODE):
        with amqp_servers.ottla() as (node,):
            case(node)
    amqp_faults.consumer_timeout()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO")
    parser.add_argument("--nodes", type=int, choices=[1, 3], default=1, help="with 3, clients use different nodes")
    parser.add_argument("--seeds", default="0..100", metavar="FIRST..END")
    parser.add_argument("--rounds", type=int, default=6, help="how many single nodes `crash` kills")
    parser.add_argument("--record", action="store_true", help="only fill the cache, and print RabbitMQ's facts")
    options = parser.parse_args()
    if unknown := set(options.scenarios) - set(SCENARIOS):
        parser.error(f"unknown scenario {min(unknown)}; choose from {', '.join(SCENARIOS)}")
    enter_virtual_environment()
    suite, failed = Suite(options), []
    with suite.stack:
        results = {name: suite.expected(name) for name in options.scenarios or SCENARIOS}
    for name, expected in results.items():
        print(f"{name}:", flush=True)
        if options.record:
            print(*(expected if isinstance(expected, list) else []), sep="\n")
            continue
        try:
            suite.check(name, expected)
        except Exception:
            traceback.print_exc(file=sys.stdout)
            failed.append(name)
    if failed:
        sys.exit(f"amqp: {', '.join(failed)} failed; logs are in {FOLDER / 'run'}")


if __name__ == "__main__":
    main()
