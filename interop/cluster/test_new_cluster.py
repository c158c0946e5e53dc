"""A `--secure` cluster with default settings starts balanced, whichever node has created its internal topics."""

from collections import Counter
from contextlib import closing
from pathlib import Path

import pytest

from harness.formation import Formation, HostCluster, start
from harness.waiting import expect, succeed

pytestmark = [pytest.mark.namespaces, pytest.mark.requires("ip"), pytest.mark.usefixtures("network")]

OFFSETS = "__consumer_offsets"


@pytest.mark.parametrize("size", [3, 4])
def test_each_node_leads_its_share(size: int, directory: Path) -> None:
    with closing(HostCluster(directory, Formation.SECURE)) as cluster:
        first, *others = [*cluster.hosts, cluster.spare][:size]
        first.usual_command = cluster.start_command(first, "--secure")
        start(first)
        (directory / "admin.properties").write_text((cluster.directory(first) / "client.properties").read_text())
        # Looking for a group's coordinator creates the topic, with its only replicas on the first node.
        login = f"--bootstrap-server {first.name}:{cluster.port} --command-config {directory}/admin.properties"
        cluster.client.attempt(f"ottla kafka-consumer-groups {login} --describe --group nobody", 60)
        expect(cluster.rows(f"topic show {OFFSETS}"), f"{OFFSETS} is missing")
        for host in others:
            cluster.prepare_join(host, first)
            start(host)

        def check() -> None:
            topics = {row["topic"]: cluster.rows(f"topic show {row['topic']}") for row in cluster.rows("topic")}
            expect(OFFSETS in topics, f"the topics are {sorted(topics)}")
            for topic, rows in topics.items():
                expect(rows and all(len(str(row["in_sync"]).split(",")) == 3 for row in rows), f"{topic}: {rows}")
            all_rows = [row for rows in topics.values() for row in rows]
            for rows in (topics[OFFSETS], all_rows):
                leads = Counter(row["leader"] for row in rows)
                expect(len(leads) == size and max(leads.values()) <= min(leads.values()) * 1.2, f"leaders: {leads}")

        succeed(check, 60)
