"""Programs that a suite needs besides the binary under test. Cargo builds each, unless a variable names a build."""

import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from harness import install
from harness.nodes import CACHE, ROOT

#: The release that the release gate upgrades from.
LATEST = "1a5bf84d"
#: A release before 0.1.0. Several tests rely on its older formats and behaviour.
PREVIOUS = "4bb95915"
#: Tests of Iceberg tables, views and backups rely on what this release has stored.
RELEASE_0_1 = "2554df1d"
#: The first release with the trash and with database copies.
RELEASE_0_2 = "4755aa65"
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
#: Without this package, Cargo would compile most crates again with other features.
SHARED_FEATURES = ("--package", "ottla-workspace-features")


def cargo(source: Path, output: Path, subcommand: str, *options: str, **variables: str) -> None:
    """Builds into `output`, so the binary under test stays as it is, with the crates that `cargo test` has compiled."""
    command = ["cargo", subcommand, "--quiet", *SHARED_FEATURES, "--target-dir", str(output)]
    env = {**os.environ, "CARGO_BUILD_BUILD_DIR": str(TARGET), **variables}
    subprocess.run([*command, *options], cwd=source, env=env, check=True)


def built(variable: str, path: str, *options: str) -> Path:
    """Returns the path in the variable, or else `path` below a target directory after `cargo build OPTIONS`."""
    if variable in os.environ:
        return (ROOT / os.environ[variable]).resolve()
    # Builds with different features have the same file name.
    output = CACHE / "builds" / variable.lower()
    cargo(ROOT, output, "build", *options)
    return output / path


def operator() -> Path:
    return built("OTTLA_OPERATOR", "debug/ottla-operator", "--package", "ottla-operator", "--features", "kubernetes")


def streams_examples() -> Path:
    return built("OTTLA_EXAMPLES", "debug/examples", "--package", "ottla-streams", "--examples")


def extract(revision: str, source: Path) -> Path:
    """Writes the tree of a revision to a new directory, and returns that."""
    source.mkdir(parents=True)
    archive = subprocess.run(["git", "archive", revision], cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
    subprocess.run(["tar", "-x"], cwd=source, input=archive, check=True)
    return source


@contextlib.contextmanager
def previous_source(directory: Path, revision: str = PREVIOUS) -> Iterator[tuple[Path, dict[str, str]]]:
    """Yields the tree of a release below a directory, and the variables for building it."""
    source = extract(revision, directory / "source")
    # With the same compiler and profiles, which end each manifest, the two trees share the libraries that are equal.
    shutil.copy(ROOT / "rust-toolchain.toml", source)
    old, new = ((tree / "Cargo.toml").read_text().partition("\n[profile.") for tree in (source, ROOT))
    (source / "Cargo.toml").write_text("".join([old[0], *new[1:]]))
    # Cargo would confuse the two trees' own crates, but keeps those of each wrapper apart.
    yield source, {"RUSTC_WORKSPACE_WRAPPER": str(install.script(directory / "wrapper", 'exec "$@"'))}
    shutil.rmtree(source)


def released(revision: str, variable: str) -> Path:
    """The binary of a release: the one that the variable names, or a development build from the history."""

    def from_history(directory: Path) -> None:
        with previous_source(directory, revision) as (source, variables):
            cargo(source, directory, "build", "--package", "ottla", **variables)

    given = os.environ.get(variable)
    return ROOT / given if given else install.installed(f"build-{revision}", from_history) / "debug" / "ottla"


def previous_release() -> Path:
    return released(PREVIOUS, "OTTLA_PREVIOUS")


def latest_release() -> Path:
    return released(LATEST, "OTTLA_LATEST")


def release_0_1() -> Path:
    return released(RELEASE_0_1, "OTTLA_RELEASE_0_1")


def release_0_2() -> Path:
    return released(RELEASE_0_2, "OTTLA_FIRST_TRASH")


def test_command(variable: str, package: str, test: str) -> list[str]:
    """Returns the command of an integration test's binary. Its arguments can be appended."""
    if variable in os.environ:
        return [str(ROOT / os.environ[variable])]
    return ["cargo", "test", "--quiet", *SHARED_FEATURES, "--package", package, "--test", test, "--"]


def client_tests() -> list[str]:
    return test_command("OTTLA_CLIENT_TESTS", "ottla-client", "client")


def streams_core_tests() -> list[str]:
    return test_command("STREAMS_CORE_TESTS", "ottla-streams-core", "streams")


def build_for_gate() -> None:
    """Builds what the release gate's tests would, so that no compiler competes with their timeouts."""
    latest_release()
    operator()
    streams_examples()
    for tests in (client_tests(), streams_core_tests()):
        subprocess.run([*tests, "--list"], cwd=ROOT, stdout=subprocess.DEVNULL, check=True)
