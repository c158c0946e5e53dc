"""The management API responds like RabbitMQ's, serves its tools, and keeps users and tenants apart."""

import json
import os
import pathlib
import socket
import ssl
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import Any
from urllib.parse import quote

import amqp_servers
import pika
import pytest
from amqp_servers import Ottla, is_listening
from amqp_setup import certificate, secure_node
from amqp_tenants import AUTHORIZER, PLAIN
from amqp_users import notes
from management_steps import DURABLE, STEPS, Api, message, policy, take

from harness import browser, install
from harness.eventually import eventually
from harness.local_cluster import LocalCluster, error_of, ottla
from harness.nodes import CACHE, ROOT, free_port, fresh
from harness.waiting import expect, succeed, until

LISTENERS = "amqp.management.listeners"
USERS = ("root", "ann", "acme/admin", "globex/admin")
#: Fields that name the server or a socket, or depend on the time.
VARYING = {"node", "peer_port", "connected_at", "connection_name", "rate", "message_stats", "error", "reason"}
#: Fields that RabbitMQ lacks.
OWN = {"kafka_topic", "global_prefetch_count"}
with_rabbitmq = pytest.mark.requires("micromamba")


def api(node: Ottla, user: str = "guest") -> Api:
    return Api(int(str(node.settings[LISTENERS]).rsplit(":", 1)[1]), f"{user}:pw")


def connect(port: int, user: str = "guest", password: str = "pw", vhost: str = "/") -> pika.BlockingConnection:
    login = pika.PlainCredentials(user, password)
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port, vhost, login))


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Ottla]:
    with amqp_servers.ottla(tmp_path_factory.mktemp("one"), 1, {LISTENERS: f"http://127.0.0.1:{free_port()}"}) as [it]:
        until("the API listens", lambda: is_listening(api(it).port))
        yield it


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Ottla]]:
    """Three nodes with users and tenants."""
    settings = AUTHORIZER | {
        "super.users": "User:ANONYMOUS;User:root",
        "authentication.method": "BASIC",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.login.plain.sasl.jaas.config": PLAIN + "".join(f' "user_{it}"=pw' for it in USERS) + ";",
    }
    three = LocalCluster(Ottla, tmp_path_factory.mktemp("three"), 3, settings)
    for it in three.nodes:
        own = f"PLAINTEXT://{it.bootstrap},CONTROLLER://127.0.0.1:{it.controller_port},LOGIN://127.0.0.1:{free_port()}"
        it.settings |= {"listeners": own, "advertised.listeners": own, LISTENERS: f"http://127.0.0.1:{free_port()}"}
    three.nodes[0].settings["console.listeners"] = f"http://127.0.0.1:{free_port()}"
    with amqp_servers.running(*three.nodes):
        for tenant in ("acme", "globex"):
            three.ottla("tenant", "create", tenant)
        for it in three.nodes:
            api(it, "root").get("health/checks/is-in-service")
        yield three.nodes


@pytest.fixture(scope="module")
def rabbit(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Api, int]]:
    port = free_port()
    settings = {"management.tcp.ip": "127.0.0.1", "management.tcp.port": port, "collect_statistics_interval": 200}
    with amqp_servers.rabbitmq(tmp_path_factory.mktemp("rabbit"), 1, settings, "rabbitmq_management") as [it]:
        yield Api(port), it.amqp_port


def differences(ours: Any, theirs: Any, place: str = "") -> Iterator[str]:
    """Each of Ottla's fields must have RabbitMQ's value. RabbitMQ has more, but leaves out what is zero or empty."""
    if place.endswith(".arguments") and isinstance(theirs, dict) and "x-queue-type" not in ours:
        # RabbitMQ 4 adds it to the declared arguments.
        theirs = {name: value for name, value in theirs.items() if name != "x-queue-type"}
    if isinstance(ours, dict) and ours and isinstance(theirs, dict):
        for name in ours.keys() - VARYING - OWN:
            if name in theirs or ours[name] not in (None, 0, {"rate": 0}):
                yield from differences(ours[name], theirs.get(name), f"{place}.{name}")
    elif isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
        if place in (".queues", ".exchanges", ".bindings", ".policies"):
            theirs = sorted(theirs, key=lambda it: [it.get(key, "") for key in ("name", "source", "routing_key")])
        for pair in zip(ours, theirs, strict=True):
            yield from differences(*pair, place)
    elif ours != theirs and "-> ottla@" not in str(ours)[:32]:
        yield f"{place}: {ours!r}, but RabbitMQ has {theirs!r}"


