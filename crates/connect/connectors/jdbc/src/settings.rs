//! The settings of both families of JDBC sinks, and what they mean here.

use connector::{Importance, Setting, SettingError, Settings};
use connector_io::RetryPolicy;

use crate::address::Address;
use crate::zone::Zone;

/// Whose names and defaults hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flavor {
    Debezium,
    /// Also Aiven's, which began as the same.
    Confluent,
}

/// How records become rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InsertMode {
    Insert,
    Upsert,
    Update,
}

/// Where the columns of the primary key come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyMode {
    None,
    Kafka,
    RecordKey,
    RecordValue,
    RecordHeader,
}

/// What a task does, whatever the settings are called.
#[derive(Clone, Debug)]
pub(crate) struct Config {
    pub(crate) flavor: Flavor,
    pub(crate) address: Address,
    pub(crate) insert: InsertMode,
    /// Whether the config gives `insert`, and does not leave it to the default.
    pub(crate) has_insert_mode: bool,
    /// `None` if the config leaves it open, as also in `truncate`. See [`crate::deletes`].
    pub(crate) delete: Option<bool>,
    pub(crate) truncate: Option<bool>,
    pub(crate) key: KeyMode,
    pub(crate) key_fields: Vec<String>,
    pub(crate) create: bool,
    pub(crate) evolve: bool,
    /// Whether columns are also dropped and altered.
    pub(crate) migrates: bool,
    /// Whether this is the sink of a database copy.
    pub(crate) is_copy: bool,
    /// Whether tables with [foreign keys](crate::foreign_keys) are written without checks and triggers.
    pub(crate) is_replica: bool,
    /// The name of a table, with `${topic}` and `${source.…}` in it.
    pub(crate) table: String,
    /// Tables of single topics.
    pub(crate) tables: Vec<(String, String)>,
    /// Fields to write, or not to write; entries may have a topic before a colon.
    pub(crate) include: Vec<String>,
    pub(crate) exclude: Vec<String>,
    /// Rows in one statement.
    pub(crate) batch: usize,
    /// Whether names keep their case where the database folds what is not quoted.
    pub(crate) keep_case: bool,
    pub(crate) zone: Zone,
    pub(crate) retries: RetryPolicy,
    pub(crate) postgis_schema: String,
    /// Whether all but letters and digits in a table's name become underscores.
    pub(crate) normalizes_tables: bool,
    /// Whether a null of an optional field becomes the field's default.
    pub(crate) null_as_default: bool,
    /// The column for a record value that is a string.
    pub(crate) string_column: Option<String>,
}

pub(crate) const URL: Setting = Setting::string(
    "connection.url",
    "JDBC URL: jdbc:postgresql://host:5432/db, jdbc:mysql://host:3306/db, \
     jdbc:mariadb://host:3306/db or jdbc:sqlite:/path/file.db.",
)
.not_empty()
.importance(Importance::High)
.group("Connection");
pub(crate) const PASSWORD: Setting =
    Setting::password("connection.password", "Password for authentication.")
        .or_nothing()
        .importance(Importance::High)
        .group("Connection");
const DBZ_USER: Setting = Setting::string("connection.username", "User name for authentication.")
    .or_nothing()
    .importance(Importance::High)
    .group("Connection");
const USER: Setting = Setting::string("connection.user", "User name for authentication.")
    .or_nothing()
    .importance(Importance::High)
    .group("Connection");

const INSERT_MODE: Setting = Setting::string(
    "insert.mode",
    "How rows are written: insert adds rows, upsert inserts or replaces by primary key, update \
     changes existing rows. Unless it is set, a change event that updates a row is rejected.",
)
.default("insert")
.one_of(&["insert", "upsert", "update"])
.importance(Importance::High)
.group("Writes");
const AIVEN_INSERT_MODE: Setting = INSERT_MODE.one_of(&["insert", "multi", "upsert", "update"]);
const DELETE: Setting = Setting::boolean(
    "delete.enabled",
    "Whether a tombstone or delete event deletes the row with its key. If it is not set, a sink \
     that upserts or updates by the record key deletes, and others reject such a record unless \
     insert.mode=insert is set.",
)
.or_nothing()
.group("Writes");
const TRUNCATE: Setting = Setting::boolean(
    "truncate.enabled",
    "Whether a truncate event empties the table. If it is not set, such an event is rejected, \
     unless deletes follow it or the sink ignores deletes.",
)
.or_nothing()
.group("Writes");
const BATCH_TEXT: &str =
    "Maximum number of rows in a statement. PostgreSQL takes 16000 if it is not set.";
