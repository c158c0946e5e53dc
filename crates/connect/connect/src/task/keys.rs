//! Keeps the bytes of a table's keys from changing with the metadata of their columns.
//!
//! A key embeds its schema, and compaction compares bytes. After `DROP DEFAULT` or a new enum label, a
//! tombstone would not remove its row, which would come back when the tombstone expires. So a topic's
//! keys keep their schema until the type of a column changes.
//!
//! In a copy, that schema has only what the value is read with. Any other source keeps the schema of
//! its topic's last key, and begins a topic with Debezium's. So does a copy of an earlier release,
//! whose topics also keep their tombstones if they have several schemas already.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use client_core::{Admin, ConfigChange, StateTopic, TOPIC_RESOURCE};
use connector::fidelity::{DECIMAL_PRECISION, DECIMAL_SCALE, FORMAT};
use connector::logical::standard::PRECISION;
use connector::{Data, Error, Field, Kind, Original, Schema, Settings};
use wire::Str;

use super::source::SourceRun;
use crate::settings::KEY_CONVERTER;

/// Transaction markers may follow a topic's last record.
const LOOK_BACK: i64 = 8;
const TOMBSTONE_RETENTION: &str = "delete.retention.ms";
const DEFAULT_RETENTION_MS: &str = "86400000";
/// A hundred years.
const FOREVER_MS: &str = "3153600000000";

/// Returns the schema without defaults, labels and the like.
fn canonical(schema: &Schema) -> Schema {
    let kind = match &schema.kind {
        Kind::Array(element) => Kind::Array(canonical(element).into()),
        Kind::Struct(fields) => {
            let field =
                |it: &Field| Field { name: it.name.clone(), schema: canonical(&it.schema).into() };
            Kind::Struct(fields.iter().map(field).collect())
        }
        other => other.clone(),
    };
    let mut parameters = schema.parameters.clone();
    parameters
        .retain(|name, _| matches!(name.as_str(), "scale" | "length" | DECIMAL_SCALE | PRECISION));
    // PostgreSQL raises a precision without touching a row.
    if let Some(digits) = parameters.get_mut(PRECISION)
        && digits.parse::<u8>().is_ok_and(|it| it <= DECIMAL_PRECISION)
    {
        *digits = DECIMAL_PRECISION.to_string();
    }
    Schema { kind, parameters, doc: None, default: None, ..schema.clone() }
}

struct TopicKey {
    /// The connector's schema for which `written` was last chosen.
    given: Option<Arc<Schema>>,
    written: Arc<Schema>,
}

/// The schema with which the keys of each topic are written.
#[derive(Default)]
pub(super) struct KeySchemas {
    is_copy: bool,
    /// Whether the schema of a topic's last key stays.
    adopts: bool,
    /// The topics whose last key was looked for.
    adopted: HashSet<Arc<str>>,
    topics: HashMap<Arc<str>, TopicKey>,
}

impl KeySchemas {
    pub(super) fn of_source(worker: &Settings, settings: &Settings) -> Self {
        let own = if settings.given(KEY_CONVERTER.name).is_some() { settings } else { worker };
        let is_off = |it: &str| it.trim().eq_ignore_ascii_case("false");
        let embeds_schema =
            own.required(&KEY_CONVERTER).is_ok_and(|it| it.trim().ends_with("JsonConverter"))
                && !own.given("key.converter.schemas.enable").is_some_and(is_off);
        let is_copy = embeds_schema && settings.given(crate::copy::COPY).is_some();
        let adopts = embeds_schema && (!is_copy || settings.given(FORMAT).is_none());
        KeySchemas { is_copy, adopts, ..KeySchemas::default() }
    }

    /// Returns the key to write; `None` if it stays as it is.
    pub(super) fn stable(&mut self, topic: &Arc<str>, key: &Data) -> Option<Data> {
        let given = key.schema.as_ref().filter(|_| self.is_copy || self.adopted.contains(topic))?;
        let known = self.topics.get(topic);
        if let Some(known) =
            known.filter(|it| it.given.as_ref().is_some_and(|it| it.is_identical(given)))
        {
            return Some(Data::new(Arc::clone(&known.written), key.value.clone()));
        }
        let wanted = canonical(given);
        let written = match known {
            Some(known) if canonical(&known.written) == wanted => Arc::clone(&known.written),
            _ if self.is_copy => Arc::new(wanted),
            _ => Arc::clone(given),
        };
        let chosen = TopicKey { given: Some(Arc::clone(given)), written: Arc::clone(&written) };
        self.topics.insert(Arc::clone(topic), chosen);
        Some(Data::new(written, key.value.clone()))
    }
}

