//! Debezium's change events for MongoDB documents.

use std::collections::HashMap;
use std::sync::Arc;

use bson::{Document, RawBsonRef, RawDocument, RawDocumentBuf, Timestamp};
use connector::debezium::Adjustment;
use connector::{
    Data, Header, JsonObject, Kind, Schema, SettingError, Settings, SourceRecord, Value, Warnings,
};
use env::Env;

use super::fields::{self, FieldRule};
use super::filter::Filter;
use super::settings::{
    DELIMITER, HEADERS, HEARTBEAT_PREFIX, HEARTBEAT_TOPIC, PREFIX, SCHEMA_NAMES, TOMBSTONES,
};
use super::{offsets, schemas};
use crate::capture::{self, Existing, Format, Namespace, ResumeToken};
use crate::error::Error;
use crate::json::{Mode, Writer};

/// The release whose events these are.
const VERSION: &str = "3.6.1.Final";
const DOCUMENTS: Writer = Writer::compact(Mode::Strict);
const KEYS: Writer = Writer::compact(Mode::Relaxed);
const UPDATED_FIELDS: Writer = Writer::new(Mode::Relaxed);
/// Bounds the cache where collections come and go.
const COLLECTIONS_MAX: usize = 10_000;

pub(super) struct Records {
    env: Env,
    prefix: Arc<str>,
    delimiter: String,
    schema_names: Adjustment,
    has_tombstones: bool,
    heartbeat_topic: Arc<str>,
    headers: Vec<Header>,
    partition: Arc<JsonObject>,
    filter: Arc<Filter>,
    warnings: Warnings,
    rules: Vec<FieldRule>,
    /// `None` for a collection that is not captured.
    collections: HashMap<Namespace, Option<Arc<Collection>>>,
}

struct Collection {
    database: Arc<str>,
    name: Arc<str>,
    topic: Arc<str>,
    key: Arc<Schema>,
    envelope: Arc<Schema>,
    rules: Vec<FieldRule>,
}

/// The variable parts of an envelope.
struct Change<'a> {
    op: &'static str,
    /// A document with the `_id`.
    key: &'a RawDocument,
    before: Option<&'a RawDocument>,
    after: Option<&'a RawDocument>,
    update: Option<&'a RawDocument>,
    snapshot: &'static str,
    time: Option<Timestamp>,
    wall_time: Option<i64>,
    /// `lsid` and `txnNumber`.
    transaction: Option<(String, i64)>,
}

impl Records {
    pub(super) fn new(
        env: &Env,
        settings: &Settings,
        filter: Arc<Filter>,
    ) -> Result<Self, SettingError> {
        let prefix = settings.required(&PREFIX)?.trim();
        if schemas::topic(prefix) != prefix {
            let reason = "may contain only letters, digits, hyphens, dots and underscores";
            return Err(SettingError::new(PREFIX.name, reason));
        }
        let delimiter = settings.required(&DELIMITER)?.to_owned();
        let heartbeat_prefix = match settings.given("heartbeat.topics.prefix") {
            Some(former) if settings.given(HEARTBEAT_PREFIX.name).is_none() => former,
            _ => settings.required(&HEARTBEAT_PREFIX)?,
        };
        let heartbeat_topic = match settings.required(&HEARTBEAT_TOPIC)?.trim() {
            "" => format!("{heartbeat_prefix}{delimiter}{prefix}").into(),
            name => name.into(),
        };
        let run_id = bson::Uuid::from_bytes(env.random().uuid()).to_string();
        let context = [
            ("connectorLogicalName", prefix),
            ("taskId", "0"),
            ("connectorName", "mongodb"),
            ("runId", &run_id),
        ];
        let headers = context.map(|(name, value)| Header {
            name: format!("__debezium.context.{name}").into(),
            data: Data::new(Schema::new(Kind::String).into(), Value::text(value)),
        });
        Ok(Records {
            env: env.clone(),
            prefix: prefix.into(),
            delimiter,
            schema_names: Adjustment::parse(settings.required(&SCHEMA_NAMES)?),
            has_tombstones: settings.boolean(&TOMBSTONES)?,
            heartbeat_topic,
            headers: if settings.boolean(&HEADERS)? { headers.into() } else { Vec::new() },
            partition: Arc::new(offsets::partition(prefix)),
            filter,
            warnings: Warnings::default(),
            rules: fields::read(settings)?,
            collections: HashMap::new(),
        })
    }

    fn collection(&mut self, namespace: &Namespace) -> Result<Option<Arc<Collection>>, Error> {
        if let Some(known) = self.collections.get(namespace) {
            return Ok(known.clone());
        }
        let Namespace { database, collection } = namespace;
        let mut rules = Vec::new();
        for rule in &self.rules {
            if rule.namespace.matches(&format!("{database}.{collection}"))? {
                rules.push(rule.clone());
            }
        }
        let topic = schemas::topic(&[&*self.prefix, database, collection].join(&self.delimiter));
        let name = |suffix| self.schema_names.schema_name(&format!("{topic}.{suffix}"));
        let captured = self.filter.includes(namespace)?.then(|| {
            Arc::new(Collection {
                database: database.as_str().into(),
                name: collection.as_str().into(),
                topic: topic.as_str().into(),
                key: schemas::key(name("Key")).into(),
                envelope: schemas::envelope(name("Envelope")).into(),
                rules,
            })
        });
        if self.collections.len() >= COLLECTIONS_MAX {
            self.collections.clear();
        }
        self.collections.insert(namespace.clone(), captured.clone());
        Ok(captured)
    }