const DBZ_BATCH: Setting =
    Setting::int("batch.size", BATCH_TEXT).default("500").between(1, 10_000).group("Writes");
const BATCH: Setting =
    Setting::int("batch.size", BATCH_TEXT).default("3000").between(1, 10_000).group("Writes");
/// Its statements have one parameter for each column, so the largest poll can be one.
const POSTGRES_BATCH: usize = 16_000;

const DBZ_KEY_MODE: Setting = Setting::string(
    "primary.key.mode",
    "Source of the primary key: none, the Kafka coordinates (topic, partition and offset), the \
     record key, the record value or a header.",
)
.default("none")
.one_of(&["none", "kafka", "record_key", "record_value", "record_header"])
.importance(Importance::High)
.group("Table");
const DBZ_KEY_FIELDS: Setting = Setting::list(
    "primary.key.fields",
    "Primary key fields. For a primitive record key, the name of its column.",
)
.or_nothing()
.group("Table");
const KEY_MODE: Setting = Setting::string(
    "pk.mode",
    "Source of the primary key: none, the Kafka coordinates (topic, partition and offset), the \
     record key or the record value.",
)
.default("none")
.one_of(&["none", "kafka", "record_key", "record_value"])
.importance(Importance::High)
.group("Table");
const KEY_FIELDS: Setting = Setting::list(
    "pk.fields",
    "Primary key fields. For a primitive record key, the name of its column.",
)
.or_nothing()
.group("Table");
const EVOLUTION: Setting = Setting::string(
    "schema.evolution",
    "Schema evolution. basic creates missing tables and adds missing columns. full also drops and \
     alters the columns that it created, to keep a copy of a captured table in PostgreSQL.",
)
.default("none")
.one_of(&["none", "basic", "full"])
.importance(Importance::High)
.group("Table");
const AUTO_CREATE: Setting = Setting::boolean("auto.create", "Whether to create missing tables.")
    .default("false")
    .importance(Importance::High)
    .group("Table");
const AUTO_EVOLVE: Setting = Setting::boolean(
    "auto.evolve",
    "Whether to add missing columns. Columns are never dropped or altered.",
)
.default("false")
.importance(Importance::High)
.group("Table");
const COLLECTION: Setting = Setting::string(
    "collection.name.format",
    "Table name, which may contain ${topic}, ${source.db}, ${source.schema} and ${source.table}. \
     Dots in a topic name become underscores.",
)
.default("${topic}")
.not_empty()
.group("Table");
const OLD_TABLE_FORMAT: Setting =
    Setting::string("table.name.format", "Former name of collection.name.format.")
        .or_nothing()
        .importance(Importance::Low)
        .group("Table");
const TABLE_FORMAT: Setting = Setting::string(
    "table.name.format",
    "Table name, which may contain ${topic}. The part before a dot is the schema.",
)
.default("${topic}")
.not_empty()
.group("Table");
const MAPPING: Setting = Setting::list(
    "topics.to.tables.mapping",
    "Topic-to-table mapping, as topic:table pairs. Other topics use the name format. The \
     Debezium sink applies it only with schema.evolution=full.",
)
.or_nothing()
.group("Table");
const INCLUDE: Setting = Setting::list(
    "field.include.list",
    "Fields to write, as field or topic:field. Key fields are always written.",
)
.or_nothing()
.group("Table");
const EXCLUDE: Setting =
    Setting::list("field.exclude.list", "Fields to exclude, as field or topic:field.")
        .or_nothing()
        .group("Table");
const WHITELIST: Setting =
    Setting::list("fields.whitelist", "Fields to write. All fields if empty.")
        .or_nothing()
        .group("Table");
