"""The wrappers, installed from a checkout or a git URL, and so without a binary."""

import os
import shlex
import shutil
import sys

import pytest
from harness.nodes import CACHE
from project import Project, guide_block, guide_command

pytestmark = pytest.mark.requires("git")

SOURCES = ("CHECKOUT", "GIT_URL")
ADVICE = "cargo install --locked --path crates/ottla"


@pytest.fixture
def app(directory):
    project = Project(directory)
    project.add_checkout()
    return project


def check_the_binary_is_found(app, command, success):
    assert ADVICE in app.run(command, status=1)
    assert success in app.run(command, OTTLA_BIN=os.environ["OTTLA"])
    app.add_binary_to_path()
    assert success in app.run(command)
    assert not app.leftovers()


@pytest.mark.parametrize("source", SOURCES)
def test_pip(app, source):
    app.write("test_orders.py", guide_block("# test_orders.py"))
    app.run(f"{shlex.quote(sys.executable)} -m venv venv")
    app.run(f"{guide_command('pip install', source)} pytest==9.2.0 confluent-kafka==2.16.2")
    assert ADVICE in app.run("ottla dev --help", status=1)
    check_the_binary_is_found(app, "pytest test_orders.py", "1 passed")
    script = "import ottla; it = ottla.start(); print(it.client_properties, it.librdkafka_properties)"
    assert app.run(f"python -c '{script}'", OTTLA_BIN=app.older_binary()).count("older:1") == 2
    assert "--nodes" in app.run("ottla dev --help")


@pytest.mark.requires("node", "npm")
@pytest.mark.parametrize("source", SOURCES)
def test_npm(app, source):
    app.write("package.json", "{}")
    app.write("orders.test.mjs", guide_block("// orders.test.mjs"))
    app.env.update(npm_config_audit="false", npm_config_update_notifier="false")
    app.run(f"{guide_command('npm install', source)} kafkajs@2.2.4")
    # A colleague's install, from the lock file.
    app.run("npm ci")
    assert ADVICE in app.run("ottla dev --help", status=1)
    check_the_binary_is_found(app, "node --test orders.test.mjs", "pass 1")
    script = 'require("ottla").start().then((it) => console.log(it.clientProperties, it.librdkafkaProperties))'
    assert app.run(f"node -e '{script}'", OTTLA_BIN=app.older_binary()).count("older:1") == 2
    assert "--nodes" in app.run("ottla dev --help")


@pytest.mark.requires("java", "mvn")
def test_maven(app):
    # The jar's suite checks that its own repository has nothing that only this build needs.
    repository = CACHE / "packages-maven-sources"
    shutil.rmtree(repository / "io" / "ottla", ignore_errors=True)
    app.env["MAVEN_OPTS"] = f"-XX:TieredStopAtLevel=1 -Dmaven.repo.local={repository}"
    app.add_java_application()
    app.run(guide_command("mvn ", "CHECKOUT"))
    check_the_binary_is_found(app, "mvn -B -ntp test -Dtest=OrdersTest,ShopTest", "Tests run: 2, Failures: 0")


@pytest.mark.requires("go")
def test_go(app):
    app.write("orders_test.go", guide_block("// orders_test.go"))
    app.run(f"go mod init shop && {guide_block('go mod')}")
    app.run("go get github.com/twmb/franz-go/pkg/kgo@v1.22.6")
    check_the_binary_is_found(app, "go test -count=1 -v", "PASS: TestTheProducerRetries")


@pytest.mark.requires("go")
def test_the_api_of_the_go_module(app):
    app.add_application("go")
    app.add_binary_to_path()
    app.run(f"go mod init shop && {guide_block('go mod')}")
    app.run("go test -c -o tests")
    app.check_kill("./tests -test.run=Hold", whole_group=True)
    app.run("./tests -test.run=API", NOISY=app.noisy_binary())
    app.run("./tests -test.run=Older", OTTLA_BIN=app.older_binary())
    assert not app.leftovers()
