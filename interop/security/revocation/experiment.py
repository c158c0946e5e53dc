"""Takes all rows of all users through a revocation and its undo, side by side, and notes what went wrong.

1. Each user creates its rows, and a first record moves through each.
2. Each user but the control loses access.
3. Ten seconds later, each row is offered a second record. It must not move while the control's records do.
4. After the undo, each row is offered a third record. That one and the second must move.
"""

import json
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from directory_site import LDAP_REFRESH_SECONDS, STEP_SECONDS, Client, Site
from row import AFTER, BEFORE, DURING, Row
from sessions import REJECTIONS, create_shared
from ways import Control, InDirectory, Way

from harness.waiting import until


REVOCATION_SECONDS = 10
#: Nothing signals that a record will not move, so the rows are watched this much longer than the control took.
MARGIN_SECONDS = 10
#: An AMQP route tries a held message again within three minutes.
HELD_SECONDS = 200
#: How many rows are set up at a time.
WORKERS = 12


class Experiment:
    def __init__(self, site: Site, ways: Iterable[type[Way]], kinds: list[type[Row]]) -> None:
        self.site, hosts = site, site.cluster.hosts
        self.ways: list[Way] = [Control(site), *(way(site) for way in ways)]
        # Each kind of row, and each user, uses every host.
        self.rows = {
            (way.name, kind.kind): kind(site, way, hosts[(way_index + kind_index) % len(hosts)])
            for way_index, way in enumerate(self.ways)
            for kind_index, kind in enumerate(kinds)
        }
        #: What kept a row or a way from going on. It takes no part in the later steps.
        self.failures: dict[object, str] = {}
        self.leaks: set[Row] = set()
        self.rejected: set[Row] = set()
        #: The output of `ottla user access`, by user and phase.
        self.access: dict[tuple[str, str], Any] = {}

    def failure(self, row: Row) -> str:
        return self.failures.get(row) or self.failures.get(row.way, "")

    def each[T](self, step: str, action: Callable[[T], object], items: Iterable[T], workers: int = WORKERS) -> None:
        def attempt(item: T) -> None:
            try:
                action(item)
            except REJECTIONS as error:
                self.failures[item] = f"{step}: {error!r} {getattr(item, 'last_error', '')}"
                print(getattr(item, "name", ""), self.failures[item], flush=True)

        start = time.monotonic()
        with ThreadPoolExecutor(workers) as pool:
            list(pool.map(attempt, [item for item in items if item not in self.failures]))
        print(f"{step}: {time.monotonic() - start:.0f} s, {len(self.failures)} failures so far", flush=True)

    def active(self) -> list[Row]:
        return [row for row in self.rows.values() if not self.failure(row)]

    def all_at_once(self, step: str, action: Callable[[Row], object], rows: list[Row] | None = None) -> None:
        self.each(step, action, self.active() if rows is None else rows, len(self.rows))

    def run(self) -> None:
        self.set_up()
        self.revoke()
        self.undo()

    def set_up(self) -> None:
        create_shared(self.site)
        self.each("create the user", self.create_user, self.ways)
        self.each("create", lambda row: row.create(), self.active())
        self.all_at_once("offer the first record", lambda row: insist(row, BEFORE))
        self.all_at_once("wait for the first record", lambda row: wait_for(row, BEFORE))
        self.describe(BEFORE)

    def create_user(self, way: Way) -> None:
        way.create_user()
        way.grant()
        self.wait_for_access(way)

    def wait_for_access(self, way: Way) -> None:
        for host in self.site.cluster.hosts:
            Client(self.site, host, way.login).call("rest", "GET /topics/shared")

    def revoke(self) -> None:
        def offer(row: Row) -> None:
            if not row.offer(DURING):
                self.rejected.add(row)

        def look(row: Row) -> None:
            if DURING in row.moved():
                self.leaks.add(row)

        self.each("revoke", lambda way: way.revoke(), self.ways)
        is_ldap = any(isinstance(way, InDirectory) for way in self.ways)
        time.sleep(REVOCATION_SECONDS + is_ldap * LDAP_REFRESH_SECONDS)
        self.all_at_once("offer the second record", offer)
        controls = [row for row in self.active() if isinstance(row.way, Control)]
        self.all_at_once("wait for the control", lambda row: wait_for(row, DURING), controls)
        time.sleep(MARGIN_SECONDS)
        self.all_at_once("look for leaks", look)
        self.describe(DURING)

    def undo(self) -> None:
        def restore(way: Way) -> None:
            way.undo()
            self.wait_for_access(way)
            way.adopt()

        def resume(row: Row) -> None:
            if row.way.makes_namesake:
                row.adopt()
            row.resume()

        def go_on(row: Row) -> None:
            if row in self.rejected and row.keeps_records:
                insist(row, DURING)
            insist(row, AFTER)
            wait_for(row, AFTER)
            if row.keeps_records:
                wait_for(row, DURING, HELD_SECONDS)

        self.each("undo", restore, self.ways)
        self.each("resume", resume, self.active())
        self.all_at_once("go on", go_on)

    def describe(self, phase: str) -> None:
        for way in self.ways:
            line = f"ottla user access {way.name} --format json {self.site.cluster.options()}"
            done = self.site.cluster.client.attempt(line)
            self.access[way.name, phase] = json.loads(done.stdout or "null")


def insist(row: Row, phase: str) -> None:
    until(f"{row.name} accepts {phase}", lambda: row.offer(phase), STEP_SECONDS, pause=2, tolerate=REJECTIONS)


def wait_for(row: Row, phase: str, seconds: int = STEP_SECONDS) -> None:
    until(f"{phase} moves through {row.name}", lambda: phase in row.moved(), seconds, pause=2, tolerate=REJECTIONS)