    fn record(
        &self,
        collection: &Collection,
        change: Change<'_>,
        offset: JsonObject,
    ) -> Result<SourceRecord, Error> {
        let missing = || Error::Fatal(format!("a document for {} has no _id", collection.topic));
        let id = KEYS.value(change.key.get("_id")?.ok_or_else(missing)?)?;
        let now = self.env.clock().wall_ms();
        let happened_at =
            change.wall_time.or_else(|| change.time.map(|at| i64::from(at.time) * 1_000));
        let ms = happened_at.unwrap_or(now);
        let (lsid, txn_number) = change.transaction.unzip();
        let source = vec![
            Value::text(VERSION),
            Value::text("mongodb"),
            Value::String(Arc::clone(&self.prefix)),
            Value::Int64(ms),
            Value::text(change.snapshot),
            Value::String(Arc::clone(&collection.database)),
            Value::Null,
            Value::Int64(ms.saturating_mul(1_000)),
            Value::Int64(ms.saturating_mul(1_000_000)),
            Value::String(Arc::clone(&collection.name)),
            Value::Int32(change.time.map_or(-1, |at| at.increment.cast_signed())),
            lsid.map_or(Value::Null, Value::text),
            txn_number.map_or(Value::Null, Value::Int64),
            change.wall_time.map_or(Value::Null, Value::Int64),
        ];
        let envelope = vec![
            collection.json(change.before, DOCUMENTS, FieldRule::apply)?,
            collection.json(change.after, DOCUMENTS, FieldRule::apply)?,
            change
                .update
                .map_or(Ok(Value::Null), |update| collection.update_description(update))?,
            Value::Struct(source),
            Value::text(change.op),
            Value::Int64(now),
            Value::Null,
        ];
        let key = Data::new(Arc::clone(&collection.key), Value::Struct(vec![Value::text(id)]));
        let value = Data::new(Arc::clone(&collection.envelope), Value::Struct(envelope));
        let mut record = capture::record(Arc::clone(&collection.topic), key, value);
        record.headers.clone_from(&self.headers);
        Ok(SourceRecord {
            record,
            source_partition: self.partition(),
            source_offset: offset.into(),
            happened_at,
            rows: Vec::new(),
        })
    }
}

impl Collection {
    fn json(
        &self,
        document: Option<&RawDocument>,
        writer: Writer,
        apply: fn(&FieldRule, &mut Document) -> Result<(), Error>,
    ) -> Result<Value, Error> {
        let Some(raw) = document else { return Ok(Value::Null) };
        if self.rules.is_empty() {
            return Ok(Value::text(writer.document(raw)?));
        }
        let mut document = Document::try_from(raw)?;
        self.rules.iter().try_for_each(|rule| apply(rule, &mut document))?;
        Ok(Value::text(writer.document(&RawDocumentBuf::try_from(document)?)?))
    }

    fn update_description(&self, update: &RawDocument) -> Result<Value, Error> {
        let path = |path: &str| {
            let renamed =
                self.rules.iter().try_fold(path.to_owned(), |path, rule| rule.apply_to_path(&path));
            renamed.map(Value::text)
        };
        let (mut removed, mut truncated) = (Vec::new(), Vec::new());
        for field in update.get_array("removedFields").into_iter().flatten() {
            removed.extend(field?.as_str().and_then(path));
        }
        for array in update.get_array("truncatedArrays").into_iter().flatten() {
            if let RawBsonRef::Document(array) = array? {
                let size = Value::Int32(array.get_i32("newSize")?);
                truncated.extend(
                    path(array.get_str("field")?).map(|path| Value::Struct(vec![path, size])),
                );
            }
        }
        let list =
            |values: Vec<Value>| if values.is_empty() { Value::Null } else { Value::Array(values) };
        let updated = update.get_document("updatedFields").ok();
        let updated = self.json(updated, UPDATED_FIELDS, FieldRule::apply_to_update)?;
        Ok(Value::Struct(vec![list(removed), updated, list(truncated)]))
    }
}

impl Format for Records {
    fn warnings(&self) -> Warnings {
        self.warnings.clone()
    }

