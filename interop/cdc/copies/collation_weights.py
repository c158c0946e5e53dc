"""Records the weights of collations from glibc, ICU, MariaDB and MySQL, for `sql-scalar`.

Run it in `interop`: `PYTHONPATH=. python3 cdc/copies/collation_weights.py`.
Materialized views store keys that are made of these weights, so a recorded file must never change.
To add characters, record them under another name, and let only new plans name that.
"""

import ctypes
import ctypes.util
import locale
import os
import re
import subprocess
import tempfile
import textwrap
import unicodedata
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from harness.databases import MariaDb, start_binlog_source

WEIGHTS = Path(__file__).resolve().parents[3] / "crates/sql/scalar/src/collation/weights"
#: Latin, Greek, Cyrillic, Hebrew, Arabic, Devanagari, punctuation, symbols, kana, Han, Hangul and emoji. Combining
#: accents, the middle dot and Thai are left out, since they form contractions with their neighbors.
BLOCKS = [(0x9, 0xA), (0xD, 0xD), (0x20, 0x7E), (0xA0, 0xB6), (0xB8, 0x17F), (0x192, 0x192), (0x1A0, 0x1A1),
          (0x1AF, 0x1B0), (0x218, 0x21B), (0x259, 0x259), (0x388, 0x3CE), (0x386, 0x386), (0x400, 0x45F),
          (0x490, 0x491), (0x5D0, 0x5EA), (0x621, 0x63A), (0x641, 0x64A), (0x901, 0x903), (0x905, 0x939),
          (0x93E, 0x94D), (0x1EA0, 0x1EF9), (0x200B, 0x2026), (0x20A0, 0x20BF), (0x2116, 0x2116), (0x2122, 0x2122),
          (0x2190, 0x21FF), (0x2600, 0x27BF), (0x2B50, 0x2B50), (0x3000, 0x3002), (0x3041, 0x3093), (0x30A1, 0x30F6),
          (0x30FB, 0x30FC), (0x4E00, 0x9FA5), (0xAC00, 0xD7A3), (0xFE0F, 0xFE0F), (0xFF01, 0xFF5E),
          (0x1F1E6, 0x1F1FF), (0x1F300, 0x1F64F), (0x1F680, 0x1F6FF), (0x1F900, 0x1F9FF), (0x1FA70, 0x1FAFF)]
CHARACTERS = sorted(chr(it) for first, last in BLOCKS for it in range(first, last + 1)
                    if unicodedata.category(chr(it)) != "Cn")

#: The weights of one character, by level.
Levels = list[list[int]]


def compile_locale(directory: Path, name: str) -> None:
    """Makes a locale of glibc available to processes that have `directory` as their `LOCPATH`."""
    directory.mkdir(exist_ok=True)
    subprocess.run(["localedef", "-i", name, "-f", "UTF-8", directory / f"{name}.UTF-8"], check=True)


def glibc(directory: Path) -> dict[str, Levels]:
    compile_locale(directory, "en_US")
    os.environ["LOCPATH"] = str(directory)
    locale.setlocale(locale.LC_COLLATE, "en_US.UTF-8")

    def levels(character: str) -> Levels:
        # The last level has the distance from the previous weight before each one, which is always 1.
        parts = locale.strxfrm(character).split("\x01", 3)
        return [[ord(it) for it in part if it != "\x01"] for part in parts + [""] * (4 - len(parts))]

    source = Path("/usr/share/i18n/locales/iso14651_t1_common").read_text()
    special = source.partition("order_start <SPECIAL>")[2].partition("order_end")[0]

    def listed(text: str) -> set[str]:
        return {chr(int(it, 16)) for it in re.findall(r"^<U([0-9A-F]{4}|000[0-9A-F]{5})> ", text, re.MULTILINE)}

    undefined = set(CHARACTERS) - listed(source) - set(map(chr, range(0x4E00, 0x9FA6)))
    backward = listed(special) | undefined

    def weights(character: str) -> Levels:
        # A fifth level has a weight if the accents of the character are compared from the end.
        found = [*levels(character), [0] if character in backward else []]
        # In UTF-8, each byte of a character that the file lacks counts as one punctuation mark.
        return [it * len(character.encode()) for it in found] if character in undefined else found

    return {it: weights(it) for it in CHARACTERS}


