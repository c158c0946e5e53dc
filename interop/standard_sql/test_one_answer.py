"""A newcomer finds every topic in the catalogs, and a view under its name everywhere."""

import json
import subprocess

import httpx
import psycopg
import pytest
from confluent_kafka.admin import AdminClient, NewTopic
from table_support import create_topic, produce

from harness.eventually import eventually
from harness.nodes import Ottla

PRICES = [("tea", '{"cents":100}'), ("tea", '{"cents":120}'), ("fig", '{"cents":50}')]


def test_the_catalogs_list_every_topic_and_sample_few(node, sql):
    admin = AdminClient({"bootstrap.servers": node.bootstrap})
    for created in admin.create_topics([NewTopic(f"t{at:03}", 1, 1) for at in range(110)]).values():
        created.result(120)
    create_topic(node, "web-views")
    produce(node, "web-views", PRICES)
    notices = []
    sql.add_notice_handler(lambda notice: notices.append(notice.message_primary))
    assert len(sql.execute("SHOW TABLES").fetchall()) == 111
    assert sql.execute("SELECT count(*) FROM pg_tables WHERE schemaname = 'public'").fetchall() == [(111,)]
    named = "SELECT column_name FROM information_schema.columns WHERE table_name = 'web-views'"
    assert sql.execute(named).fetchall() == [("cents",)]
    [(oid,)] = sql.execute("SELECT oid FROM pg_class WHERE relname ~ '^(web-views)$'").fetchall()
    assert sql.execute(f"SELECT attname FROM pg_attribute WHERE attrelid = '{oid}'").fetchall() == [("cents",)]
    assert notices == []
    sql.execute("SELECT * FROM information_schema.columns")
    assert "leave out the columns" in notices[0]

    for is_prepared in (False, True):
        with pytest.raises(psycopg.errors.SyntaxError) as raised:
            sql.execute("SELECT * FROM web-views", prepare=is_prepared)
        assert '"web-views"' in raised.value.diag.message_hint


def test_a_view_has_its_name_in_jobs_problems_and_the_console(node, sql):
    create_topic(node, "prices")
    produce(node, "prices", PRICES)
    sql.execute("CREATE MATERIALIZED VIEW hits AS SELECT 1 / (cents - 50) AS n FROM prices")

    def console(path):
        return httpx.get(f"{node.urls['console']}/api/{path}", timeout=60, trust_env=False).json()

    def jobs(*words):
        command = [Ottla.binary(), "job", "list", "--server", node.bootstrap, *words]
        return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False).stdout

    eventually("the SQL page", lambda: console("sql")["queries"][0]["job"]["is_skipping"], True, 120)
    [query] = console("sql")["queries"]
    assert query["view"] == "hits" and query["id"].startswith("MV_HITS_")
    assert " hits " in jobs() and "MV_" not in jobs()
    assert [(it["name"], it["label"]) for it in json.loads(jobs("--format", "json"))] == [(query["id"], "hits")]
    assert "hits" in [it["label"] for it in console("flow")["nodes"]]
    eventually("the problem", lambda: "The view hits is skipping" in json.dumps(console("problems")), True, 120)
    assert f'"subject": "{query["id"]}"' in json.dumps(console("problems"))
