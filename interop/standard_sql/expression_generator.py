"""Generates calls of every signature in the function reference, and every construct of expressions."""

import dataclasses
import pathlib
import random
import re

import expression_samples as samples
from expression_samples import quote, type_name

REFERENCE = pathlib.Path(__file__).parents[2] / "docs/reference/standard-sql-functions.md"
TYPES = list(samples.BY_TYPE)
ELEMENTS = [ty.removesuffix("[]") for ty in TYPES if ty.endswith("[]")]
COMPARISONS = ["=", "<>", "<", "<=", ">", ">="]
FAMILIES = [
    ["int2", "int4", "int8", "numeric", "float4", "float8"],
    ["text", "varchar", "bpchar", "name"],
    ["date", "timestamp", "timestamptz"],
]
#: `@` is a value of one family of types, `?` a condition, `#` a small integer and `~` a comparison.
CONSTRUCTS = samples.split(
    "@ ~ @¦@ IS DISTINCT FROM @¦@ IS NULL¦@ BETWEEN @ AND @¦@ IN (@, @, @)¦@ NOT IN (@, @)¦@ ~ ANY (ARRAY[@, @])¦"
    "@ ~ ALL (ARRAY[@, @])¦(@, #) ~ (@, #)¦(#, @) IN ((#, @), (#, @))¦ROW(@, @)¦ROW(@, @) IS NOT NULL¦ARRAY[@, @]¦"
    "(ARRAY[@, @])[#]¦(ARRAY[@, @, @])[#:#]¦CASE WHEN ? THEN @ WHEN ? THEN @ END¦CASE WHEN ? THEN @ ELSE @ END¦"
    "CASE @ WHEN @ THEN 1 WHEN @ THEN 2 END¦coalesce(@, @)¦nullif(@, @)¦greatest(@, @, @)¦least(@, @)¦"
    "? AND ? OR NOT ?¦? IS NOT TRUE¦? IS UNKNOWN"
)


@dataclasses.dataclass
class Overload:
    section: str
    name: str
    parameters: list[str]
    #: The type in `WITHIN GROUP`, or an empty string.
    sorted: str
    result: str


def overloads() -> list[Overload]:
    """All but the stable and volatile ones, whose results differ between servers."""
    found, section = [], ""
    for line in REFERENCE.read_text().splitlines():
        section = line[3:] if line.startswith("## ") else section
        if line.startswith("| `"):
            names, signatures, _ = line.split(" | ", 2)
            pattern = r"`\(([^)]*)\)(?: WITHIN GROUP \(ORDER BY (\w+)\))? -> ([^`]*)`(?! )"
            found += [
                Overload(section, name, parameters.split(", ") if parameters else [], within, result)
                for name in re.findall("`(.*?)`", names.replace("\\|", "|"))
                for parameters, within, result in re.findall(pattern, signatures)
            ]
    return found


def family(ty: str) -> list[str]:
    return next((types for types in FAMILIES if ty in types), [ty])


class Generator:
    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        #: Expressions that both servers have evaluated alike, by type. Later ones are built from them.
        self.proven: dict[str, list[str]] = {}

    def literal(self, ty: str) -> str:
        text = "NULL" if self.rng.random() < 0.07 else quote(samples.sample(self.rng, ty))
        return f"{text}::{type_name(ty)}"

    def value(self, ty: str) -> str:
        """Usually has the type; sometimes a related one or none, which exercises overload resolution."""
        choice = self.rng.random()
        if choice < 0.1:
            return quote(samples.sample(self.rng, ty))
        if choice < 0.3 and ty in self.proven:
            return f"({self.rng.choice(self.proven[ty])})"
        return self.literal(self.rng.choice(family(ty)) if choice > 0.85 else ty)

    def argument(self, overload: Overload, parameter: str, element: str) -> str:
        ty = parameter.rsplit(" ", 1)[-1]
        if parameter == "template text":
            is_number = overload.parameters[0] in FAMILIES[0]
            templates = samples.NUMBER_TEMPLATES if is_number else samples.DATE_TEMPLATES
            # An interval has no calendar week.
            templates = [it for it in templates if "IW" not in it or "interval" not in overload.parameters]
            return quote(self.rng.choice(templates))
        if parameter in samples.BY_PARAMETER:
            return f"{quote(self.rng.choice(samples.BY_PARAMETER[parameter]))}::{ty}"
        if ty == "record":
            return f"ROW({self.literal(element)}, {self.literal('text')})"
        if ty in ("anyarray", "anycompatiblearray"):
            return self.value(f"{element}[]")
        if ty == "anycompatible":
            return self.value(element)
        return self.value(self.rng.choice(TYPES) if ty.startswith("any") else ty)

    def arguments(self, overload: Overload) -> list[str]:
        args, element = [], self.rng.choice(ELEMENTS)
        for parameter in overload.parameters:
            if re.search("[?=]", parameter) and self.rng.random() < 0.3:
                break
            count = self.rng.randint(1, 4) if "..." in parameter else 1
            args += [self.argument(overload, re.split("[?=.]", parameter)[0], element) for _ in range(count)]
        return args

    def call(self, overload: Overload) -> str:
        name, args = overload.name, self.arguments(overload)
        if not name[0].isalpha():
            return " ".join([*args[:-1], name, args[-1]])
        is_syntax = name in ("coalesce", "nullif", "greatest", "least")
        return f"{'' if is_syntax else 'pg_catalog.'}{name}({', '.join(args)})"

    def construct(self, template: str) -> str:
        types = family(self.rng.choice([ty for ty in TYPES if not ty.endswith("[]")]))
        values = [self.literal(self.rng.choice(types)) for _ in range(3)]
        truths = ["true", "false", "NULL::bool"]
        choices = {"@": values, "?": truths, "#": ["0", "1", "2", "NULL::int"], "~": COMPARISONS}
        return re.sub("[@?#~]", lambda hole: self.rng.choice(choices[hole[0]]), template)

    def aggregate(self, overload: Overload) -> str:
        """A query. Floats are small multiples of 1/4, because PostgreSQL's sums are rounded and ours are not."""
        types = [overload.sorted] if overload.sorted else [it.split()[-1] for it in overload.parameters]
        types = [f"{self.rng.choice(ELEMENTS)}[]" if ty == "anyarray" else ty for ty in types]
        types = [self.rng.choice(TYPES) if ty.startswith("any") else ty for ty in types]

        def cell(ty: str) -> str:
            if ty not in ("float4", "float8"):
                return self.literal(ty)
            rare = self.rng.choice(["NULL", "'NaN'", "'inf'", "'-inf'"])
            return f"({rare if self.rng.random() < 0.05 else self.rng.randint(-40, 40) / 4})::{ty}"

        rows = ", ".join(f"({n}, {', '.join(map(cell, types))})" for n in range(6))
        columns = ", ".join("ab"[: len(types)])
        call = f"({columns} ORDER BY n)" if overload.name.endswith("_agg") else f"({columns})"
        if overload.sorted:
            direction = self.rng.choice(["ASC", "DESC"])
            call = f"({', '.join(self.arguments(overload))}) WITHIN GROUP (ORDER BY a {direction})"
        return f"{overload.name}{call} FROM (VALUES {rows}) t (n, {columns}) WHERE n < {self.rng.randint(0, 8)}"
