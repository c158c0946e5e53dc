//! What a node serves besides Kafka's protocol: its registry of schemas, and itself over HTTP.

use crate::setting::{Setting, list, long, password, string};
use crate::valid::Items;

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    string("authentication.method", "").one_of(&["", "NONE", "BASIC"]).own().works().doc(
        "Authentication for this node's HTTP services. `BASIC`: the broker's users, whose ACLs \
         apply. `NONE`: every request runs as `User:ANONYMOUS`, or as the node's principal if all \
         broker listeners require a client certificate. The default is `BASIC` if all broker \
         listeners require authentication.",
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