def icu() -> dict[str, Levels]:
    path = ctypes.util.find_library("icui18n") or ""
    library, status = ctypes.CDLL(path), ctypes.byref(ctypes.c_int())

    def function(name: str, result: type) -> Callable[..., int]:
        found = library[f"{name}_{path.rpartition('.')[2]}"]
        found.restype = result
        return found

    root = ctypes.c_void_p(function("ucol_open", ctypes.c_void_p)(b"", status))

    def levels(character: str) -> Levels:
        text = character.encode("utf-16-le")
        elements = ctypes.c_void_p(function("ucol_openElements", ctypes.c_void_p)(root, text, len(text) // 2, status))
        found: list[list[int]] = []
        while (element := function("ucol_next", ctypes.c_uint32)(elements, status)) != 0xFFFFFFFF:
            halves = [element >> 16, element >> 8 & 0xFF, element & 0x3F]
            # An element that continues the previous one has the lower halves of its weights.
            if element & 0xC0 == 0xC0:
                found[-1] = [upper | lower for upper, lower in zip(found[-1], halves, strict=True)]
            else:
                found.append([halves[0] << 16, halves[1] << 8, halves[2] << 8])
        return [[it[level] for it in found if it[level]] for level in range(3)]

    return {it: levels(it) for it in CHARACTERS}


def mysql(server: MariaDb, collation: str) -> dict[str, Levels]:
    charset = collation.partition("_")[0]
    width = 2 if charset == "latin1" else 4
    characters = [it for it in CHARACTERS if charset != "latin1" or it.encode("cp1252", "ignore")]
    if collation.endswith("general_ci"):
        # It has no contractions, and its runs are long.
        characters = [chr(it) for it in (*range(0xD800), *range(0xE000, 0x10000), *range(0x1F000, 0x1FB00))]
    statements = (f"SELECT hex(weight_string(CONVERT(_utf8mb4 X'{it.encode().hex()}' USING {charset}) "
                  f"COLLATE {collation}));" for it in characters)
    lines = server.query("SELECT 1;" + "\n".join(statements) + "SELECT 1").split("\n")[1:len(characters) + 1]
    return {character: [[int(line[at:at + width], 16) for at in range(0, len(line), width)]]
            for character, line in zip(characters, lines, strict=True)}


def ranked(table: dict[str, Levels]) -> dict[str, Levels]:
    """Numbers the weights of each level from 0, which keeps their order."""
    depth = len(table["a"])
    used = [sorted({weight for it in table.values() for weight in it[level]}) for level in range(depth)]
    ranks = [{weight: rank for rank, weight in enumerate(it)} for it in used]
    return {character: [[ranks[level][weight] for weight in it[level]] for level in range(depth)]
            for character, it in table.items()}


def steps(one: Levels, other: Levels) -> Levels | None:
    """Returns the differences of the weights, if each is 0 or 1."""
    if [len(it) for it in one] != [len(it) for it in other]:
        return None
    found = [[b - a for a, b in zip(*pair, strict=True)] for pair in zip(one, other, strict=True)]
    return found if all(step in (0, 1) for level in found for step in level) else None


def write(name: str, table: dict[str, Levels]) -> None:
    """Writes runs of characters, in the form that `collation/table.rs` describes."""
    table, runs = ranked(table), []
    pending = sorted(map(ord, table), reverse=True)
    while pending:
        first = last = pending.pop()
        step = steps(table[chr(first)], table.get(chr(first + 1), []))
        while step and pending[-1:] == [last + 1] and steps(table[chr(last)], table[chr(last + 1)]) == step:
            last = pending.pop()
        levels = (".".join(f"{weight:x}" + ("+" if step and step[level][at] else "") for at, weight in enumerate(it))
                  for level, it in enumerate(table[chr(first)]))
        runs.append(f"{first:x}{f'-{last:x}' if last > first else ''}={'/'.join(levels)}")
    (WEIGHTS / f"{name}.txt").write_text(textwrap.fill(" ".join(runs), 120, break_on_hyphens=False) + "\n")


def main() -> None:
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        mariadb = start_binlog_source(stack, directory, "mariadb")
        for name in ("general_ci", "unicode_ci", "unicode_520_ci", "uca1400_ai_ci"):
            write(name, mysql(mariadb, f"utf8mb4_{name}"))
        for name in ("latin1_swedish_ci", "latin1_bin"):
            write(name, mysql(mariadb, name))
        write("0900_ai_ci", mysql(start_binlog_source(stack, directory, "mysql"), "utf8mb4_0900_ai_ci"))
        write("icu", icu())
        write("iso14651", glibc(directory / "locales"))


if __name__ == "__main__":
    main()
