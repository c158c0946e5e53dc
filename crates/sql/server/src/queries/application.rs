//! Configures the Streams application of a persistent query.

use std::collections::BTreeMap;
use std::sync::Arc;

use budget::Account;
use client_core::{Admin, BoxFuture, TOPIC_RESOURCE};
use ottla_streams::{
    Cuts, Embedding, ErrorResponse, KafkaStreams, LocalState, Mode, StreamsConfig,
};
use sql::{Hooks, PersistentQuery};
use wire::Str;

use super::bad_records::{Skipping, skips_unreadable};
use super::hooks::hooks;
use crate::commands::Origin;
use crate::error::Result;
use crate::peers::address_text;
use crate::processing_log::QueryLog;
use crate::schema_rules::QueryRules;
use crate::server::Server;
use crate::standard::skip_hint;

/// ksqlDB's default, which differs from that of Streams.
pub(super) const CACHE_BYTES: usize = 10_000_000;
/// ksqlDB's default, for push queries. A persistent query commits sooner, since readers wait for it.
pub(super) const COMMIT_INTERVAL_MS: u64 = 2_000;
/// The default of a topic's `message.timestamp.after.max.ms`.
const AHEAD_MAX_MS: i64 = 3_600_000;
/// The default of a producer's `max.request.size`.
const REQUEST_BYTES: usize = 1 << 20;
/// The part of a changelog record that is left for its key and its batch.
const OVERHEAD_BYTES: usize = 4 << 10;

/// Returns the first of the properties that is set.
pub(super) fn property<T: std::str::FromStr>(
    all: &BTreeMap<String, String>,
    names: &[&str],
) -> Option<T> {
    names.iter().find_map(|name| all.get(*name)?.trim().parse().ok())
}

/// Makes a time in the far future an error of its record, if the brokers would reject it in a topic.
pub(super) async fn limit_event_time(
    server: &Server,
    topic: &str,
    hooks: &mut Hooks,
) -> Result<()> {
    let (admin, names) = (Admin::new(&server.own.cluster), [Str::copy_from(topic)]);
    let described =
        server.own.cluster.retrying(|| admin.describe_configs(TOPIC_RESOURCE, &names)).await?;
    let entries: Vec<_> =
        described.into_iter().filter_map(|(_, entries)| entries.ok()).flatten().collect();
    let value = |name: &str| entries.iter().find(|it| *it.name == *name)?.value.as_deref();
    let limit = value("message.timestamp.after.max.ms").and_then(|ms| ms.parse::<i64>().ok());
    if value("message.timestamp.type") == Some("LogAppendTime") {
        return Ok(());
    }
    hooks.clock =
        limit.is_some_and(|ms| ms <= AHEAD_MAX_MS).then(|| Arc::clone(&server.host.context));
    Ok(())
}

/// Returns what reads the columns of a view's indexes from the newest catalog.
fn indexed_columns(
    server: &Server,
    query: &PersistentQuery,
) -> impl Fn() -> Vec<Vec<String>> + Send + Sync + use<> {
    let view = query.sink.as_ref().filter(|it| it.is_materialized_view());
    let (topic, snapshots) = (view.map(|it| it.topic.clone()), server.commands.subscribe());
    move || {
        topic.as_ref().map_or_else(Vec::new, |it| snapshots.borrow().catalog.indexed_columns(it))
    }
}

/// Starts the tasks of a view again whenever its indexes change. Never returns.
pub(super) fn follow_indexes<'a>(
    server: &Server,
    query: &PersistentQuery,
    application: &'a KafkaStreams,
) -> BoxFuture<'a, ()> {
    let mut indexes = server.queries.indexes.subscribe();
    let current = indexed_columns(server, query);
    let mut known = current();
    Box::pin(async move {
        while indexes.changed().await.is_ok() {
            let before = std::mem::replace(&mut known, current());
            if before != known {
                application.restart_tasks();
            }
        }
    })
}

/// Returns the largest value that a changelog record can hold.
fn state_bytes_max(query: &PersistentQuery, of_server: &BTreeMap<String, String>) -> usize {
    let size = |names: &[&str]| {
        property(&query.streams_properties, names).or_else(|| property(of_server, names))
    };
    let request_bytes: usize =
        size(&["producer.max.request.size", "max.request.size"]).unwrap_or(REQUEST_BYTES);
    let record_bytes = request_bytes.min(size(&["topic.max.message.bytes"]).unwrap_or(usize::MAX));
    record_bytes - OVERHEAD_BYTES.min(record_bytes / 4)
}

/// Sets what only a materialized view needs.
fn configure_view(config: &mut StreamsConfig, query: &PersistentQuery, in_memory: bool) {
    if query.exchange_depth().is_some() {
        config.require_all_input();
    }
    // A second copy in memory could exceed the bound of a view that has stayed within it.
    if query.exchange_depth() > Some(0) && !in_memory {
        config.prefer_standby();
    }
}

