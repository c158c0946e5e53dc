"""KafkaUser and KafkaBinding, checked by logging in with what their Secrets have."""

import json
import tempfile
from pathlib import Path

import workload
from applications import OTTLA, SECURE, annotate, client_of, expect_write, rule, secret, user, write
from kube_api import Object
from namespace import CLUSTER, Bed, Namespace, resource

from harness.servers import output
from harness.waiting import expect, until

USERS = "kafkausers"
BINDINGS = "kafkabindings"
DENIED = "TOPIC_AUTHORIZATION_FAILED"
#: It would end the quoted value in `sasl.jaas.config`.
PASSWORD = 'a" b="c\\ $(HOME) ${x};'


def as_operator(space: Namespace, *words: str) -> str:
    """Runs one of Kafka's tools in a pod that has the operator's certificate."""
    keys = space.secret(f"{CLUSTER}-cluster-operator-certs")
    script = 'cat >/tmp/store.pem; printf "%s\\n" security.protocol=SSL ssl.keystore.location=/tmp/store.pem "$0"'
    script += ' >/tmp/p; "$@" --command-config /tmp/p'
    trust = "ssl.truststore.certificates=" + keys["ca.crt"].decode().replace("\n", "\\n")
    line = ["sh", "-c", script, trust, *words, "--bootstrap-server", space.bootstrap(9091)]
    return space.kubectl("exec", "-i", min(space.nodes()), "--", *line, stdin=keys["keystore.pem"].decode())


def passwords(space: Namespace) -> None:
    spec = user("scram-sha-512", rule("topic", "shop.", "Write", "prefix"))
    space.apply(resource("KafkaUser", "app", spec | {"quotas": {"producerByteRate": 1_048_576}}))
    expect(space.wait(USERS, "app")["status"]["username"] == "app", "wrong username")
    expect(set(space.secret("app")) == {"password", "sasl.jaas.config"}, "the Secret has other keys")
    first = client_of(space, "app")
    expect_write(first, "shop.orders", "ok")
    expect_write(first, "other", DENIED)
    quotas = as_operator(space, "kafka-configs.sh", "--describe", "--entity-type", "users")
    expect("producer_byte_rate=1048576" in quotas, quotas)
    source = {"valueFrom": {"secretKeyRef": {"name": "chosen", "key": "it"}}}
    space.patch(USERS, "app", {"spec": {"authentication": {"password": source}}})
    space.wait(USERS, "app", "NotReady", "Secret chosen does not exist")
    for password in ("first one", PASSWORD):
        space.apply(secret("chosen", {"it": password}))
        expect_write(first | {"sasl.password": password}, "shop.orders", "ok")
    expect_write(first, "shop.orders", "_AUTHENTICATION")
    denial = rule("topic", "shop.orders", "Write") | {"type": "deny"}
    space.patch(USERS, "app", {"spec": {"authorization": {"acls": [rule("topic", "*", "All"), denial]}}})
    last = client_of(space, "app")
    expect_write(last, "other", "ok")
    expect_write(last, "shop.orders", DENIED)
    told = space.kubectl("get", "kafkausers,events", "-o", "json") + space.operator_log()
    expect(first["sasl.password"] not in told and "first one" not in told, "a password was disclosed")
    space.kubectl("delete", "kafkauser", "app")
    expect_write(last, "other", "_AUTHENTICATION")
    left = as_operator(space, "kafka-acls.sh", "--list")
    left += as_operator(space, "kafka-configs.sh", "--describe", "--entity-type", "users")
    expect("app" not in left, f"the user has left something: {left}")


def certificates(space: Namespace) -> None:
    spec = user("tls", rule("topic", "other", "Write"))
    space.apply(resource("KafkaUser", "service", spec), resource("KafkaUser", "cluster-operator", user("tls")))
    expect(space.wait(USERS, "service")["status"]["username"] == "CN=service", "wrong username")
    keys = space.secret("service")
    expect(set(keys) == {"ca.crt", "user.crt", "user.key", "user.p12", "user.password"}, f"the keys are {set(keys)}")
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "user.p12").write_bytes(keys["user.p12"])
        line = ["openssl", "pkcs12", "-in", f"{directory}/user.p12", "-noenc", "-passin", "stdin"]
        opened = output(*line, stdin=keys["user.password"].decode())
        expect(keys["user.crt"].decode().split()[2] in opened and "PRIVATE KEY" in opened, "the keystore differs")
    first = client_of(space, "service")
    expect_write(first, "other", "ok")
    annotate(space, "secrets", "service", "strimzi.io/force-renew", "true")
    until("the certificate is renewed", lambda: space.secret("service")["user.crt"] != keys["user.crt"])
    expect_write(client_of(space, "service"), "other", "ok")
    space.wait(USERS, "cluster-operator")
    expect(write(client_of(space, "cluster-operator"), "other") == DENIED, "a user has the operator's permissions")
    space.apply(resource("KafkaUser", f"{CLUSTER}-clients-ca", user("tls")))
    space.wait(USERS, f"{CLUSTER}-clients-ca", "NotReady", "ResourceConflict")
    # The ACLs stay with the name in the certificate, and then move to the name of the SCRAM user.
    space.patch(USERS, "service", {"spec": {"authentication": {"type": "tls-external"}}})
    until("the Secret goes", lambda: not space.secret("service"))
    expect_write(first, "other", "ok")
    space.patch(USERS, "service", {"spec": {"authentication": {"type": "scram-sha-512"}}})
    space.wait(USERS, "service")
    expect_write(client_of(space, "service"), "other", "ok")
    expect_write(first, "other", DENIED)
    # A new user does not inherit the certificate of a deleted one.
    space.apply(resource("KafkaUser", "again", spec))
    space.wait(USERS, "again")
    deleted = client_of(space, "again")
    expect_write(deleted, "other", "ok")
    space.kubectl("delete", "kafkauser/again")
    space.apply(resource("KafkaUser", "again", spec))
    space.wait(USERS, "again")
    expect_write(client_of(space, "again"), "other", "ok")
    expect(write(deleted, "other") != "ok", "the certificate of a deleted user works")


