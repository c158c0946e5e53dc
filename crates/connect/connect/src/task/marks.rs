//! Tells SQL of a CDC source's transactions, if its config leaves `provide.transaction.metadata` out.
//!
//! The source then runs as with that setting, but its consumers expect what Debezium writes without it.
//! So an event's place in its transaction moves into a header. BEGIN and END records go to a topic
//! outside the source's prefix, as plain JSON that needs no subject in a registry.

use std::sync::Arc;

use client_core::{NewTopic, StateTopic};
use connector::{Error, Record, Settings, Source, Value};
use security::Operation;
use serde_json::{Value as Json, json};
use system_topics::commit_marks::{TRANSACTION_HEADER, TRANSACTIONS_PREFIX};
use wire::Str;

use super::pipeline::Written;
use super::source::SourceRun;

const METADATA: &str = "provide.transaction.metadata";
/// Asks the source for the metadata. Unlike [`METADATA`], it does not make a snapshot start again.
const REQUEST: &str = "ottla.marks";
/// The `topic.` settings with which SQL still finds a table's topic by the name in an END record.
const TOPIC_SETTINGS: [&str; 3] = ["topic.prefix", "topic.creation.", "topic.heartbeat."];

pub(super) struct Marks {
    /// Where the source addresses its BEGIN and END records.
    addressed: String,
    /// `None` if the source may not write it. Views then wait a second for the rest of a transaction.
    topic: Option<Arc<str>>,
    /// Whether the open transaction is marked.
    is_marked: bool,
}

/// What becomes of a record of the source.
pub(super) enum Marked {
    /// It is converted as usual, and then gets this header.
    Event(Option<records::Header>),
    Boundary(Written),
    LeftOut,
}

fn is_wanted(source: &dyn Source, settings: &Settings) -> bool {
    let renames = |name: &String| {
        name.starts_with("topic.") && !TOPIC_SETTINGS.iter().any(|it| name.starts_with(it))
    };
    let has_no_headers = settings
        .given("extended.headers.enabled")
        .is_some_and(|it| it.trim().eq_ignore_ascii_case("false"));
    source.description().settings.iter().any(|it| it.name == METADATA)
        && [METADATA, crate::copy::COPY, "transforms"].iter().all(|it| settings.given(it).is_none())
        && !settings.values().keys().any(renames)
        && !has_no_headers
}

/// The fields of a BEGIN or END record that SQL reads.
fn boundary(record: &Record) -> Json {
    let text = |name: &str| record.value.field(name).and_then(|(value, _)| value.as_text());
    let mut counts = Vec::new();
    if let Some((Value::Array(tables), _)) = record.value.field("data_collections") {
        for table in tables {
            if let Value::Struct(fields) = table
                && let [name, count] = &fields[..]
            {
                let name = name.as_text();
                counts.push(json!({"data_collection": name, "event_count": count.as_integer()}));
            }
        }
    }
    json!({"status": text("status"), "id": text("id"), "data_collections": counts})
}

/// Takes an event's place in its transaction out of its value.
fn take_place(record: &mut Record, has_ends: bool) -> Option<records::Header> {
    let (at, _) = record.value.schema.as_ref()?.field("transaction")?;
    let Value::Struct(fields) = &mut record.value.value else { return None };
    let Value::Struct(place) = std::mem::replace(fields.get_mut(at)?, Value::Null) else {
        return None;
    };
    // Views need the number only to compare it with an END record, and wait for that if they get one.
    let number = if has_ends { place.get(1)?.as_integer()?.to_string() } else { "-".to_owned() };
    let text = format!("{number} {}", place.first()?.as_text()?);
    Some(records::Header { key: TRANSACTION_HEADER.into(), value: Some(text.into()) })
}

impl Marks {
    pub(super) fn is_boundary(&self, record: &Record) -> bool {
        *record.topic == *self.addressed
    }
}

impl SourceRun<'_> {
    /// Prepares the topic. Returns the settings that the source needs, if it is to be marked.
    pub(super) async fn open_marks(
        &mut self,
        source: &dyn Source,
        settings: &Settings,
    ) -> Result<Option<Settings>, Error> {
        self.marks = None;
        let prefix = settings.given("topic.prefix").filter(|_| is_wanted(source, settings));
        let Some(prefix) = prefix.map(str::trim) else { return Ok(None) };
        let name = Str::from(format!("{TRANSACTIONS_PREFIX}{prefix}"));
        let new = NewTopic {
            partitions: Some(1),
            configs: vec![("cleanup.policy".into(), "delete".into())],
            ..self.topics.new.topic(&name)?.unwrap_or_default()
        };
        let cluster = &self.topics.cluster;
        let opened = async {
            let topic = StateTopic::new(cluster, name.clone());
            if !topic.exists().await? {
                topic.create(new).await?;
            }
            let permitted = cluster.topic_operations_unlogged(&[&*name].into()).await?;
            Ok::<_, client_core::Error>(permitted.values().all(|it| Operation::Write.is_in(*it)))
        };
        let topic = match opened.await {
            Ok(true) => Some(Arc::<str>::from(&*name)),
            Err(error) if error.may_pass() => {
                return Err(Error::Retry(format!("cannot create topic {name}: {error}")));
            }
            denied => {
                let reason =
                    denied.map_or_else(|it| it.to_string(), |_| "no permission".to_owned());
                tracing::info!(
                    "cannot write topic {name}, so views wait for transactions: {reason}"
                );
                None
            }
        };
        // It is not among the connector's active topics, which are those of its records.
        self.topics.known.extend(topic.clone().map(|it| (it, name)));
        let addressed = format!("{prefix}.transaction");
        // A source that resumes within a transaction does not repeat its BEGIN.
        let is_marked = self.context.worker.settings().are_nodes_upgraded();
        self.marks = Some(Marks { addressed, topic, is_marked });
        let mut values = settings.values().clone();
        values.insert(REQUEST.to_owned(), "true".to_owned());
        Ok(Some(Settings::from(values)))
    }

    /// Takes the metadata out of a record, or addresses it to the topic.
    pub(super) fn mark(&mut self, record: &mut Record) -> Marked {
        let Some(marks) = &mut self.marks else { return Marked::Event(None) };
        if !marks.is_boundary(record) {
            let header = take_place(record, marks.topic.is_some());
            return Marked::Event(header.filter(|_| marks.is_marked));
        }
        let value = boundary(record);
        if value["status"] == "BEGIN" {
            // A node of an earlier release would take the views past these transactions without the
            // topic, and its successor would wait for their events.
            marks.is_marked = self.context.worker.settings().are_nodes_upgraded();
        }
        let Some(topic) = marks.topic.as_ref().filter(|_| marks.is_marked) else {
            return Marked::LeftOut;
        };
        record.topic = Arc::clone(topic);
        let value = Some(value.to_string().into());
        Marked::Boundary(Written { key: None, value, headers: Vec::new() })
    }
}