def compare(ours: Api, theirs: Api, *step: Any) -> None:
    def once() -> None:
        found = list(differences(list(ours.call(*step)), list(theirs.call(*step))))
        expect(not found, f"{step}: {found}")

    # RabbitMQ's statistics lag.
    succeed(once, 20 if step[0] == "GET" else 0)


@with_rabbitmq
def test_responses_are_rabbitmqs(node: Ottla, rabbit: tuple[Api, int]) -> None:
    for step in STEPS:
        compare(api(node), rabbit[0], *step)


@with_rabbitmq
def test_clients_are_listed_as_by_rabbitmq(node: Ottla, rabbit: tuple[Api, int]) -> None:
    with ExitStack() as stack:
        for server, port in ((api(node), node.amqp_port), rabbit):
            server.ok("PUT", "vhosts/c")
            channel = stack.enter_context(connect(port, password="guest", vhost="c")).channel()
            channel.confirm_delivery()
            channel.basic_qos(prefetch_count=2)
            for name in ("own", "shared"):
                channel.queue_declare(name, durable=name == "shared", exclusive=name == "own")
                for _ in range(3):
                    channel.basic_publish("", name, b"")
                channel.basic_consume(name, lambda *_: None, consumer_tag=name, arguments={"x-priority": 4})
        for path in ("vhosts/c/connections", "vhosts/c/channels", "consumers/c", "queues/c", "queues/c/shared"):
            compare(api(node), rabbit[0], "GET", path)


@with_rabbitmq
def test_definitions_move_both_ways(node: Ottla, rabbit: tuple[Api, int]) -> None:
    ours, theirs = api(node), rabbit[0]
    theirs.ok("PUT", "vhosts/shop", {"default_queue_type": "quorum"})
    theirs.ok("PUT", "queues/shop/orders", DURABLE)
    theirs.ok("PUT", "policies/shop/p", policy("^o", {"message-ttl": 5000}))
    theirs.ok("POST", "bindings/shop/e/amq.match/q/orders", {"arguments": {"x-match": "any", "n": 1}})
    before = theirs.get("definitions/shop")
    assert "users (1)" in ours.ok("POST", "definitions", theirs.get("definitions"))["skipped"][0]
    with connect(node.amqp_port, vhost="shop") as connection:
        connection.channel().queue_declare("orders", durable=True)
    theirs.ok("DELETE", "vhosts/shop")
    theirs.ok("POST", "definitions", ours.get("definitions"))
    assert theirs.get("definitions/shop") == before


@with_rabbitmq
def test_rabbitmqadmin(node: Ottla, rabbit: tuple[Api, int], tmp_path: pathlib.Path) -> None:
    program = next(amqp_servers.rabbitmq_home().glob("lib/rabbitmq/plugins/*/priv/www/cli/rabbitmqadmin"))

    def run(server: Api, line: str) -> str:
        command = [sys.executable, str(program), "-H", "127.0.0.1", "-P", str(server.port), "-V", "a", *line.split()]
        return subprocess.check_output(command, text=True, cwd=tmp_path)

    for line in (
        "declare vhost name=a",
        "declare exchange name=x type=direct",
        "declare queue name=q queue_type=quorum",
        "declare binding source=x destination=q routing_key=k",
        'declare policy name=p pattern=q definition={"max-length":5} apply-to=queues priority=2',
        "publish exchange=x routing_key=k payload=hello",
        "get queue=q count=2 ackmode=ack_requeue_false",
        "list queues name type durable",
        "list bindings",
        "export file.json",
        "delete binding source=x destination_type=queue destination=q properties_key=k",
        "purge queue name=q",
        "delete queue name=q",
        "import file.json",
        "list bindings",
        "delete policy name=p",
        "delete exchange name=x",
    ):
        assert run(api(node), line) == run(rabbit[0], line), line
    for what in ("vhosts", "exchanges", "policies", "connections", "channels", "consumers", "nodes"):
        run(api(node), f"list {what}")
    assert amqp_servers.RABBITMQ in run(api(node), "show overview")


