"""Generated topologies give the same results in Kafka Streams' TopologyTestDriver and in ours.

The JVM writes a transcript of each script with its results, and a test of streams-core replays it.

STREAMS_SEEDS=FIRST..END selects the seeds, and STREAMS_RECORD=1 rewrites the cases that `cargo test` replays.
STREAMS_CORE_TESTS may name a build of crates/streams/streams-core/tests/streams.
"""

import os
import pathlib
import subprocess
import tempfile

import generate
import pytest

from harness import builds, install, nodes

HERE = pathlib.Path(__file__).resolve().parent
RECORDED = nodes.ROOT / "crates" / "streams" / "streams-core" / "tests" / "streams" / "transcript.txt"
RECORDED_CASES = 24
RECORDED_BYTES = 7000


def classpath(classes: pathlib.Path) -> str:
    """Kafka's jars, its test driver and the compiled interpreter."""

    def fetch(folder: pathlib.Path) -> None:
        artifact = f"-Dartifact=org.apache.kafka:kafka-streams-test-utils:{nodes.KAFKA}"
        nodes.maven("dependency:copy", artifact, f"-DoutputDirectory={folder}")

    driver = install.installed(f"kafka-streams-test-utils-{nodes.KAFKA}", fetch)
    path = f"{classes}:{driver}/*:{nodes.apache_libs()}/*"
    subprocess.run(["javac", "-nowarn", "-proc:none", "-cp", path, "-d", classes, *HERE.glob("*.java")], check=True)
    return path


def transcribe(directory: pathlib.Path, seeds: range) -> str:
    scripts = "".join(generate.case(seed) for seed in seeds)
    # RocksDB syncs after each record, which is much faster in memory.
    with tempfile.TemporaryDirectory(dir="/dev/shm" if pathlib.Path("/dev/shm").is_dir() else None) as state:
        options = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", "-Dlog4j2.level=OFF"]
        command = ["java", *options, "-cp", classpath(directory / "classes"), "Oracle", state]
        return subprocess.run(command, input=scripts, stdout=subprocess.PIPE, text=True, check=True).stdout


def features(case: str) -> set[str]:
    """Each verb of a case's topology, with each of its options and with its kind of join or window."""
    found = set()
    for line in case.split("\nbuild\n")[0].splitlines()[2:]:
        verb, *words = line.split()
        options = [
            word if word.startswith(("kind=", "windows=")) else word.split("=")[0] for word in words if "=" in word
        ]
        found |= {verb, *(f"{verb} {option}" for option in options if option not in ("name", "store", "size"))}
    return found


def record(transcript: str) -> None:
    """Keeps a few short cases, each chosen for what it adds to those before it."""
    cases = ["case " + text for text in ("\n" + transcript).split("\ncase ")[1:]]
    candidates = {
        case: features(case) for case in cases if len(case) < RECORDED_BYTES and "\n!" not in case and "\n> out" in case
    }
    chosen = []
    for _ in range(RECORDED_CASES):
        chosen.append(max(candidates, key=lambda case: len(candidates[case])))
        covered = candidates.pop(chosen[-1])
        candidates = {case: rest - covered for case, rest in candidates.items()}
    RECORDED.write_text("".join(case.rstrip("\n") + "\n" for case in chosen))


@pytest.mark.requires("Apache Kafka")
@pytest.mark.timeout(0 if "STREAMS_SEEDS" in os.environ else 3600)
def test_generated_topologies(directory: pathlib.Path) -> None:
    seeds = range(*map(int, os.environ.get("STREAMS_SEEDS", "0..2000").split("..")))
    transcript, path = transcribe(directory, seeds), directory / "transcript.txt"
    path.write_text(transcript)
    if os.environ.get("STREAMS_RECORD"):
        record(transcript)
    invalid, failed = transcript.count("\n! invalid"), transcript.count("\n! failed")
    print(f"Kafka Streams rejected {invalid} of {len(seeds)} topologies and failed in {failed}")
    assert invalid + failed <= 1 + len(seeds) // 20
    tests = builds.streams_core_tests()
    environment = {**os.environ, "STREAMS_TRANSCRIPT": str(path)}
    subprocess.run([*tests, "oracle", "--nocapture"], cwd=nodes.ROOT, env=environment, check=True)
