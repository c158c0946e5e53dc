//! The settings of MongoDB's connector, and what they mean here.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use connector::{Importance, Setting, SettingError, Settings};

use crate::server::Address;

/// How a document gets its `_id`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdFrom {
    /// A new one each time.
    ObjectId,
    Uuid,
    /// Topic, partition and offset.
    Place,
    FullKey,
    /// Some fields of the key.
    PartialKey,
    /// Some fields of the value.
    PartialValue,
    /// The field `_id` of the key.
    InKey,
    /// The field `_id` of the value.
    InValue,
}

/// What a document does to the collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Write {
    Insert,
    /// Replaces the document with the same `_id`, or inserts.
    Replace,
    /// Replaces the document with the same fields as `_id` has.
    ReplaceByFields,
    /// Sets the fields, and `_insertedTS` and `_modifiedTS`.
    Update,
    UpdateByFields,
}

/// What turns change events into writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Changes {
    /// Debezium's events of tables.
    Tables,
    /// Debezium's events of MongoDB.
    Documents,
    /// MongoDB's own change streams.
    Streams,
}

/// Which fields stay.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Projection {
    #[default]
    All,
    Only(Vec<String>),
    Without(Vec<String>),
}

/// What happens to the records of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Config {
    pub(crate) database: String,
    /// The topic's name if there is none.
    pub(crate) collection: Option<String>,
    pub(crate) id: IdFrom,
    pub(crate) replaces_id: bool,
    /// Fields of the partial strategies.
    pub(crate) id_fields: Projection,
    pub(crate) write: Write,
    pub(crate) delete: bool,
    pub(crate) changes: Option<Changes>,
    pub(crate) fields: Projection,
    pub(crate) without_nulls: bool,
    pub(crate) batch: usize,
}

/// The settings of all topics.
#[derive(Clone)]
pub(crate) struct Configs {
    pub(crate) address: Address,
    usual: Arc<Config>,
    topics: HashMap<String, Arc<Config>>,
}

const URI: Setting = Setting::string(
    "connection.uri",
    "Connection string, such as mongodb://user:password@host:27017/?authSource=admin.",
)
.default("mongodb://localhost:27017")
.importance(Importance::High)
.group("Connection");
const DATABASE: Setting = Setting::string("database", "Database to write to.")
    .not_empty()
    .importance(Importance::High)
    .group("Collection");
const COLLECTION: Setting =
    Setting::string("collection", "Collection to write to. Defaults to the topic name.")
        .default("")
        .importance(Importance::High)
        .group("Collection");
const ID: Setting = Setting::class(
    "document.id.strategy",
    "Class that generates the _id, in com.mongodb.kafka.connect.sink.processor.id.strategy: \
     BsonOidStrategy, FullKeyStrategy, PartialKeyStrategy, PartialValueStrategy, \
     ProvidedInKeyStrategy, ProvidedInValueStrategy, KafkaMetaDataStrategy or UuidStrategy.",
)
.default("com.mongodb.kafka.connect.sink.processor.id.strategy.BsonOidStrategy")
.group("Documents");
const REPLACES_ID: Setting = Setting::boolean(
    "document.id.strategy.overwrite.existing",
    "Whether the generated _id replaces an _id in the record value.",
)
.default("false")
.group("Documents");
const KEY_TYPE: Setting = Setting::string(
    "document.id.strategy.partial.key.projection.type",
    "Whether PartialKeyStrategy includes or excludes the listed key fields.",
)
.default("")
.one_of(&["", "none", "allowlist", "blocklist"])
.group("Documents");
const KEY_LIST: Setting =
    Setting::list("document.id.strategy.partial.key.projection.list", "Fields of the projection.")
        .or_nothing()
        .group("Documents");