def test_flower(node: Ottla, tmp_path: pathlib.Path) -> None:
    python, port = install.python("celery==5.7.0", "flower==2.2.0"), free_port()
    celery = [str(python), "-m", "celery", "--broker", node.url]
    subprocess.run([*celery, "call", "tasks.add"], check=True)
    options = [f"--broker_api=http://guest:guest@127.0.0.1:{api(node).port}/api/", f"--port={port}"]
    command = [*celery, "flower", "--address=127.0.0.1", *options]
    with subprocess.Popen(command, cwd=tmp_path, env={"FLOWER_UNAUTHENTICATED_API": "true"}) as flower:
        try:
            until("Flower listens", lambda: is_listening(port))
            lengths = json.load(urllib.request.urlopen(f"http://127.0.0.1:{port}/api/queues/length"))
            assert [(it["name"], it["messages"]) for it in lengths["active_queues"]] == [("celery", 1)]
            assert b"<td>celery</td>" in urllib.request.urlopen(f"http://127.0.0.1:{port}/broker").read()
        finally:
            flower.kill()


def test_commands(node: Ottla, tmp_path: pathlib.Path) -> None:
    def run(line: str) -> str:
        return ottla("queue", "amqp", *line.split(), "--url", node.settings[LISTENERS], "--server", node.bootstrap)

    run("declare queue mail x-max-priority=2")
    run("declare exchange post --type headers")
    run("bind post mail n=1")
    run("set-policy short ^mail$ message-ttl=9000")
    (tmp_path / "all").write_text(run("export"))
    run("unbind post mail n=1")
    run("delete policy short")
    assert "short" in run("list queues") and "post" not in run("list bindings")
    run("delete policy short --execute")
    assert "short" not in run("list queues")
    run(f"import {tmp_path / 'all'}")
    assert '{"n":1}' in run("list bindings")
    with connect(node.amqp_port) as connection:
        connection.channel().basic_consume("mail", print, consumer_tag="postman")
        assert "postman" in run("list consumers")
    run("declare exchange later --type x-delayed-message x-delayed-type=fanout")
    api(node).ok("POST", "exchanges/%2F/later/publish", message("", "", headers={"x-delay": 3_600_000}))
    until("the exchange has it", lambda: "later x-delayed-message 1" in " ".join(run("list exchanges").split()))
    assert "DEAD LETTERS" in run("list queues")
    assert "in no queue: 1;" in notes(node, "queue")
    run("delete exchange later --execute")


def test_the_list_of_queues_has_consumers_and_nothing_internal(tmp_path: pathlib.Path) -> None:
    with amqp_servers.ottla(tmp_path) as [node], connect(node.amqp_port) as connection:
        channel = connection.channel()
        channel.queue_declare("jobs", durable=True)
        for _ in range(2):
            channel.basic_consume("jobs", print)
        listed = json.loads(ottla("queue", "--format", "json", "--server", node.bootstrap))
        assert [(it["name"], it["consumers"]) for it in listed] == [("amqp.jobs", 2)]


def test_a_changed_file_changes_existing_queues(tmp_path: pathlib.Path) -> None:
    file = tmp_path / "definitions.json"
    [node] = LocalCluster(Ottla, tmp_path / "node", 1, {"amqp.definitions.file": file}).nodes
    for ttl in (1000, 3_600_000):
        policies = [{"name": "p", **policy("q", {"message-ttl": ttl})}]
        file.write_text(json.dumps({"queues": [{"name": "q"}], "policies": policies}))
        with amqp_servers.running(node), connect(node.amqp_port):
            shown = json.loads(ottla("queue", "show", "amqp.q", "--format", "json", "--server", node.bootstrap))
            assert shown["settings"]["queue.ttl.ms"] == str(ttl)
    file.write_text('{"policies": []}')
    with amqp_servers.running(node), connect(node.amqp_port):
        assert "policy 'p' in vhost '/' is not in amqp.definitions.file" in node.log.read_text()


def test_a_full_disk_is_an_alarm(tmp_path: pathlib.Path) -> None:
    settings = {LISTENERS: f"http://127.0.0.1:{free_port()}", "log.dirs.min.free.bytes": 1 << 60}
    with amqp_servers.ottla(tmp_path, 1, settings) as [node]:
        for path in ("health/checks/alarms", "health/checks/local-alarms", "aliveness-test/%2F"):
            status, body = api(node).call("GET", path)
            assert (status, body["status"]) == (503, "failed") and "is full" in body["reason"]


