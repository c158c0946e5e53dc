"""Generated differential tests: each seed makes tables, DDL, DML and connector settings.

Oracles:
  events      Ottla's change events equal Debezium's on Apache Kafka's worker
  jdbc        after the JDBC sink, a copy in the same database equals the source table
  mongodb     the same for MongoDB (integer, decimal and text columns)
  clickhouse  the same for Debian's clickhouse-server
  chdb        the same for a current ClickHouse engine behind an HTTP stand-in

A failed source task is a finding under every oracle. Differences listed in deliberate.txt are not findings.
Debezium's results are cached by each seed's SQL and settings, so a second run needs no JVM.
The exit status is 1 if there is a finding, or if no seed could be compared.
"""

import argparse
import collections
import contextlib
import os
import pathlib
import resource
import shutil
import signal
import sys
import tempfile
import textwrap
from collections.abc import Callable, Sequence

from harness import nodes
import targets
from case import REWRITE, Case, Finding
from generator import SEEDS_PER_PROFILE, Generator
from generator_mysql import MySqlGenerator
from generator_postgres import PostgresGenerator
from rig import Result, Rig
from shrink import Shrinker

GENERATORS: dict[str, Callable[[str, int], Generator]] = {
    "postgres": PostgresGenerator, "mariadb": MySqlGenerator, "mysql": MySqlGenerator}


def seed_list(text: str) -> list[int]:
    bounds = [part.partition("..") for part in text.split(",")]
    return sorted({seed for first, _, end in bounds for seed in range(int(first), int(end or int(first) + 1))})


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("differential.py", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    option = parser.add_argument
    option("databases", nargs="*", metavar="DATABASE", help=f"{', '.join(GENERATORS)}; default: all")
    option("--seeds", "--seed", type=seed_list, default=range(100), metavar="A..B|N",
           help="from A up to but without B, or one seed; several with commas; default: 0..100")
    option("--oracles", type=lambda text: text.split(","), default=["events", "jdbc"], help="default: events,jdbc")
    option("--binary", help="default: the variable OTTLA, or target/release/ottla")
    option("--cache", type=pathlib.Path, default=nodes.CACHE / "differential" / "debezium",
           help="directory of Debezium's results; concurrent runs may share it")
    option("--shrink", type=int, default=3, metavar="N", help="kinds of findings to shrink; default: 3")
    option("--shrink-seconds", type=float, default=120, metavar="S", help="time limit for each; default: 120")
    option("--only", default="", metavar="TEXT", help="shrink only findings that contain this text")
    option("--print", action="store_true", help="print the seeds' SQL without running it")
    option("--record", action="store_true", help="only fill the cache, and print the seeds on which Debezium fails")
    option("--verbose", action="store_true", help="also print rejected statements and deliberate differences")
    option("--keep", action="store_true", help="keep the servers' directory, with the logs")
    option("--ci", action="store_true", help="seeds 0..12 with the jdbc oracle on PostgreSQL and MariaDB")
    arguments = parser.parse_args()
    if arguments.ci:
        arguments.databases = arguments.databases or ["postgres", "mariadb"]
        arguments.seeds, arguments.oracles, arguments.shrink = range(12), ["jdbc"], 0
    if unknown := {*arguments.databases} - {*GENERATORS} or {*arguments.oracles} - {"events", *targets.KINDS}:
        parser.error(f"unknown database or oracle: {', '.join(sorted(unknown))}")
    return arguments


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


def report(rig: Rig, results: list[tuple[Case, Result]], arguments: argparse.Namespace) -> bool:
    """Prints each kind of finding once, with its smallest case. Returns whether the run passed."""
    kinds: dict[str, list[tuple[Case, Finding]]] = collections.defaultdict(list)
    for case, result in results:
        for finding in result.findings:
            kinds[finding.signature()].append((case, finding))
        notes = [f"not compared: {' '.join(reason.split())}" for reason in result.not_compared]
        if arguments.verbose:
            notes += [f"rejected: {it}" for it in result.rejected] + [f"deliberate: {it}" for it in result.deliberate]
        for note in notes:
            print(f"{rig.database} seed {case.seed}: {note}")
    smallest = [min(found, key=lambda pair: len(pair[0].tags())) for _, found in sorted(kinds.items())]
    for case, finding in smallest:
        seeds = sorted({other.seed for other, _ in kinds[finding.signature()]})
        print(f"{rig.database} seed {case.seed}: {finding}\n    in {len(seeds)} seeds: {str(seeds[:12])[1:-1]}")
    failed = {case.seed for case, result in results if result.findings}
    skipped = {case.seed for case, result in results if result.not_compared} - failed
    clean = len(arguments.seeds) - len(failed) - len(skipped)
    print(f"{rig.database}: {clean} seeds clean, {len(failed)} with findings of {len(kinds)} kinds, "
          f"{len(skipped)} not compared; {sum(result.events for _, result in results)} events, "
          f"{sum(len(result.deliberate) for _, result in results)} deliberate differences, the server rejected "
          f"{sum(len(result.rejected) for _, result in results)} of {sum(len(it.steps) for it, _ in results)} steps")
    for case, finding in [pair for pair in smallest if arguments.only in str(pair[1])][: arguments.shrink]:
        case, finding = shrink(rig, case, finding, arguments.shrink_seconds)
        print(f"\n{rig.database} seed {case.seed}, shrunk: {finding}\n{textwrap.indent(case.script(), '    ')}")
    return clean > 0 and not failed


def record(rig: Rig, batches: list[list[Case]]) -> bool:
    for cases in batches:
        rig.record(cases)
        for case in cases:
            if isinstance(error := rig.cache.get(case), str):
                print(f"{rig.database} seed {case.seed}: Debezium fails: {' '.join(error.split())[-400:]}")
    return True


def run(database: str, arguments: argparse.Namespace) -> bool:
    profiles: dict[int, list[Case]] = collections.defaultdict(list)
    for seed in arguments.seeds:
        profiles[seed // SEEDS_PER_PROFILE].append(GENERATORS[database](database, seed).generate())
    if arguments.print:
        for case in [case for cases in profiles.values() for case in cases]:
            print(f"-- {database} seed {case.seed}\n{case.script()}\n")
        return True
    # Not in the checkout: the user postgres must be able to reach it, and paths of Unix sockets must be short.
    directory = pathlib.Path(tempfile.mkdtemp(prefix="ottla-"))
    with contextlib.ExitStack() as stack:
        if arguments.keep:
            print(f"logs are in {directory}")
        else:
            stack.callback(shutil.rmtree, directory, ignore_errors=True)
        rig = Rig(database, directory, arguments.cache, stack)
        with contextlib.closing(rig):
            if arguments.record:
                return record(rig, list(profiles.values()))
            results = []
            for cases in profiles.values():
                print(f"{database}: seeds {cases[0].seed} to {cases[-1].seed}")
                results += evaluate(rig, cases, arguments.oracles)
            return report(rig, results, arguments)


def main() -> None:
    arguments = parse_arguments()
    if arguments.binary:
        os.environ["OTTLA"] = str(pathlib.Path(arguments.binary).resolve())
    # Stops the servers on the way out.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    passed = [run(database, arguments) for database in arguments.databases or GENERATORS]
    usage = [resource.getrusage(who) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)]
    print(f"CPU time of all processes: {sum(it.ru_utime + it.ru_stime for it in usage):.0f} s")
    sys.exit(0 if all(passed) else 1)


if __name__ == "__main__":
    main()
