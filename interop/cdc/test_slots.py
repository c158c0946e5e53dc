"""A deleted source's replication slot is dropped, or is a problem until it is."""

import itertools
import json
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest
from postgres_rig import Case, Connector, Server

from harness.eventually import eventually
from harness.local_cluster import error_of, ottla
from harness.nodes import Ottla
from harness.plugin import kept_after_failure
from harness.servers import started
from harness.waiting import until
from harness.worker import ConnectApi, start_built_in

pytestmark = pytest.mark.requires("PostgreSQL", "kcat")

SERIAL = itertools.count()
Shared = tuple[Server, ConnectApi]


@pytest.fixture(scope="module")
def shared(request: pytest.FixtureRequest) -> Iterator[Shared]:
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        api = start_built_in(stack, directory, {"connect.offset.flush.interval.ms": 300})
        yield started(stack, Server(directory, None)), api


@pytest.fixture
def api(shared: Shared) -> ConnectApi:
    return shared[1]


@pytest.fixture
def it(shared: Shared) -> Case:
    api: Any = shared[1]
    return Case(f"slots{next(SERIAL)}", shared[0], lambda _: api)


def command(api: ConnectApi, *words: str) -> str:
    return ottla("connector", "--connect", api.url, *words)


def slots(it: Case) -> int:
    return int(it.sql("SELECT count(*) FROM pg_replication_slots WHERE database = current_database()"))


def reported(api: ConnectApi, name: str) -> str:
    jobs = json.loads(ottla("job", "list", "--format", "json", "--server", api.bootstrap))
    return "".join(job["reason"] for job in jobs if (job["kind"], job["name"]) == ("slot", name))


def streaming(it: Case) -> Connector:
    connector = it.connector().start()
    connector.store_offset()
    return connector


def test_the_command_drops_the_slot_after_a_plan(it: Case, api: ConnectApi) -> None:
    connector = streaming(it)
    assert f"would drop replication slot {it.name} in" in error_of(lambda: command(api, "delete", it.name))
    assert connector.slot("active") == "t"
    assert "dropped replication slot" in command(api, "delete", it.name, "--yes")
    assert slots(it) == 0 and not reported(api, it.name)
    # Other connectors may use the publication.
    assert it.sql("SELECT count(*) FROM pg_publication") == "1"
    # No offset is left that a namesake would fail at.
    connector.start().has("r1 r1")
    command(api, "delete", it.name, "--yes")


def test_the_rest_route_keeps_the_slot_as_a_problem(it: Case, api: ConnectApi) -> None:
    connector = streaming(it)
    connector.request("DELETE", "")
    assert f"ottla connector drop-slot {it.name} --yes" in until("the report", lambda: reported(api, it.name))
    it.insert(2)
    connector.start().has("r1 c2")
    assert not reported(api, it.name)
    assert "is kept" in command(api, "delete", it.name, "--keep-slot")
    # A connector of another test may have failed, and with it the command.
    status, problem = [Ottla.binary(), "status", "--server", api.bootstrap], f"slot of deleted source {it.name}"
    until("the problem", lambda: problem in subprocess.run(
        status, capture_output=True, text=True, check=False).stdout, 120)
    assert "add --yes" in error_of(lambda: command(api, "drop-slot", it.name))
    assert slots(it) == 1
    command(api, "drop-slot", it.name, "--yes")
    assert slots(it) == 0 and not reported(api, it.name)


def test_a_slot_of_somebody_else_is_never_dropped(it: Case, api: ConnectApi) -> None:
    it.sql("CREATE PUBLICATION dbz_publication FOR TABLE t")
    it.sql(f"SELECT pg_create_logical_replication_slot('{it.name}', 'pgoutput')")
    streaming(it)
    manual = f"pg_drop_replication_slot('{it.name}')"
    assert manual in command(api, "delete", it.name, "--yes")
    assert manual in until("the report", lambda: reported(api, it.name))
    assert manual in error_of(lambda: command(api, "drop-slot", it.name, "--yes"))
    assert slots(it) == 1
    it.sql(f"SELECT {manual}")
    eventually("the report", lambda: reported(api, it.name), "")


def test_a_reset_of_the_offsets_keeps_the_slot_the_connectors_own(it: Case, api: ConnectApi) -> None:
    connector = streaming(it)
    connector.stop()
    command(api, "reset-offsets", it.name, "--execute")
    command(api, "delete", it.name, "--yes")
    assert slots(it) == 0


def test_a_slot_can_be_forgotten(it: Case, api: ConnectApi) -> None:
    streaming(it).request("DELETE", "")
    until("the report", lambda: reported(api, it.name))
    command(api, "drop-slot", it.name, "--forget")
    assert slots(it) == 1 and not reported(api, it.name)


def test_the_source_of_a_copy_strands_nothing(it: Case, api: ConnectApi) -> None:
    url, source = f"postgres://postgres@127.0.0.1:{it.server.port}/{it.name}", f"{it.name}.source"
    ottla("copy", "create", it.name, url, "--server", api.bootstrap)
    until("the slot exists", lambda: slots(it))
    assert f"ottla copy delete {it.name}" in error_of(lambda: command(api, "delete", source))
    api.request("DELETE", f"/connectors/{source}")
    until("the report", lambda: reported(api, source))
    command(api, "drop-slot", source, "--yes")
    assert slots(it) == 0 and it.sql("SELECT count(*) FROM pg_publication") == "0"


@pytest.mark.parametrize("change", [
    "SELECT pg_drop_replication_slot('{0}'); SELECT pg_create_logical_replication_slot('{0}', 'pgoutput')",
    "SELECT pg_replication_slot_advance('{0}', pg_current_wal_flush_lsn())"], ids=["re-created", "read"])
def test_a_slot_that_has_become_somebody_elses_is_kept(it: Case, api: ConnectApi, change: str) -> None:
    streaming(it).stop()
    it.insert(2)
    it.sql(change.format(it.name))
    assert "ahead of the connector's offset" in error_of(lambda: command(api, "delete", it.name, "--yes"))
    assert "pg_drop_replication_slot" in error_of(lambda: command(api, "drop-slot", it.name, "--yes"))
    assert slots(it) == 1


def test_a_slot_of_another_server_is_kept(it: Case, api: ConnectApi) -> None:
    connector = streaming(it)
    connector.stop()
    offsets = connector.request("GET", "/offsets")
    offset = offsets["offsets"][0]["offset"]
    key = next(key for key in offset if "timeline" in key)
    offset[key] = "1:1:0/0"
    connector.request("PATCH", "/offsets", offsets)
    assert "on another server" in error_of(lambda: command(api, "delete", it.name, "--yes"))
    assert slots(it) == 1