@pytest.mark.parametrize("client_auth", ["none", "required"])
def test_https_asks_for_what_amqps_asks_for(tmp_path: pathlib.Path, client_auth: str) -> None:
    authority, own = certificate(tmp_path)
    node, url, file = secure_node(tmp_path, own), f"https://127.0.0.1:{free_port()}", tmp_path / "client.properties"
    node.settings |= {LISTENERS: url, "amqp.ssl.client.auth": client_auth, "amqp.ssl.truststore.location": authority}
    login = f'sasl.mechanism=PLAIN\nsasl.jaas.config={PLAIN} username=node password="node-secret";'
    file.write_text(f"security.protocol=SASL_PLAINTEXT\n{login}\nssl.truststore.location={authority}")
    with amqp_servers.running(node):
        with pytest.raises(OSError) as refusal:
            urllib.request.urlopen(f"{url}/api/whoami", context=ssl.create_default_context(cafile=authority))
        assert getattr(refusal.value, "code", None) == (401 if client_auth == "none" else None)
        if client_auth == "required":
            file.write_text(f"{file.read_text()}\nssl.keystore.type=PEM\nssl.keystore.location={own}")
        options = ["--url", url, "--server", node.bootstrap, "--config", file]
        assert "amq.topic" in ottla("queue", "amqp", "list", "exchanges", *options)


def test_a_queue_counts_its_deliveries(node: Ottla) -> None:
    with connect(node.amqp_port) as connection:
        channel = connection.channel()
        channel.queue_declare("counted", durable=True)
        for body in (b"a", b"b"):
            channel.basic_publish("", "counted", body)
        until("a message arrives", lambda: channel.basic_get("counted", auto_ack=True)[0])
    until("it is counted", lambda: api(node).get("queues/%2F/counted")["message_stats"]["deliver_get"] == 1)
    api(node).ok("DELETE", "queues/%2F/counted")


def test_users_are_listed_to_who_may_describe_the_cluster(cluster: list[Ottla]) -> None:
    ottla("user", "create", "listed", "--server", cluster[0].bootstrap)
    until("it is listed", lambda: {"name": "listed", "tags": []} in api(cluster[0], "root").get("users"))
    assert api(cluster[0], "ann").call("GET", "users")[0] == 401
    assert "listed" not in str(api(cluster[0], "acme/admin").call("GET", "users"))


def test_pages_of_other_sites_are_refused(node: Ottla) -> None:
    assert api(node).call("PUT", "vhosts/forged", Origin="https://other.example")[0] == 403
    assert api(node).call("GET", "definitions", Host="other.example")[0] == 403


@pytest.mark.parametrize("is_taken", [False, True])
def test_the_usual_port_is_served_if_it_is_free(tmp_path: pathlib.Path, is_taken: bool) -> None:
    # A loopback address of its own keeps the fixed ports apart from those of other tests.
    host = "127.56.{}.{}".format(*divmod(free_port(), 256))
    [node] = LocalCluster(Ottla, tmp_path, 1, {LISTENERS: "auto"}).nodes
    node.settings["amqp.listeners"] += f",amqp://{host}:5672"
    with socket.create_server((host, 15672 if is_taken else 0)), amqp_servers.running(node), connect(node.amqp_port):
        if is_taken:
            assert "the management API is not served" in node.log.read_text()
        else:
            direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            assert json.load(direct.open(f"http://{host}:15672/api/overview"))["product_name"] == "Ottla"


