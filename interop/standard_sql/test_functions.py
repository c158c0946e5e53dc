"""Examples of dates, strings, JSON and arrays give the text, the type and the SQLSTATE that PostgreSQL gives."""

import itertools
import pathlib
import re

import pytest
from psycopg import pq
from standard_node import connect

LIST = re.compile(r"(?<![\w%])\$([a-z]+\d?)")


def examples():
    """Yields each query, after the SQLSTATE with which only Ottla rejects it."""
    lists = {}
    for line in pathlib.Path(__file__).with_name("function_examples.txt").read_text().splitlines():
        if found := re.match(r"\$(\w+) \+?= (.*)", line):
            texts = found[2].replace("'", "''").split(";")
            lists.setdefault(found[1], []).extend(text if text == "NULL" else f"'{text}'" for text in texts)
        elif line and not line.startswith("#"):
            code, template = re.match(r"(\d\w{4}(?= ))?(.*)", line).groups()
            pieces = LIST.split(template)
            names = sorted(set(pieces[1::2]))
            for choice in itertools.product(*(lists[name.rstrip("234")] for name in names)):
                chosen = dict(zip(names, choice, strict=True))
                yield code, "SELECT " + "".join(chosen.get(piece, piece) for piece in pieces)


def answer(connection, query):
    result = connection.pgconn.exec_(query.encode())
    if code := result.error_field(pq.DiagnosticField.SQLSTATE):
        return code.decode()
    assert result.status == pq.ExecStatus.TUPLES_OK, query
    rows = range(result.ntuples)
    return [(result.ftype(at), *(result.get_value(row, at) for row in rows)) for at in range(result.nfields)]


@pytest.mark.requires("PostgreSQL")
def test_examples(sql, postgres, stack):
    postgres.sql("postgres", "CREATE DATABASE unicode TEMPLATE template0 LC_CTYPE 'C.UTF-8'")
    oracle = stack.enter_context(connect(postgres.port, dbname="unicode"))
    for connection in (sql, oracle):
        connection.execute("SET TIME ZONE 'America/New_York'")
    differences, count = [], 0
    for code, query in examples():
        count += 1
        expected, found = answer(oracle, query), answer(sql, query)
        assert expected not in ("42883", "42725"), f"PostgreSQL cannot resolve {query}"
        assert not code or isinstance(expected, list), f"PostgreSQL rejects {query}"
        if found != (code or expected):
            differences.append(f"{query}\n  expected {code or expected}\n  found    {found}")
    assert count > 3000
    if differences:
        pytest.fail("\n".join([*differences, f"{len(differences)} of {count} differ"]), pytrace=False)
