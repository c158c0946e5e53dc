//! The settings of MongoDB's sink.

use connector::{Compat, Importance, Setting};

use crate::uri;

const PROJECTIONS: &[&str] = &["", "none", "allowlist", "blocklist", "whitelist", "blacklist"];

const fn mapper_field(name: &'static str, documentation: &'static str) -> Setting {
    Setting::string(name, documentation).default("").importance(Importance::Low).group("Collection")
}

pub(super) const DATABASE: Setting = Setting::string("database", "Database to write to.")
    .not_empty()
    .importance(Importance::High)
    .group("Collection");
pub(super) const COLLECTION: Setting =
    Setting::string("collection", "Collection to write to. Defaults to the topic name.")
        .default("")
        .importance(Importance::High)
        .group("Collection");
pub(super) const ID: Setting = Setting::class(
    "document.id.strategy",
    "Class that generates the _id, in com.mongodb.kafka.connect.sink.processor.id.strategy: \
     BsonOidStrategy, FullKeyStrategy, PartialKeyStrategy, PartialValueStrategy, \
     ProvidedInKeyStrategy, ProvidedInValueStrategy, UuidProvidedInKeyStrategy, \
     UuidProvidedInValueStrategy, KafkaMetaDataStrategy or UuidStrategy.",
)
.default("com.mongodb.kafka.connect.sink.processor.id.strategy.BsonOidStrategy")
.group("Documents");
pub(super) const REPLACES_ID: Setting = Setting::boolean(
    "document.id.strategy.overwrite.existing",
    "Whether the generated _id replaces an _id in the record value.",
)
.default("false")
.group("Documents");
pub(super) const KEY_TYPE: Setting = Setting::string(
    "document.id.strategy.partial.key.projection.type",
    "Whether PartialKeyStrategy includes or excludes the listed key fields.",
)
.default("")
.one_of(PROJECTIONS)
.group("Documents");
pub(super) const KEY_LIST: Setting =
    Setting::list("document.id.strategy.partial.key.projection.list", "Fields of the projection.")
        .or_nothing()
        .group("Documents");
pub(super) const VALUE_TYPE: Setting = Setting::string(
    "document.id.strategy.partial.value.projection.type",
    "Whether PartialValueStrategy includes or excludes the listed value fields.",
)
.default("")
.one_of(PROJECTIONS)
.group("Documents");
pub(super) const VALUE_LIST: Setting = Setting::list(
    "document.id.strategy.partial.value.projection.list",
    "Fields of the projection.",
)
.or_nothing()
.group("Documents");
pub(super) const WRITE: Setting = Setting::class(
    "writemodel.strategy",
    "Write model class, in com.mongodb.kafka.connect.sink.writemodel.strategy: \
     DefaultWriteModelStrategy, ReplaceOneDefaultStrategy, ReplaceOneBusinessKeyStrategy, \
     InsertOneDefaultStrategy, UpdateOneDefaultStrategy, UpdateOneTimestampsStrategy, \
     UpdateOneBusinessKeyTimestampStrategy, DeleteOneDefaultStrategy or \
     DeleteOneBusinessKeyStrategy.",
)
.default("com.mongodb.kafka.connect.sink.writemodel.strategy.DefaultWriteModelStrategy")
.group("Documents");
pub(super) const DELETE: Setting = Setting::boolean(
    "delete.on.null.values",
    "Whether a tombstone deletes the document whose _id matches the record key. If it is not set, a \
     sink that replaces or updates documents by the record key deletes, and others reject it.",
)
.or_nothing()
.group("Documents");
pub(super) const CHANGES: Setting = Setting::class(
    "change.data.capture.handler",
    "CDC handler class, in com.mongodb.kafka.connect.sink.cdc: \
     debezium.rdbms.postgres.PostgresHandler, debezium.rdbms.mysql.MysqlHandler, \
     debezium.mongodb.MongoDbHandler, debezium.mongodb.ChangeStreamHandler or \
     mongodb.ChangeStreamHandler.",
)
.default("")
.group("Documents");
pub(super) const PROCESSORS: Setting = Setting::list(
    "post.processor.chain",
    "Post processors to apply in order: DocumentIdAdder, AllowListKeyProjector, \
     AllowListValueProjector, BlockListKeyProjector, BlockListValueProjector, KafkaMetaAdder, \
     NullFieldValueRemover, RenameByMapping or RenameByRegExp.",
)
.default("com.mongodb.kafka.connect.sink.processor.DocumentIdAdder")
.group("Documents");
pub(super) const FIELDS_TYPE: Setting = Setting::string(
    "value.projection.type",
    "Whether the value projection includes or excludes the listed fields.",
)
.default("none")
.one_of(PROJECTIONS)
.group("Documents");
pub(super) const FIELDS: Setting =
    Setting::list("value.projection.list", "Fields of the projection.")
        .or_nothing()
        .group("Documents");
