"""Runs pytest on the suites of one subsystem, in a virtual environment with that directory's `requirements.txt`.

Usage: python3 -m harness.run DIRECTORY[/test_NAME.py] [PYTEST ARGUMENTS], in the directory `interop`.
With `--build-for-gate` instead, it only builds the programs that the release gate needs.

Tests with the marker `namespaces` run in a second process, in private namespaces, so that no host outlives them.
That process has no network, so the directory's `prepare.py` runs first, with the same arguments, and installs what
they need.
"""

import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

from harness import builds, install
from harness.hosts import isolated
from harness.nodes import HERE

#: Set for the pytest process in private namespaces.
ISOLATED = "OTTLA_INTEROP_ISOLATED"
#: The exit code if nothing failed, but the host lacks what some test needs. `cargo xtask ci` knows it too.
INCOMPLETE = 77
NO_TESTS = 5


def requirements(directory: Path) -> list[str]:
    file = directory / "requirements.txt"
    lines = file.read_text().splitlines() if file.exists() else []
    return [line for line in lines if line and not line.startswith("#")]


def uses_namespaces(target: Path) -> bool:
    files = target.rglob("test_*.py") if target.is_dir() else [target]
    return any("mark.namespaces" in file.read_text() for file in files)


def quick_java(java: str) -> Path:
    """Returns a directory with a `java` that leaves out the C2 compiler, which costs a test more CPU than it saves.

    It also allows the native code of the compression libraries, which would print a warning.
    JAVA_TOOL_OPTIONS would add a line to the output of every tool.
    """
    command = f'exec {shlex.quote(java)} -XX:TieredStopAtLevel=1 --enable-native-access=ALL-UNNAMED "$@"'
    return install.installed(f"quiet{java.replace('/', '-')}", lambda it: install.script(it / "java", command))


def main(arguments: list[str]) -> int:
    if arguments == ["--build-for-gate"]:
        builds.build_for_gate()
        return 0
    target = HERE / (arguments[0].partition("::")[0] if arguments else "")
    if target == HERE or not target.exists():
        subsystems = sorted({file.relative_to(HERE).parts[0] for file in HERE.glob("*/**/test_*.py")})
        sys.exit(f"the first argument must be a test file or one of these directories: {', '.join(subsystems)}")
    subsystem = HERE / target.relative_to(HERE).parts[0]
    python = install.python(*requirements(HERE / "harness"), *requirements(subsystem))
    # Programs that the tests start find the harness and the subsystem's modules too. The cloud libraries get static
    # keys, and must not look for others.
    env = {**os.environ, "PYTHONPATH": f"{HERE}:{subsystem}", "AWS_EC2_METADATA_DISABLED": "true"}
    # Packages are installed without bytecode, so the first import writes it.
    env.pop("PYTHONDONTWRITEBYTECODE", None)
    # `.cargo/config.toml` means it for rustc, not for servers.
    env.pop("MALLOC_CONF", None)
    if java := shutil.which("java"):
        env["PATH"] = f"{quick_java(java)}:{env['PATH']}"
    pytest = [str(python), "-m", "pytest", *arguments]
    codes = [subprocess.run(pytest, cwd=HERE, env=env, check=False).returncode]
    files = [HERE / argument.partition("::")[0] for argument in arguments[1:] if ".py" in argument]
    needs_namespaces = any(map(uses_namespaces, [target, *filter(Path.is_file, files)]))
    if needs_namespaces and can_isolate():
        if (subsystem / "prepare.py").exists():
            subprocess.run([python, subsystem / "prepare.py", *arguments], cwd=HERE, env=env, check=True)
        codes.append(subprocess.run(isolated(pytest), cwd=HERE, env={**env, ISOLATED: "1"}, check=False).returncode)
    elif needs_namespaces:
        print("not run: some tests need permission to create network namespaces")
        codes.append(INCOMPLETE)
    ran = [code for code in codes if code != NO_TESTS] or [NO_TESTS]
    return next((code for code in ran if code not in (0, INCOMPLETE)), max(ran))


def can_isolate() -> bool:
    try:
        return subprocess.run(isolated(["true"]), capture_output=True, check=False).returncode == 0
    except FileNotFoundError:
        return False


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