const VALUE_TYPE: Setting = Setting::string(
    "document.id.strategy.partial.value.projection.type",
    "Whether PartialValueStrategy includes or excludes the listed value fields.",
)
.default("")
.one_of(&["", "none", "allowlist", "blocklist"])
.group("Documents");
const VALUE_LIST: Setting = Setting::list(
    "document.id.strategy.partial.value.projection.list",
    "Fields of the projection.",
)
.or_nothing()
.group("Documents");
const WRITE: Setting = Setting::class(
    "writemodel.strategy",
    "Write model class, in com.mongodb.kafka.connect.sink.writemodel.strategy: \
     DefaultWriteModelStrategy, ReplaceOneDefaultStrategy, ReplaceOneBusinessKeyStrategy, \
     InsertOneDefaultStrategy, UpdateOneTimestampsStrategy or \
     UpdateOneBusinessKeyTimestampStrategy.",
)
.default("com.mongodb.kafka.connect.sink.writemodel.strategy.DefaultWriteModelStrategy")
.group("Documents");
const DELETE: Setting = Setting::boolean(
    "delete.on.null.values",
    "Whether a tombstone deletes the document whose _id matches the record key.",
)
.default("false")
.group("Documents");
const CHANGES: Setting = Setting::class(
    "change.data.capture.handler",
    "CDC handler class, in com.mongodb.kafka.connect.sink.cdc: \
     debezium.rdbms.postgres.PostgresHandler, debezium.rdbms.mysql.MysqlHandler, \
     debezium.mongodb.MongoDbHandler, debezium.mongodb.ChangeStreamHandler or \
     mongodb.ChangeStreamHandler.",
)
.default("")
.group("Documents");
const PROCESSORS: Setting = Setting::list(
    "post.processor.chain",
    "Post processors to apply to each document: DocumentIdAdder, AllowListValueProjector, \
     BlockListValueProjector or NullFieldValueRemover.",
)
.default("com.mongodb.kafka.connect.sink.processor.DocumentIdAdder")
.group("Documents");
const FIELDS_TYPE: Setting = Setting::string(
    "value.projection.type",
    "Whether the value projection includes or excludes the listed fields.",
)
.default("none")
.one_of(&["none", "allowlist", "blocklist", "whitelist", "blacklist"])
.group("Documents");
const FIELDS: Setting = Setting::list("value.projection.list", "Fields of the projection.")
    .or_nothing()
    .group("Documents");
const BATCH: Setting = Setting::int(
    "max.batch.size",
    "Maximum number of documents in a bulk write. 0 means no limit.",
)
.default("0")
.between(0, 100_000)
.group("Documents");

pub(crate) const ALL: &[Setting] = &[
    URI,
    DATABASE,
    COLLECTION,
    ID,
    REPLACES_ID,
    KEY_TYPE,
    KEY_LIST,
    VALUE_TYPE,
    VALUE_LIST,
    WRITE,
    DELETE,
    CHANGES,
    PROCESSORS,
    FIELDS_TYPE,
    FIELDS,
    BATCH,
];

/// Settings that would change what is written, and that this connector does not have.
const UNKNOWN: &[&str] = &[
    "namespace.mapper",
    "timeseries.timefield",
    "field.renamer.mapping",
    "field.renamer.regexp",
    "delete.writemodel.strategy",
];

impl Configs {
    /// Reads the settings, and those of single topics in `topic.override.TOPIC.NAME`.
    ///
    /// # Errors
    /// The first that is wrong.
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        const PREFIX: &str = "topic.override.";
        let mut own: BTreeMap<&str, BTreeMap<String, String>> = BTreeMap::new();
        for (name, value) in settings.values() {
            let Some(rest) = name.strip_prefix(PREFIX) else { continue };
            // Both topics and settings may have dots.
            let split = ALL.iter().find_map(|known| {
                Some((rest.strip_suffix(known.name)?.strip_suffix('.')?, known.name))
            });
            let (topic, known) = split.ok_or_else(|| {
                SettingError::new(name, "must have the form topic.override.TOPIC.SETTING")
            })?;
            own.entry(topic).or_default().insert(known.to_owned(), value.clone());
        }
        let topics = own.into_iter().map(|(topic, changed)| {
            let mut values = settings.values().clone();
            values.extend(changed);
            Ok((topic.to_owned(), Arc::new(Config::read(&Settings::from(values))?)))
        });
        Ok(Configs {
            address: Address::read(settings.required(&URI)?)
                .map_err(|reason| SettingError::new(URI.name, reason))?,
            topics: topics.collect::<Result<_, SettingError>>()?,
            usual: Arc::new(Config::read(settings)?),
        })
    }

    pub(crate) fn of(&self, topic: &str) -> &Arc<Config> {
        self.topics.get(topic).unwrap_or(&self.usual)
    }
}

