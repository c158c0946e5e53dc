//! What a node serves besides Kafka's protocol: its registry of schemas, and itself over HTTP.

use crate::setting::{Setting, int, list, long, password, string};
use crate::valid::{Items, Valid};

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    long("amqp.consumer.timeout.ms", 1_800_000).at_least(0).own().works().doc(
        "A channel that leaves a delivery unacknowledged for this long is closed. 0 disables the \
         limit.",
    ),
    string("amqp.definitions.file", "").own().works().doc(
        "A `definitions.json` exported from RabbitMQ. Its virtual hosts, policies, exchanges, \
         queues and bindings are declared at every start.",
    ),
    list("amqp.listeners", "").items(Items::ANY).own().works().doc(
        "Listeners of the AMQP 0-9-1 server for RabbitMQ's clients, as `amqp://host:port,...`. \
         `amqps://` uses the certificate from `ssl.*`. If empty, the server is off.",
    ),
    list("amqp.management.listeners", "auto").items(Items::ANY).own().works().doc(
        "Listeners of the RabbitMQ management API, as `http://host:port,...` or `https://`. `auto` \
         serves port 15672 beside an AMQP listener on port 5672, and 15671 beside one on 5671, if \
         the port is free. If empty, the API is off.",
    ),
    int("amqp.max.connections", 10_000)
        .at_least(1)
        .own()
        .works()
        .doc("Maximum number of AMQP connections of a node."),
    int("amqp.message.max.bytes", 16_777_216)
        .between(1024, 67_108_864)
        .own()
        .works()
        .doc("Maximum size of the body of an AMQP message."),
    string("amqp.ssl.client.auth", "").one_of(&["", "none", "requested", "required"]).own().works().doc(
        "Replaces `ssl.client.auth` for `amqps://` listeners. With `requested` or `required`, a \
         client can log in with its certificate (SASL EXTERNAL).",
    ),
    string("amqp.ssl.principal.mapping.rules", "")
        .own()
        .works()
        .doc("Replaces `ssl.principal.mapping.rules` for `amqps://` listeners."),
    string("amqp.ssl.truststore.location", "").own().works().doc(
        "PEM file with the CAs of AMQP clients' certificates. If empty, the node's truststore is used.",
    ),
    long("amqp.temporary.max.bytes", 268_435_456).at_least(0).own().works().doc(
        "Memory for the messages in the exclusive queues of a node. Messages beyond it are refused. \
         With less than 2 GiB of memory, the default shrinks in proportion.",
    ),
    list("amqp.virtual.hosts", "/")
        .items(Items::ANY)
        .own()
        .works()
        .doc("Virtual hosts that AMQP clients may open, beside those of imported definitions."),
    string("authentication.method", "").one_of(&["", "NONE", "BASIC", "BEARER"]).own().works().doc(
        "Authentication for this node's HTTP services. `BASIC`: the broker's users, whose ACLs \
         apply. `BEARER`: the same, and also the tokens that the broker accepts by OAUTHBEARER. \
         `NONE`: every request runs as `User:ANONYMOUS`, or as the node's principal if all \
         broker listeners require a client certificate. The default is `BASIC` if all broker \
         listeners require authentication.",
    ),
    list("backup.exclude.topics", "").items(Items::ANY).own().works().doc(
        "Topics that scheduled backups leave out. In a name, `*` matches any characters.",
    ),
    long("backup.interval.ms", 3_600_000)
        .at_least(1_000)
        .own()
        .works()
        .doc("Time between scheduled backups."),
    password("backup.passphrase").own().works().doc(
        "Encrypts the secrets in scheduled backups: SCRAM credentials and connector \
         configurations. Without it they are left out.",
    ),
    long("backup.retention.ms", 604_800_000).at_least(-1).own().works().doc(
        "Age at which scheduled backups are deleted; -1 for never. The newest backup always stays.",
    ),
    list("backup.secret.topics", "").items(Items::ANY).own().works().doc(
        "Topics that scheduled backups encrypt with `backup.passphrase`, besides those in which \
         services keep secrets. In a name, `*` matches any characters.",
    ),
    list("backup.topics", "").items(Items::ANY).own().works().doc(
        "Limits scheduled backups to these topics and the schemas. In a name, `*` matches any \
         characters. If empty, all topics are backed up.",
    ),
    string("backup.url", "").own().works().doc(
        "Where the cluster stores scheduled backups: `s3://bucket/prefix`, `gs://`, `az://` or \
         `file:///directory`. If empty, there are none.",
    ),
    string("confluent.schema.registry.url", "").own().works().doc(
        "Schema Registry used by `confluent.value.schema.validation`, as `http://host:port`. If \
         empty, this node's own.",
    ),
    list("connect.listeners", "http://localhost:8083").items(Items::ANY).own().works().doc(
        "Listeners of the Kafka Connect REST API, in the format of `schema.registry.listeners`. \
         Worker settings take the prefix `connect.`, such as `connect.key.converter`.",
    ),
    password("console.assistant.api.key")
        .own()
        .works()
        .doc("API key that the console's assistant sends to its endpoint as a bearer token."),
    string("console.assistant.model", "")
        .own()
        .works()
        .doc("Model that the console's assistant uses. It must support tool calls."),
    string("console.assistant.url", "").own().works().doc(
        "Base URL of an OpenAI-compatible API for the console's assistant, such as \
         `http://localhost:11434/v1`. If empty, the assistant is off. Questions and tool results, \
         including records, are sent there.",
    ),
    string("console.cluster.name", "")
        .own()
        .works()
        .doc("Name of the cluster in the console's header. If empty, its address is shown."),
    string("console.connect.url", "http://localhost:8083").own().works().doc(
        "Kafka Connect URL used by the console, as `http://host:port`. Unless it is set, the \
         console uses the node's own Kafka Connect, if that has an `http` listener.",
    ),
    list("console.listeners", "http://localhost:8080").items(Items::ANY).own().works().doc(
        "Listeners of the web console, in the format of `schema.registry.listeners`. Its users \
         can change topics and read records.",
    ),
    string("console.sql.url", "http://localhost:8088").own().works().doc(
        "SQL server used by the console, as `http://host:port`. Unless it is set, the console uses \
         the node's own, if that has an `http` listener.",
    ),
    list("ksql.listeners", "http://localhost:8088").items(Items::ANY).own().works().doc(
        "Listeners of the SQL server (ksqlDB's REST API), in the format of \
         `schema.registry.listeners`. Its other settings keep ksqlDB's names, such as \
         `ksql.service.id`.",
    ),
    password("mirror.secret.key").cluster_wide().own().works().doc(
        "Encrypts the credentials of mirror links; the same on all brokers. If it is not set, the \
         cluster generates one and stores it as a dynamic setting.",
    ),
    list("push.allowed.urls", "").valid(Valid::PushAllowedUrls).cluster_wide().own().works().doc(
        "URL prefixes to which push subscriptions may send records, such as \
         `https://hooks.example.com/orders/` or `https://*.example.com`. If empty, there are none.",
    ),
    int("push.max.subscriptions", 100)
        .at_least(0)
        .cluster_wide()
        .own()
        .works()
        .doc("Maximum number of push subscriptions that one broker runs."),
    string("push.ssl.truststore.location", "")
        .own()
        .works()
        .doc("PEM file with the certificate authorities of push targets. If empty, the system's."),
    list("rest.proxy.listeners", "http://localhost:8082")
        .items(Items::ANY)
        .own()
        .works()
        .doc("Listeners of the REST Proxy, in the format of `schema.registry.listeners`."),
    list("schema.registry.listeners", "http://localhost:8081").items(Items::ANY).own().works().doc(
        "Listeners of the Schema Registry, as `http://host:port,...`. An empty host binds all \
         interfaces; an empty value disables it. `https://` uses the certificate from `ssl.*`. If \
         a port is in use, the node runs without it.",
    ),
];