@pytest.mark.parametrize("user", ["root", "acme/admin"])
def test_a_policy_changes_the_live_queues_of_another_node(cluster: list[Ottla], user: str) -> None:
    admin = api(cluster[0], user)
    admin.ok("PUT", "queues/%2F/expired", DURABLE)
    with connect(cluster[1].amqp_port, user) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for name in ("live", "live-own"):
            channel.queue_declare(name, exclusive=name == "live-own")
            channel.basic_publish("", name, b"before")
            channel.basic_get(name, auto_ack=True)
        ttl = {"message-ttl": 100, "dead-letter-exchange": "", "dead-letter-routing-key": "expired"}
        admin.ok("PUT", "policies/%2F/live", policy("^live", ttl))
        for name in ("live", "live-own"):
            channel.queue_declare(name, passive=True)
            channel.basic_publish("", name, b"after")
        until("both expire", lambda: admin.get("queues/%2F/expired").get("messages") == 2)
        admin.ok("PUT", "policies/%2F/live", policy("^live", {"max-length": 0, "overflow": "reject-publish"}))
        publish = ("POST", "exchanges/%2F//publish", message("live", "kept"))
        assert api(cluster[1], user).call(*publish)[0] == 400
        admin.ok("DELETE", "policies/%2F/live")
        api(cluster[1], user).ok(*publish)
        assert [it["payload"] for it in admin.ok("POST", "queues/%2F/live/get", take(9))] == ["kept"]


@pytest.mark.parametrize("ttl_of", ["policy", "argument"])
def test_no_message_expires_before_the_dead_letter_exchange_applies(cluster: list[Ottla], ttl_of: str) -> None:
    arguments, ttl = ({}, {"message-ttl": 1}) if ttl_of == "policy" else ({"x-message-ttl": 1}, {})
    path, rescued = f"policies/%2F/{ttl_of}", f"rescued-{ttl_of}"
    admin, queues = api(cluster[0], "root"), [f"{ttl_of}-{nth}" for nth in range(60)]
    with connect(cluster[1].amqp_port, "root") as connection, ThreadPoolExecutor() as pool:
        channel, sent = connection.channel(), 0
        channel.confirm_delivery()
        channel.queue_declare(rescued)
        for name in queues:
            channel.queue_bind(channel.queue_declare(name, arguments=arguments).method.queue, "amq.direct", ttl_of)
        definition = {**ttl, "dead-letter-exchange": "", "dead-letter-routing-key": rescued}
        setting = pool.submit(admin.ok, "PUT", path, policy(f"^{ttl_of}-", definition))
        until("the policy is known", lambda: api(cluster[1], "root").call("GET", path)[0] == 200)
        while not sent or not setting.done():
            channel.basic_publish("amq.direct", ttl_of, b"confirmed")
            sent += len(queues)
        setting.result()
    until("all are dead letters", lambda: admin.get(f"queues/%2F/{rescued}").get("messages") == sent)


@pytest.mark.parametrize("user", ["root", "acme/admin"])
def test_delayed_messages_and_waiting_dead_letters_are_counted(cluster: list[Ottla], user: str) -> None:
    admin, quorum = api(cluster[0], user), {"x-queue-type": "quorum"}

    def shows(path: str, field: str, count: int) -> None:
        eventually(f"{field} of {path}", lambda: admin.get(path).get(field), count, seconds=30)

    with connect(cluster[1].amqp_port, user) as connection:
        channel = connection.channel()
        for exchange, added, total in (("later", 3, 3), ("latest", 1, 1), ("later", 2, 5)):
            channel.exchange_declare(exchange, "x-delayed-message", arguments={"x-delayed-type": "fanout"})
            for delay in [1] + [3_600_000] * added:
                channel.basic_publish(exchange, "", b"", pika.BasicProperties(headers={"x-delay": delay}))
            shows(f"exchanges/%2F/{exchange}", "messages_delayed", total)
        keeping = {"x-dead-letter-exchange": "amq.topic", "x-dead-letter-strategy": "at-least-once"}
        retrying = {"x-delayed-retry-type": "all", "x-delayed-retry-min": 600_000, "x-delayed-retry-max": 600_000}
        channel.queue_declare("keeps", durable=True, arguments=quorum | keeping | retrying)
        channel.confirm_delivery()
        for requeue in (False, False, True):
            channel.basic_publish("", "keeps", b"")
            channel.basic_reject(until("a message", lambda: channel.basic_get("keeps")[0]).delivery_tag, requeue)
        shows("queues/%2F/keeps", "messages_dlx", 2)
        shows("queues/%2F/keeps", "messages_delayed", 1)
        channel.queue_bind(channel.queue_declare("takes").method.queue, "amq.topic", "keeps")
        shows("queues/%2F/takes", "messages", 2)
        assert admin.get("queues/%2F/keeps")["messages_dlx"] == 0


