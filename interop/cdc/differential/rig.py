"""Owns all servers, and evaluates cases in batches."""

import contextlib
import pathlib
import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

import oracle_events
import source_servers
import targets
from capture import Batch
from case import Case, Finding, Profile, task_failure
from kafka_side import Broker, LazyWorker
from oracle_sinks import SinkRun

from harness.servers import started

BATCH_SIZE = 50


@dataclass
class Result:
    findings: list[Finding] = field(default_factory=list)
    #: Findings that deliberate.txt lists.
    deliberate: list[Finding] = field(default_factory=list)
    #: Why an oracle could not judge the case.
    not_compared: list[str] = field(default_factory=list)
    rejected: list[str] = field(default_factory=list)
    events: int = 0


def deliberate_patterns(database: str) -> list[re.Pattern[str]]:
    lines = pathlib.Path(__file__).with_name("deliberate.txt").read_text().splitlines()
    rules = [line.split(" | ", 1) for line in lines if line and not line.startswith("#")]
    return [re.compile(pattern) for names, pattern in rules if names == "all" or database in names.split()]


class Rig:
    """Servers start when a batch first needs them."""

    def __init__(self, database: str, directory: pathlib.Path, cache: pathlib.Path,
                 stack: contextlib.ExitStack) -> None:
        self.database, self.directory, self.stack = database, directory, stack
        self.cache = oracle_events.Cache(cache, database)
        self.deliberate = deliberate_patterns(database)
        self.sources: dict[tuple[str, ...], source_servers.Source] = {}
        self.targets: dict[str, targets.Target] = {}
        self.broker = Broker(directory, stack)
        self.ottla = LazyWorker("ottla", database, directory, self.broker.bootstrap)
        self.debezium = LazyWorker("apache", database, directory, self.broker.bootstrap)

    def close(self) -> None:
        self.ottla.kill()
        self.debezium.kill()

    def source(self, options: tuple[str, ...]) -> source_servers.Source:
        if options not in self.sources:
            directory = self.directory / f"source{len(self.sources)}"
            source = source_servers.KINDS[self.database](self.database, directory, options)
            self.stack.callback(source.stop)
            source.start()
            self.sources[options] = source
        return self.sources[options]

    def target(self, name: str) -> targets.Target:
        if name not in self.targets:
            self.targets[name] = target = targets.KINDS[name](self.directory)
            if target.server:
                started(self.stack, target.server)
        return self.targets[name]

    def evaluate(self, cases: Sequence[Case], oracles: Collection[str]) -> list[Result]:
        results = [Result() for _ in cases]
        groups: dict[Profile, list[tuple[Case, Result]]] = {}
        for case, result in zip(cases, results, strict=True):
            groups.setdefault(case.profile, []).append((case, result))
        for group in groups.values():
            for start in range(0, len(group), BATCH_SIZE):
                batch = group[start:start + BATCH_SIZE]
                if "events" in oracles:
                    self.record([case for case, _ in batch])
                self.run_ottla(batch, oracles)
        for result in results:
            findings = list(dict.fromkeys(result.findings))
            result.deliberate = [it for it in findings if any(rule.search(str(it)) for rule in self.deliberate)]
            result.findings = [it for it in findings if it not in result.deliberate]
            result.not_compared += [str(it) for it in result.deliberate if it.kind.startswith("failed")]
        return results

    def record(self, cases: list[Case]) -> None:
        """Puts Debezium's result for each case into the cache, unless it is there."""
        cases = [case for case in cases if not case.unsupported() and not self.cache.path(case).exists()]
        if not cases:
            return
        batch = Batch(self.source(cases[0].profile.server), self.broker, cases, self.debezium)
        with contextlib.closing(batch):
            batch.run()
        if not batch.failure:
            for case, namespace in zip(cases, batch.namespaces, strict=True):
                self.cache.put(case, oracle_events.normalize(batch.topics_of(namespace)))
        elif batch.is_transient():
            raise RuntimeError(f"Debezium: {batch.failure}")
        else:
            culprit, parts = batch.split()
            if culprit is not None:
                self.cache.put(cases[culprit], batch.failure)
            for part in parts:
                self.record([cases[index] for index in part])

    def run_ottla(self, group: list[tuple[Case, Result]], oracles: Collection[str]) -> None:
        cases = [case for case, _ in group]
        batch = Batch(self.source(cases[0].profile.server), self.broker, cases, self.ottla)
        with contextlib.closing(batch):
            batch.run()
            if not batch.failure:
                self.judge(batch, [result for _, result in group], oracles)
                return
        culprit, parts = batch.split()
        if culprit is not None:
            case, result = group[culprit]
            if "events" in oracles and isinstance(error := self.cache.get(case), str):
                result.not_compared.append(f"both fail; Debezium: {error[-300:]}; Ottla: {batch.failure}")
            else:
                result.findings.append(task_failure("task", batch.failure))
        for part in parts:
            self.run_ottla([group[index] for index in part], oracles)

    def judge(self, batch: Batch, results: list[Result], oracles: Collection[str]) -> None:
        for index, (case, result) in enumerate(zip(batch.cases, results, strict=True)):
            topics = batch.topics_of(batch.namespaces[index])
            result.rejected, result.events = batch.rejected[index], sum(map(len, topics.values()))
            if "events" in oracles:
                theirs = case.unsupported() or self.cache.get(case)
                if isinstance(theirs, dict):
                    result.findings += oracle_events.differences(case, theirs, oracle_events.normalize(topics))
                else:
                    result.not_compared.append(str(theirs)[-400:])
        for name in oracles:
            if name != "events":
                for index, finding in SinkRun(batch, name, self.target(name)).findings():
                    results[index].findings.append(finding)