def start(space: Namespace, *topics: str) -> None:
    space.apply(*(resource("KafkaTopic", name, {}) for name in topics))
    space.start_cluster(1, **SECURE)
    for name in topics:
        space.wait("kafkatopics", name)


def test_users(bed: Bed) -> None:
    with bed.namespace("users") as space:
        start(space, "shop.orders", "other")
        passwords(space)
        certificates(space)
        workload.expect_quiet(space)


def client_of_binding(app: Namespace, name: str) -> Object:
    names = {
        "KAFKA_BOOTSTRAP_SERVERS": "bootstrap.servers",
        "KAFKA_SECURITY_PROTOCOL": "security.protocol",
        "KAFKA_SASL_MECHANISM": "sasl.mechanism",
        "KAFKA_SASL_USERNAME": "sasl.username",
        "KAFKA_SASL_PASSWORD": "sasl.password",
        "KAFKA_SSL_CA": "ssl.ca.pem",
        "KAFKA_SSL_CERTIFICATE": "ssl.certificate.pem",
        "KAFKA_SSL_KEY": "ssl.key.pem",
    }
    return {"log_level": 0} | {names[key]: value.decode() for key, value in app.secret(name).items() if key in names}


def bind(space: Namespace, app: Namespace) -> None:
    own, cluster = f"{app.name}.orders", {"cluster": {"name": CLUSTER, "namespace": space.name}}
    app.apply(resource("KafkaBinding", "kafka", cluster, None, OTTLA))
    app.wait(BINDINGS, "kafka", "NotReady", "no KafkaBindingPolicy")
    policy = {"namespaces": [app.name], "acls": [rule("topic", "{namespace}.", "Read Write", "prefix")]}
    space.apply(resource("KafkaBindingPolicy", "apps", policy, api=OTTLA))
    app.wait(BINDINGS, "kafka")
    client = client_of_binding(app, "kafka")
    expect_write(client, own, "ok")
    expect_write(client, "other", DENIED)
    greedy = {"listener": "mtls", "acls": [rule("topic", own, "Write"), rule("topic", "*", "Write")]}
    app.apply(resource("KafkaBinding", "greedy", cluster | greedy, None, OTTLA))
    app.wait(BINDINGS, "greedy", "NotReady", "does not allow Write on topic *")
    expect_write(client_of_binding(app, "greedy"), own, "ok")
    expect_write(client_of_binding(app, "greedy"), "other", DENIED)
    for name in ("kafka", "greedy"):
        script = 'cat >/tmp/p; kafka-topics.sh --list --command-config /tmp/p --bootstrap-server "$0"'
        keys = {key: value.decode() for key, value in app.secret(name).items()}
        line = ["exec", "-i", min(space.nodes()), "--", "sh", "-c", script, keys["KAFKA_BOOTSTRAP_SERVERS"]]
        expect(space.kubectl(*line, stdin=keys["client.properties"]).split() == [own], "client.properties")
    app.kubectl("delete", "kafkabinding", "greedy")
    until("the user goes with its binding", lambda: len(space.all(USERS)) == 1)
    # The owner of a binding cannot keep what the policy takes away.
    annotate(app, BINDINGS, "kafka", "strimzi.io/pause-reconciliation", "true")
    space.patch("kafkabindingpolicies", "apps", {"spec": {"acls": [rule("topic", "other", "Write")]}})
    expect_write(client, own, DENIED)
    space.patch("kafkabindingpolicies", "apps", {"spec": {"namespaces": ["somebody-else"]}})
    expect_write(client, "other", "_AUTHENTICATION")
    annotate(app, BINDINGS, "kafka", "strimzi.io/pause-reconciliation", None)
    until("the Secret goes", lambda: not app.secret("kafka"))
    expect(client["sasl.password"] not in json.dumps(app.all(BINDINGS)), "the status has the password")


def test_bindings(bed: Bed) -> None:
    with bed.namespace("app", operator=False) as app, bed.namespace("kafka", {"watchNamespaces": [app.name]}) as space:
        start(space, f"{app.name}.orders", "other")
        bind(space, app)
        workload.expect_quiet(space)
