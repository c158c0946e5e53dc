//! The services' listeners, and those of their settings that the broker reads or that are dynamic.
//! The crate `service-config` has the others.

use system_topics::{AMQP, CONNECT, CONSOLE, Listener, POSTGRES, REGISTRY, REST, SQL};

use crate::services::{ENABLED, EXPOSE, NAMES};
use crate::setting::{Setting, boolean, int, list, password, string};
use crate::valid::{Items, Valid};

pub(super) const fn listeners(listener: &Listener) -> Setting {
    list(listener.setting, listener.default).items(Items::ANY).own().works()
}

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    listeners(&AMQP.listeners[0]).doc(
        "Listeners of the AMQP 0-9-1 server for RabbitMQ's clients, as `amqp://host:port,...`. \
         `amqps://` uses the certificate from `ssl.*`. If empty, the server is off.",
    ),
    listeners(&AMQP.listeners[1]).doc(
        "Listeners of the RabbitMQ management API, as `http://host:port,...` or `https://`. `auto` \
         serves port 15672 beside an AMQP listener on port 5672, and 15671 beside one on 5671, if \
         the port is free. If empty, the API is off.",
    ),
    string("authentication.method", "").one_of(&["", "NONE", "BASIC", "BEARER"]).own().works().doc(
        "Authentication for this node's HTTP services and AMQP. `BASIC`: the broker's users, whose \
         ACLs apply. `BEARER`: the same, and also the tokens that the broker accepts by \
         OAUTHBEARER. `NONE`: every request runs as `User:ANONYMOUS`, or as the node's principal \
         if all broker listeners require a client certificate. The default is `BASIC` if any \
         broker listener has SASL. Otherwise the services do not start if a listener requires a \
         client certificate.",
    ),
    string("confluent.schema.registry.url", "").own().works().doc(
        "Schema Registry used by `confluent.value.schema.validation`, as `http://host:port`. If \
         empty, this node's own.",
    ),
    listeners(&CONNECT.listeners[0]).doc(
        "Listeners of the Kafka Connect REST API, in the format of `schema.registry.listeners`. \
         Worker settings take the prefix `connect.`, such as `connect.key.converter`.",
    ),
    listeners(&CONSOLE.listeners[0]).doc(
        "Listeners of the web console, in the format of `schema.registry.listeners`. Its users \
         can change topics and read records.",
    ),
    listeners(&SQL.listeners[0]).doc(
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
    string("recovery.activated.ms", "").cluster_wide().own().internal().works().doc(
        "When a recovery was last activated. A CDC task with older offsets takes a new snapshot if \
         it needs one. `ottla recover` sets it.",
    ),
    string("recovery.fence", "").cluster_wide().own().internal().works().doc(
        "Which cluster this one replaces, and which records of its own replacement it has lifted. \
         `ottla recover --activate` sets it.",
    ),
    string("recovery.hold", "").cluster_wide().own().internal().works().doc(
        "Holds all jobs while it is set as a dynamic setting of all brokers. `ottla recover` sets \
         and removes it, and a cluster sets it when it reads that it was replaced.",
    ),
    listeners(&REST.listeners[0])
        .doc("Listeners of the REST Proxy, in the format of `schema.registry.listeners`."),
    listeners(&REGISTRY.listeners[0]).doc(
        "Listeners of the Schema Registry, as `http://host:port,...`. An empty host binds all \
         interfaces; an empty value disables it. `https://` uses the certificate from `ssl.*`. If \
         a port is in use, the node runs without it.",
    ),
    list(ENABLED, "").null().items(Items { words: NAMES, ..Items::ANY_OR_NULL }).own().works().doc(
        "The services that listen on their default ports. Any other one runs only if its listeners \
         are set. If unset, all but `amqp`, which `services.expose` adds.",
    ),
    boolean(EXPOSE, false).own().works().doc(
        "Binds the enabled services to all interfaces, on their default ports, with TLS and the \
         certificate from `ssl.*`. A service whose listeners are set is left as it is.",
    ),
    string(POSTGRES.setting, "").own().works().doc(
        "`host:port` for standard SQL over PostgreSQL's protocol. It offers TLS if the node has a \
         certificate, and requires TLS if `ksql.listeners` has `https://`. A node without a \
         configuration uses `127.0.0.1:5433` if that is free.",
    ),
];
