"""`ottla copy` on a secure node: the commands of its guide, every kind of source and target, and a user's copy."""

import json
import os
from contextlib import ExitStack
from pathlib import Path

import pytest

from harness.databases import REQUIREMENTS, Chdb, MariaDb, start_binlog_source
from harness.eventually import eventually
from harness.local_cluster import WithFlags, start
from harness.nodes import NO_HTTP, ROOT, free_port
from harness.page import Here, blocks
from harness.servers import LOOPBACK, Postgres, started

PASSWORD = "never-printed"
SHOP = f"postgres://postgres:{PASSWORD}@localhost:5432/shop"
REPORTS = f"postgres://postgres:{PASSWORD}@localhost:5432/reports"
SLOTS = "SELECT slot_name FROM pg_replication_slots UNION ALL SELECT pubname FROM pg_publication"


def copy(here: Here, words: str, fails: bool = False) -> str:
    command = f"ottla copy {words} 2>&1"
    output: str = here.run(f"if {command}; then exit 1; fi" if fails else command)
    assert PASSWORD not in output
    return output


def check_guide(here: Here, postgres: Postgres) -> None:
    for commands, wanted in blocks(ROOT / "docs" / "guide" / "cdc" / "database-copy.md"):
        if wanted is None:
            assert "warning" not in here.run(commands)
        else:
            here.expect(commands, wanted)
    here.expect("curl -sf localhost:8123 --data-binary 'SELECT count(amount) FROM shop.refunds FORMAT CSV'", "0\n")
    assert not postgres.sql("shop", SLOTS).strip()
    assert "shop." not in here.run("ottla topic list --all; ottla connector list")
    assert "have rows" in copy(here, f"create shop {SHOP} clickhouse://default@localhost:8123/shop", fails=True)


def check_verification(here: Here, postgres: Postgres, create: str) -> None:
    verify = "verify team.shop --config ann.properties"
    postgres.sql("shop", """CREATE TABLE odd (id int PRIMARY KEY, span interval, n numeric, grid int[], lsn pg_lsn);
                            INSERT INTO odd VALUES (1, '14 mon -3 days -0.5 s', 1e-50, '{1}', '0/1')""")
    eventually("the new table", lambda: postgres.sql("reports", "SELECT id FROM odd").strip(), "1")
    copy(here, create)
    assert postgres.sql("reports", "SELECT span, n, lsn FROM odd") == postgres.sql(
        "shop", "SELECT span, n, lsn FROM odd")
    copy(here, verify)

    postgres.sql("reports", "UPDATE odd SET span = span - interval '1 mon' + interval '30 days'")
    assert "denied" in copy(here, "verify team.shop --repair --config bob.properties", fails=True)
    # The keys come from the sink's database too.
    here.run("ottla user create eve --prefix eve. --save eve.properties\n"
             "ottla role grant ResourceOwner --to User:eve --connector team.shop.source")
    for words in ("verify team.shop --repair", "status team.shop", "delete team.shop --yes"):
        assert "connector 'team.shop.sink'" in copy(here, f"{words} --config eve.properties", fails=True)
    assert "1 repaired" in copy(here, f"{verify} --repair")

    postgres.sql("shop", "UPDATE odd SET n = 'NaN', grid = '{1,2}'")
    copy(here, verify)
    assert postgres.sql("reports", "SELECT n, grid FROM odd") == postgres.sql("shop", "SELECT n, grid FROM odd")

    # The target lacks the extension.
    postgres.sql("shop", """CREATE EXTENSION citext;
                            CREATE TABLE users (id int PRIMARY KEY, email citext NOT NULL UNIQUE);
                            INSERT INTO users VALUES (1, 'Ann')""")
    copy(here, create)
    assert postgres.sql("reports", "SELECT id FROM users WHERE email = 'ANN'").strip() == "1"
    postgres.sql("shop", "ALTER TABLE users REPLICA IDENTITY USING INDEX users_email_key; DELETE FROM users")
    eventually("the repair of a delete without its key", lambda: postgres.sql("reports", "SELECT id FROM users"), "")


