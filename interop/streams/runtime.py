"""The runtime of ottla-streams as real processes, on loopback.

runtime.py [--apache] [--rounds N] [--keys N] [--seed N] [--protocols classic,streams] [SCENARIO ...]

faults      three instances on three brokers, with kill -9, SIGSTOP and scaling, give the results of an undisturbed run
takeover    Kafka Streams for Java and ottla-streams continue each other's state, in both group protocols
reset       kafka-streams-application-reset refuses active members, or removes them; then everything is counted again
outputs     batches are split for a topic with a small max.message.bytes; a deleted output topic is named in the error
memory      ten times the keys, far beyond the memory budget: the counts are right, and memory stays bounded
directory   a corrupt or full state directory gives a clear error, and nothing is lost
many        a hundred idle applications in one process
simulation  more seeds of the simulated faults in crates/streams/tests

--apache uses Apache Kafka's brokers. The variable OTTLA names the broker's binary, and STREAMS_PROGRAM a build of
crates/streams/tests/programs/interop.rs. After a failure, the directory with the logs is kept.
"""

import argparse
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
from harness import nodes  # noqa: E402


def enter_virtual_environment() -> None:
    folder = nodes.CACHE / "venv"
    python = folder / "bin" / "python"
    if pathlib.Path(sys.prefix).resolve() != folder.resolve():
        if not (folder / ".installed").exists():
            subprocess.run([sys.executable, nodes.HERE / "run.py", "--prepare"], check=True)
        os.execv(python, [str(python), *sys.argv])


def main() -> None:
    enter_virtual_environment()
    import runtime_scenarios

    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--apache", action="store_true")
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--keys", type=int, default=300_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--protocols", default="classic,streams")
    parser.add_argument("scenarios", nargs="*")
    options = parser.parse_args()
    if unknown := set(options.scenarios) - set(runtime_scenarios.ALL):
        parser.error(f"unknown scenario {unknown.pop()}")
    # The scenarios stop their processes when an exception passes.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    if "STREAMS_PROGRAM" not in os.environ:
        build = ["cargo", "build", "--quiet", "--release", "--package", "ottla-streams", "--example", "interop"]
        subprocess.run(build, check=True, cwd=nodes.ROOT)
        target = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", nodes.ROOT / "target"))
        os.environ["STREAMS_PROGRAM"] = str(target / "release" / "examples" / "interop")
    for name in options.scenarios or runtime_scenarios.ALL:
        folder = pathlib.Path(tempfile.mkdtemp(prefix=f"streams-{name}-"))
        print(f"{name} ({folder})", flush=True)
        runtime_scenarios.ALL[name](folder, options)
        shutil.rmtree(folder)


if __name__ == "__main__":
    main()
