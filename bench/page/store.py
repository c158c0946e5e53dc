"""The figures of one build, as a JSON file for each part."""

import hashlib
import json
from dataclasses import dataclass
from pathlib import Path

import host
from harness import nodes
from results import Columns, Middle

from page.parts import PARTS


def digest(program: str) -> str:
    with open(program, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()[:12]


def origin(part: str) -> list[str]:
    """The host and the builds that would measure a part now."""
    program = PARTS[part].program
    return [host.description(), nodes.KAFKA, digest(nodes.Ottla.binary()), *([digest(program())] if program else [])]


@dataclass
class Measured:
    columns: Columns
    origin: list[str]
    seconds: float
    #: Shares of all cores during that time.
    other_work: float
    stolen: float


class Store:
    def __init__(self, quick: bool) -> None:
        self.quick, self.build = quick, digest(nodes.Ottla.binary())
        self.folder: Path = nodes.ROOT / "target" / "bench" / (f"{self.build}-quick" if quick else self.build)
        self.folder.mkdir(parents=True, exist_ok=True)

    def save(self, part: str, measured: Measured) -> None:
        if measured.origin != origin(part) or self.build not in measured.origin:
            raise RuntimeError("a binary was replaced during the run; the page does not mix builds")
        columns = {name: {row: vars(value) if isinstance(value, Middle) else value for row, value in figures.items()}
                   for name, figures in measured.columns.items()}
        draft = self.folder / f"{part}.tmp"
        draft.write_text(json.dumps(vars(measured) | {"columns": columns}, indent=1))
        draft.replace(draft.with_suffix(".json"))

    def load(self) -> dict[str, Measured]:
        """The parts that the present builds have measured on this host."""
        found = {}
        for part in PARTS:
            if (file := self.folder / f"{part}.json").exists():
                fields = json.loads(file.read_text(), object_hook=lambda it: Middle(**it) if "runs" in it else it)
                if fields["origin"] == origin(part):
                    found[part] = Measured(**fields)
        return found
