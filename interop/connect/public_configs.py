"""Validates the connector configs in other people's git repositories against a fresh node.

    python3 interop/connect/public_configs.py --binary target/debug/ottla REPOSITORY...

Nothing is created. The hosts, files and secrets that the configs name exist only in their authors'
setups, so the node runs in a network namespace of its own, and errors about them are counted apart.
"""

import argparse
import collections
import json
import re
import subprocess
import sys
import tempfile
import urllib.error
import urllib.request
from collections.abc import Iterator
from typing import Any

CONNECT = "http://127.0.0.1:8083"
# Errors that say the config is fine but its surroundings are missing.
SURROUNDINGS = re.compile(
    r"cannot resolve|cannot be reached|cannot connect|timed out|failed to lookup|unreachable"
    r"|No such file|Server selection|\$\{",
    re.IGNORECASE,
)


def git(repository: str, *arguments: str) -> str:
    command = ["git", "-C", repository, *arguments]
    return subprocess.run(command, capture_output=True, text=True, errors="replace", check=False).stdout


def configs(repository: str) -> Iterator[tuple[str, dict[str, Any]]]:
    for path in git(repository, "ls-tree", "-r", "--name-only", "HEAD").splitlines():
        if not path.endswith(".json") or "package" in path:
            continue
        try:
            found = json.loads(git(repository, "show", f"HEAD:{path}"))
        except json.JSONDecodeError:
            continue
        config = found.get("config", found) if isinstance(found, dict) else None
        if isinstance(config, dict) and "connector.class" in config:
            yield path, {"name": "example", **config}


def errors(config: dict[str, Any]) -> list[str]:
    url = f"{CONNECT}/connector-plugins/{config['connector.class']}/config/validate"
    headers = {"Content-Type": "application/json"}
    request = urllib.request.Request(url, json.dumps(config).encode(), headers, method="PUT")
    try:
        with urllib.request.urlopen(request) as response:
            values = [entry["value"] for entry in json.load(response)["configs"]]
    except urllib.error.HTTPError as error:
        return [str(json.load(error)["message"])]
    return [f"{value['name']}: {text}" for value in values for text in value["errors"]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--isolated", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("repositories", nargs="+")
    options = parser.parse_args()
    if not options.isolated:
        isolate = ["unshare", "--map-root-user", "--net"]
        sys.exit(subprocess.run([*isolate, sys.executable, *sys.argv, "--isolated"], check=False).returncode)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    counts: collections.Counter[str] = collections.Counter()
    with tempfile.TemporaryDirectory() as data:
        start = [options.binary, "start", "--override", f"log.dirs={data}"]
        node = subprocess.Popen(start, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        try:
            next(line for line in node.stdout or () if "8083" in line)
            for repository in options.repositories:
                for path, config in configs(repository):
                    found = [error for error in errors(config) if not SURROUNDINGS.search(error)]
                    if found and found[0].startswith("Failed to find any class"):
                        counts["other connector classes"] += 1
                        continue
                    counts["rejected" if found else "valid"] += 1
                    for error in found:
                        print(f"{path}: {error}")
        finally:
            node.terminate()
            node.wait()
    print(", ".join(f"{count} {kind}" for kind, count in sorted(counts.items())))


if __name__ == "__main__":
    main()
