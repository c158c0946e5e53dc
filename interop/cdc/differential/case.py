"""A test case (SQL in phases, and connector settings), and what the oracles report about it."""

import dataclasses
import enum
import hashlib
import json
import re
from collections.abc import Collection
from dataclasses import dataclass, field

#: Stands for the case's schema (PostgreSQL) or database (MySQL), which is new in each run.
NAMESPACE = "@NS@"
#: The tag of the steps that rewrite every row in the final phase.
REWRITE = "rewrite"
_TAGGED = re.compile("\x01([^\x02]*)\x02([^\x03]*)\x03")


class Phase(enum.IntEnum):
    """The connectors catch up between phases."""

    BEFORE_SNAPSHOT = 0
    STREAMING = 1
    STREAMING_AGAIN = 2
    CONNECTOR_STOPPED = 3
    AFTER_RESTART = 4
    #: Has no DDL, and first sets `rev = 1` in every row, so that its events alone describe the final table.
    FINAL = 5


def tagged(tag: str, sql: str) -> str:
    """Marks a piece of SQL that the shrinker removes together with all others of that tag. Tags do not nest."""
    return f"\x01{tag}\x02{sql}\x03"


@dataclass(frozen=True)
class Step:
    """Statements that the shrinker keeps or removes together, such as a transaction."""

    phase: Phase
    statements: tuple[str, ...]
    #: The step is removed with any of these tags. Without tags it always stays.
    tags: frozenset[str]
    is_ddl: bool = False
    #: Why Debezium cannot be the reference for a case with this step.
    unsupported: str = ""

    def sql(self, namespace: str) -> list[str]:
        return [_TAGGED.sub(r"\2", statement).replace(NAMESPACE, namespace) for statement in self.statements]


@dataclass(frozen=True)
class Profile:
    """What the cases of one batch share."""

    settings: tuple[tuple[str, str], ...] = ()
    #: Command-line options of the database server.
    server: tuple[str, ...] = ()


@dataclass(frozen=True)
class Origin:
    """Where a column name comes from: the tags of its table and column, and the latest declared type."""

    tags: frozenset[str]
    type: str


@dataclass(frozen=True)
class Case:
    seed: int
    profile: Profile
    steps: tuple[Step, ...]
    columns: dict[str, Origin] = field(compare=False)

    def tags(self) -> list[str]:
        """All that can be removed: tables (t1), columns (c1), attributes (a1) and steps (s1)."""
        inline = {tag for step in self.steps for sql in step.statements for tag, _ in _TAGGED.findall(sql)}
        return sorted(inline.union(*(step.tags for step in self.steps)))

    def without(self, tags: Collection[str]) -> Case:
        def strip(sql: str) -> str:
            return _TAGGED.sub(lambda found: "" if found[1] in tags else found[0], sql)

        kept = [step for step in self.steps if step.tags.isdisjoint(tags)]
        steps = [dataclasses.replace(step, statements=tuple(map(strip, step.statements))) for step in kept]
        return dataclasses.replace(self, steps=tuple(steps))

    def with_settings(self, names: Collection[str]) -> Case:
        settings = tuple(pair for pair in self.profile.settings if pair[0] in names)
        return dataclasses.replace(self, profile=Profile(settings, self.profile.server))

    def unsupported(self) -> str:
        return next((step.unsupported for step in self.steps if step.unsupported), "")

    def type_of(self, column: str) -> str:
        return self.columns[column].type if column in self.columns else column

    def digest(self, *context: object) -> str:
        steps = [(step.phase, step.sql(NAMESPACE)) for step in self.steps]
        text = json.dumps([context, self.profile.settings, self.profile.server, steps])
        return hashlib.sha256(text.encode()).hexdigest()[:32]

    def script(self) -> str:
        lines = [f"-- server: {option}" for option in self.profile.server]
        lines += [f"-- {name}={value}" for name, value in self.profile.settings]
        for phase in Phase:
            statements = [f"{sql};" for step in self.steps if step.phase == phase for sql in step.sql("ns")]
            lines += [f"-- {phase.name.lower().replace('_', ' ')}", *statements] if statements else []
        return "\n".join(lines)


@dataclass(frozen=True)
class Finding:
    #: `task`, `events`, or the name of a sink.
    oracle: str
    #: The same for all findings that probably have one cause. Shrinking preserves it.
    kind: str
    detail: str
    column: str = ""

    def signature(self) -> str:
        return f"{self.oracle}: {self.kind}"

    def __str__(self) -> str:
        return f"{self.signature()}: {self.detail}"


def task_failure(oracle: str, trace: str) -> Finding:
    """A finding whose kind is the error message without names and numbers."""
    message = re.sub(r"ns\d{6}", "ns", " ".join(trace.split()))
    kind = re.sub(r"(field|column) \S+|\(record .*|^ns\..*?:|Some\(.*", "", message)
    kind = re.sub(r"\b(ALTER|CREATE|RENAME|DROP) .*|`[^`]*`|\"[^\"]*\"|'[^']*'|\S*[\d.]\S+|\d", "", kind)
    return Finding(oracle, "failed: " + " ".join(re.findall(r"[A-Za-z]+", kind)[:14]), message[:600])


def brief(value: object) -> str:
    text = str(value)
    return text if len(text) <= 240 else f"{text[:200]}... ({len(text)} characters)"
