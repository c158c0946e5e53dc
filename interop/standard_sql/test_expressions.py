"""Generated expressions give PostgreSQL's values, types and error codes, in the text and binary formats.

EXPRESSION_SEEDS=first:last runs other seeds than 0.
"""

import contextlib
import dataclasses
import itertools
import os
import re

import expression_samples as samples
import pytest
from expression_generator import CONSTRUCTS, FAMILIES, TYPES, Generator, overloads
from expression_samples import quote, type_name
from psycopg import pq
from psycopg.postgres import types as known_types
from standard_node import connect

pytestmark = pytest.mark.requires("PostgreSQL")

FIRST, LAST = map(int, os.environ.get("EXPRESSION_SEEDS", "0:0").split(":"))
FLOAT8 = (known_types["float8"].oid, -1)
#: The rejections that docs/guide/sql/types.md lists.
LIMITS = re.compile("NaN or [Ii]nfinity|infinite numeric|multidimensional")
#: Patterns of queries, with the code that we give or PostgreSQL gives, where the answers differ. "" is success.
KNOWN_DIFFERENCES = [
    # These are ambiguous only among overloads that we lack.
    (r"^pg_catalog\.(trunc|unnest|overlaps)\(|^~ '", "42725"),
    # PostgreSQL 15 computes with infinity as if it were a date.
    (r"^pg_catalog\.age\(.*(?i:infinity)", "22008"),
    # PostgreSQL reads these intervals as POSIX time zones.
    (r"^pg_catalog\.timezone\('-?\d[^']* [^']*',", "22023"),
    # Sizes end at 2^127, and a series is computed in batches, which can reach beyond a LIMIT.
    (r"^pg_catalog\.pg_size_pretty\(.*1e40", "22003"),
    (r"^pg_catalog\.generate_series\(.*infinity", "22008"),
    # PostgreSQL overflows in `right`, drops a float's trailing sign, and knows only ASCII letters in a `name`.
    (r"^pg_catalog\.(right\(.*-2147483648|to_char\(.*float.*MI'|(initcap|upper)\(.*é.*::name)", ""),
    # PostgreSQL's result is invalid UTF-8.
    (r"^x::(bp)?char.*'é'::\"char\"", ""),
]
#: Malformed input can have a second fault, which PostgreSQL finds first: our code, and PostgreSQL's.
SECOND_FAULTS = [("22P02", "22003"), ("22007", "22015"), ("2201B", "22023")]


@dataclasses.dataclass
class Answer:
    code: str
    types: list
    rows: list
    message: str = dataclasses.field(compare=False)


def ask(connection, query, binary=False, parameter=(None,)):
    result = connection.pgconn.exec_params(f"SELECT {query}".encode(), *parameter, result_format=int(binary))
    assert connection.pgconn.status == pq.ConnStatus.OK, query
    columns = range(result.nfields)

    def value(row, at):
        data, known = result.get_value(row, at), known_types.get(result.ftype(at))
        # PostgreSQL may keep an array's flag for NULLs after they are gone.
        is_array = binary and data and known and known.array_oid == result.ftype(at)
        return data[:4] + bytes(4) + data[8:] if is_array and b"\xff" * 4 not in data else data

    return Answer(
        (result.error_field(pq.DiagnosticField.SQLSTATE) or b"").decode(),
        [(result.ftype(at), result.fmod(at)) for at in columns],
        [[value(row, at) for at in columns] for row in range(result.ntuples)],
        (result.error_field(pq.DiagnosticField.MESSAGE_PRIMARY) or b"").decode(),
    )


def is_expected(query, ours, theirs):
    """Whether a difference between the answers in the text format is a known one."""
    codes = (ours.code, theirs.code)
    if codes in SECOND_FAULTS or (ours.code == "0A000" and LIMITS.search(ours.message)):
        return True
    if any(code in codes and re.search(pattern, query) for pattern, code in KNOWN_DIFFERENCES):
        return True
    # PostgreSQL's last digits are inexact in cube roots and statistics.
    if re.match(r"pg_catalog\.cbrt|\|\|/|var|stddev|covar|corr|regr", query) and ours.types == theirs.types == [FLOAT8]:
        a, b = ours.rows[0][0], theirs.rows[0][0]
        return a and b and float(a) == pytest.approx(float(b), rel=1e-12)
    return False


