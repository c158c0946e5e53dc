"""Builds the Go programs in `clients` that use Sarama."""

import hashlib
import shutil
import subprocess
from pathlib import Path

from harness import install

MODULE = "github.com/IBM/sarama@v1.63.0"


def sarama_program(name: str) -> Path:
    source = Path(__file__).parent / "clients" / name

    def build(directory: Path) -> None:
        directory.mkdir()
        shutil.copy(source, directory)
        for words in (["mod", "init", "producer"], ["get", MODULE], ["build", "-o", "producer", "."]):
            subprocess.run(["go", *words], cwd=directory, check=True)

    digest = hashlib.sha256((MODULE + source.read_text()).encode()).hexdigest()[:8]
    return Path(install.installed(f"go-sarama-{digest}", build)) / "producer"