def check_user(here: Here, postgres: Postgres) -> None:
    here.run("ottla user create ann --prefix team. --save ann.properties\n"
             "ottla user create bob --prefix bob. --save bob.properties\n"
             "ottla role grant ResourceOwner --to User:ann --prefix team. --prefix connect-team. --connector 'team.*'")
    postgres.sql("shop", "CREATE TABLE log (n int); INSERT INTO log VALUES (1)")
    create = f"create team.shop {SHOP} {REPORTS} --config ann.properties"
    assert "denied" in copy(here, create.replace("ann.", "bob."), fails=True)
    assert "no primary key" in copy(here, f"{create} --table log", fails=True)
    assert "public.log cannot be copied" in copy(here, create, fails=True)
    create += " --exclude-table log"
    assert "would save" in copy(here, f"{create} --dry-run")
    assert not postgres.sql("reports", "SELECT to_regclass('orders')").strip()
    copy(here, create)
    rows = "TABLE orders; TABLE refunds;"
    assert postgres.sql("reports", rows) == postgres.sql("shop", rows)
    assert "unchanged" in copy(here, create.replace(f":{PASSWORD}", ""))
    assert "another name" in copy(here, f"create team.shop {SHOP} iceberg", fails=True)

    # The update would fail if the copy had published the table.
    postgres.sql("shop", """UPDATE log SET n = 2; CREATE SCHEMA s; CREATE TABLE s."Bü (1)" ("my id" int PRIMARY KEY);
                            INSERT INTO s."Bü (1)" VALUES (7)""")
    eventually("the new table", lambda: postgres.sql("reports", 'TABLE s."Bü (1)"').strip(), "7")
    assert "not copied: public.log\n" in copy(here, "status team.shop --config ann.properties")
    assert "denied" in copy(here, "alter team.shop --exclude-table orders --delete-data --config bob.properties",
                            fails=True)

    check_verification(here, postgres, create)
    assert "team.shop" not in copy(here, "list --config bob.properties")
    assert "denied" in copy(here, "delete team.shop --yes --config bob.properties", fails=True)
    slot = postgres.sql("shop", SLOTS).split()[0]
    assert f"would delete replication slot {slot}" in copy(here, "delete team.shop", fails=True)
    copy(here, "delete team.shop --yes --config ann.properties")
    assert not postgres.sql("shop", SLOTS).strip()


def check_binlog(here: Here, source: MariaDb, postgres: Postgres) -> None:
    source.query("CREATE TABLE a (id int PRIMARY KEY, n bigint unsigned); CREATE TABLE b LIKE a;"
                 "INSERT INTO b VALUES (1, 18446744073709551615)")
    create = f"create maria mariadb://cdc:cdc@{source.address}:{source.port}/shop {REPORTS}"
    copy(here, f"{create} --schema maria --table a")
    assert not postgres.sql("reports", "TABLE maria.a").strip()
    copy(here, create)
    assert postgres.sql("reports", "TABLE maria.b").split() == ["1", "18446744073709551615"]
    source.query("INSERT INTO a VALUES (2, 3)")
    eventually("the new row", lambda: postgres.sql("reports", "TABLE maria.a").split(), ["2", "3"])
    assert "deleted topic maria.schema-history" in copy(here, "delete maria --yes")


@pytest.mark.timeout(900)
@pytest.mark.requires("PostgreSQL", "curl", *REQUIREMENTS["mariadb"])
def test_copies(directory: Path, stack: ExitStack, binary: Path) -> None:
    postgres = started(stack, Postgres(directory / "postgres"))
    postgres.sql("postgres", "CREATE DATABASE reports")
    clickhouse = started(stack, Chdb(directory / "clickhouse"))
    url = f"http://{LOOPBACK}:{free_port()}"
    settings = {**dict.fromkeys(NO_HTTP, ""), "connect.listeners": url, "connect.offset.flush.interval.ms": "1000"}
    settings["ksql.listeners"] = sql_url = f"http://{LOOPBACK}:{free_port()}"
    settings["schema.registry.listeners"] = f"http://{LOOPBACK}:{free_port()}"
    overrides = [f"--override={name}={value}" for name, value in settings.items()]
    node = start(stack, WithFlags(directory / "node", *overrides, "--secure"))
    tools = directory / "tools"
    tools.mkdir()
    # With the URL given, no command falls back on a default port.
    login = node.data / "client.properties"
    (tools / "ottla").write_text(
        f'#!/bin/sh\ncase "$*" in *--config*) ;; *) set -- "$@" --config "{login}";; esac\nexec "{binary}" "$@"\n')
    (tools / "ottla").chmod(0o755)
    environment = {**os.environ, "PATH": f"{tools}:{postgres.programs}:{os.environ['PATH']}",
                   "PGPORT": str(postgres.port), "OTTLA_CONNECT": url}
    here = Here(directory, {5432: postgres.port, 8123: clickhouse.port}, environment)
    here.expect("ottla copy list --format json", "[]\n")
    check_guide(here, postgres)
    check_user(here, postgres)
    check_binlog(here, start_binlog_source(stack, directory, "mariadb"), postgres)

    copy(here, f"create lake {SHOP} iceberg --table orders,refunds")

    def progress() -> list[tuple[str, int, int]]:
        tables = json.loads(copy(here, "status lake --format json"))["tables"]
        return [(table["target"], table["records"], table["lag"]) for table in tables]

    assert progress()[0] == ("lake.orders", 2, 0), "one record, and its commit"
    # The topic of an empty table gets one event with its columns.
    eventually("the empty table", lambda: progress()[1], ("lake.refunds", 2, 0))
    assert "lake.orders" in here.run("ottla table list")
    query = 'SELECT count(amount) + 4200 AS n FROM "lake.public.refunds"'
    assert "4200" in here.run(f"ottla sql {sql_url} --config-file {login} -e '{query}'")