impl SourceRun<'_> {
    /// Adopts the key schema of a table's topic, if it has records.
    ///
    /// # Errors
    /// The cluster is away.
    pub(super) async fn adopt_keys(&mut self, topic: &Arc<str>) -> Result<(), Error> {
        let keys = &self.pipeline.keys;
        if !keys.adopts || keys.adopted.contains(topic) {
            return Ok(());
        }
        let stored = StateTopic::new(&self.topics.cluster, Str::copy_from(topic));
        let is_copy = keys.is_copy;
        let found = match outer_keys(&stored, is_copy).await {
            Ok(found) => found,
            Err(error) => {
                let text = format!("cannot read the keys of topic {topic}: {error}");
                if error.may_pass() {
                    return Err(Error::Retry(text));
                }
                if is_copy {
                    return Err(Error::Failed(text));
                }
                // As in Kafka Connect, a source needs only the permission to write.
                tracing::warn!("{text}");
                None
            }
        };
        self.pipeline.keys.adopted.insert(Arc::clone(topic));
        let Some(keys) = found else { return Ok(()) };
        let mut schemas = [None, None];
        for (schema, key) in schemas.iter_mut().zip(keys) {
            let original = Original { key: Some(key), ..Original::default() };
            let read = self.pipeline.read_own(topic, 0, &original).await;
            *schema = read.ok().and_then(|it| it.key.schema);
        }
        let [first, Some(written)] = schemas else { return Ok(()) };
        // The keys of another type were deleted when the table was read again.
        let has_aliases =
            first.is_some_and(|it| it != written && canonical(&it) == canonical(&written));
        self.pipeline.keys.topics.insert(Arc::clone(topic), TopicKey { given: None, written });
        if is_copy
            && has_aliases
            && let Err(error) = keep_tombstones(&stored).await
        {
            let text = format!(
                "deleted rows can come back in topic {topic}, as a key column was altered before the \
                 upgrade; set {TOMBSTONE_RETENTION}={FOREVER_MS} on it ({error})"
            );
            if self.context.counts.errors.warnings().set(&format!("{topic} tombstones"), &text) {
                tracing::warn!("{text}");
            }
        }
        Ok(())
    }
}

/// Returns the first and the last key, or the last one twice. The first may be in tiered storage.
async fn outer_keys(
    topic: &StateTopic,
    wants_first: bool,
) -> Result<Option<[bytes::Bytes; 2]>, client_core::Error> {
    if !topic.exists().await? {
        return Ok(None);
    }
    let end = topic.end_offsets(vec![0], false).await?.get(&0).copied().unwrap_or(0);
    let (mut replay, mut last) = (topic.replay(), None);
    replay.seek((end - LOOK_BACK).max(0));
    while let Some(records) = replay.next(end).await? {
        last = records.into_iter().rev().find_map(|it| it.key).or(last);
    }
    let mut replay = topic.replay();
    let mut first = last.clone().filter(|_| !wants_first);
    while first.is_none()
        && last.is_some()
        && let Some(records) = replay.next(end).await?
    {
        first = records.into_iter().find_map(|it| it.key);
    }
    Ok(first.zip(last).map(<[_; 2]>::from))
}

/// Leaves a retention alone that somebody has chosen.
async fn keep_tombstones(topic: &StateTopic) -> Result<(), client_core::Error> {
    let (admin, name) = (Admin::new(topic.cluster()), topic.name());
    let described = admin.describe_configs(TOPIC_RESOURCE, std::slice::from_ref(name)).await?.pop();
    let entries = described.map(|it| it.1).transpose()?.unwrap_or_default();
    let retention = entries.iter().find(|it| &*it.name == TOMBSTONE_RETENTION);
    if retention.and_then(|it| it.value.as_deref()) != Some(DEFAULT_RETENTION_MS) {
        return Ok(());
    }
    let change = ConfigChange::Set(Str::from_static(FOREVER_MS));
    admin
        .alter_configs(TOPIC_RESOURCE, name, vec![(Str::from_static(TOMBSTONE_RETENTION), change)])
        .await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use connector::Value;

    use super::*;

    fn written(keys: &mut KeySchemas, id: Schema) -> Schema {
        let key = Data::new(Schema::of_fields([("id", id)]).into(), Value::Null);
        let schema = keys.stable(&"t".into(), &key).and_then(|it| it.schema).expect("a copy");
        Schema::clone(&schema.fields()[0].schema)
    }

    #[test]
    fn only_another_type_changes_the_schema_of_a_key() {
        let plain = Schema::new(Kind::Int32);
        let serial = plain.clone().default_value(Value::Int32(0));
        let mut keys = KeySchemas { is_copy: true, ..KeySchemas::default() };
        assert_eq!(written(&mut keys, serial.clone().parameter("allowed", "a")), plain);
        let stored = Schema::of_fields([("id", serial.clone())]).into();
        keys.topics.insert("t".into(), TopicKey { given: None, written: stored });
        assert_eq!(written(&mut keys, plain), serial);
        assert_eq!(written(&mut keys, Schema::new(Kind::Int64)), Schema::new(Kind::Int64));
    }
}
