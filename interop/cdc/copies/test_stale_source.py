"""A server that may be stale never empties a copy by itself."""

import pytest
from copy_rig import Database, Rig

from harness.servers import Postgres, started
from harness.waiting import until

pytestmark = pytest.mark.requires("PostgreSQL")


def test_another_server_deletes_nothing_until_a_command_accepts_it(rig: Rig) -> None:
    table = "CREATE TABLE t (id int PRIMARY KEY, a text); INSERT INTO t VALUES (1, 'a')"
    rig.source(f"{table}, (2, 'b')")
    rig.create()
    rig.equal("t")
    other = Database(rig.stack, started(rig.stack, Postgres(rig.directory / "other")), "source")
    other(table)
    rig.cluster.connectors("PATCH", "shop.source/config", {"database.port": str(other.server.port)})

    def has_stopped() -> bool:
        return "reset-offsets shop.source --execute" in str(rig.cluster.connectors("GET", "shop.source/status"))

    until("the source stops", lambda: has_stopped() or len(rig.target.rows("t")) < 2)
    rig.equal("t")
    rig.cluster.ottla("connector reset-offsets shop.source --execute")
    rig.source = other
    other("INSERT INTO t VALUES (3, 'c')")
    rig.equal("t")
