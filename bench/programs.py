"""The Rust programs that benchmarks run: those that the environment names, or else release builds."""

import functools
import os
import subprocess

from harness.nodes import ROOT


@functools.cache
def built(variable: str, path: str, *target: str) -> str:
    if given := os.environ.get(variable):
        return os.path.abspath(given)
    subprocess.run(["cargo", "build", "--release", "--quiet", *target], cwd=ROOT, check=True)
    return str(ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "release" / path)


def ottla() -> str:
    return built("OTTLA", "ottla", "-p", "ottla")


def generator() -> str:
    """Also the bare program."""
    return built("OTTLA_LOAD", "load", "-p", "ottla-load")


def nexmark() -> str:
    return built("OTTLA_NEXMARK", "examples/nexmark", "-p", "ottla-streams", "--example", "nexmark")