    fn recovery_hint(&self) -> &'static str {
        "set snapshot.mode=when_needed, or reset the connector's offsets, to take a new snapshot"
    }

    fn partition(&self) -> Arc<JsonObject> {
        Arc::clone(&self.partition)
    }

    fn existing(&mut self, existing: &Existing<'_>) -> Result<Option<SourceRecord>, Error> {
        let Some(collection) = self.collection(existing.namespace)? else { return Ok(None) };
        let mut offset = self.offset(existing.position)?;
        if !existing.is_last {
            offset.insert("initsync".to_owned(), true.into());
        }
        let change = Change {
            op: "r",
            key: existing.document,
            before: None,
            after: Some(existing.document),
            update: None,
            snapshot: if existing.is_last { "last" } else { "true" },
            time: None,
            wall_time: None,
            transaction: None,
        };
        self.record(&collection, change, offset).map(Some)
    }

    fn change(&mut self, event: &RawDocument, out: &mut Vec<SourceRecord>) -> Result<(), Error> {
        let op = match event.get_str("operationType")? {
            "drop" | "rename" => return self.filter.warn_if_replaced(event, &self.warnings),
            operation if !self.filter.includes_operation(operation) => return Ok(()),
            "insert" => "c",
            "delete" => "d",
            _ => "u",
        };
        let ns = event.get_document("ns")?;
        let namespace = Namespace {
            database: ns.get_str("db")?.into(),
            collection: ns.get_str("coll")?.into(),
        };
        let Some(collection) = self.collection(&namespace)? else { return Ok(()) };
        let part =
            |name: &str| Ok::<_, Error>(event.get(name)?.and_then(|part| part.as_document()));
        let time = event.get_timestamp("clusterTime").ok();
        let mut offset = offsets::offset(event.get_document("_id")?, time);
        let mut transaction = None;
        if let Some(lsid) = part("lsid")?
            && let Ok(number) = event.get_i64("txnNumber")
        {
            let lsid = DOCUMENTS.document(lsid)?;
            offset.insert("lsid".to_owned(), lsid.as_str().into());
            offset.insert("txnNumber".to_owned(), number.into());
            transaction = Some((lsid, number));
        }
        let change = Change {
            op,
            key: event.get_document("documentKey")?,
            before: part("fullDocumentBeforeChange")?,
            after: part("fullDocument")?,
            update: part("updateDescription")?,
            snapshot: "false",
            time,
            wall_time: event.get_datetime("wallTime").ok().map(|at| at.timestamp_millis()),
            transaction,
        };
        let record = self.record(&collection, change, offset)?;
        let mut tombstone = (op == "d" && self.has_tombstones).then(|| record.clone());
        if let Some(tombstone) = &mut tombstone {
            tombstone.record.value = Data::NULL;
        }
        out.push(record);
        out.extend(tombstone);
        Ok(())
    }

    fn offset(&self, position: &ResumeToken) -> Result<JsonObject, Error> {
        Ok(offsets::offset(position, None))
    }

    fn heartbeat(&self, position: &ResumeToken) -> Result<SourceRecord, Error> {
        let data = |schema: Schema, value| Data::new(schema.into(), Value::Struct(vec![value]));
        let key = data(schemas::heartbeat_key(), Value::String(Arc::clone(&self.prefix)));
        let value = data(schemas::heartbeat_value(), Value::Int64(self.env.clock().wall_ms()));
        Ok(SourceRecord {
            record: capture::record(Arc::clone(&self.heartbeat_topic), key, value),
            source_partition: self.partition(),
            source_offset: self.offset(position)?.into(),
            happened_at: None,
            rows: Vec::new(),
        })
    }
}

#[cfg(test)]
mod tests {
    use bson::rawdoc;

    use super::*;

    fn records(operation: &str) -> Vec<SourceRecord> {
        let settings =
            crate::settings(&[("topic.prefix", "p"), ("field.exclude.list", "*.*.secret")]);
        let filter = Arc::new(Filter::read(&settings).expect("valid"));
        let event = rawdoc! {
            "_id": { "_data": "82" },
            "operationType": operation,
            "ns": { "db": "shop", "coll": "ä b" },
            "documentKey": { "_id": { "a": 1_i64, "b": "x" } },
            "fullDocument": { "n": 1_i64, "secret": 2, "m": 3 },
        };
        let mut out = Vec::new();
        let mut records = Records::new(&Env::sim(1), &settings, filter).expect("valid");
        records.change(&event, &mut out).expect("an event");
        assert_eq!(records.warnings().entries().len(), usize::from(operation == "drop"));
        out
    }

    #[test]
    fn events_have_debeziums_topic_key_and_document() {
        let record = records("replace").remove(0).record;
        let text =
            |data: &Data, name| data.field(name).and_then(|(v, _)| v.as_text().map(str::to_owned));
        assert_eq!(&*record.topic, "p.shop.__b");
        assert_eq!(text(&record.key, "id").as_deref(), Some(r#"{"a": 1,"b": "x"}"#));
        assert_eq!(text(&record.value, "op").as_deref(), Some("u"));
        assert_eq!(
            text(&record.value, "after").as_deref(),
            Some(r#"{"n": {"$numberLong": "1"},"m": 3}"#)
        );
        assert_eq!(records("delete")[1].record.value, Data::NULL);
        assert!(records("drop").is_empty());
    }
}