pub(super) const BATCH: Setting = Setting::int(
    "max.batch.size",
    "Maximum number of documents in a bulk write. 0 means no limit.",
)
.default("0")
.between(0, i32::MAX as i64)
.group("Documents");

pub(super) const KEY_FIELDS_TYPE: Setting = Setting::string(
    "key.projection.type",
    "Whether the key projection includes or excludes the listed fields.",
)
.default("none")
.one_of(PROJECTIONS)
.group("Documents");
pub(super) const KEY_FIELDS: Setting =
    Setting::list("key.projection.list", "Fields of the projection.")
        .or_nothing()
        .group("Documents");
pub(super) const UUID_FORMAT: Setting =
    Setting::string("document.id.strategy.uuid.format", "Type of the _id of UuidStrategy.")
        .default("string")
        .one_of(&["string", "binary"])
        .group("Documents");
pub(super) const DELETE_WRITE: Setting = Setting::class(
    "delete.writemodel.strategy",
    "Write model class for tombstones: DeleteOneDefaultStrategy or \
     DeleteOneTombstoneBusinessKeyStrategy.",
)
.default("com.mongodb.kafka.connect.sink.writemodel.strategy.DeleteOneDefaultStrategy")
.group("Documents");
pub(super) const RENAME_MAPPING: Setting = Setting::string(
    "field.renamer.mapping",
    "Renames of RenameByMapping: [{\"oldName\": \"value.a\", \"newName\": \"b\"}].",
)
.default("[]")
.group("Documents");
pub(super) const RENAME_REGEXP: Setting = Setting::string(
    "field.renamer.regexp",
    "Renames of RenameByRegExp: [{\"regexp\": \"value.*\", \"pattern\": \"-\", \"replace\": \"_\"}].",
)
.default("[]")
.group("Documents");
pub(super) const MAPPER: Setting = Setting::class(
    "namespace.mapper",
    "Class that chooses the database and collection: DefaultNamespaceMapper or \
     FieldPathNamespaceMapper.",
)
.default("com.mongodb.kafka.connect.sink.namespace.mapping.DefaultNamespaceMapper")
.group("Collection");
pub(super) const KEY_DATABASE: Setting =
    mapper_field("namespace.mapper.key.database.field", "Key field that names the database.");
pub(super) const KEY_COLLECTION: Setting =
    mapper_field("namespace.mapper.key.collection.field", "Key field that names the collection.");
pub(super) const VALUE_DATABASE: Setting =
    mapper_field("namespace.mapper.value.database.field", "Value field that names the database.");
pub(super) const VALUE_COLLECTION: Setting = mapper_field(
    "namespace.mapper.value.collection.field",
    "Value field that names the collection.",
);
pub(super) const MAPPER_IS_STRICT: Setting = Setting::boolean(
    "namespace.mapper.error.if.invalid",
    "Whether a record without the mapper's field is an error, instead of going to the default.",
)
.default("false")
.group("Collection");
pub(super) const TIME_FIELD: Setting = Setting::string(
    "timeseries.timefield",
    "Field with the time of a measurement. If set, collections are created as time series.",
)
.default("")
.group("Time series");
pub(super) const META_FIELD: Setting =
    Setting::string("timeseries.metafield", "Field that identifies a series.")
        .default("")
        .group("Time series");
