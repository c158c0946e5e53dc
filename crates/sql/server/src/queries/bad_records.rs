//! What a query in ksqlDB's language does with a record that it cannot read, compute or write: it
//! fails, unless it keeps a copy in a dead letter topic, or the user has asked to skip it.

use ottla_streams::{ErrorKind, StreamsError};
use sql::{PersistentQuery, ViewStopped};

use super::written_topics;
use crate::commands::Origin;
use crate::facts;
use crate::server::Server;

const FAIL_ON_DESERIALIZATION: &str = "ksql.fail.on.deserialization.error";
const FAIL_ON_PRODUCTION: &str = "ksql.fail.on.production.error";
const DEAD_LETTER_TOPIC: &str = "errors.dead.letter.queue.topic.name";

#[derive(Clone, Copy)]
pub(super) struct Skipping {
    /// `None` for a materialized view, whose plan decides.
    unreadable: Option<bool>,
    pub(super) failed: bool,
    pub(super) unwritable: bool,
}

impl Skipping {
    pub(super) fn of(server: &Server, query: &PersistentQuery, origin: &Origin) -> Self {
        // The topic of a materialized view must not differ from its store.
        if query.exchange_depth().is_some() {
            return Self { unreadable: None, failed: true, unwritable: false };
        }
        let has_dead_letters = query.streams_properties.contains_key(DEAD_LETTER_TOPIC)
            || server.config.settings.streams_properties().contains_key(DEAD_LETTER_TOPIC);
        let is_off = |name: &str| is_off(server, origin, name);
        Self {
            unreadable: Some(has_dead_letters || is_off(FAIL_ON_DESERIALIZATION)),
            failed: has_dead_letters,
            unwritable: has_dead_letters || is_off(FAIL_ON_PRODUCTION),
        }
    }

    /// The property of Streams for unreadable records.
    pub(super) fn handler(self) -> Option<(&'static str, &'static str)> {
        let class = if self.unreadable? {
            "org.apache.kafka.streams.errors.LogAndContinueExceptionHandler"
        } else {
            "org.apache.kafka.streams.errors.LogAndFailExceptionHandler"
        };
        Some(("deserialization.exception.handler", class))
    }
}

/// Whether a materialized view leaves out the records that it cannot read.
pub(super) fn skips_unreadable(server: &Server, view: &PersistentQuery, origin: &Origin) -> bool {
    let has_dead_letters = written_topics(view).count() > 1;
    has_dead_letters || is_off(server, origin, FAIL_ON_DESERIALIZATION)
}

/// A command holds the defaults of its release, so only a value that somebody has set counts.
fn is_off(server: &Server, origin: &Origin, name: &str) -> bool {
    let snapshot = server.commands.snapshot();
    let of_server = snapshot.settings.list().into_iter().find(|(known, ..)| *known == name);
    let given = origin.properties.get(name).map(String::as_str);
    let value = given.or_else(|| of_server.and_then(|(_, value, _)| value));
    value.is_some_and(|value| value.trim().eq_ignore_ascii_case("false"))
}

/// Describes why a query has stopped, with the way past a bad record.
pub(super) fn describe(query: &PersistentQuery, error: &StreamsError) -> String {
    let StreamsError::Task(cause) = error else { return error.to_string() };
    if cause.cause().is_some_and(|it| it.is::<ViewStopped>()) {
        return cause.message().to_owned();
    }
    let remedy = match cause.kind() {
        _ if query.exchange_depth().is_some() || cause.is_panic() => {
            return error.to_string();
        }
        // The query of a SOURCE table has no WITH clause of its own.
        ErrorKind::Deserialization if query.sink.is_none() => {
            format!(
                "Replace the table after SET '{FAIL_ON_DESERIALIZATION}'='false' to skip such records"
            )
        }
        ErrorKind::Deserialization | ErrorKind::Processing | ErrorKind::Serialization => {
            "Correct the query with CREATE OR REPLACE, or add DEAD_LETTER_TOPIC='name' to its WITH \
             clause to move such records to that topic"
                .to_owned()
        }
        _ => return error.to_string(),
    };
    format!("{error}. {remedy}")
}

/// Fails if a query of the first command version would miss matches of a join.
pub(super) async fn check_alignment(
    server: &Server,
    query: &PersistentQuery,
) -> Result<(), String> {
    for topic in query.unaligned_topics() {
        let layout = facts::layout(&server.own.cluster, &topic).await;
        if layout.map_err(|error| error.message)?.is_some_and(|(partitions, _)| partitions > 1) {
            return Err(format!(
                "Topic {topic} is joined without a repartition, because an older release created \
                 the query, so the join would miss keys that producers serialize differently. Its \
                 topics and state are kept. Drop the query, and create it again"
            ));
        }
    }
    Ok(())
}