impl Config {
    fn read(settings: &Settings) -> Result<Self, SettingError> {
        for name in UNKNOWN {
            let given = settings.given(name).map(str::trim).unwrap_or_default();
            if !matches!(given, "" | "[]")
                && !given.contains(".Default")
                && !given.contains(".DeleteOneDefault")
            {
                return Err(SettingError::new(*name, "is not supported; remove it"));
            }
        }
        let simple = |setting: &Setting| {
            let class = settings.required(setting)?;
            Ok::<_, SettingError>(class.rsplit('.').next().unwrap_or(class).to_owned())
        };
        let unknown = |setting: &Setting, name: &str| {
            Err(SettingError::new(setting.name, format!("has the unknown value {name:?}")))
        };
        let id = match simple(&ID)?.as_str() {
            "BsonOidStrategy" => IdFrom::ObjectId,
            "UuidStrategy" => IdFrom::Uuid,
            "KafkaMetaDataStrategy" => IdFrom::Place,
            "FullKeyStrategy" => IdFrom::FullKey,
            "PartialKeyStrategy" => IdFrom::PartialKey,
            "PartialValueStrategy" => IdFrom::PartialValue,
            "ProvidedInKeyStrategy" => IdFrom::InKey,
            "ProvidedInValueStrategy" => IdFrom::InValue,
            other => return unknown(&ID, other),
        };
        let write = match simple(&WRITE)?.as_str() {
            "DefaultWriteModelStrategy" | "ReplaceOneDefaultStrategy" => Write::Replace,
            "ReplaceOneBusinessKeyStrategy" => Write::ReplaceByFields,
            "InsertOneDefaultStrategy" => Write::Insert,
            "UpdateOneTimestampsStrategy" => Write::Update,
            "UpdateOneBusinessKeyTimestampStrategy" => Write::UpdateByFields,
            other => return unknown(&WRITE, other),
        };
        let changes = changes(settings)?;
        let (id_type, id_list) = match id {
            IdFrom::PartialValue => (&VALUE_TYPE, &VALUE_LIST),
            _ => (&KEY_TYPE, &KEY_LIST),
        };
        let mut without_nulls = false;
        for processor in settings.list(&PROCESSORS)? {
            match processor.rsplit('.').next().unwrap_or(processor) {
                "DocumentIdAdder"
                | "AllowListValueProjector"
                | "BlockListValueProjector"
                | "WhitelistValueProjector"
                | "BlacklistValueProjector" => {}
                "NullFieldValueRemover" => without_nulls = true,
                other => return unknown(&PROCESSORS, other),
            }
        }
        let collection = settings.required(&COLLECTION)?.trim();
        let batch = usize::try_from(settings.integer(&BATCH)?).unwrap_or(0);
        Ok(Config {
            database: settings.required(&DATABASE)?.trim().to_owned(),
            collection: (!collection.is_empty()).then(|| collection.to_owned()),
            id,
            replaces_id: settings.boolean(&REPLACES_ID)?,
            id_fields: projection(settings, id_type, id_list)?,
            write,
            delete: settings.boolean(&DELETE)?,
            changes,
            fields: projection(settings, &FIELDS_TYPE, &FIELDS)?,
            without_nulls,
            batch: if batch == 0 { 10_000 } else { batch },
        })
    }
}

fn changes(settings: &Settings) -> Result<Option<Changes>, SettingError> {
    let handler = settings.required(&CHANGES)?;
    let found = match handler.strip_prefix("com.mongodb.kafka.connect.sink.cdc.") {
        None if handler.trim().is_empty() => None,
        Some("mongodb.ChangeStreamHandler") => Some(Changes::Streams),
        Some("debezium.mongodb.MongoDbHandler" | "debezium.mongodb.ChangeStreamHandler") => {
            Some(Changes::Documents)
        }
        Some(name) if name.starts_with("debezium.rdbms.") => Some(Changes::Tables),
        _ => {
            return Err(SettingError::new(
                CHANGES.name,
                format!("has the unknown handler {handler:?}"),
            ));
        }
    };
    Ok(found)
}

fn projection(
    settings: &Settings,
    kind: &Setting,
    list: &Setting,
) -> Result<Projection, SettingError> {
    let fields = settings.list(list)?.into_iter().map(str::to_owned).collect();
    Ok(match settings.required(kind)?.to_ascii_lowercase().as_str() {
        "allowlist" | "whitelist" => Projection::Only(fields),
        "blocklist" | "blacklist" => Projection::Without(fields),
        _ => Projection::All,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_have_settings_of_their_own() {
        let values = [
            ("database", "shop"),
            ("topic.override.a.b.collection", "other"),
            ("topic.override.a.b.delete.on.null.values", "true"),
        ];
        let values = values.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let configs = Configs::read(&Settings::from(BTreeMap::from(values))).expect("plans");
        assert_eq!((configs.of("x").collection.as_deref(), configs.of("x").delete), (None, false));
        let own = configs.of("a.b");
        assert_eq!((own.collection.as_deref(), own.delete), (Some("other"), true));
        assert_eq!(own.database, "shop");
    }
}
