"""The wheel, installed from its file."""

import os
import shlex
import sys
import zipfile

import pytest
from project import guide_block, guide_command


@pytest.fixture(scope="module")
def app(empty_project):
    empty_project.add_packages("wheel")
    empty_project.add_application("python")
    empty_project.write("test_orders.py", guide_block("# test_orders.py"))
    empty_project.run(f"{shlex.quote(sys.executable)} -m venv venv")
    install = guide_command("pip install", ".whl")
    empty_project.run(f"{install} pytest==9.2.0 confluent-kafka==2.16.2 pytest-xdist==3.9.0")
    return empty_project


def test_the_guide(app):
    assert "1 passed" in app.run_behind_proxy("pytest --strict-markers -W error test_orders.py")
    assert not app.leftovers()


def test_the_api_in_parallel_workers(app):
    app.run("pytest -n 2 tests/api.py", NOISY=app.noisy_binary())


def test_the_command(app):
    assert "--nodes" in app.run("ottla dev --help")
    app.run("ottla dev --no-such-flag", status=2)
    assert "cannot run ./missing" in app.run("python -m ottla", status=1, OTTLA_BIN="./missing")


def test_a_forgotten_cluster_is_stopped_at_exit(app):
    assert int(app.run("python -c 'import ottla; print(ottla.start().pid)'"))
    assert not app.leftovers()


@pytest.mark.parametrize(("flags", "whole_group"), [("", False), ("", True), ("-n 1", False)])
def test_a_killed_runner_leaves_nothing(app, flags, whole_group):
    app.check_kill(f"pytest {flags} tests/hold.py", whole_group=whole_group)


def test_the_contents(app):
    [wheel] = app.directory.glob("*.whl")
    with zipfile.ZipFile(wheel) as archive:
        assert {"LICENSE", "THIRD-PARTY-LICENSES", "py.typed"} <= set(map(os.path.basename, archive.namelist()))
    if "OTTLA_DIST" in os.environ:
        assert wheel.stat().st_size < 40_000_000
