"""Random expressions that cannot fail, over few enough values that joins and groups meet."""

import dataclasses
import random
import re
from collections.abc import Callable, Sequence

#: The values of each kind. Kinds are named after the type that can hold all their values.
VALUES = {
    "int": ("0", "1", "2", "3", "4", "1", "2", "-1"),
    "numeric": ("0.00", "1.00", "1.50", "2.00", "-2.25"),
    "text": ("'a'", "'b'", "'ab'", "'B'", "''", "'é'"),
    "boolean": ("true", "false"),
    "timestamp": tuple(f"'2024-03-01 00:{minute:02}:00'" for minute in (0, 1, 2, 5, 6, 10, 14, 15, 21, 30)),
}
KINDS = ("int", "int", "int", "text", *VALUES)
COMPARISONS = ("=", "<>", "<", "<=", ">", ">=")
FRAMES = ("2 PRECEDING AND CURRENT ROW", "1 PRECEDING AND 1 FOLLOWING", "1 FOLLOWING AND UNBOUNDED FOLLOWING")

#: `{same}` is an operand of the result's kind, and `{any}` one of a kind that is chosen once for the template.
GENERIC = ("coalesce({same}, {same})", "CASE WHEN {boolean} THEN {same} ELSE {same} END", "greatest({same}, {same})")
TEMPLATES = {
    "int": ("{int} + {int}", "{int} - 1", "{int} % 3", "12 / nullif({int}, 0)", "abs({int})", "length({text})"),
    "numeric": ("{numeric} + {int}", "{numeric} * 2", "round({numeric})", "{int}::numeric"),
    "text": ("{text} || {text}", "lower({text})", "left({text}, 1)", "{int}::text"),
    "timestamp": ("{timestamp} + interval '4 minutes'",),
    "boolean": (
        *(f"{{any}} {comparison} {{any}}" for comparison in COMPARISONS),
        "{any} IS NULL", "{any} IS NOT NULL", "{any} IS DISTINCT FROM {any}", "{int} IN (1, 2, 4)", "{int} = 2",
        "{int} NOT IN (0, {int})", "{int} BETWEEN 1 AND 3", "{text} LIKE 'a%'", "{numeric} >= {int}",
    ),
}
AGGREGATES = {
    "int": ("count(*)", "count({any})", "count(DISTINCT {any})", "sum({int}::int)", "sum(DISTINCT {int}::int)",
            "min({int})", "max({int})"),
    "numeric": ("sum({numeric})", "avg({int})", "avg({numeric})", "min({numeric})", "max({numeric})"),
    "text": ("min({text})", "max({text})"),
    "boolean": ("bool_and({boolean})", "bool_or({boolean})"),
    "timestamp": ("min({timestamp})", "max({timestamp})"),
}


@dataclasses.dataclass(frozen=True)
class Column:
    sql: str
    kind: str


Scope = Sequence[Column]


def listed(columns: Scope) -> str:
    return ", ".join(column.sql for column in columns)


class Expressions(random.Random):
    def chance(self, probability: float) -> bool:
        return self.random() < probability

    def literal(self, kind: str, nulls: float = 0.15) -> str:
        return "NULL" if self.chance(nulls) else self.choice(VALUES[kind])

    def some(self, scope: Scope, least: int, most: int) -> list[Column]:
        return self.sample(scope, min(len(scope), self.randint(least, most)))

    def fill(self, template: str, scope: Scope, operand: Callable[[str], str]) -> str:
        shared = self.choice(scope).kind if scope else "int"
        return re.sub(r"\{(\w+)}", lambda match: operand(shared if match[1] == "any" else match[1]), template)

    def leaf(self, kind: str, scope: Scope) -> str:
        columns = [column.sql for column in scope if column.kind == kind]
        return self.choice(columns) if columns and self.chance(0.9) else f"CAST({self.literal(kind, 0.05)} AS {kind})"

    def value(self, kind: str, scope: Scope, nesting: float = 0.25) -> str:
        if not self.chance(nesting):
            return self.leaf(kind, scope)
        template = self.choice((*TEMPLATES[kind], *GENERIC)).replace("same", kind)
        return f"({self.fill(template, scope, lambda it: self.value(it, scope, nesting / 5))})"

    def predicate(self, scope: Scope) -> str:
        shapes = ("{0} OR {1}", "{0} AND {1}", "NOT ({0} AND {1})", "{0} AND {1} OR {2} AND {0}", "{0} IS NOT TRUE")
        parts = [self.value("boolean", scope, 1) for _ in range(3)]
        return f"({self.choice(shapes).format(*parts)})" if self.chance(0.35) else parts[0]

    def link(self, left: Scope, right: Scope, operator: str = "") -> str:
        """A comparison between two sides, most often an equality."""
        pairs = [(one, other) for one in left for other in right if one.kind == other.kind]
        operator = operator or self.choice(("=",) * 8 + ("IS NOT DISTINCT FROM", "<", ">=", "<>"))
        if not pairs:
            return f"({self.choice(left).sql} IS NULL) {operator} ({self.choice(right).sql} IS NULL)"
        one, other = self.choice(pairs)
        return f"{one.sql} {operator} {other.sql}{' + 1' if one.kind == 'int' and self.chance(0.1) else ''}"

    def order(self, columns: Scope) -> str:
        directions = ("", " DESC", " NULLS FIRST", " DESC NULLS LAST")
        return ", ".join(column.sql + self.choice(directions) for column in self.sample(columns, len(columns)))

    def aggregate(self, kind: str, scope: Scope, over: str = "") -> str:
        call = self.fill(self.choice(AGGREGATES[kind]), scope, lambda it: self.value(it, scope))
        if over:
            call = call.replace("(DISTINCT ", "(")
        elif kind == "text" and self.chance(0.3):
            call = "string_agg({0}, ',' ORDER BY {0})".format(self.leaf(kind, scope))
        if self.chance(0.2):
            call += f" FILTER (WHERE {self.predicate(scope)})"
        # A quotient's digits depend on the scale, and either of 1.0 and 1.00 may stand for a group.
        return f"round({call}{over}, 3)" if call.startswith("avg") else call + over

    def window_function(self, scope: Scope) -> Column:
        """Where ties matter, it orders by all columns, so that tied rows are equal."""
        partition, column = listed(self.some(scope, 0, 2)), self.choice(scope)
        start = f" OVER ({partition and f'PARTITION BY {partition}'}"
        total, tied = (f"{start} ORDER BY {self.order(it)}" for it in (scope, self.some(scope, 1, 2)))
        rows = self.choice(FRAMES)
        frames = [start, tied, f"{total} ROWS BETWEEN {rows}", f"{tied} GROUPS BETWEEN {rows}"]
        frames += [f"{start} ORDER BY {self.order([it])} RANGE BETWEEN {rows}" for it in scope if it.kind == "int"][:1]
        rankings = (f"row_number(){total})", f"rank(){tied})", f"dense_rank(){tied})")
        shifts = ("lag({0})", "lag({0})", "lag({0}, 2, {0})", "lead({0})", "first_value({0})", "nth_value({0}, 2)")
        return self.choice((
            Column(rankings[0], "int"),
            Column(self.choice(rankings), "int"),
            Column(f"{self.choice(shifts).format(column.sql)}{total})", column.kind),
            Column(self.aggregate(column.kind, scope, f"{self.choice(frames)})"), column.kind),
        ))
