//! The settings of MongoDB's source.

use std::sync::Arc;

use bson::{Bson, Document, Timestamp};
use connector::{Importance, Setting, SettingError, Settings};
use java_regex::Regex;

use super::json::Style;
use crate::server::Address;

/// Where a stream begins if there is no offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StartPosition {
    Latest,
    At(Timestamp),
    /// With all documents that are there, as if they were inserted.
    Copy,
}

/// What a key or a value is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Output {
    Json,
    Bson,
}

#[derive(Clone)]
pub(crate) struct SourceConfig {
    pub(crate) address: Address,
    /// The name under which offsets are stored.
    pub(crate) partition: String,
    pub(crate) database: Option<String>,
    pub(crate) collection: Option<String>,
    pub(crate) pipeline: Vec<Bson>,
    pub(crate) full_document: Option<String>,
    pub(crate) before_change: Option<String>,
    pub(crate) only_document: bool,
    pub(crate) has_tombstones: bool,
    pub(crate) key_from_document: bool,
    pub(crate) key: Output,
    pub(crate) value: Output,
    pub(crate) style: Style,
    pub(crate) begin: StartPosition,
    pub(crate) copy_pipeline: Vec<Bson>,
    pub(crate) copy_only: Option<Regex>,
    pub(crate) batch: i32,
    pub(crate) wait_ms: i64,
    pub(crate) topics: Topics,
    pub(crate) heartbeat_ms: i64,
    pub(crate) heartbeat_topic: Arc<str>,
}

/// How topics are called.
#[derive(Clone, Debug)]
pub(crate) struct Topics {
    prefix: String,
    suffix: String,
    separator: String,
    names: Document,
}

const URI: Setting = Setting::string(
    "connection.uri",
    "Connection string of a replica set, such as \
     mongodb://user:password@host:27017/?authSource=admin.",
)
.default("mongodb://localhost:27017")
.importance(Importance::High)
.group("Connection");
const DATABASE: Setting = Setting::string("database", "Database to watch. All databases if empty.")
    .default("")
    .importance(Importance::High)
    .group("Changes");
const COLLECTION: Setting =
    Setting::string("collection", "Collection to watch. All collections if empty.")
        .default("")
        .importance(Importance::High)
        .group("Changes");
const PIPELINE: Setting = Setting::string(
    "pipeline",
    "Aggregation pipeline for the change stream, as a JSON array, such as [{\"$match\": {…}}].",
)
.default("[]")
.group("Changes");
const FULL_DOCUMENT: Setting = Setting::string(
    "change.stream.full.document",
    "Whether update events include the full document.",
)
.default("")
.one_of(&["", "default", "updateLookup", "whenAvailable", "required"])
.group("Changes");
const BEFORE_CHANGE: Setting = Setting::string(
    "change.stream.full.document.before.change",
    "Whether events include the document as it was before the change (the pre-image).",
)
.default("")
.one_of(&["", "default", "off", "whenAvailable", "required"])
.group("Changes");
const BEGIN: Setting = Setting::string(
    "startup.mode",
    "Where to start when there is no offset: at the next change, at a timestamp, or by copying \
     existing documents.",
)
.default("latest")
.one_of(&["latest", "timestamp", "copy_existing"])
.importance(Importance::High)
.group("Changes");
const BEGIN_AT: Setting = Setting::string(
    "startup.mode.timestamp.start.at.operation.time",
    "Start time for startup.mode=timestamp: seconds since the Unix epoch, or ISO 8601 such as \
     2020-01-02T03:04:05Z.",
)
.default("")
.group("Changes");
const COPY: Setting =
    Setting::boolean("copy.existing", "Former name of startup.mode=copy_existing.")
        .default("false")
        .importance(Importance::Low)
        .group("Changes");
