"""The documentation site builds without a dead link, and works in Chromium without a network.

SITE_OPTIONS has further options of `cargo xtask docs --site`, such as `--no-rustdoc`.
"""

import json
import os
import subprocess
from pathlib import Path

import pytest

from harness import browser, nodes

pytestmark = pytest.mark.requires("micromamba", "curl", "node", "npm")


@pytest.fixture(scope="module")
def book() -> Path:
    subprocess.run([os.environ["XTASK"], "docs", "--site", *os.environ.get("SITE_OPTIONS", "").split()], check=True)
    return nodes.ROOT / "target" / "site" / "book"


def test_openapi_files(book: Path) -> None:
    documents = [json.loads(file.read_text()) for file in (book / "openapi").iterdir()]
    assert len({document["info"]["title"] for document in documents}) == 5
    assert all(document["paths"] for document in documents)


@pytest.mark.requires("Chromium")
def test_offline(book: Path, directory: Path) -> None:
    programs = browser.copy_with_packages(Path(__file__).parent, directory / "programs")
    command = ["node", str(programs / "search.mjs"), book.as_uri()]
    subprocess.run(command, env=os.environ | {"CHROMIUM": browser.chromium()}, check=True)
