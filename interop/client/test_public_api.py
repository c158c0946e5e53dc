"""cargo-semver-checks finds no breaking change of the libraries since the previous release."""

import subprocess
from pathlib import Path

import pytest

from harness import builds, install, nodes

VERSION = "0.51.0"
#: By package. ottla-streams re-exports all of streams-core, and the checker does not follow that.
LIBRARIES = {"ottla-client": "ottla_client", "ottla-streams": "ottla_streams", "ottla-streams-core": "streams_core"}
#: Only rustdoc gets RUSTC_BOOTSTRAP, because build scripts would run again for it.
RUSTDOC = (
    'RUSTC_BOOTSTRAP=1 exec rustdoc "$@" -Z unstable-options --output-format json --cap-lints allow'
    " --document-private-items --document-hidden-items"
)

# The first test waits for three builds.
pytestmark = pytest.mark.timeout(3600)


def describe(source: Path, output: Path, **variables: str) -> Path:
    """Writes rustdoc's JSON. The checker would build all dependencies again for each library."""
    rustdoc = str(install.script(output / "rustdoc", RUSTDOC))
    packages = [f"--package={package}" for package in LIBRARIES]
    builds.cargo(source, output, "doc", "--no-deps", "--lib", *packages, RUSTDOC=rustdoc, **variables)
    return output / "doc"


@pytest.fixture(scope="module")
def checker() -> Path:
    def build(directory: Path) -> None:
        command = ["cargo", "install", "--quiet", "--locked", "--debug", f"cargo-semver-checks@{VERSION}"]
        # Optimizing the checker would take longer than its runs.
        profile = ["--config=profile.dev.debug=false", '--config=profile.dev.package."*".opt-level=0']
        subprocess.run([*command, *profile, "--root", directory], check=True)

    return install.installed(f"cargo-semver-checks-{VERSION}", build) / "bin" / "cargo-semver-checks"


@pytest.fixture(scope="module")
def baseline() -> Path:
    directory = nodes.fresh(nodes.CACHE / f"api-{builds.PREVIOUS}")
    with builds.previous_source(directory) as (source, variables):
        return describe(source, directory, **variables)


@pytest.fixture(scope="module")
def current() -> Path:
    return describe(nodes.ROOT, nodes.fresh(nodes.CACHE / "api"))


@pytest.mark.parametrize("library", LIBRARIES.values())
def test_no_breaking_change(checker: Path, baseline: Path, current: Path, library: str) -> None:
    files = [f"--baseline-rustdoc={baseline / library}.json", f"--current-rustdoc={current / library}.json"]
    subprocess.run([checker, "semver-checks", "--release-type=minor", *files], check=True)