const COPY_PIPELINE: Setting = Setting::string(
    "startup.mode.copy.existing.pipeline",
    "Aggregation pipeline for copied documents, as a JSON array.",
)
.default("")
.importance(Importance::Low)
.group("Changes");
const COPY_ONLY: Setting = Setting::string(
    "startup.mode.copy.existing.namespace.regex",
    "Regular expression that selects the namespaces (database.collection) to copy. It may match \
     any part of the name.",
)
.default("")
.importance(Importance::Low)
.group("Changes");
const ONLY_DOCUMENT: Setting = Setting::boolean(
    "publish.full.document.only",
    "Whether to publish only the changed document instead of the whole change event.",
)
.default("false")
.importance(Importance::High)
.group("Records");
const TOMBSTONES: Setting = Setting::boolean(
    "publish.full.document.only.tombstone.on.delete",
    "Whether to publish a tombstone for a delete when publish.full.document.only is true.",
)
.default("false")
.group("Records");
const DOCUMENT_KEY: Setting = Setting::boolean(
    "change.stream.document.key.as.key",
    "Whether the record key is the document key instead of the change event's ID.",
)
.default("true")
.group("Records");
const KEY: Setting = Setting::string("output.format.key", "Format of record keys.")
    .default("json")
    .one_of(&["json", "bson"])
    .group("Records");
const VALUE: Setting = Setting::string("output.format.value", "Format of record values.")
    .default("json")
    .one_of(&["json", "bson"])
    .group("Records");
const STYLE: Setting = Setting::class(
    "output.json.formatter",
    "JSON formatter class, in com.mongodb.kafka.connect.source.json.formatter: DefaultJson, \
     ExtendedJson or SimplifiedJson.",
)
.default("com.mongodb.kafka.connect.source.json.formatter.DefaultJson")
.group("Records");
const PREFIX: Setting =
    Setting::string("topic.prefix", "Prefix of topic names, before the database and collection.")
        .default("")
        .importance(Importance::High)
        .group("Topics");
const SUFFIX: Setting =
    Setting::string("topic.suffix", "Suffix of topic names, after the database and collection.")
        .default("")
        .group("Topics");
const SEPARATOR: Setting =
    Setting::string("topic.separator", "Separator between the parts of a topic name.")
        .default(".")
        .group("Topics");
const NAMES: Setting = Setting::string(
    "topic.namespace.map",
    "Namespace-to-topic mapping, as JSON: {\"shop.orders\": \"orders\", \"*\": \"rest\"}.",
)
.default("")
.group("Topics");
const BATCH: Setting =
    Setting::int("poll.max.batch.size", "Maximum number of change events in a batch.")
        .default("1000")
        .between(1, 100_000)
        .importance(Importance::Low)
        .group("Changes");
const WAIT: Setting = Setting::long(
    "poll.await.time.ms",
    "How long the server waits for new changes before it returns an empty batch, in milliseconds.",
)
.default("5000")
.between(1, 30_000)
.importance(Importance::Low)
.group("Changes");
const PARTITION: Setting = Setting::string(
    "offset.partition.name",
    "Name under which offsets are stored. A new name starts without an offset.",
)
.default("")
.importance(Importance::Low)
.group("Changes");
const HEARTBEAT: Setting = Setting::long(
    "heartbeat.interval.ms",
    "Interval between heartbeat records, which keep the resume token current while nothing \
     changes, in milliseconds. 0 disables heartbeats.",
)
.default("0")
.between(0, i64::MAX)
.group("Changes");
const HEARTBEAT_TOPIC: Setting =
    Setting::string("heartbeat.topic.name", "Topic for heartbeat records.")
        .default("__mongodb_heartbeats")
        .importance(Importance::Low)
        .group("Changes");

pub(crate) const ALL: &[Setting] = &[
    URI,
    DATABASE,
    COLLECTION,
    PIPELINE,
    FULL_DOCUMENT,
    BEFORE_CHANGE,
    BEGIN,
    BEGIN_AT,
    COPY,
    COPY_PIPELINE,
    COPY_ONLY,
    BATCH,
    WAIT,
    PARTITION,
    HEARTBEAT,
    HEARTBEAT_TOPIC,
    ONLY_DOCUMENT,
    TOMBSTONES,
    DOCUMENT_KEY,
    KEY,
    VALUE,
    STYLE,
    PREFIX,
    SUFFIX,
    SEPARATOR,
    NAMES,
];

