"""The HTTP services and AMQP are as closed as their listener, and can have TLS."""

import json
import ssl
import urllib.request

import pika
from namespace import CLUSTER, PLAIN, Bed, Namespace, kafka, pool
from workload import wait_for_nodes

from harness.waiting import expect, succeed

FIELDS = ("console", "schemaRegistry", "restProxy", "sql", "amqp")
TARGETS = "kafka-bootstrap:9092 console:8080 schema-registry:8081 rest-proxy:8082 sql:8088 amqp:5672 amqp:15672"


def peers(app: str) -> dict[str, object]:
    return {"networkPolicyPeers": [{"podSelector": {"matchLabels": {"app": app}}}]}


def reachable(space: Namespace, app: str, first: str) -> list[str]:
    """The policy takes a moment to learn of a new pod, so the pod waits for the target `first`."""
    script = f"""reach() {{ /bin/nc -zw2 {CLUSTER}-${{1%:*}} ${{1#*:}} 2>/dev/null; }}
        until reach {first}; do sleep 1; done
        for it in {TARGETS}; do reach $it && echo $it & done; wait"""
    return sorted(space.run_pod(app, "sh", "-c", script, app=app).split())


def request(url: str, context: ssl.SSLContext, body: object = None, kind: str = "json") -> str:
    headers = {"Content-Type": f"application/{kind}", "Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q="}
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    sent = urllib.request.Request(url, json.dumps(body).encode() if body else None, headers)
    with succeed(lambda: opener.open(sent, timeout=30), 60) as response:
        return str(response.read().decode())


def use_with_tls(space: Namespace) -> None:
    context = ssl.create_default_context(cadata=space.secret(f"{CLUSTER}-cluster-ca-cert")["ca.crt"].decode())
    domain = f"{space.name}.svc"
    records = {"value_schema": '"string"', "records": [{"value": "x"}]}
    space.ottla(min(space.nodes()), "topic", "create", "orders")
    # One of the nodes has to reach the other's listener, and one the other's registry.
    for host in (*(f"{pod}.{CLUSTER}-kafka-brokers" for pod in space.nodes()), f"{CLUSTER}-rest-proxy"):
        reply = request(f"https://{host}.{domain}:8082/topics/orders", context, records, "vnd.kafka.avro.v2+json")
        expect(json.loads(reply)["offsets"][0]["offset"] is not None, reply)
    for pod in space.nodes():
        url = f"https://{pod}.{CLUSTER}-kafka-brokers.{domain}:8081/subjects/{pod}/versions"
        request(url, context, {"schema": '"int"'})
    expect("orders" in request(f"https://{CLUSTER}-schema-registry.{domain}:8081/subjects", context), "no subject")
    statement = "CREATE STREAM IF NOT EXISTS sales (a INT) WITH (kafka_topic='s', partitions=1, value_format='AVRO');"
    request(f"https://{CLUSTER}-sql.{domain}:8088/ksql", context, {"ksql": statement})
    succeed(lambda: expect("SALES" in request(f"https://{CLUSTER}-console.{domain}:8080/api/sql", context), "no SQL"))
    host = f"{CLUSTER}-amqp.{domain}"
    with pika.BlockingConnection(pika.ConnectionParameters(host, ssl_options=pika.SSLOptions(context))) as connection:
        channel = connection.channel()
        channel.queue_declare("jobs", durable=True)
        channel.basic_publish("", "jobs", b"job")
        expect(next(channel.consume("jobs", inactivity_timeout=60))[2] == b"job", "no AMQP delivery")
    expect("jobs" in request(f"https://{host}:15671/api/queues", context), "the management API lacks the queue")


def test_services(bed: Bed) -> None:
    with bed.namespace("services") as space:
        cluster = kafka(listeners=[PLAIN | peers("trusted")])
        cluster["spec"]["ottla"] = {name: {} for name in FIELDS} | {"console": peers("staff")}
        space.apply(pool("nodes", 2), cluster)
        wait_for_nodes(space, 2)
        found = reachable(space, "staff", "console:8080")
        expect(found == ["console:8080"], f"a pod that the listener excludes reaches {found}")
        found = reachable(space, "trusted", "amqp:5672")
        expect(found == sorted(set(TARGETS.split()) - {"console:8080"}), f"a peer of the listener reaches {found}")
        space.patch("kafkas", CLUSTER, {"spec": {"ottla": {name: {"tls": True} for name in FIELDS}}})
        wait_for_nodes(space, 2)
        use_with_tls(space)