def test_the_operator_sees_the_consumers_of_a_tenant(cluster: list[Ottla]) -> None:
    options = ["acme.amqp.busy", "--server", cluster[0].bootstrap]
    with connect(cluster[0].amqp_port, "acme/admin") as connection:
        channel = connection.channel()
        channel.basic_consume(channel.queue_declare("busy").method.queue, print)
        assert "belongs to the AMQP server" in error_of(lambda: ottla("queue", "delete", "--execute", *options))
        assert json.loads(ottla("queue", "show", "--format", "json", *options))["consumers"] == 1


def test_a_policy_that_a_tenant_has_no_room_for_is_not_stored(cluster: list[Ottla]) -> None:
    globex = api(cluster[0], "globex/admin")
    globex.ok("PUT", "queues/%2F/only", DURABLE)
    ottla("tenant", "set", "globex", "--partitions", "1", "--server", cluster[0].bootstrap)
    ttl = {"message-ttl": 1, "dead-letter-exchange": "amq.fanout"}
    assert globex.call("PUT", "policies/%2F/all", policy("", ttl))[0] == 400
    assert globex.get("policies") == []
    globex.ok("DELETE", "queues/%2F/only")
    ottla("tenant", "set", "globex", "--partitions", "unlimited", "--server", cluster[0].bootstrap)


def test_connections_of_all_nodes_are_shown_only_to_who_may_see_them(cluster: list[Ottla]) -> None:
    connections = {user: connect(cluster[1 + at % 2].amqp_port, user) for at, user in enumerate(USERS)}
    seen = {user: {it["user"]: it for it in api(cluster[0], user).get("connections")} for user in USERS}
    assert [sorted(seen[user]) for user in USERS] == [["ann", "root"], ["ann"], ["acme/admin"], ["globex/admin"]]
    assert seen["acme/admin"]["acme/admin"]["vhost"] == "/"
    paths = {user: f"connections/{quote(seen[user][user]['name'])}" for user in USERS}
    assert [api(cluster[0], user).call("DELETE", paths["root"])[0] for user in USERS[1:]] == [401, 404, 404]
    for user, connection in connections.items():
        connection.channel()
        assert api(cluster[0], user).call("DELETE", paths[user], **{"X-Reason": "enough"})[0] == 204
        with pytest.raises(pika.exceptions.ConnectionClosedByBroker, match="enough"):
            connection.sleep(30)


def test_a_tenant_has_only_its_own_virtual_host(cluster: list[Ottla]) -> None:
    root, acme, globex = (api(cluster[0], user) for user in ("root", "acme/admin", "globex/admin"))
    root.ok("PUT", "vhosts/staff")
    secret = {"name": "secret"}
    acme.ok("POST", "definitions", {"vhosts": [{"name": "/"}], "queues": [secret]})
    acme.ok("PUT", "policies/%2F/secret", policy("secret", {"max-length": 1}))
    assert acme.get("queues/%2F/secret")["kafka_topic"] == "amqp.secret"
    assert [it["name"] for it in root.get("vhosts")] == ["/", "staff"]
    for path in ("queues", "bindings", "policies", "definitions"):
        assert "secret" in str(acme.get(path)) and "secret" not in str([globex.get(path), root.get(path)])
    for vhost in ("staff", "tenant:acme"):
        assert globex.call("GET", f"queues/{vhost}")[0] == globex.call("DELETE", f"vhosts/{vhost}")[0] == 404
        assert globex.call("PUT", f"vhosts/{vhost}")[0] == 400
        foreign = {"policies": [{"vhost": vhost, **secret, **policy("", {"expires": 1})}]}
        assert globex.call("POST", "definitions", foreign)[0] == 400
    assert globex.get("overview")["message_stats"] == {}


@pytest.mark.requires("node", "npm", "Chromium")
def test_a_tenant_in_the_console(cluster: list[Ottla], tmp_path: pathlib.Path) -> None:
    shots = fresh(CACHE / "console" / "shots" / "amqp")
    shots.mkdir(parents=True)
    program = browser.copy_with_packages(ROOT / "interop" / "console", tmp_path / "programs") / "amqp.mjs"
    command = ["node", program, cluster[0].settings["console.listeners"], shots, "globex/admin", "pw"]
    with connect(cluster[1].amqp_port, "globex/admin"):
        subprocess.run(command, env=os.environ | {"CHROMIUM": browser.chromium()}, check=True)
