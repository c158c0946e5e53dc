"""On three secure hosts, every service works through any node, and through a rolling restart."""

import contextlib
import functools
import json
import re
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from all_ports import ADMIN, RECORD, User
from api_scenarios import SECRET
from confluent_kafka import Producer
from route_table import Row, served
from secure_hosts import FILES, LIMITED, NOTES, SECONDS, TENANT, Node, Site, accepted, guide
from test_ports import PERMISSIONS, ROWS, attempt, verdict

from harness.eventually import eventually
from harness.formation import start
from harness.hosts import RUNNER
from harness.plugin import kept_after_failure
from harness.waiting import until

pytestmark = [pytest.mark.namespaces, pytest.mark.requires("ip")]
each_user = pytest.mark.parametrize("user", FILES, ids=["administrator", "limited", "tenant"])

GRANTED = {ADMIN: set(PERMISSIONS), LIMITED: {"t.Read", "t.Describe", "g.Read", "g.Describe"}}
#: Routes that change what all tenants share.
SHARED = re.compile(r"/(brokers/|broker-configs|admin/loggers|storage/|mirrors/|moves|alerts)")
STANDARD, KSQL = "standard", "ksql"
RUN = {STANDARD: Node.postgres, KSQL: Node.ksql}
VIEWS = {
    STANDARD: "SELECT note FROM payroll_totals WHERE note = '{note}'",
    KSQL: "SELECT note FROM payroll_counts WHERE note = '{note}'",
}
#: Whether a user who can only read may run it, and the statement. `{new}` is a name that does not exist yet.
STATEMENTS = {
    STANDARD: [
        (True, "SELECT * FROM payroll_rates"),
        (True, "SELECT count(*) FROM information_schema.tables WHERE table_name = 'payroll_rates'"),
        (True, "EXPLAIN SELECT note FROM payroll_rates"),
        (False, "INSERT INTO payroll_rates VALUES (2, 'x')"),
        (False, "UPDATE payroll_rates SET note = 'y' WHERE id = 2"),
        (False, "DELETE FROM payroll_rates WHERE id = 2"),
        (False, "CREATE TABLE {new} (id int PRIMARY KEY)"),
        (False, "CREATE VIEW {new}_v AS SELECT * FROM {new}"),
        (False, "DROP TABLE {new} CASCADE"),
    ],
    KSQL: [
        (True, "SELECT * FROM pay LIMIT 1"),
        (True, "SHOW STREAMS"),
        (True, "SHOW TABLES"),
        (False, "CREATE STREAM {new} (id INT) WITH (KAFKA_TOPIC='{new}', VALUE_FORMAT='JSON', PARTITIONS=1)"),
        (False, "INSERT INTO {new} VALUES (1)"),
        (False, "DROP STREAM {new} DELETE TOPIC"),
    ],
}
each_dialect = pytest.mark.parametrize("dialect", RUN)


@pytest.fixture(scope="module")
def site(network: None, request: pytest.FixtureRequest) -> Iterator[Site]:
    with kept_after_failure(request.session) as root, contextlib.closing((site := Site(root)).cluster):
        site.start()
        site.populate()
        yield site


def test_every_route_has_a_row(site: Site) -> None:
    for node in site.nodes:
        assert sorted(set(served(node)) - {row.route() for row in ROWS}) == []


def tenant_verdict(row: Row, status: int, text: str) -> str | None:
    is_own = not re.search(r"c\.|worker", row.need) and row.path != "/api/audit"
    is_shared = row.method != "GET" and SHARED.search(row.path) and "preview" not in row.body
    is_wrong = (is_own and status in (401, 403)) or (is_shared and status < 300)
    return f"{row.method} {row.path} for a tenant: {status} {text[:200]}" if is_wrong else None


def problems(site: Site, user: User, row: Row) -> list[str]:
    """Tries a row through each node."""
    found, statuses = [], []
    for node in site.nodes:
        status, text = response = attempt(node, user, row)
        statuses.append(200 if status < 300 else status)
        if user == TENANT:
            assert RECORD not in text and SECRET not in text, f"{node.host.name}: {row} shows the cluster's data"
        problem = (
            tenant_verdict(row, *response) if user == TENANT else verdict(node, user, GRANTED[user], row, response)
        )
        if problem or status in (500, 502, 503, 504):
            found.append(f"{node.host.name}: {problem or (row.method, row.path, status, text[:200])}")
    if len(set(statuses)) > 1:
        found.append(f"{row.method} {row.path} differs between the nodes: {statuses}")
    return found


