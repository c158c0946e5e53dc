"""The jar, installed from its file into a Maven repository of the suite's own."""

import shutil
import zipfile
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.nodes import CACHE
from project import guide_command, refusing_port

pytestmark = pytest.mark.requires("java", "javac", "mvn")

REPOSITORY = CACHE / "packages-maven"
STANDALONE = "java -cp '.:*' Standalone"


@pytest.fixture(scope="module")
def app(empty_project):
    app = empty_project
    app.add_packages("jar")
    app.add_java_application()
    app.write("pom4.xml", with_spring_boot_4((app.directory / "pom.xml").read_text()))
    app.env["XDG_CACHE_HOME"] = str(app.directory / "cache")
    app.env["MAVEN_OPTS"] = f"-XX:TieredStopAtLevel=1 -Dmaven.repo.local={REPOSITORY}"
    shutil.rmtree(REPOSITORY / "io" / "ottla", ignore_errors=True)
    app.run(guide_command("mvn ", ".jar"))
    app.run("javac -cp '*' Standalone.java")
    return app


def with_spring_boot_4(pom):
    """It brings JUnit 6, and has Kafka's auto-configuration in a starter of its own."""
    pom = pom.replace("3.5.16", "4.2.1").replace(">spring-boot-starter<", ">spring-boot-starter-kafka<")
    return pom.replace("target/boot3", "target/boot4")


@pytest.mark.parametrize("pom", ["pom.xml", "pom4.xml"])
def test_the_guide_and_the_api(app, pom):
    assert "Tests run: 19, Failures: 0, Errors: 0, Skipped: 0" in app.run(f"mvn -B -ntp -f {pom} test")


@pytest.mark.parametrize("whole_group", [False, True] if shutil.which("setsid") else [False])
def test_a_killed_runner_leaves_nothing(app, whole_group):
    app.check_kill("mvn -B -q test -Dtest=Hold", whole_group=whole_group)


def test_jvms_share_one_extracted_binary_and_repair_it(app, directory):
    def run(_=None):
        app.run(STANDALONE, XDG_CACHE_HOME=str(directory))

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(run, range(4)))
    [binary] = [file for file in directory.glob("ottla/*/*") if file.name != "lock"]
    extracted = binary.stat()
    assert binary.parent.stat().st_mode & 0o077 == 0
    run()
    assert binary.stat().st_mtime_ns == extracted.st_mtime_ns
    binary.write_text("truncated")
    run()
    assert binary.stat().st_size == extracted.st_size


def test_a_proxy_and_a_long_log_do_not_matter(app):
    with refusing_port() as port:
        proxy = f"-Dhttp.proxyHost=127.0.0.1 -Dhttp.proxyPort={port} -Dhttp.nonProxyHosts="
        assert "noise" in app.run(STANDALONE, JAVA_TOOL_OPTIONS=proxy, OTTLA_BIN=app.noisy_binary())


def test_failures_name_their_cause(app):
    assert "./missing" in app.run(STANDALONE, status=1, OTTLA_BIN="./missing")
    assert "no binary for" in app.run(STANDALONE, status=1, JAVA_TOOL_OPTIONS="-Dos.arch=riscv64")
    assert "set XDG_CACHE_HOME" in app.run(STANDALONE, status=1, XDG_CACHE_HOME=str(app.directory / "pom.xml"))


def test_the_jar_has_licenses_and_no_foreign_class(app):
    [jar] = app.directory.glob("*.jar")
    with zipfile.ZipFile(jar) as archive:
        names = archive.namelist()
    assert {"META-INF/LICENSE", "META-INF/THIRD-PARTY-LICENSES"} <= set(names)
    assert all(name.startswith("io/ottla/") for name in names if name.endswith(".class"))
    assert not (REPOSITORY / "com" / "grack").exists(), "Maven has resolved a dependency of the jar"
