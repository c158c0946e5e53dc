"""What sql/sql_tutorial.py imports, which also expects the directory `sinks` on the path."""

import pathlib
import sys

from harness.page import Here, blocks

__all__ = ["Here", "blocks"]
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "sinks"))