@each_user
@pytest.mark.parametrize("port", sorted({row.port for row in ROWS}))
def test_routes(site: Site, port: str, user: User) -> None:
    found = []
    for row in (row for row in ROWS if row.port == port):
        first = problems(site, user, row)
        # Only the first node finds something to create or delete. In a second round, all find the same state.
        is_stateful = row.method != "GET" and first and all("differs" in it for it in first)
        found += problems(site, user, row) if is_stateful else first
    assert not found, "\n".join(["", *found])


@each_user
@each_dialect
def test_statements(site: Site, dialect: str, user: User) -> None:
    results = []
    for node in site.nodes:
        new = f"payroll_{dialect}_{node.host.name}_{user.name[:3]}"
        rows = []
        for only_reads, statement in STATEMENTS[dialect]:
            status, text = RUN[dialect](node, user, statement.format(new=new))
            assert (status == 200) == (only_reads or user != LIMITED), f"{node.host.name}: {statement}: {text}"
            rows.append((status, text if only_reads else ""))
        assert NOTES[user] in rows[0][1]
        results.append(rows)
    assert results[0] == results[1] == results[2]


def wait_for_view(node: Node, user: User, dialect: str) -> None:
    read = functools.partial(RUN[dialect], node, user, VIEWS[dialect].format(note=NOTES[user]))
    eventually(f"the view through {node.host.name}", read, (200, str([(NOTES[user],)])), SECONDS)


@each_user
@each_dialect
def test_a_view_is_read_through_each_node(site: Site, dialect: str, user: User) -> None:
    for node in site.nodes:
        wait_for_view(node, user, dialect)


@each_user
def test_the_shell_has_a_session_through_each_node(site: Site, user: User) -> None:
    for node in site.nodes:
        url = f"https://{node.host.name}:8088"
        assert NOTES[user] in site.ottla(f"sql {url} -e 'BEGIN; TABLE payroll_rates; COMMIT'", user)


def test_a_task_is_restarted_through_each_node(site: Site) -> None:
    task = "/connectors/feed/tasks/0"
    for node in site.nodes:
        assert node.http(LIMITED, "connect", "POST", f"{task}/restart")[0] == 403
        assert node.http(TENANT, "connect", "POST", f"{task}/restart")[0] == 404
        for port, base in (("connect", ""), ("console", "/api/connect")):
            accepted(node.http(ADMIN, port, "POST", f"{base}{task}/restart"))
        marker = f"after-{node.host.name}"
        site.ottla(f"record write payroll '{json.dumps({'note': marker})}'")
        until("the task delivers again", lambda it=marker: it in (site.home / SECRET).read_text(), SECONDS)


def test_no_password_is_taken_without_tls(site: Site) -> None:
    for node in site.nodes:
        assert "requires TLS" in node.postgres(ADMIN, "SELECT 1", "disable")[1]
        (line,) = re.findall("Kafka Server started.*", node.host.output())
        assert not re.search("(http|amqp)://", line), line


@pytest.mark.requires("curl", "psql")
@each_user
def test_client_config(site: Site, user: User) -> None:
    client = site.cluster.client
    client.shell("rm -rf clients")
    client.shell("\n".join(guide("Configure clients")).replace(FILES[LIMITED], FILES[user]))
    assert "payroll-value" in client.shell("curl --fail --config clients/curlrc https://kafka2:8081/subjects")
    connect = "import pika, sys; pika.BlockingConnection(pika.URLParameters(sys.argv[1])).close()"
    client.shell(f"set -a; . clients/amqp.env; {sys.executable} -c '{connect}' $AMQP_URL")
    (job,) = json.loads((site.home / "clients/prometheus.yml").read_text())["scrape_configs"]
    assert sorted(job["static_configs"][0]["targets"]) == [f"{node.host.name}:9404" for node in site.nodes]


