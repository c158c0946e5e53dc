"""Builds the program for other platforms, and runs Arm builds under qemu-user."""

import functools
import os
import shlex
import shutil
import subprocess
from pathlib import Path

from harness import install
from harness.nodes import CACHE, ROOT

ARM = "aarch64-unknown-linux-gnu"
ARM_LINKER = "aarch64-linux-gnu-gcc"
ARM_LIBRARIES = "/usr/aarch64-linux-gnu"
ARM_NEEDS = ("rustup", "qemu-aarch64", ARM_LINKER, f"{ARM_LIBRARIES}/lib/libc.so")
ARM_OUTPUT = CACHE / "ports"
BUILD_SECONDS = 3 * 3600


def cargo(command: list[str], target: str, output: Path, **variables: str) -> str:
    """Runs a Cargo command on the program, and returns the compiler's warnings."""
    subprocess.run(["rustup", "--quiet", "target", "add", target], cwd=ROOT, check=True)
    options = ["--quiet", "--locked", "--keep-going", "--package", "ottla", "--target", target]
    options += ["--target-dir", str(output)]
    env = {**os.environ, "CARGO_INCREMENTAL": "0", "CARGO_PROFILE_DEV_STRIP": "symbols", **variables}
    done = subprocess.run([*command, *options], cwd=ROOT, env=env, stderr=subprocess.PIPE, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stderr


@functools.cache
def arm_build(*, is_portable: bool = False) -> Path:
    """Returns the program for Linux on Arm. The portable one has the fallbacks that macOS uses."""
    if given := os.environ.get("OTTLA_ARM_PORTABLE" if is_portable else "OTTLA_ARM"):
        return ROOT / given
    features = ["--features", "env/portable"] if is_portable else []
    linker = {"CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER": ARM_LINKER}
    warnings = cargo(["cargo", "build", *features], ARM, ARM_OUTPUT, **linker)
    assert not warnings, warnings
    copy = ARM_OUTPUT / ("portable" if is_portable else "arm") / "ottla"
    copy.parent.mkdir(exist_ok=True)
    shutil.copy(ARM_OUTPUT / ARM / "debug" / "ottla", copy)
    return copy


def emulated(program: Path, directory: Path, *options: str) -> Path:
    """Returns a script that runs an Arm program. QEMU's default CPU would spend its time on pointer authentication."""
    command = ["qemu-aarch64", "-cpu", "neoverse-n1", "-L", ARM_LIBRARIES, *options, str(program)]
    return install.script(directory / "emulated", f'exec {shlex.join(command)} "$@"')
