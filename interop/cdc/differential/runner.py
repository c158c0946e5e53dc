"""Evaluates seeds, and reports and shrinks their findings."""

import argparse
import collections
import contextlib
import pathlib
import textwrap
from collections.abc import Callable, Sequence

import targets
from case import REWRITE, Case, Finding
from generator import SEEDS_PER_PROFILE, Generator
from generator_mysql import MySqlGenerator
from generator_postgres import PostgresGenerator
from rig import Result, Rig
from shrink import Shrinker

GENERATORS: dict[str, Callable[[str, int], Generator]] = {
    "postgres": PostgresGenerator, "mariadb": MySqlGenerator, "mysql": MySqlGenerator}
#: Takes a line of the report.
Output = Callable[[str], None]


def evaluate(rig: Rig, cases: list[Case], oracles: list[str]) -> list[tuple[Case, Result]]:
    """Settings such as masks change the data on purpose, so the sinks get the same SQL with default settings."""
    sinks = [name for name in oracles if name != "events"]
    runs = [(cases, oracles)]
    if cases[0].profile.settings and sinks:
        runs = [([case.with_settings([]) for case in cases], sinks)]
        runs += [(cases, ["events"])] if "events" in oracles else []
    return [pair for some, names in runs for pair in zip(some, rig.evaluate(some, names), strict=True)]


def shrink(rig: Rig, case: Case, finding: Finding, seconds: float) -> tuple[Case, Finding]:
    oracles = [] if finding.oracle == "task" else [finding.oracle]

    def is_valid(candidate: Case, result: Result) -> bool:
        """After DDL, a sink's target can only equal the source if every row is rewritten."""
        if finding.oracle not in targets.KINDS or not any(step.is_ddl for step in candidate.steps):
            return True
        return REWRITE in candidate.tags() and not any("SET rev = 1" in error for error in result.rejected)

    def check(cases: Sequence[Case]) -> list[Finding | None]:
        return [next((it for it in result.findings if it.signature() == finding.signature()), None)
                if is_valid(candidate, result) else None
                for candidate, result in zip(cases, rig.evaluate(cases, oracles), strict=True)]

    shrinker = Shrinker(case, finding, check, seconds)
    shrinker.run()
    return shrinker.case, shrinker.finding


def report(rig: Rig, results: list[tuple[Case, Result]], arguments: argparse.Namespace, write: Output) -> bool:
    """Reports each kind of finding once, with its smallest case. Returns whether the run passed."""
    kinds: dict[str, list[tuple[Case, Finding]]] = collections.defaultdict(list)
    for case, result in results:
        for finding in result.findings:
            kinds[finding.signature()].append((case, finding))
        notes = [f"not compared: {' '.join(reason.split())}" for reason in result.not_compared]
        if arguments.verbose > 0:
            notes += [f"rejected: {it}" for it in result.rejected] + [f"deliberate: {it}" for it in result.deliberate]
        for note in notes:
            write(f"{rig.database} seed {case.seed}: {note}")
    smallest = [min(found, key=lambda pair: len(pair[0].tags())) for _, found in sorted(kinds.items())]
    for case, finding in smallest:
        seeds = sorted({other.seed for other, _ in kinds[finding.signature()]})
        write(f"{rig.database} seed {case.seed}: {finding}\n    in {len(seeds)} seeds: {str(seeds[:12])[1:-1]}")
    failed = {case.seed for case, result in results if result.findings}
    skipped = {case.seed for case, result in results if result.not_compared} - failed
    clean = len(arguments.seeds) - len(failed) - len(skipped)
    write(f"{rig.database}: {clean} seeds clean, {len(failed)} with findings of {len(kinds)} kinds, "
          f"{len(skipped)} not compared; {sum(result.events for _, result in results)} events, "
          f"{sum(len(result.deliberate) for _, result in results)} deliberate differences, the server rejected "
          f"{sum(len(result.rejected) for _, result in results)} of {sum(len(it.steps) for it, _ in results)} steps")
    for case, finding in [pair for pair in smallest if arguments.shrink_only in str(pair[1])][: arguments.shrink]:
        case, finding = shrink(rig, case, finding, arguments.shrink_seconds)
        write(f"\n{rig.database} seed {case.seed}, shrunk: {finding}\n{textwrap.indent(case.script(), '    ')}")
    return clean > 0 and not failed


def record(rig: Rig, batches: list[list[Case]], write: Output) -> bool:
    for cases in batches:
        rig.record(cases)
        for case in cases:
            if isinstance(error := rig.cache.get(case), str):
                write(f"{rig.database} seed {case.seed}: Debezium fails: {' '.join(error.split())[-400:]}")
    return True


def run(database: str, arguments: argparse.Namespace, directory: pathlib.Path, stack: contextlib.ExitStack,
        write: Output) -> bool:
    profiles: dict[int, list[Case]] = collections.defaultdict(list)
    for seed in arguments.seeds:
        profiles[seed // SEEDS_PER_PROFILE].append(GENERATORS[database](database, seed).generate())
    if arguments.print_sql:
        for case in [case for cases in profiles.values() for case in cases]:
            write(f"-- {database} seed {case.seed}\n{case.script()}\n")
        return True
    with contextlib.closing(Rig(database, directory, arguments.debezium_cache, stack)) as rig:
        if arguments.record:
            return record(rig, list(profiles.values()), write)
        results = [pair for cases in profiles.values() for pair in evaluate(rig, cases, arguments.oracles)]
        return report(rig, results, arguments, write)