@contextlib.contextmanager
def repeating(*steps: Callable[[], object]) -> Iterator[None]:
    """Repeats each step in a thread of its own. The first error of one fails the test."""
    done = threading.Event()

    def repeat(step: Callable[[], object]) -> None:
        while not done.wait(0.2):
            step()

    with ThreadPoolExecutor(len(steps)) as pool:
        threads = [pool.submit(repeat, step) for step in steps]
        try:
            yield
        finally:
            done.set()
            for thread in threads:
                thread.result()


def led_by(node: Node, producer: Producer, topic: str) -> list[int]:
    partitions = until(topic, lambda: producer.list_topics(topic, SECONDS).topics[topic].partitions, SECONDS)
    return [index for index, it in partitions.items() if it.leader == node.site.cluster.node_id(node.host)]


class AmqpLoad:
    """A consumer on `via` holds every message of a queue that `leader` leads."""

    def __init__(self, leader: Node, via: Node, producer: Producer, stack: contextlib.ExitStack) -> None:
        self.connection = stack.enter_context(via.amqp_connection())
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()
        names = (f"held-{leader.host.name}-{number}" for number in range(50))
        declared = (self.channel.queue_declare(name, durable=True).method.queue for name in names)
        self.queue = next(name for name in declared if led_by(leader, producer, f"amqp.{name}"))
        self.sent = 0
        self.received: list[int] = []
        self.channel.basic_consume(self.queue, lambda *delivery: self.received.append(int(delivery[-1])))

    def step(self) -> None:
        self.channel.basic_publish("", self.queue, str(self.sent))
        self.sent += 1
        self.connection.process_data_events(0)


class QueueLoad:
    """A push subscription's target is slow, so it always holds records of a partition that `leader` leads."""

    def __init__(self, leader: Node, producer: Producer, stack: contextlib.ExitStack) -> None:
        self.queue, self.producer, self.sent = f"jobs-{leader.host.name}", producer, 0
        self.received: list[int] = []
        receive = self.received.append

        class Target(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                receive(int(self.rfile.read(int(self.headers["Content-Length"]))))
                time.sleep(1.5)
                self.send_response_only(204)
                self.end_headers()

        server = stack.enter_context(ThreadingHTTPServer((RUNNER, 0), Target))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        stack.callback(server.shutdown)
        url = f"http://{RUNNER}:{server.server_port}/"
        leader.site.ottla(f"config set broker all push.allowed.urls={url}")
        leader.site.ottla(f"queue create {self.queue} --partitions 3 --replicas 3 --push {url} --payload raw")
        self.partition = led_by(leader, producer, self.queue)[0]

    def step(self) -> None:
        self.producer.produce(self.queue, str(self.sent), partition=self.partition)
        self.sent += 1


def wait_for_next(load: AmqpLoad | QueueLoad) -> None:
    """A message that was released would come before one that is sent from now on."""
    sent = load.sent
    until(f"{load.queue} delivers", lambda: max(load.received, default=-1) > sent, SECONDS)


@pytest.mark.parametrize("index", range(3))
def test_a_rolling_restart_delivers_nothing_that_is_held(site: Site, index: int, stack: contextlib.ExitStack) -> None:
    node, via = site.nodes[index], site.nodes[index - 1]
    site.cluster.wait_until_restart_is_safe(node.host)
    producer = Producer(site.kafka() | {"enable.idempotence": True})
    amqp, queue = AmqpLoad(node, via, producer, stack), QueueLoad(node, producer, stack)

    def use_services() -> None:
        via.call(ADMIN, "rest.proxy", "POST", "/topics/payroll", {"records": [{"value": "e30="}]})
        via.call(ADMIN, "schema.registry", "GET", "/subjects")
        wait_for_view(via, ADMIN, STANDARD)

    with repeating(amqp.step, queue.step, use_services):
        wait_for_next(amqp)
        wait_for_next(queue)
        node.host.stop()
        try:
            wait_for_next(amqp)
            wait_for_next(queue)
        finally:
            start(node.host)
        wait_for_next(amqp)
        wait_for_next(queue)
    for load in (amqp, queue):
        assert len(load.received) == len(set(load.received)), f"{load.queue} repeats messages: {load.received}"
    assert sorted(amqp.received) == list(range(len(amqp.received)))
    eventually("the pushed records", lambda: sorted(queue.received), list(range(queue.sent)), SECONDS)
    wait_for_view(node, ADMIN, STANDARD)
