"""On one node, each state of a view was true in PostgreSQL after some transaction, and the states are in order.

STANDARD_SQL_SEEDS=FIRST..END selects the generated views. Its first seed also chooses the other tests' transactions.
"""

import dataclasses
from collections import Counter

import pytest
from consistency.history import checked, watched
from consistency.readers import latest, read_topics
from consistency.sites import OneNode
from consistency.truth import Moment, State, violations
from consistency.workloads import SEEDS, SOURCES, Bank, Generated, Offers
from oracle_queries import either, for_ottla, for_postgres
from oracle_schema import execute, rows

from harness import builds
from harness.eventually import eventually
from harness.waiting import expect, succeed

pytestmark = pytest.mark.requires("PostgreSQL")

by_source = pytest.mark.parametrize("source", SOURCES)


@pytest.fixture
def site(directory, stack):
    return OneNode(directory, stack)


def test_the_checker():
    results = {(0, 0): "a", (1, 0): "b", (2, 0): "a", (0, 1): "x", (1, 1): "y", (2, 1): "z"}
    truth = {Moment(*at, 0): Counter(result) for at, result in results.items()}

    def check(*seen):
        return next(violations(truth, [State(it, Counter(it)) for it in seen]), None)

    assert [check(*seen) for seen in ("abaz", "axz", "bby")] == [None] * 3
    assert all("goes back" in check(*seen) for seen in ("bab", "bx", "xb", "bay"))
    assert all("never true" in check("a", wrong) for wrong in ("", "aa", "ab"))


@by_source
def test_bank(site, source):
    with watched(Bank(site, source, SEEDS.start)) as history:
        history.write(20)


@by_source
def test_replace(site, source):
    with watched(Bank(site, source, SEEDS.start)) as history:
        history.write_during(history.replace)
        history.settle()
        history.write_during(history.replace)
        history.write_during(lambda: history.execute("ALTER MATERIALIZED VIEW audit SET (parallelism = 2)"))


@by_source
def test_kill(site, source):
    with watched(Bank(site, source, SEEDS.start)) as history:
        history.write(6)
        history.write_during(site.crash)
        history.settle()
        history.write(6)


@by_source
def test_clock(site, source):
    """The last offers end after the last write."""
    with watched(Offers(site, source, SEEDS.start)) as history:
        history.write(12)


@pytest.mark.parametrize("seed", SEEDS)
def test_generated(site, seed):
    with checked(Generated(site, SOURCES[seed % 2], seed)) as history:
        history.write_during(history.create_views)
        history.start_readers()
        history.settle()
        history.write(6)
        history.write_during(history.replace)
        if seed // 2 % 2:
            history.write_during(site.crash)


def test_upgrade(directory, stack):
    """The views of 0.1.0 go on. Once replaced, they change only at commits."""
    site = OneNode(directory, stack, builds.release_0_1())
    with checked(Bank(site, "tables", SEEDS.start)) as history:

        def records():
            return {name: [[it.offset() for it in part] for part in topic] for name, topic in history.topics().items()}

        history.create_views()
        history.write(4)
        history.settle()
        before = records()
        site.upgrade()
        history.settle()
        assert records() == before, "the upgrade has written rows again"
        history.write(4)
        history.settle()
        before = records()
        history.skip_commits()
        for view in Bank.views:
            history.redefine(dataclasses.replace(view, parallelism=3 - view.parallelism))
        assert records() == before, "a replacement with the same rows has written some"
        history.start_readers()
        history.write_during(history.replace)


def test_state_of_windows_stays_the_same_size(site):
    """The size is that of the live entries in the changelogs. The view `unbounded` shows that they would grow."""
    minutes = "(SELECT *, date_trunc('minute', at) AS window_start FROM clicks) AS c"
    closed = either("TUMBLE(clicks, at, interval '1 minute')",
                    f"{minutes} WHERE window_start < (SELECT date_trunc('minute', max(at)) FROM clicks)")
    views = {
        "windows": f"SELECT window_start, page, count(DISTINCT n) FROM {closed} GROUP BY window_start, page"
                   + either(" EMIT ON WINDOW CLOSE", ""),
        "pairs": "SELECT a.n, b.n AS later FROM clicks a JOIN clicks b "
                 "ON a.n + 3 = b.n AND b.at BETWEEN a.at AND a.at + interval '8 seconds'",
        "unbounded": "SELECT count(DISTINCT n) FROM clicks",
    }

    def size(view):
        changelogs = read_topics(site.client, f".*MV_{view.upper()}_.*-changelog").values()
        stores = [{it.key(): it.value() for it in records} for topic in changelogs for records in topic]
        return sum(len(key) + len(value) for store in stores for key, value in store.items() if value is not None)

    def published():
        return {name: latest(topic) for name, topic in read_topics(site.client, "|".join(views)).items()}

    def click(first, last):
        series = f"n, n % 5, timestamp '2024-03-01' + n * interval '1 second' FROM generate_series({first}, {last}) n"
        execute(sql, oracle, f"INSERT INTO clicks SELECT {series} ORDER BY n")
        expected = {name: rows(oracle, for_postgres(query)) for name, query in views.items()}
        eventually("the wrong views", lambda: [it for it, found in published().items() if found != expected[it]], [],
                   site.seconds)

    def compare_sizes():
        after = {view: size(view) for view in views}
        is_bounded = all(0 < after[view] <= 1.25 * before[view] for view in ("windows", "pairs"))
        expect(is_bounded and after["unbounded"] > 5 * before["unbounded"], f"bytes of state: {before}, then {after}")

    oracle = site.oracle()
    with site.explained(), site.connect() as sql:
        rest = either(", WATERMARK FOR at AS at - interval '5 seconds') WITH (partitions = 2)", ")")
        execute(sql, oracle, f"CREATE TABLE clicks (n int, page int, at timestamp{rest}")
        for name, query in views.items():
            sql.execute(f"CREATE MATERIALIZED VIEW {name} WITH (parallelism = 2) AS {for_ottla(query)}".encode())
        # Both inputs end 40 seconds into a window.
        click(1, 340)
        before = {view: size(view) for view in views}
        click(341, 3400)
        succeed(compare_sizes, site.seconds)