class Servers:
    """Asks both, and collects their differences."""

    def __init__(self, ours, theirs):
        self.ours, self.theirs = ours, theirs
        self.differences = []
        self.asked = self.answered = 0

    def generators(self):
        for seed in range(FIRST, LAST + 1):
            for connection in (self.ours, self.theirs):
                connection.execute(f"SET TIME ZONE '{'UTC' if seed % 2 else 'Europe/Berlin'}'")
            yield Generator(seed)
        print(f"{self.asked} queries, {self.answered} without an error")
        assert not self.differences, "\n".join(["", *self.differences])
        assert self.answered > self.asked / 5

    def compare(self, query, parameter=(None,)):
        """Returns the binary answer if both servers give it."""
        self.asked += 1
        for binary in (False, True):
            ours, theirs = (ask(it, query, binary, parameter) for it in (self.ours, self.theirs))
            if ours != theirs:
                if binary or not is_expected(query, ours, theirs):
                    self.differences.append(f"{query!r} {parameter[0] or ''}\n  {ours!s:.300}\n  {theirs!s:.300}")
                return None
            # The sign bit of a NaN depends on the processor.
            if ours.code or b"NaN" in b"".join(value or b"" for row in ours.rows for value in row):
                return None
        self.answered += 1
        return ours


@pytest.fixture
def servers(sql, postgres, oracle, stack):
    oracle.execute("CREATE DATABASE unicode TEMPLATE template0 LC_CTYPE 'C.UTF-8' LC_COLLATE 'C.UTF-8'")
    return Servers(sql, stack.enter_context(contextlib.closing(connect(postgres.port, dbname="unicode"))))


def test_functions_and_operators(servers):
    scalars = [it for it in overloads() if it.section != "Aggregates"]
    assert len(scalars) > 400
    for generator in servers.generators():
        for overload in scalars * 3:
            call = generator.call(overload)
            if overload.result.startswith("setof"):
                servers.compare(f"* FROM {call}" if "," in overload.result else f"{call} LIMIT 20")
            elif (answer := servers.compare(call)) and len(call) < 200 and len(answer.rows[0][0] or b"") < 100:
                oid = answer.types[0][0]
                name = known_types[oid].name + ("" if known_types[oid].oid == oid else "[]")
                generator.proven.setdefault(name, []).append(call)


def test_operators_on_mixed_types(servers):
    for generator in servers.generators():
        for left, right in itertools.product(TYPES, TYPES):
            is_related = any(left in family and right in family for family in FAMILIES)
            for symbol in generator.rng.sample(["=", "<", "+", "-", "*", "/", "%", "^", "||"], 9 if is_related else 1):
                servers.compare(f"{generator.literal(left)} {symbol} {generator.literal(right)}")


def test_casts(servers):
    for generator in servers.generators():
        for source, target in itertools.product(TYPES, [*map(type_name, TYPES), *samples.MODIFIED]):
            servers.compare(f"x::{target} FROM (VALUES ({generator.literal(source)})) t (x)")


def test_constructs(servers):
    for generator in servers.generators():
        for template in CONSTRUCTS * 12:
            servers.compare(generator.construct(template))


def test_input_and_order(servers):
    for generator in servers.generators():
        for ty, texts in samples.BY_TYPE.items():
            valid = sorted({*texts, *(samples.sample(generator.rng, ty) for _ in range(30))})
            for text in valid + samples.MALFORMED:
                if answer := servers.compare(f"{quote(text)}::{type_name(ty)}"):
                    servers.compare("$1", (answer.rows[0], [answer.types[0][0]], [pq.Format.BINARY]))
            rows = ", ".join(f"({n}, {quote(text)}::{type_name(ty)})" for n, text in enumerate(valid))
            for direction in ("ASC", "DESC"):
                servers.compare(f"n FROM (VALUES {rows}, (-1, NULL)) t (n, x) ORDER BY x {direction}, n")


def test_aggregates(servers):
    for generator in servers.generators():
        for overload in [it for it in overloads() if it.section == "Aggregates"] * 2:
            servers.compare(generator.aggregate(overload))