impl SourceConfig {
    /// Reads the settings.
    ///
    /// # Errors
    /// The first that is wrong.
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let uri = settings.required(&URI)?;
        let address = Address::read(uri).map_err(|reason| SettingError::new(URI.name, reason))?;
        let named = |setting| -> Result<Option<String>, SettingError> {
            Ok(Some(settings.required(setting)?.to_owned()).filter(|name| !name.is_empty()))
        };
        let (database, collection) = (named(&DATABASE)?, named(&COLLECTION)?);
        if database.is_none() && collection.is_some() {
            return Err(SettingError::new(COLLECTION.name, "requires the database setting"));
        }
        let only_document = settings.boolean(&ONLY_DOCUMENT)?;
        let full_document = named(&FULL_DOCUMENT)?.filter(|mode| mode != "default");
        let partition = match settings.required(&PARTITION)? {
            "" => partition(&address, database.as_deref(), collection.as_deref()),
            name => name.to_owned(),
        };
        let output = |setting| -> Result<Output, SettingError> {
            let is_bson = settings.required(setting)?.eq_ignore_ascii_case("bson");
            Ok(if is_bson { Output::Bson } else { Output::Json })
        };
        let copy_only =
            named(&COPY_ONLY)?.map(|text| Regex::new(&text).map_err(|error| error.to_string()));
        Ok(SourceConfig {
            address,
            partition,
            database,
            collection,
            pipeline: stages(settings, &PIPELINE)?,
            full_document: full_document
                .or_else(|| only_document.then(|| "updateLookup".to_owned())),
            before_change: named(&BEFORE_CHANGE)?.filter(|mode| mode != "default"),
            only_document,
            has_tombstones: only_document && settings.boolean(&TOMBSTONES)?,
            key_from_document: settings.boolean(&DOCUMENT_KEY)?,
            key: output(&KEY)?,
            value: output(&VALUE)?,
            style: style(settings)?,
            begin: begin(settings)?,
            copy_pipeline: stages(settings, &COPY_PIPELINE)?,
            copy_only: copy_only
                .transpose()
                .map_err(|reason| SettingError::new(COPY_ONLY.name, reason))?,
            batch: i32::try_from(settings.integer(&BATCH)?).unwrap_or(1),
            wait_ms: settings.integer(&WAIT)?,
            topics: Topics::read(settings)?,
            heartbeat_ms: settings.integer(&HEARTBEAT)?,
            heartbeat_topic: settings.required(&HEARTBEAT_TOPIC)?.into(),
        })
    }
}

fn partition(address: &Address, database: Option<&str>, collection: Option<&str>) -> String {
    let hosts = address.hosts.iter().map(|(host, port)| format!("{host}:{port}"));
    let hosts = hosts.collect::<Vec<_>>().join(",");
    let collection = collection.map(|name| format!(".{name}")).unwrap_or_default();
    format!("mongodb://{hosts}/{}{collection}", database.unwrap_or_default())
}

fn stages(settings: &Settings, setting: &Setting) -> Result<Vec<Bson>, SettingError> {
    let text = settings.required(setting)?.trim();
    if text.is_empty() {
        return Ok(Vec::new());
    }
    let wrong = |reason: String| SettingError::new(setting.name, reason);
    let json: serde_json::Value = serde_json::from_str(text).map_err(|e| wrong(e.to_string()))?;
    match Bson::try_from(json).map_err(|error| wrong(error.to_string()))? {
        Bson::Array(stages) => Ok(stages),
        _ => Err(wrong("must be a JSON array of pipeline stages".to_owned())),
    }
}

fn style(settings: &Settings) -> Result<Style, SettingError> {
    let class = settings.required(&STYLE)?;
    match class.rsplit('.').next() {
        Some("DefaultJson") => Ok(Style::Default),
        Some("ExtendedJson") => Ok(Style::Extended),
        Some("SimplifiedJson") => Ok(Style::Simplified),
        _ => Err(SettingError::new(STYLE.name, format!("has the unknown class {class}"))),
    }
}

