//! The settings of ksqlDB and Kafka Streams that are not implemented: harmless, or rejected by name.

use connector::{Compat, Handling};

const NO_JAVA: &str = "there are no Java plugins";
const ALWAYS_ON: &str = "the feature is always on";
const ONE_CONNECTION: &str = "all clients share the connection settings without a prefix";
const HANDLERS: &str = "use ksql.fail.on.deserialization.error, ksql.fail.on.production.error or \
                        DEAD_LETTER_TOPIC";
const STATE_BOUNDS: &str =
    "use ksql.streams.state.memory.max.bytes and ksql.query.transient.state.max.bytes";

const fn always_on(name: &'static str) -> Compat {
    Compat::rejected(name, ALWAYS_ON).unless(&["true"])
}

/// By name without `ksql.streams.`. The first match wins.
const COMPAT: &[Compat] = &[
    // Who may do what.
    Compat::rejected("authentication.roles", "the brokers' ACLs decide").unless(&["*", "**"]),
    Compat::rejected("ssl.client.auth", "use ssl.client.authentication").unless(&["false", "none"]),
    Compat::rejected("ksql.authentication.plugin.class", NO_JAVA),
    Compat::rejected("ksql.security.extension.class", NO_JAVA),
    Compat::rejected("ksql.resource.extension.class", NO_JAVA),
    Compat::rejected("rest.servlet.initializor.classes", NO_JAVA),
    Compat::rejected("response.http.headers.config", "add the headers in a proxy"),
    Compat::rejected("ksql.ssl.keystore.alias.*", "use a key store with one key"),
    Compat::rejected(
        "ksql.websocket.connection.max.timeout.ms",
        "queries end when a password is revoked",
    )
    .unless(&["0"]),
    Compat::harmless("ksql.access.validator.enable"),
    Compat::harmless("ksql.authorization.cache.*"),
    // Connections. Those of Confluent's monitoring and of an embedded Connect worker are not made.
    Compat::harmless("confluent.*"),
    Compat::harmless("connect.*"),
    Compat::rejected(
        "ksql.internal.listener",
        "servers use the API's listener; set ksql.advertised.listener",
    ),
    Compat::rejected(
        "ksql.postgres.listener",
        "send standard SQL to sql.postgres.listener, and ksqlDB's language to ksql.listeners",
    ),
    Compat::rejected("ksql.internal.ssl.client.authentication", "use ssl.client.authentication")
        .unless(&["none"]),
    Compat::rejected(
        "ksql.connect.worker.config",
        "run a Connect worker, and set ksql.connect.url",
    ),
    Compat::rejected("ksql.connect.basic.auth.*", "Connect gets the user's own credentials")
        .unless(&["none", "false"]),
    Compat::rejected("ksql.connect.request.headers.plugin", NO_JAVA),
    Compat::family("ksql.schema.registry.*"),
    Compat::rejected("*.bootstrap.servers", ONE_CONNECTION),
    Compat::rejected("*.security.protocol", ONE_CONNECTION),
    Compat::rejected("*.sasl.*", ONE_CONNECTION),
    Compat::rejected("*.ssl.*", ONE_CONNECTION),
    Compat::rejected("*interceptor.classes", NO_JAVA).unless(&[
        "io.confluent.monitoring.clients.interceptor.MonitoringConsumerInterceptor",
        "io.confluent.monitoring.clients.interceptor.MonitoringProducerInterceptor",
    ]),
    // Results and their topics.
    Compat::rejected("*.exception.handler", HANDLERS),
    Compat::rejected("*allow.auto.create.topics", "statements create topics, queries do not")
        .unless(&["false"]),
    Compat::rejected("topology.update.enable", "a query would continue without lost state")
        .unless(&["false"]),
    Compat::rejected("ksql.sink.partitions", "use WITH (PARTITIONS=...)"),
    Compat::rejected("ksql.sink.replicas", "use WITH (REPLICAS=...)"),
    Compat::rejected("ksql.persistent.prefix", "groups and internal topics have fixed names")
        .unless(&["query_"]),
    Compat::rejected("ksql.timestamp.throw.on.invalid", "such records are logged and skipped")
        .unless(&["false"]),
    Compat::rejected("ksql.functions.substring.legacy.args", "SUBSTRING has one meaning")
        .unless(&["false"]),
    Compat::rejected("ksql.query.pull.consistency.token.enabled", "there are no tokens")
        .unless(&["false"]),
    Compat::rejected("ksql.query.push.v2.continuation.tokens.enabled", "there are no tokens")
        .unless(&["false"]),
    Compat::rejected("ksql.udfs.enabled", "leave ksql.extension.dir empty").unless(&["true"]),
    always_on("ksql.cast.strings.preserve.nulls"),
    always_on("ksql.lambdas.enabled"),
    always_on("ksql.nested.error.set.null"),
    always_on("ksql.query.pull.limit.clause.enabled"),
    always_on("ksql.rowpartition.rowoffset.enabled"),
    always_on("ksql.suppress.enabled"),
    // Bounds and backups.
    Compat::rejected("ksql.query.*.max.bytes.buffering.total", STATE_BOUNDS).unless(&["-1"]),
    Compat::rejected("ksql.suppress.buffer.size.bytes", STATE_BOUNDS).unless(&["-1"]),
    Compat::rejected(
        "ksql.metastore.backup.location",
        "back up the command topic with ottla backup",
    ),
    Compat::rejected("ksql.enable.metastore.backup", "back up the command topic with ottla backup")
        .unless(&["false"]),
    // It bounded the memory of tables in 0.3.0. They are on the disk.
    Compat::harmless("sql.table.index.max.bytes"),
    // What only tunes or monitors ksqlDB.
    Compat::harmless("ksql.connect.request.timeout.ms"),
    Compat::harmless("ksql.endpoint.logging.*"),
    Compat::harmless("ksql.error.classifier.*"),
    Compat::harmless("ksql.healthcheck.interval.ms"),
    Compat::harmless("ksql.heartbeat.*"),
    Compat::harmless("ksql.idle.connection.timeout.seconds"),
    Compat::harmless("ksql.lag.reporting.*"),
    Compat::harmless("ksql.local.commands.location"),
    Compat::harmless("ksql.logging.server.*"),
    Compat::harmless("ksql.metric*"),
    Compat::harmless("ksql.query.cleanup.*"),
    Compat::harmless("ksql.query.pull.*thread.pool.size"),
    Compat::harmless("ksql.query.pull.forwarding.timeout.ms"),
    Compat::harmless("ksql.query.pull.metrics.enabled"),
    Compat::harmless("ksql.query.push.v2.*"),
    Compat::harmless("ksql.query.status.running.threshold.seconds"),
    Compat::harmless("ksql.queryanonymizer.*"),
    Compat::harmless("ksql.runtime.feature.shared.enabled"),
    Compat::harmless("ksql.server.command.blocked.threshold.error.ms"),
    Compat::harmless("ksql.server.exception.uncaught.handler.enable"),
    Compat::harmless("ksql.server.install.dir"),
    Compat::harmless("ksql.server.websockets.num.threads"),
    Compat::harmless("ksql.shared.runtimes.count"),
    Compat::harmless("ksql.sink.window.change.log.additional.retention"),
    Compat::harmless("ksql.transient.prefix"),
    Compat::harmless("ksql.transient.query.cleanup.*"),
    Compat::harmless("ksql.udf.*"),
    Compat::harmless("ksql.verticle.instances"),
    Compat::harmless("ksql.worker.pool.size"),
    // What only tunes or monitors Kafka Streams and the JVM.
    Compat::harmless("acceptable.recovery.lag"),
    Compat::harmless("built.in.metrics.version"),
    Compat::harmless("log4j.*"),
    Compat::harmless("max.warmup.replicas"),
    Compat::harmless("metric*"),
    Compat::harmless("opts"),
    Compat::harmless("*.opts"),
    Compat::harmless("poll.ms"),
    Compat::harmless("probing.rebalance.interval.ms"),
    Compat::harmless("rocksdb.*"),
    Compat::harmless("shutdown.timeout.ms"),
    Compat::harmless("topology.optimization"),
    Compat::harmless("upgrade.from"),
    Compat::harmless("windowstore.changelog.additional.retention.ms"),
];

/// Tells whether a setting is left out because that changes nothing. The error never repeats the
/// value, which may be a secret.
pub(crate) fn is_ignored(name: &str, value: &str) -> Result<bool, String> {
    let bare = name.strip_prefix(crate::config::STREAMS_PREFIX).unwrap_or(name);
    let is_value = |known: &&str| known.eq_ignore_ascii_case(value.trim());
    match COMPAT.iter().find(|entry| entry.covers(bare)).map(|entry| entry.handling) {
        None | Some(Handling::Implemented) => Ok(false),
        Some(Handling::Rejected { reason, unless })
            if !is_value(&"") && !unless.iter().any(is_value) =>
        {
            Err(format!("{name} is not supported: {reason}"))
        }
        Some(_) => Ok(true),
    }
}
