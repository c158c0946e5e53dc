"""The program type-checks for macOS, and its C libraries compile. Nothing is linked or run: that needs a Mac."""

import cross
import pytest

from harness import install
from harness.nodes import CACHE

OUTPUT = CACHE / "ports-macos"


@pytest.mark.requires("rustup")
@pytest.mark.timeout(cross.BUILD_SECONDS)
def test_the_program_type_checks_without_warnings():
    python = install.python("cargo-zigbuild==0.25.1", "ziglang==0.17.1")
    warnings = cross.cargo(
        [str(python.with_name("cargo-zigbuild")), "check"],
        "aarch64-apple-darwin",
        OUTPUT,
        CARGO_ZIGBUILD_PYTHON_PATH=str(python),
        CARGO_ZIGBUILD_CACHE_DIR=str(OUTPUT / "zigbuild"),
        ZIG_GLOBAL_CACHE_DIR=str(OUTPUT / "zig"),
    )
    assert not warnings, warnings
