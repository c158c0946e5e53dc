"""The npm packages, installed from their files."""

import json
import re
import subprocess

import pytest
from project import PLATFORM, Project, guide_block, guide_command

pytestmark = pytest.mark.requires("node", "npm")

TOOLS = "kafkajs@2.2.4 jest@30.5.2 vitest@5.1.2 typescript@7.1.2 @types/node@26.6.13"
RUNNERS = ("node:test", "jest", "vitest")
HOLD = """import { writeFileSync } from "node:fs";
import { test } from "node:test";
import { start } from "ottla";
test("hold", async () => {
  writeFileSync("held", String((await start()).pid));
  await new Promise(() => setInterval(() => {}, 1000));
});
"""


@pytest.fixture(scope="module")
def app(empty_project):
    empty_project.add_packages("npm")
    empty_project.add_application("node")
    empty_project.write("package.json", "{}")
    empty_project.env.update(npm_config_audit="false", npm_config_update_notifier="false")
    empty_project.run(f"{guide_command('npm install', '.tgz')} {TOOLS}")
    return empty_project


def command(app, runner, source):
    """Adapts a test for node:test to a runner, and returns the command that runs it. Jest gets CommonJS."""
    if runner == "jest":
        source = re.sub(r"import (.*) from (.*);", r"const \1 = require(\2);", source)
        app.write("a.test.js", source.replace("node:test", "@jest/globals"))
        return "jest --testTimeout 300000 --detectOpenHandles a.test.js"
    app.write("a.test.mjs", source.replace("node:test", runner))
    return "vitest run --testTimeout 300000 a.test.mjs" if runner == "vitest" else "node --test a.test.mjs"


@pytest.mark.parametrize("runner", RUNNERS)
def test_the_guide(app, runner):
    assert "open handle" not in app.run_behind_proxy(command(app, runner, guide_block("// orders.test.mjs")))
    assert not app.leftovers()


def test_the_api_and_its_types(app):
    app.run("cp api.mts api.cts && tsc --strict --target es2025 --module nodenext --types node api.mts api.cts")
    app.run("node api.mjs", NOISY=app.noisy_binary())


@pytest.mark.parametrize(("runner", "whole_group"), [("jest", False), *((runner, True) for runner in RUNNERS)])
def test_a_killed_runner_leaves_nothing(app, runner, whole_group):
    app.check_kill(command(app, runner, HOLD), whole_group=whole_group)


def test_the_command_forwards_signals_and_status(app):
    app.run("ottla dev --no-such-flag", status=2)
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(["ottla", "dev"], cwd=app.directory, env=app.env, **pipes) as launcher:
        assert "bootstrap_servers" in json.loads(launcher.stdout.readline())
        launcher.terminate()
        assert launcher.wait(60) == 0
        assert not app.leftovers()


def test_the_launcher_alone_fetches_nothing_and_names_the_missing_file(app, directory):
    [launcher] = app.directory.glob("ottla-[0-9]*.tgz")
    other = Project(directory)
    other.write("package.json", "{}")
    other.run(f"npm install --offline '{launcher}'")
    locked = json.loads((other.directory / "package-lock.json").read_text())["packages"]["node_modules/ottla"]
    assert not [key for key in locked if key.lower().endswith("dependencies")]
    assert f"install the file ottla-{PLATFORM}-" in other.run("ottla dev", status=1)


def test_an_optional_platform_package_is_skipped_on_other_platforms(app, directory):
    [native] = app.directory.glob(f"ottla-{PLATFORM}-*.tgz")
    other = Project(directory)
    other.write("package.json", "{}")
    other.run(f"npm install --offline --save-optional --os=aix '{native}' && npm ci --offline --os=aix")
    assert not list(other.directory.glob("node_modules/ottla*"))


@pytest.mark.timeout(60, func_only=True)
def test_a_forgotten_cluster_does_not_keep_node_alive(app):
    assert int(app.run("""exec node -e 'require("ottla").start().then((kafka) => console.log(`${kafka.pid}`))'"""))