fn add_view_hooks(hooks: &mut Hooks, server: &Server, query: &PersistentQuery, origin: &Origin) {
    hooks.skips_unreadable = skips_unreadable(server, query, origin);
    hooks.skip_hint = skip_hint(&server.commands.snapshot().catalog, &query.id).into();
    hooks.are_nodes_upgraded = Arc::clone(&server.are_nodes_upgraded);
    hooks.indexes = Arc::new(indexed_columns(server, query));
}

/// What the applications of one run of a query share with that.
pub(super) struct Run {
    pub(super) cuts: Arc<Cuts>,
    pub(super) rules: Arc<QueryRules>,
    pub(super) account: Account,
    pub(super) is_muted: bool,
}

pub(super) async fn build(
    server: &Server,
    (query, origin): (&PersistentQuery, &Origin),
    log: &Arc<QueryLog>,
    in_memory: bool,
    Run { cuts, rules, account, is_muted }: &Run,
) -> Result<KafkaStreams, String> {
    let workers = server.workers().await.map_err(|error| error.message)?;
    let of_server = server.config.settings.streams_properties();
    let mut hooks =
        Hooks { is_muted: *is_muted, memory: account.clone(), ..hooks(server, &server.own, log) };
    hooks.rules = (query.schema_ids() != [None; 2]).then(|| Arc::clone(rules) as _);
    add_view_hooks(&mut hooks, server, query, origin);
    let has_event_time =
        query.sources.iter().chain(&query.sink).any(|it| it.timestamp_column().is_some());
    if let Some(result) = query.sink.iter().chain(&query.sources).next().filter(|_| has_event_time)
    {
        limit_event_time(server, &result.topic, &mut hooks).await.map_err(|error| error.message)?;
    }
    hooks.state_bytes_max = state_bytes_max(query, &of_server);
    let topology = query.topology(&hooks).map_err(|it| it.to_string())?;

    let mut config = StreamsConfig::new(&server.config.group_of(&query.id), "localhost:9092");
    let cache = CACHE_BYTES.to_string();
    let threads = query.parallelism().min(server.config.threads).max(1).to_string();
    let defaults = [
        ("num.stream.threads", &*threads),
        ("cache.max.bytes.buffering", &*cache),
        ("isolation.level", "read_committed"),
    ];
    let given = of_server.iter().chain(&query.streams_properties);
    let given = given.map(|(name, value)| (name.as_str(), value.as_str()));
    let address = server.peers.own().map(address_text).unwrap_or_default();
    let fixed = [
        ("application.server", address.as_str()),
        // Sources have their own policy. This one is for repartition topics.
        ("auto.offset.reset", "earliest"),
        ("allow.auto.create.topics", "false"),
    ];
    let skipping = Skipping::of(server, query, origin);
    if skipping.failed {
        config.set_processing_handler(hooks.processing_handler());
    }
    for (name, value) in defaults.into_iter().chain(given).chain(fixed).chain(skipping.handler()) {
        config.set(name, value).map_err(|error| error.to_string())?;
    }
    config.fail_at_deleted_input();
    config.reserve_from(account.clone());
    configure_view(&mut config, query, in_memory);
    config.follow_cuts(query.has_epochs().then(|| Arc::clone(cuts)));
    config.store_warnings(Arc::<QueryLog>::clone(log));
    let listener = hooks.late_record_listener();
    config.set_late_record_listener(move |late| listener(late));
    config.set_production_handler(move |error: &ottla_streams::Error| {
        hooks.log_production_error(error);
        // A missing topic is not the record's fault.
        let is_of_topic = error.cause().is_some_and(|it| it.is::<ottla_streams::StreamsError>());
        if skipping.unwritable && !is_of_topic {
            ErrorResponse::Continue
        } else {
            ErrorResponse::Fail
        }
    });
    let state = if in_memory { LocalState::in_memory() } else { workers.state.clone() };
    let cluster = workers.cluster.clone();
    KafkaStreams::embedded(topology, config, Embedding { cluster, state, mode: Mode::Group })
        .inspect(KafkaStreams::skip_small_checkpoints)
        .map_err(|error| error.to_string())
}

/// Replaces the library's remedy, which is for its own applications.
pub(super) fn with_sql_remedy(mut message: String) -> String {
    if let Some(at) = message.find("kafka-streams-application-reset") {
        let clause = [". ", "; "].into_iter().filter_map(|end| message[..at].rfind(end)).max();
        message.truncate(clause.unwrap_or(at));
    } else if !message.contains("has different number of partitions") {
        return message;
    }
    message += if message.contains("inexact results") { ". Otherwise drop" } else { ". Drop" };
    message += " the query's sink, and create it again";
    if message.contains("state is missing") {
        message += "; or restore a deleted changelog with `ottla trash restore TOPIC --append`";
    }
    message
}

#[cfg(test)]
mod tests {
    #[test]
    fn added_partitions_are_reported_with_the_remedy_of_sql() {
        let message = "the topic has 1 partitions; reset the application with kafka-streams-application-reset, or not";
        assert_eq!(
            super::with_sql_remedy(message.to_owned()),
            "the topic has 1 partitions. Drop the query's sink, and create it again"
        );
    }
}
