"""One test bed for all of the operator's tests. The pytest process joins its network.

The images are built from the binaries in the variables OTTLA and OTTLA_OPERATOR.
"""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import testbed
from kube_api import Api
from namespace import Bed

from harness import builds
from harness.nodes import ROOT
from harness.plugin import kept_after_failure
from harness.servers import Minio

REQUIREMENTS = ("root", "micromamba", "openssl", "curl", "busybox", "ip", "nft", "unshare", "nsenter", "setpriv")
#: The first test also waits for the operator's build and the test bed.
TIMEOUT_SECONDS = 3600


def pytest_addoption(parser: pytest.Parser) -> None:
    add = parser.getgroup("kubernetes").addoption
    add("--bed", type=Path, help="use the running test bed with this state directory")
    add("--keep", action="store_true", help="with --bed: keep the namespaces of failed tests")


def pytest_itemcollected(item: pytest.Item) -> None:
    item.add_marker(pytest.mark.requires(*REQUIREMENTS))
    item.add_marker(pytest.mark.timeout(TIMEOUT_SECONDS))


def load_image(state: Path, name: str, option: str, binary: Path, tag: str) -> None:
    """Builds an image, unless a running test bed has it from the same binary."""
    xtask = [os.environ["XTASK"]] if "XTASK" in os.environ else ["cargo", "xtask"]
    build = f"{name}-{binary.stat().st_size}-{binary.stat().st_mtime_ns}"
    if not (state / "images" / build).exists():
        with tempfile.TemporaryDirectory() as out:
            subprocess.run([*xtask, "image", "--only", name, option, binary, "--out", out], cwd=ROOT, check=True)
            testbed.load(state, Path(out, f"{name}.tar"), [build])
    testbed.name_image((state / "images" / build).resolve(), [f"{name}:{tag}", f"{name}:{tag}-next"])


def start_testbed(stack: ExitStack, session: pytest.Session) -> Path:
    """Returns the state directory. After a failure it is kept, without its large parts."""
    state = stack.enter_context(kept_after_failure(session))
    for directory in ("images", "volumes", "etcd"):
        stack.callback(shutil.rmtree, state / directory, ignore_errors=True)
    stack.callback(testbed.up(state).wait, 60)
    stack.callback(testbed.down, state)
    return state


@pytest.fixture(scope="session")
def bed(request: pytest.FixtureRequest, binary: Path) -> Iterator[Bed]:
    options, tag = request.config.option, f"run{os.getpid()}"
    operator = builds.operator()
    # Nothing can be installed from inside the test bed's network.
    Minio.program()
    with ExitStack() as stack:
        state = options.bed.resolve() if options.bed else start_testbed(stack, request.session)
        load_image(state, "ottla", "--ottla", binary, tag)
        load_image(state, "ottla-operator", "--operator", operator, tag)
        testbed.enter(state)
        yield Bed(state, Api(state), tag, is_shared=bool(options.bed), keeps_failed=options.keep)