fn begin(settings: &Settings) -> Result<StartPosition, SettingError> {
    let mode = settings.required(&BEGIN)?.to_ascii_lowercase();
    let copies = settings.given(BEGIN.name).is_none() && settings.boolean(&COPY)?;
    if mode == "copy_existing" || copies {
        return Ok(StartPosition::Copy);
    }
    let text = settings.required(&BEGIN_AT)?.trim();
    if mode != "timestamp" || text.is_empty() {
        return Ok(StartPosition::Latest);
    }
    let seconds = match text.parse::<u32>() {
        Ok(seconds) => Some(seconds),
        Err(_) => {
            text.parse::<jiff::Timestamp>().ok().and_then(|at| at.as_second().try_into().ok())
        }
    };
    let wrong =
        || SettingError::new(BEGIN_AT.name, format!("is {text:?}, which is not a valid timestamp"));
    Ok(StartPosition::At(Timestamp { time: seconds.ok_or_else(wrong)?, increment: 0 }))
}

impl Topics {
    fn read(settings: &Settings) -> Result<Self, SettingError> {
        let separator = settings.required(&SEPARATOR)?.to_owned();
        let prefix = settings.required(&PREFIX)?.trim();
        let suffix = settings.required(&SUFFIX)?.trim();
        let names = settings.required(&NAMES)?;
        let wrong = |reason: &str| SettingError::new(NAMES.name, reason);
        let names = match names.trim() {
            "" => Document::new(),
            text => super::json::read(text).ok_or_else(|| wrong("must be a JSON object"))?,
        };
        if names.keys().any(|name| name.starts_with('/')) {
            return Err(wrong(
                "contains regular expressions, which are not supported; list the collections by \
                 name",
            ));
        }
        Ok(Topics {
            prefix: if prefix.is_empty() { String::new() } else { format!("{prefix}{separator}") },
            suffix: if suffix.is_empty() { String::new() } else { format!("{separator}{suffix}") },
            separator,
            names,
        })
    }

    /// Returns the topic for changes of a collection, or of a whole database.
    pub(crate) fn of(&self, database: &str, collection: &str) -> String {
        let join = |first: &str| match collection {
            "" => first.to_owned(),
            collection => format!("{first}{}{collection}", self.separator),
        };
        let mapped = |name: &str| self.names.get_str(name).ok().filter(|topic| !topic.is_empty());
        let name =
            match (mapped(&format!("{database}.{collection}")), mapped(database), mapped("*")) {
                (Some(topic), _, _) => topic.to_owned(),
                (None, Some(topic), _) => join(topic),
                (None, None, Some(topic)) => topic.to_owned(),
                (None, None, None) => join(database),
            };
        format!("{}{name}{}", self.prefix, self.suffix)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn config(values: &[(&str, &str)]) -> Result<SourceConfig, SettingError> {
        let values = values.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        SourceConfig::read(&Settings::from(values.collect::<BTreeMap<_, _>>()))
    }

    #[test]
    fn topics_and_offsets_have_the_names_of_mongodbs_connector() {
        let names = r#"{"shop.orders": "orders", "shop": "store", "*": "rest"}"#;
        let config = |more: &[(&str, &str)]| config(more).unwrap_or_else(|error| panic!("{error}"));
        let mapped = config(&[("topic.namespace.map", names), ("topic.prefix", "p")]).topics;
        assert_eq!(mapped.of("shop", "orders"), "p.orders");
        assert_eq!(mapped.of("shop", "items"), "p.store.items");
        assert_eq!(mapped.of("other", "x"), "p.rest");
        let usual = config(&[("database", "shop"), ("collection", "orders")]);
        assert_eq!(usual.topics.of("shop", "orders"), "shop.orders");
        assert_eq!(usual.partition, "mongodb://localhost:27017/shop.orders");
    }

    #[test]
    fn wrong_settings_are_named() {
        for (name, value) in [
            ("pipeline", "{}"),
            ("output.json.formatter", "x.Own"),
            ("collection", "alone"),
            ("topic.namespace.map", "[]"),
        ] {
            assert_eq!(config(&[(name, value)]).err().expect("it is wrong").name, name);
        }
    }
}