const DBZ_QUOTE: Setting = Setting::boolean(
    "quote.identifiers",
    "Whether identifiers keep their case in PostgreSQL. Identifiers are always quoted in \
     statements.",
)
.default("false")
.group("Table");
const QUOTE: Setting = Setting::string(
    "quote.sql.identifiers",
    "Whether identifiers keep their case in PostgreSQL. Identifiers are always quoted in \
     statements.",
)
.default("always")
.one_of(&["always", "never"])
.group("Table");
const DBZ_ZONE: Setting = Setting::string(
    "use.time.zone",
    "Time zone for timestamps without one, such as UTC or Europe/Berlin.",
)
.default("UTC")
.group("Writes");
const ZONE: Setting = Setting::string(
    "db.timezone",
    "Time zone for timestamps without one, such as UTC or Europe/Berlin.",
)
.default("UTC")
.group("Writes");
const DBZ_MAX_RETRIES: Setting = Setting::int(
    "flush.max.retries",
    "Maximum number of retries of a batch while the database is unavailable. Unlimited if not set.",
)
.or_nothing()
.between(0, i32::MAX as i64)
.group("Writes");
const MAX_RETRIES: Setting = Setting::int(
    "max.retries",
    "Maximum number of retries of a batch while the database is unavailable. Unlimited if not set.",
)
.or_nothing()
.between(0, i32::MAX as i64)
.group("Writes");
const BACKOFF: Setting =
    Setting::long("retry.backoff.ms", "Minimum delay before a retry, in milliseconds.")
        .default("3000")
        .between(0, 86_400_000)
        .group("Writes");
const DBZ_BACKOFF: Setting = Setting { name: "flush.retry.delay.ms", ..BACKOFF.default("1000") };
const OLD_ZONE: Setting = Setting::string("database.time_zone", "Former name of use.time.zone.")
    .or_nothing()
    .importance(Importance::Low)
    .group("Writes");
const POSTGIS: Setting =
    Setting::string("dialect.postgres.postgis.schema", "Schema in which PostGIS is installed.")
        .default("public")
        .importance(Importance::Low)
        .group("Table");
const NORMALIZE: Setting = Setting::boolean(
    "table.name.normalize",
    "Whether to replace all but letters and digits in table names with underscores.",
)
.default("false")
.group("Table");
pub(crate) const AIVEN_QUOTE: Setting =
    Setting::boolean("sql.quote.identifiers", "If false, the same as quote.sql.identifiers=never.")
        .default("true")
        .importance(Importance::Low)
        .group("Table");
const NULL_AS_DEFAULT: Setting = Setting::boolean(
    "replace.null.with.default",
    "Whether a null in an optional field is written as the field's default value.",
)
.default("false")
.importance(Importance::Low)
.group("Writes");
const STRING_COLUMN: Setting = Setting::string(
    "string.output.value.column.name",
    "Column for record values that are strings.",
)
.default("record_value")
.importance(Importance::Low)
.group("Table");

/// The settings under Debezium's names.
pub(crate) const DEBEZIUM: &[Setting] = &[
    URL,
    DBZ_USER,
    PASSWORD,
    INSERT_MODE,
    DELETE,
    TRUNCATE,
    DBZ_BATCH,
    DBZ_MAX_RETRIES,
    DBZ_BACKOFF,
    DBZ_ZONE,
    OLD_ZONE,
    DBZ_KEY_MODE,
    DBZ_KEY_FIELDS,
    EVOLUTION,
    COLLECTION,
    OLD_TABLE_FORMAT,
    MAPPING,
    INCLUDE,
    EXCLUDE,
    DBZ_QUOTE,
    POSTGIS,
];

/// The settings under the names of Confluent and Aiven.
pub(crate) const CONFLUENT: &[Setting] = &[
    URL,
    USER,
    PASSWORD,
    AIVEN_INSERT_MODE,
    DELETE,
    TRUNCATE,
    BATCH,
    MAX_RETRIES,
    BACKOFF,
    NULL_AS_DEFAULT,
    ZONE,
    KEY_MODE,
    KEY_FIELDS,
    AUTO_CREATE,
    AUTO_EVOLVE,
    TABLE_FORMAT,
    MAPPING,
    WHITELIST,
    QUOTE,
    AIVEN_QUOTE,
    NORMALIZE,
    STRING_COLUMN,
];

