"""Measured figures, and their form as text."""

import math
import statistics
from collections.abc import Sequence

#: Figures by program, and then by row.
Columns = dict[str, dict[str, float]]
ONLY_PRINTED = "These figures are only printed; `cargo xtask bench --page` writes docs/benchmarks.md."


class Middle(float):
    """The median of several runs."""

    runs: Sequence[float]
    #: False if a JVM was still getting faster when its warm-up ended.
    is_warm: bool

    def __new__(cls, runs: Sequence[float], is_warm: bool = True) -> Middle:
        middle = super().__new__(cls, statistics.median(runs))
        middle.runs, middle.is_warm = runs, is_warm
        return middle


def number(value: float, digits: int = 3) -> str:
    """With at least so many significant digits."""
    is_whole = isinstance(value, int) or value == 0 or not math.isfinite(value)
    return f"{value:,.{0 if is_whole else max(0, digits - 1 - math.floor(math.log10(abs(value))))}f}"


def cell(value: float | None) -> str:
    """A figure, with the range of its runs if there were several."""
    if value is None:
        return "–"
    if not isinstance(value, Middle):
        return number(value)
    spread = f" ({number(min(value.runs))}–{number(max(value.runs))})" if len(value.runs) > 1 else ""
    return number(statistics.median(value.runs)) + spread + ("" if value.is_warm else " ‡")


def ratio(ours: float | None, theirs: float | None) -> str:
    return number(ours / theirs, 2) if ours and theirs else "–"


def as_text(columns: Columns) -> str:
    """A table for the terminal. Ottla beside another program has a ratio, which follows these two."""
    names = [*columns]
    has_ratio = len(names) >= 2 and names[0] == "Ottla"
    table = [["", *names[:2], *["ratio"] * has_ratio, *names[2:]]]
    for row in dict.fromkeys(row for column in columns.values() for row in column):
        values = [column.get(row) for column in columns.values()]
        table.append([row, *map(cell, values[:2]), *([ratio(*values[:2])] if has_ratio else []),
                      *map(cell, values[2:])])
    first, *widths = (max(map(len, cells)) + 3 for cells in zip(*table, strict=True))
    text = "\n".join(row.ljust(first) + "".join(map(str.rjust, cells, widths, strict=True)) for row, *cells in table)
    return text + ("\n‡ not warm" if "‡" in text else "")