pub(super) const EXPIRY: Setting = Setting::long(
    "timeseries.expire.after.seconds",
    "Age at which measurements are deleted. 0 keeps them.",
)
.default("0")
.between(0, i64::MAX)
.group("Time series");
pub(super) const GRANULARITY: Setting = Setting::string(
    "timeseries.granularity",
    "Expected interval between measurements of a series.",
)
.default("")
.one_of(&["", "seconds", "minutes", "hours"])
.group("Time series");
pub(super) const CONVERTS_TIME: Setting = Setting::boolean(
    "timeseries.timefield.auto.convert",
    "Whether to convert a time field of epoch milliseconds or ISO 8601 text to a date.",
)
.default("false")
.group("Time series");
pub(super) const PAUSE: Setting = Setting::int(
    "rate.limiting.timeout",
    "Pause after every rate.limiting.every.n batches, in milliseconds.",
)
.default("0")
.between(0, i32::MAX as i64)
.importance(Importance::Low)
.group("Writes");
pub(super) const PAUSE_EVERY: Setting =
    Setting::int("rate.limiting.every.n", "Number of batches between pauses. 0 never pauses.")
        .default("0")
        .between(0, i32::MAX as i64)
        .importance(Importance::Low)
        .group("Writes");
pub(super) const TOLERANCE: Setting = Setting::string(
    "mongo.errors.tolerance",
    "Whether to skip records that cannot be written, instead of what errors.tolerance says. Only \
     errors of a single record are ever skipped.",
)
.or_nothing()
.one_of(&["none", "data", "all"])
.group("Writes");

pub(super) const ALL: &[Setting] = &[
    uri::URI,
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
    KEY_FIELDS_TYPE,
    KEY_FIELDS,
    UUID_FORMAT,
    DELETE_WRITE,
    RENAME_MAPPING,
    RENAME_REGEXP,
    MAPPER,
    KEY_DATABASE,
    KEY_COLLECTION,
    VALUE_DATABASE,
    VALUE_COLLECTION,
    MAPPER_IS_STRICT,
    TIME_FIELD,
    META_FIELD,
    EXPIRY,
    GRANULARITY,
    CONVERTS_TIME,
    PAUSE,
    PAUSE_EVERY,
    TOLERANCE,
    uri::TRUSTSTORE,
    uri::KEYSTORE,
    uri::API_VERSION,
    uri::API_STRICT,
    uri::API_DEPRECATION,
];

/// The default of `timeseries.timefield.auto.convert.date.format`.
const ISO_FORMAT: &str = "yyyy-MM-dd[['T'][ ]][HH:mm:ss[[.][SSSSSS][SSS]][ ]VV[ ]'['VV']']\
                          [HH:mm:ss[[.][SSSSSS][SSS]][ ]X][HH:mm:ss[[.][SSSSSS][SSS]]]";

pub(super) const COMPAT: &[Compat] = &[
    Compat::family("topic.override.*"),
    // Writes are always ordered, and continue after a tolerated error.
    Compat::harmless("bulk.write.ordered"),
    Compat::harmless("max.num.retries"),
    Compat::harmless("retries.defer.timeout"),
    Compat::harmless("mongo.errors.log.enable"),
    Compat::harmless("provider"),
    Compat::harmless("connection.ssl.truststorePassword"),
    Compat::harmless("timeseries.timefield.auto.convert.locale.language.tag"),
    Compat::rejected(
        "timeseries.timefield.auto.convert.date.format",
        "use the TimestampConverter transform for formats other than ISO 8601",
    )
    .unless(&[ISO_FORMAT]),
    Compat::rejected("connection.ssl.keystorePassword", uri::ONLY_PEM),
    Compat::java_class("mongo.custom.auth.mechanism.*").unless(&["false"]),
];