impl Config {
    /// Reads the settings.
    ///
    /// # Errors
    /// The first that is wrong, alone or beside others.
    pub(crate) fn read(flavor: Flavor, settings: &Settings) -> Result<Self, SettingError> {
        let config = match flavor {
            Flavor::Debezium => Self::debezium(settings)?,
            Flavor::Confluent => Self::confluent(settings)?,
        };
        config.check()?;
        Ok(config)
    }

    fn debezium(settings: &Settings) -> Result<Self, SettingError> {
        let migrates = settings.required(&EVOLUTION)?.eq_ignore_ascii_case("full");
        let evolve = migrates || settings.required(&EVOLUTION)?.eq_ignore_ascii_case("basic");
        let table = match settings.text(&OLD_TABLE_FORMAT)? {
            Some(old) if settings.given(COLLECTION.name).is_none() => old,
            _ => settings.required(&COLLECTION)?,
        };
        let has_old_zone =
            settings.given(DBZ_ZONE.name).is_none() && settings.given(OLD_ZONE.name).is_some();
        let address = Address::read(settings, &URL, &DBZ_USER, &PASSWORD)?.for_sink();
        Ok(Config {
            flavor: Flavor::Debezium,
            insert: insert(settings, &INSERT_MODE)?,
            has_insert_mode: settings.given(INSERT_MODE.name).is_some(),
            delete: choice(settings, &DELETE)?,
            truncate: choice(settings, &TRUNCATE)?,
            key: key_mode(settings, &DBZ_KEY_MODE)?,
            key_fields: owned(settings.list(&DBZ_KEY_FIELDS)?),
            create: evolve,
            evolve,
            migrates,
            is_copy: migrates && settings.given("ottla.copy").is_some(),
            is_replica: migrates && settings.given(connector::fidelity::FORMAT).is_some(),
            table: table.to_owned(),
            tables: if migrates { mapping(settings)? } else { Vec::new() },
            include: owned(settings.list(&INCLUDE)?),
            exclude: owned(settings.list(&EXCLUDE)?),
            batch: batch(settings, &DBZ_BATCH, &address)?,
            address,
            keep_case: settings.boolean(&DBZ_QUOTE)?,
            zone: Zone::read(settings, if has_old_zone { &OLD_ZONE } else { &DBZ_ZONE })?,
            retries: RetryPolicy::read(settings, &DBZ_MAX_RETRIES, &DBZ_BACKOFF)?,
            postgis_schema: settings.required(&POSTGIS)?.to_owned(),
            normalizes_tables: false,
            null_as_default: false,
            string_column: None,
        })
    }

    fn confluent(settings: &Settings) -> Result<Self, SettingError> {
        let address = Address::read(settings, &URL, &USER, &PASSWORD)?.for_sink();
        Ok(Config {
            flavor: Flavor::Confluent,
            insert: insert(settings, &AIVEN_INSERT_MODE)?,
            has_insert_mode: settings.given(INSERT_MODE.name).is_some(),
            delete: choice(settings, &DELETE)?,
            truncate: choice(settings, &TRUNCATE)?,
            key: key_mode(settings, &KEY_MODE)?,
            key_fields: owned(settings.list(&KEY_FIELDS)?),
            create: settings.boolean(&AUTO_CREATE)?,
            evolve: settings.boolean(&AUTO_EVOLVE)?,
            migrates: false,
            is_copy: false,
            is_replica: false,
            table: settings.required(&TABLE_FORMAT)?.to_owned(),
            tables: mapping(settings)?,
            include: owned(settings.list(&WHITELIST)?),
            exclude: Vec::new(),
            batch: batch(settings, &BATCH, &address)?,
            address,
            keep_case: settings.required(&QUOTE)?.eq_ignore_ascii_case("always")
                && settings.boolean(&AIVEN_QUOTE)?,
            zone: Zone::read(settings, &ZONE)?,
            retries: RetryPolicy::read(settings, &MAX_RETRIES, &BACKOFF)?,
            postgis_schema: "public".to_owned(),
            normalizes_tables: settings.boolean(&NORMALIZE)?,
            null_as_default: settings.boolean(&NULL_AS_DEFAULT)?,
            string_column: Some(settings.required(&STRING_COLUMN)?.to_owned()),
        })
    }

