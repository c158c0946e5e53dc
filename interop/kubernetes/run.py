"""Runs the operator's scenarios on a test bed: the functions in `SCENARIOS` of each `scenario_*.py`.

The images are built from the binaries in the variables OTTLA and OTTLA_OPERATOR. Without names, all scenarios run.
"""

import argparse
import importlib
import os
import shutil
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from pathlib import Path

import testbed
from namespace import Bed, Failure, Skipped
from kube_api import Api
from testbed import CACHE, HERE

PACKAGES = "confluent-kafka==2.16.1 pyyaml==6.*"


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME")
    parser.add_argument("--strimzi", type=Path, help="a directory with Strimzi's `examples` and `crds`")
    parser.add_argument("--bed", type=Path, help="use the running test bed with this state directory")
    parser.add_argument("--keep", action="store_true", help="with --bed: keep the namespaces of failed scenarios")
    parser.add_argument("--inside", nargs=2, help=argparse.SUPPRESS)
    return parser.parse_args()


def run_inside(options: argparse.Namespace) -> int:
    scenarios: dict[str, Callable[[Bed], None]] = {}
    for file in sorted(HERE.glob("scenario_*.py")):
        scenarios |= importlib.import_module(file.stem).SCENARIOS
    if unknown := set(options.names) - set(scenarios):
        sys.exit(f"unknown scenarios: {', '.join(unknown)}; there are {', '.join(scenarios)}")
    state, tag = Path(options.inside[0]), options.inside[1]
    bed = Bed(state, Api(state), tag, options.strimzi, is_shared=bool(options.bed), keeps_failed=options.keep)
    failed = []
    for name in options.names or scenarios:
        started = time.monotonic()
        try:
            scenarios[name](bed)
            print(f"{name}: passed in {time.monotonic() - started:.0f} s", flush=True)
        except Skipped as reason:
            print(f"{name}: skipped: {reason}", flush=True)
        except Exception as error:
            print(f"{name}: FAILED: {error if isinstance(error, Failure) else traceback.format_exc()}", flush=True)
            failed.append(name)
    print(f"kubernetes: {len(failed)} failed {' '.join(failed)}")
    return 1 if failed else 0


def interpreter() -> Path:
    directory = CACHE / "kubernetes-python"
    stamp = directory / ".installed"
    if not stamp.exists() or stamp.read_text() != PACKAGES:
        subprocess.run([sys.executable, "-m", "venv", directory], check=True)
        subprocess.run([directory / "bin/pip", "install", "-q", *PACKAGES.split()], check=True)
        stamp.write_text(PACKAGES)
    return directory / "bin/python"


def load_images(state: Path, tag: str) -> None:
    """Builds the images, unless a running test bed has them from the same binaries."""
    xtask = [os.environ["XTASK"]] if "XTASK" in os.environ else ["cargo", "xtask"]
    for name, option, variable in (("ottla", "--ottla", "OTTLA"), ("ottla-operator", "--operator", "OTTLA_OPERATOR")):
        binary = Path(os.environ[variable])
        build = f"{name}-{binary.stat().st_size}-{binary.stat().st_mtime_ns}"
        if not (state / "images" / build).exists():
            with tempfile.TemporaryDirectory() as out:
                subprocess.run([*xtask, "image", "--only", name, option, binary, "--out", out], check=True)
                testbed.load(state, Path(out, f"{name}.tar"), [build])
        testbed.name_image((state / "images" / build).resolve(), [f"{name}:{tag}", f"{name}:{tag}-next"])


def main() -> int:
    options = parse()
    if options.inside:
        return run_inside(options)
    python = interpreter()
    state, tag = (options.bed or CACHE / "run/kubernetes").resolve(), f"run{os.getpid()}"
    if not options.bed:
        if (state / "enter").exists():
            sys.exit(f"a test bed may be running: stop it with `testbed.py down {state}`")
        shutil.rmtree(state, ignore_errors=True)
        testbed.up(state)
    try:
        load_images(state, tag)
        return subprocess.call([state / "enter", python, "-B", __file__, *sys.argv[1:], "--inside", state, tag])
    finally:
        if not options.bed:
            testbed.down(state)
            for directory in ("images", "volumes", "etcd"):
                shutil.rmtree(state / directory, ignore_errors=True)


if __name__ == "__main__":
    sys.exit(main())
