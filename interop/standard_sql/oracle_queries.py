"""Random queries whose result SQL defines completely. Their columns are named c0, c1 and so on."""

import dataclasses
import itertools
import re
from collections.abc import Sequence

from oracle_expressions import COMPARISONS, KINDS, Column, Expressions, Scope, listed

#: An item of FROM, and the columns that it brings into scope.
Source = tuple[str, list[Column]]


def either(ours: str, theirs: str) -> str:
    """Marks a construct that PostgreSQL lacks, with an equivalent that it has."""
    return f"«{ours}¦{theirs}»"


def for_ottla(sql: str) -> str:
    return re.sub("«(.*?)¦.*?»", r"\1", sql)


def for_postgres(sql: str) -> str:
    return re.sub("«.*?¦(.*?)»", r"\1", sql)


@dataclasses.dataclass
class Relation:
    name: str
    kinds: Sequence[str]
    #: How many scans a reference to it expands to.
    scans: int = 1


class Queries:
    """`depth` is how many more levels a query may have, and `outer` holds the columns of the enclosing queries."""

    def __init__(self, random: Expressions, relations: Sequence[Relation], versioned: Relation) -> None:
        self.random, self.relations, self.versioned = random, list(relations), versioned
        self.aliases = (f"r{number}" for number in itertools.count())
        self.scans = 0

    def kinds(self) -> list[str]:
        return ["int", *self.random.choices(KINDS, k=self.random.randint(1, 3))]

    def query(self, kinds: Sequence[str], depth: int, outer: Scope = ()) -> str:
        random = self.random
        if depth > 0 and random.chance(0.12):
            operator = random.choice(("UNION ALL",) * 5 + ("UNION", "EXCEPT", "INTERSECT", "EXCEPT ALL"))
            return f" {operator} ".join(f"({self.query(kinds, depth - 1, outer)})" for _ in range(2))
        if depth > 0 and random.chance(0.1):
            cte, scans = Relation(next(self.aliases), self.kinds()), self.scans
            definition, before = self.query(cte.kinds, depth - 1, outer), self.relations
            cte.scans, self.scans = self.scans - scans, scans
            self.relations = before + [cte] * 2 * len(before)
            body = self.select(kinds, depth - 1, outer)
            self.relations = before
            return f"WITH {cte.name} AS ({definition}) {body}"
        query = self.select(kinds, depth, outer)
        if random.chance(0.12):
            order = random.order([Column(str(index + 1), kind) for index, kind in enumerate(kinds)])
            return f"{query} ORDER BY {order} LIMIT {random.randint(1, 4)} OFFSET {random.choice((0, 0, 1))}"
        return query

    def select(self, kinds: Sequence[str], depth: int, outer: Scope) -> str:
        random = self.random
        rest, scope = self.filtered(depth, outer)
        is_grouped = random.chance(0.35)
        visible = scope
        if is_grouped:
            visible = random.some(scope, 0, 2) + [it for it in scope if ".window_" in it.sql and random.chance(0.7)]
            rest += f" GROUP BY {listed(visible)}" if visible else ""
            if random.chance(0.25):
                rest += f" HAVING {random.predicate([*visible, Column(random.aggregate('int', scope), 'int')])}"
        items, unused = [], list(visible)
        for kind in kinds:
            plain = next((column for column in unused if column.kind == kind), None)
            if depth > 0 and random.chance(0.1):
                items.append(self.scalar(kind, depth - 1, [*visible, *outer]))
            elif plain and random.chance(0.8 if is_grouped else 0.3):
                unused.remove(plain)
                items.append(plain.sql)
            else:
                items.append(random.aggregate(kind, scope) if is_grouped else random.value(kind, [*scope, *outer[:1]]))
        named = ", ".join(f"{item} AS c{index}" for index, item in enumerate(items))
        return f"SELECT {'DISTINCT ' if random.chance(0.12) else ''}{named} {rest}"

    def filtered(self, depth: int, outer: Scope) -> Source:
        random = self.random
        sql, scope = self.source(depth, outer)
        for _ in range(random.choice((0, 0, 1, 1, 2) if depth > 0 else (0, 0, 0, 1))):
            sql, scope = self.join((sql, scope), depth - 1, outer)
        conditions = [random.link(scope, outer) for _ in range(random.choice((0, 1, 1, 1, 2)) if outer else 0)]
        if random.chance(0.3):
            conditions.append(random.predicate([*scope, *outer[:2]]))
        while depth > 0 and random.chance(0.25):
            test = self.subquery_test(depth - 1, [*scope, *outer])
            conditions.append(f"({test} OR {random.predicate(scope)})" if random.chance(0.2) else test)
        return f"FROM {sql}{' WHERE ' if conditions else ''}{' AND '.join(conditions)}", scope

    def scalar(self, kind: str, depth: int, outer: Scope) -> str:
        if kind == "boolean":
            return f"({self.subquery_test(depth, outer)})"
        rest, scope = self.filtered(depth, outer)
        if self.random.chance(0.3):
            return f"(SELECT {self.random.value(kind, [*scope, *outer[:1]])} {rest} ORDER BY 1 LIMIT 1)"
        return f"(SELECT {self.random.aggregate(kind, scope)} {rest})"

    def subquery_test(self, depth: int, scope: Scope) -> str:
        random = self.random
        negation, comparison = random.choice(("", "NOT ")), random.choice(COMPARISONS)
        if not scope or random.chance(0.35):
            return f"{negation}EXISTS ({self.query(['int'], depth, scope)})"
        row, outer = random.some(scope, 1, random.choice((1, 2))), random.choice(((), scope))
        if random.chance(0.5):
            return f"({listed(row)}) {negation}IN ({self.query([it.kind for it in row], depth, outer)})"
        if random.chance(0.5):
            return f"{row[0].sql} {comparison} {self.scalar(row[0].kind, depth, outer)}"
        return f"{row[0].sql} {comparison} {random.choice(('ANY', 'ALL'))} ({self.query([row[0].kind], depth, outer)})"

    def aliased(self, sql: str, kinds: Sequence[str]) -> Source:
        alias = next(self.aliases)
        return f"{sql} AS {alias}", [Column(f"{alias}.c{index}", kind) for index, kind in enumerate(kinds)]

    def source(self, depth: int, outer: Scope) -> Source:
        if depth > 0 and self.random.chance(0.25):
            kinds = self.kinds()
            return self.aliased(f"({self.query(kinds, depth - 1, outer)})", kinds)
        if depth > 0 and self.random.chance(0.3):
            return self.over(depth - 1, outer)
        relation = self.random.choice(self.relations)
        self.scans += relation.scans
        if "timestamp" in relation.kinds and self.random.chance(0.2):
            return self.time_window(relation)
        return self.aliased(relation.name, relation.kinds)

    def join(self, left: Source, depth: int, outer: Scope) -> Source:
        random, (sql, scope) = self.random, left
        kind = random.choice(("JOIN", "LEFT JOIN"))
        times, keys = ([it.sql for it in scope if it.kind == wanted] for wanted in ("timestamp", "int"))
        if times and keys and random.chance(0.15):
            name, time = self.versioned.name, random.choice(times)
            latest = f"SELECT DISTINCT ON (c0) * FROM {name}_versions WHERE since <= {time} ORDER BY c0, n DESC"
            current = f"LATERAL (SELECT * FROM ({latest}) AS latest WHERE NOT is_deleted)"
            right, added = self.aliased(either(f"{name} FOR SYSTEM_TIME AS OF {time}", current), self.versioned.kinds)
            on = f"{added[0].sql} = {random.choice(keys)}"
        elif depth >= 0 and random.chance(0.15):
            kinds = self.kinds()
            right, added = self.aliased(f"LATERAL ({self.query(kinds, depth, [*scope, *outer])})", kinds)
            on = "true"
        else:
            kind = random.choice((kind, kind, kind, kind, "RIGHT JOIN", "FULL JOIN"))
            right, added = self.source(depth, outer)
            on = random.link(scope, added, "=" if kind == "FULL JOIN" else "")
        if random.chance(0.35):
            on += f" AND {random.choice((random.link(scope, added), random.predicate([*scope, *added, *outer[:2]])))}"
        return f"{sql} {kind} {right} ON {on}", scope + added

    def over(self, depth: int, outer: Scope) -> Source:
        """A window function, deduplication or top-N."""
        random = self.random
        rest, scope = self.filtered(depth, outer)
        columns = random.some(scope, 2, 4)
        distinct = ""
        if random.chance(0.15):
            distinct = f"DISTINCT ON ({columns[0].sql}) "
            rest += f" ORDER BY {columns[0].sql}, {random.order(columns[1:])}"
        else:
            columns.insert(0, random.window_function(columns))
        items = ", ".join(f"{column.sql} AS c{index}" for index, column in enumerate(columns))
        query = f"SELECT {distinct}{items} {rest}"
        if re.match("row_number|rank|dense_rank", columns[0].sql) and random.chance(0.8):
            bound = random.choice(("= 1", "= 1", "= 2", "<= 2", "< 4", "BETWEEN 2 AND 3"))
            query = f"SELECT * FROM ({query}) AS ranked WHERE c0 {bound}"
        return self.aliased(f"({query})", [column.kind for column in columns])

    def time_window(self, relation: Relation) -> Source:
        name, time = relation.name, f"c{relation.kinds.index('timestamp')}"
        step, size = (f"interval '{minutes} minutes'" for minutes in self.random.choice(((2, 6), (5, 10), (4, 6))))
        key = f"c{self.random.randrange(len(relation.kinds))}"
        start, rows = f"date_bin({step}, {time}, '1970-01-01')", f"FROM {name} WHERE {time} IS NOT NULL"
        ordered, session = f"OVER (PARTITION BY {key} ORDER BY {time})", f"OVER (PARTITION BY {key}, n)"
        gaps = f"SELECT *, {time} - lag({time}) {ordered} > {step} AS is_first {rows}"
        ours, theirs = self.random.choice((
            (f"TUMBLE({name}, {time}, {step})", f"{start} AS window_start, {start} + {step} AS window_end {rows}"),
            (f"HOP({name}, {time}, {step}, {size})",
             f"window_start + {size} AS window_end FROM {name}, "
             f"generate_series({start} - 3 * {step}, {time}, {step}) AS window_start "
             f"WHERE {time} < window_start + {size}"),
            (f"TABLE(SESSION(TABLE {name} PARTITION BY {key}, DESCRIPTOR({time}), {step}))",
             f"min({time}) {session} AS window_start, max({time}) {session} + {step} AS window_end "
             f"FROM (SELECT *, count(*) FILTER (WHERE is_first) {ordered} AS n FROM ({gaps}) AS gaps) AS numbered"),
        ))
        sql, scope = self.aliased(either(ours, f"(SELECT *, {theirs})"), relation.kinds)
        alias = sql.rpartition(" ")[2]
        return sql, [*(Column(f"{alias}.window_{bound}", "timestamp") for bound in ("start", "end")), *scope]