    /// Debezium's defaults for a database.
    #[cfg(test)]
    pub(crate) fn for_tests(url: &str) -> Self {
        let values = std::collections::BTreeMap::from([(URL.name.to_owned(), url.to_owned())]);
        Self::debezium(&values.into()).expect("a valid URL")
    }

    /// The name of the setting for [`KeyMode`].
    pub(crate) fn key_mode_setting(&self) -> &'static str {
        match self.flavor {
            Flavor::Debezium => DBZ_KEY_MODE.name,
            Flavor::Confluent => KEY_MODE.name,
        }
    }

    fn check(&self) -> Result<(), SettingError> {
        let key_mode = self.key_mode_setting();
        if self.delete == Some(true) && self.key != KeyMode::RecordKey {
            let reason =
                format!("requires {key_mode}=record_key, because a tombstone has only a key");
            return Err(SettingError::new(DELETE.name, reason));
        }
        if self.insert != InsertMode::Insert && self.key == KeyMode::None {
            let reason = format!("requires a primary key; set {key_mode}");
            return Err(SettingError::new(INSERT_MODE.name, reason));
        }
        let is_keyed = (self.insert, self.key) == (InsertMode::Upsert, KeyMode::RecordKey);
        if self.migrates && !(is_keyed && matches!(self.address, Address::Postgres(_))) {
            let reason = "can be full only with PostgreSQL, insert.mode=upsert and \
                          primary.key.mode=record_key";
            return Err(SettingError::new(EVOLUTION.name, reason));
        }
        if !self.include.is_empty() && !self.exclude.is_empty() {
            let reason = format!("cannot be used together with {}", INCLUDE.name);
            return Err(SettingError::new(EXCLUDE.name, reason));
        }
        Ok(())
    }
}

fn insert(settings: &Settings, setting: &Setting) -> Result<InsertMode, SettingError> {
    Ok(match settings.required(setting)?.to_ascii_lowercase().as_str() {
        "upsert" => InsertMode::Upsert,
        "update" => InsertMode::Update,
        _ => InsertMode::Insert,
    })
}

fn choice(settings: &Settings, setting: &Setting) -> Result<Option<bool>, SettingError> {
    settings.given(setting.name).map(|_| settings.boolean(setting)).transpose()
}

fn key_mode(settings: &Settings, setting: &Setting) -> Result<KeyMode, SettingError> {
    Ok(match settings.required(setting)?.to_ascii_lowercase().as_str() {
        "kafka" => KeyMode::Kafka,
        "record_key" => KeyMode::RecordKey,
        "record_value" => KeyMode::RecordValue,
        "record_header" => KeyMode::RecordHeader,
        _ => KeyMode::None,
    })
}

fn batch(settings: &Settings, setting: &Setting, address: &Address) -> Result<usize, SettingError> {
    if matches!(address, Address::Postgres(_)) && settings.given(setting.name).is_none() {
        return Ok(POSTGRES_BATCH);
    }
    Ok(usize::try_from(settings.integer(setting)?).unwrap_or(1))
}

fn mapping(settings: &Settings) -> Result<Vec<(String, String)>, SettingError> {
    let pairs = settings.list(&MAPPING)?.into_iter().map(|pair| {
        let (topic, table) = pair.rsplit_once(':').ok_or_else(|| {
            let reason = format!("contains {pair:?}, which is not in the form topic:table");
            SettingError::new(MAPPING.name, reason)
        })?;
        Ok((topic.to_owned(), table.to_owned()))
    });
    pairs.collect()
}

fn owned(texts: Vec<&str>) -> Vec<String> {
    texts.into_iter().map(str::to_owned).collect()
}
