//! Listeners, sockets, connections and what may be in flight.

use crate::setting::{Setting, int, list, long, string};
use crate::valid::Items;

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    list("advertised.listeners", "").null().items(Items::SOME_OR_NULL).high().works().doc(
        "Addresses advertised to clients and other brokers, if they differ from `listeners`. \
         Ports may repeat; 0.0.0.0 is not allowed.",
    ),
    int("connection.failed.authentication.delay.ms", 100).works().at_least(0).low().doc(
        "Delay before a connection is closed after failed authentication. Must be less than \
         `connections.max.idle.ms`.",
    ),
    long("connections.max.idle.ms", 600_000)
        .works()
        .doc("Idle timeout of connections; a negative value disables it."),
    list("early.start.listeners", "").null().items(Items::ANY_OR_NULL).high().doc(
        "Listeners that start before the authorizer is ready; by default the controller listeners.",
    ),
    string("inter.broker.listener.name", "").null().works().doc(
        "Listener for inter-broker traffic. Cannot be set together with \
         `security.inter.broker.protocol`.",
    ),
    string(
        "listener.security.protocol.map",
        "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
    )
    .low()
    .per_broker()
    .works()
    .doc(
        "Security protocol of each listener, as `NAME:PROTOCOL,...`. Controller listeners default \
         to PLAINTEXT, unless this is set or TLS or SASL is in use.",
    ),
    list("listeners", "PLAINTEXT://:9092").items(Items::SOME).high().per_broker().works().doc(
        "Listeners, as `NAME://host:port,...`. An empty host binds all interfaces. Names and \
         ports must be unique, but an IPv4 and an IPv6 address may share a port.",
    ),
    int("max.connection.creation.rate", i32::MAX).at_least(0).cluster_wide().works().doc(
        "Maximum new connections per second, per broker or, with the prefix \
         `listener.name.{name}.`, per listener.",
    ),
    int("max.connections", i32::MAX).at_least(0).cluster_wide().works().doc(
        "Maximum number of connections, per broker or, with the prefix `listener.name.{name}.`, \
         per listener.",
    ),
    int("max.connections.per.ip", i32::MAX).at_least(0).cluster_wide().works().doc(
        "Maximum number of connections per IP address. 0 requires \
         `max.connections.per.ip.overrides`.",
    ),
    string("max.connections.per.ip.overrides", "")
        .cluster_wide()
        .works()
        .doc("Overrides of `max.connections.per.ip`, as `host-or-address:number,...`."),
    int("num.network.threads", 3)
        .at_least(1)
        .high()
        .cluster_wide()
        .doc("Number of threads that read requests and write responses."),
    long("queued.max.request.bytes", -1).works().doc(
        "Memory limit for in-flight requests, including their processing overhead; 0 or less \
         means 256 MiB. At the limit no more requests are read, and a connection that holds \
         memory and stalls for ten seconds is closed. \
         With less than 2 GiB of memory, the default shrinks in proportion.",
    ),
    int("queued.max.requests", 500)
        .at_least(1)
        .high()
        .doc("Maximum number of queued requests before reading pauses."),
    string("security.inter.broker.protocol", "PLAINTEXT")
        .one_of(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"])
        .works()
        .doc(
            "Security protocol, and listener name, for inter-broker traffic. Cannot be set \
             together with `inter.broker.listener.name`.",
        ),
    long("socket.connection.setup.timeout.max.ms", 30_000).doc(
        "Maximum timeout for connecting to another node, as the timeout grows with each failure.",
    ),
    long("socket.connection.setup.timeout.ms", 10_000)
        .doc("Initial timeout for connecting to another node."),
    int("socket.listen.backlog.size", 50)
        .at_least(1)
        .works()
        .doc("Listen backlog of a socket; the kernel also limits it."),
    int("socket.receive.buffer.bytes", 102_400)
        .high()
        .works()
        .doc("Socket receive buffer size. With -1 or the default, it is tuned automatically."),
    int("socket.request.max.bytes", 104_857_600)
        .at_least(1)
        .high()
        .works()
        .doc("Maximum request size; a connection that exceeds it is closed."),
    int("socket.send.buffer.bytes", 102_400)
        .high()
        .works()
        .doc("Socket send buffer size. With -1 or the default, it is tuned automatically."),
];
