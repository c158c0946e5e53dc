"""Generated topologies give the same results in Kafka Streams' TopologyTestDriver and in ours.

The JVM writes a transcript of each script with its results, and a test of streams-core replays it."""

import argparse
import os
import pathlib
import subprocess
import sys
import tempfile

import generate

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))
from harness import nodes  # noqa: E402

FOLDER = nodes.CACHE / "streams"
RECORDED = nodes.ROOT / "crates" / "streams-core" / "tests" / "streams" / "transcript.txt"
RECORDED_CASES = 24
RECORDED_BYTES = 7000


def classpath() -> str:
    """Kafka's jars, its test driver and the compiled interpreter."""
    FOLDER.mkdir(parents=True, exist_ok=True)
    driver = FOLDER / f"kafka-streams-test-utils-{nodes.KAFKA}.jar"
    if not driver.exists():
        artifact = f"-Dartifact=org.apache.kafka:kafka-streams-test-utils:{nodes.KAFKA}"
        subprocess.run(["mvn", "-q", "-B", "dependency:copy", artifact, f"-DoutputDirectory={FOLDER}"], check=True)
    path = f"{FOLDER}:{driver}:{nodes.apache_libs()}/*"
    subprocess.run(["javac", "-nowarn", "-proc:none", "-cp", path, "-d", FOLDER, *HERE.glob("*.java")], check=True)
    return path


def transcribe(seeds: range) -> str:
    scripts = "".join(generate.case(seed) for seed in seeds)
    # RocksDB syncs after each record, which is much faster in memory.
    with tempfile.TemporaryDirectory(dir="/dev/shm" if pathlib.Path("/dev/shm").is_dir() else None) as state:
        options = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", "-Dlog4j2.level=OFF"]
        command = ["java", *options, "-cp", classpath(), "Oracle", state]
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


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--seeds", type=int, default=2000)
    parser.add_argument("--record", action="store_true", help="rewrite the cases that cargo test replays")
    arguments = parser.parse_args()
    transcript = transcribe(range(arguments.first, arguments.first + arguments.seeds))
    path = FOLDER / "transcript.txt"
    path.write_text(transcript)
    if arguments.record:
        record(transcript)
    invalid, failed = transcript.count("\n! invalid"), transcript.count("\n! failed")
    print(
        f"Kafka Streams rejected {invalid} of {arguments.seeds} topologies and failed in {failed}: {path}", flush=True
    )
    if invalid + failed > 1 + arguments.seeds // 20:
        return 1
    test = ["cargo", "test", "-p", "ottla-streams-core", "--test", "streams", "oracle", "--", "--nocapture"]
    return subprocess.run(
        test, cwd=nodes.ROOT, env={**os.environ, "STREAMS_TRANSCRIPT": str(path)}, check=False
    ).returncode


if __name__ == "__main__":
    sys.exit(main())
