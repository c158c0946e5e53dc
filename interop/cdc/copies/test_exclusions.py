"""A copy's excluded columns stay out of detached partitions, and only `copy alter` changes which they are."""

import pytest
from copy_rig import Rig
from copy_state import SECRET, leaking, stopped_source

from harness.eventually import eventually
from harness.waiting import Failure

pytestmark = pytest.mark.requires("PostgreSQL")


def test_a_detached_partition_keeps_the_exclusions_of_its_table(rig: Rig) -> None:
    rig.source(f"""CREATE TABLE users (id int PRIMARY KEY, email text) PARTITION BY RANGE (id);
        CREATE TABLE low PARTITION OF users FOR VALUES FROM (0) TO (10);
        CREATE TABLE high PARTITION OF users FOR VALUES FROM (10) TO (20);
        INSERT INTO users VALUES (1, '{SECRET}'), (11, '{SECRET}')""")
    rig.create("--exclude-column users.email")
    rig.source("ALTER TABLE users DETACH PARTITION low")
    eventually("the detached partition", lambda: rig.target.rows("low"), [{"id": 1}])
    with stopped_source(rig):
        rig.source("ALTER TABLE users DETACH PARTITION high; ALTER TABLE high RENAME email TO mail")
    eventually("the detached partition", lambda: rig.target.rows("high"), [{"id": 11}])
    assert not leaking(rig)


def test_an_exclusion_by_hand_is_rejected(rig: Rig) -> None:
    rig.source("CREATE TABLE users (id int PRIMARY KEY, email text, password text)")
    rig.create("--exclude-column users.password")
    path = "/connectors/shop.source/config"
    excluded = rig.cluster.http("connect", "GET", path)["column.exclude.list"]
    for changed in (f"{excluded},public.users.email", None):
        with pytest.raises(Failure, match="400.*ottla copy alter shop"):
            rig.cluster.http("connect", "PATCH", path, {"column.exclude.list": changed})
    rig.cluster.http("connect", "PATCH", path, {"max.batch.size": "100"})


def test_a_verification_masks_a_renamed_column_too(rig: Rig) -> None:
    rig.source("CREATE TABLE users (id int PRIMARY KEY, email text)")
    rig.create()
    with stopped_source(rig):
        rig.cluster.connectors("PATCH", "shop.source/config", {"column.mask.with.3.chars": "public.users.email"})
    rig.source(f"INSERT INTO users VALUES (1, '{SECRET}')")
    eventually("the row", lambda: rig.target.rows("users"), [{"id": 1, "email": "***"}])
    rig.source(f"ALTER TABLE users RENAME email TO mail; INSERT INTO users VALUES (2, '{SECRET}')")
    eventually("the rows", lambda: rig.target.rows("users"), [{"id": id_, "mail": "***"} for id_ in (1, 2)])
    assert SECRET not in rig.copy("verify shop")
    assert not leaking(rig)
