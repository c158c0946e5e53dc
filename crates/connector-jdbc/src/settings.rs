//! The settings of both families of JDBC sinks, and what they mean here.

use connector::{Importance, Setting, SettingError, Settings};

use crate::address::Address;
use crate::zone::Zone;

/// Whose names and defaults hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flavour {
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
pub(crate) struct Plan {
    pub(crate) flavour: Flavour,
    pub(crate) address: Address,
    pub(crate) insert: InsertMode,
    pub(crate) delete: bool,
    pub(crate) truncate: bool,
    pub(crate) key: KeyMode,
    pub(crate) key_fields: Vec<String>,
    pub(crate) create: bool,
    pub(crate) evolve: bool,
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
    /// How often a batch is tried while the database is away; `None` has no end.
    pub(crate) tries: Option<u32>,
}

pub(crate) const URL: Setting = Setting::string(
    "connection.url",
    "The database, as for Java: jdbc:postgresql://host:5432/db, jdbc:mysql://host:3306/db, \
     jdbc:mariadb://host:3306/db or jdbc:sqlite:/path/file.db.",
)
.not_empty()
.importance(Importance::High)
.group("Connection");
pub(crate) const PASSWORD: Setting =
    Setting::password("connection.password", "The user's password.")
        .or_nothing()
        .importance(Importance::High)
        .group("Connection");
const DBZ_USER: Setting = Setting::string("connection.username", "The user who writes.")
    .or_nothing()
    .importance(Importance::High)
    .group("Connection");
const USER: Setting = Setting::string("connection.user", "The user who writes.")
    .or_nothing()
    .importance(Importance::High)
    .group("Connection");

const INSERT_MODE: Setting = Setting::string(
    "insert.mode",
    "insert adds rows; upsert replaces the row with the same primary key; update changes rows \
     that are there.",
)
.default("insert")
.one_of(&["insert", "upsert", "update"])
.importance(Importance::High)
.group("Writes");
const DELETE: Setting = Setting::boolean(
    "delete.enabled",
    "Whether a record without a value deletes the row with its key. It needs the primary key from \
     the record's key.",
)
.default("false")
.group("Writes");
const TRUNCATE: Setting =
    Setting::boolean("truncate.enabled", "Whether truncate events of Debezium empty the table.")
        .default("false")
        .group("Writes");
const DBZ_BATCH: Setting =
    Setting::int("batch.size", "The number of rows in one statement, at most.")
        .default("500")
        .between(1, 10_000)
        .group("Writes");
const BATCH: Setting = Setting::int("batch.size", "The number of rows in one statement, at most.")
    .default("3000")
    .between(1, 10_000)
    .group("Writes");

const DBZ_KEY_MODE: Setting = Setting::string(
    "primary.key.mode",
    "Where the primary key comes from: nowhere, topic with partition and offset, the record's \
     key, its value, or a header.",
)
.default("none")
.one_of(&["none", "kafka", "record_key", "record_value", "record_header"])
.importance(Importance::High)
.group("Table");
const DBZ_KEY_FIELDS: Setting = Setting::list(
    "primary.key.fields",
    "Fields of the primary key; for a key without fields, the name of its column.",
)
.or_nothing()
.group("Table");
const KEY_MODE: Setting = Setting::string(
    "pk.mode",
    "Where the primary key comes from: nowhere, topic with partition and offset, the record's \
     key, or its value.",
)
.default("none")
.one_of(&["none", "kafka", "record_key", "record_value"])
.importance(Importance::High)
.group("Table");
const KEY_FIELDS: Setting = Setting::list(
    "pk.fields",
    "Fields of the primary key; for a key without fields, the name of its column.",
)
.or_nothing()
.group("Table");
const EVOLUTION: Setting = Setting::string(
    "schema.evolution",
    "basic creates missing tables and adds missing columns; it never drops or changes one.",
)
.default("none")
.one_of(&["none", "basic"])
.importance(Importance::High)
.group("Table");
const AUTO_CREATE: Setting = Setting::boolean("auto.create", "Whether missing tables are created.")
    .default("false")
    .importance(Importance::High)
    .group("Table");
const AUTO_EVOLVE: Setting = Setting::boolean(
    "auto.evolve",
    "Whether missing columns are added; no column is dropped or changed.",
)
.default("false")
.importance(Importance::High)
.group("Table");
const COLLECTION: Setting = Setting::string(
    "collection.name.format",
    "The table's name, with ${topic}, ${source.db}, ${source.schema} or ${source.table} in it. A \
     dot within a topic's name becomes an underscore.",
)
.default("${topic}")
.not_empty()
.group("Table");
const OLD_TABLE_FORMAT: Setting =
    Setting::string("table.name.format", "The older name of collection.name.format.")
        .or_nothing()
        .importance(Importance::Low)
        .group("Table");
const TABLE_FORMAT: Setting = Setting::string(
    "table.name.format",
    "The table's name, with ${topic} in it. What stands before a dot is the schema.",
)
.default("${topic}")
.not_empty()
.group("Table");
const MAPPING: Setting = Setting::list(
    "topics.to.tables.mapping",
    "Tables of single topics, as topic:table. Others follow table.name.format.",
)
.or_nothing()
.group("Table");
const INCLUDE: Setting = Setting::list(
    "field.include.list",
    "The only fields to write, as field or topic:field. Key fields are always written.",
)
.or_nothing()
.group("Table");
const EXCLUDE: Setting =
    Setting::list("field.exclude.list", "Fields not to write, as field or topic:field.")
        .or_nothing()
        .group("Table");
const WHITELIST: Setting =
    Setting::list("fields.whitelist", "The only fields to write; all if empty.")
        .or_nothing()
        .group("Table");
const DBZ_QUOTE: Setting = Setting::boolean(
    "quote.identifiers",
    "Whether names keep upper case in PostgreSQL. Names are always quoted on the way there.",
)
.default("false")
.group("Table");
const QUOTE: Setting = Setting::string(
    "quote.sql.identifiers",
    "Whether names keep upper case in PostgreSQL. Names are always quoted on the way there.",
)
.default("always")
.one_of(&["always", "never"])
.group("Table");
const DBZ_ZONE: Setting = Setting::string(
    "use.time.zone",
    "The zone in which times without a zone are written, such as UTC or Europe/Berlin.",
)
.default("UTC")
.group("Writes");
const ZONE: Setting = Setting::string(
    "db.timezone",
    "The zone in which times without a zone are written, such as UTC or Europe/Berlin.",
)
.default("UTC")
.group("Writes");
const DBZ_TRIES: Setting = Setting::int(
    "flush.max.retries",
    "How often a batch is tried again while the database is away. Without it there is no end.",
)
.or_nothing()
.between(0, i32::MAX as i64)
.group("Writes");
const TRIES: Setting = Setting::int(
    "max.retries",
    "How often a batch is tried again while the database is away. Without it there is no end.",
)
.or_nothing()
.between(0, i32::MAX as i64)
.group("Writes");

/// The settings under Debezium's names.
pub(crate) const DEBEZIUM: &[Setting] = &[
    URL,
    DBZ_USER,
    PASSWORD,
    INSERT_MODE,
    DELETE,
    TRUNCATE,
    DBZ_BATCH,
    DBZ_TRIES,
    DBZ_ZONE,
    DBZ_KEY_MODE,
    DBZ_KEY_FIELDS,
    EVOLUTION,
    COLLECTION,
    OLD_TABLE_FORMAT,
    INCLUDE,
    EXCLUDE,
    DBZ_QUOTE,
];

/// The settings under the names of Confluent and Aiven.
pub(crate) const CONFLUENT: &[Setting] = &[
    URL,
    USER,
    PASSWORD,
    INSERT_MODE,
    DELETE,
    BATCH,
    TRIES,
    ZONE,
    KEY_MODE,
    KEY_FIELDS,
    AUTO_CREATE,
    AUTO_EVOLVE,
    TABLE_FORMAT,
    MAPPING,
    WHITELIST,
    QUOTE,
];

/// Settings that would change what is written, and that this connector does not have.
const UNKNOWN: &[(&str, &str)] = &[
    ("collection.naming.strategy", "io.debezium.sink.naming.DefaultCollectionNamingStrategy"),
    ("table.naming.strategy", "io.debezium.connector.jdbc.naming.DefaultTableNamingStrategy"),
    ("column.naming.strategy", "io.debezium.connector.jdbc.naming.DefaultColumnNamingStrategy"),
    ("table.types", "TABLE"),
    ("pk.where", ""),
];

impl Plan {
    /// Reads the settings.
    ///
    /// # Errors
    /// The first that is wrong, alone or beside others.
    pub(crate) fn read(flavour: Flavour, settings: &Settings) -> Result<Self, SettingError> {
        for (name, only) in UNKNOWN {
            if settings.given(name).is_some_and(|value| !value.trim().is_empty() && value != *only)
            {
                let reason = format!("is not supported with another value than {only}");
                return Err(SettingError::new(*name, reason));
            }
        }
        let plan = match flavour {
            Flavour::Debezium => Self::debezium(settings)?,
            Flavour::Confluent => Self::confluent(settings)?,
        };
        plan.check()?;
        Ok(plan)
    }

    fn debezium(settings: &Settings) -> Result<Self, SettingError> {
        let evolve = settings.required(&EVOLUTION)?.eq_ignore_ascii_case("basic");
        let table = match settings.text(&OLD_TABLE_FORMAT)? {
            Some(old) if settings.given(COLLECTION.name).is_none() => old,
            _ => settings.required(&COLLECTION)?,
        };
        Ok(Plan {
            flavour: Flavour::Debezium,
            address: Address::read(settings, &URL, &DBZ_USER, &PASSWORD)?,
            insert: insert(settings)?,
            delete: settings.boolean(&DELETE)?,
            truncate: settings.boolean(&TRUNCATE)?,
            key: key_mode(settings, &DBZ_KEY_MODE)?,
            key_fields: owned(settings.list(&DBZ_KEY_FIELDS)?),
            create: evolve,
            evolve,
            table: table.to_owned(),
            tables: Vec::new(),
            include: owned(settings.list(&INCLUDE)?),
            exclude: owned(settings.list(&EXCLUDE)?),
            batch: size(settings, &DBZ_BATCH)?,
            keep_case: settings.boolean(&DBZ_QUOTE)?,
            zone: Zone::read(settings, &DBZ_ZONE)?,
            tries: tries(settings, &DBZ_TRIES)?,
        })
    }

    fn confluent(settings: &Settings) -> Result<Self, SettingError> {
        let mapping = settings.list(&MAPPING)?.into_iter().map(|pair| {
            let (topic, table) = pair.rsplit_once(':').ok_or_else(|| {
                SettingError::new(MAPPING.name, format!("has {pair:?}, which is not topic:table"))
            })?;
            Ok((topic.to_owned(), table.to_owned()))
        });
        Ok(Plan {
            flavour: Flavour::Confluent,
            address: Address::read(settings, &URL, &USER, &PASSWORD)?,
            insert: insert(settings)?,
            delete: settings.boolean(&DELETE)?,
            truncate: false,
            key: key_mode(settings, &KEY_MODE)?,
            key_fields: owned(settings.list(&KEY_FIELDS)?),
            create: settings.boolean(&AUTO_CREATE)?,
            evolve: settings.boolean(&AUTO_EVOLVE)?,
            table: settings.required(&TABLE_FORMAT)?.to_owned(),
            tables: mapping.collect::<Result<_, SettingError>>()?,
            include: owned(settings.list(&WHITELIST)?),
            exclude: Vec::new(),
            batch: size(settings, &BATCH)?,
            keep_case: settings.required(&QUOTE)?.eq_ignore_ascii_case("always"),
            zone: Zone::read(settings, &ZONE)?,
            tries: tries(settings, &TRIES)?,
        })
    }

    fn check(&self) -> Result<(), SettingError> {
        let key_mode = match self.flavour {
            Flavour::Debezium => DBZ_KEY_MODE.name,
            Flavour::Confluent => KEY_MODE.name,
        };
        if self.delete && self.key != KeyMode::RecordKey {
            let reason = format!("needs {key_mode}=record_key, since only the key is left then");
            return Err(SettingError::new(DELETE.name, reason));
        }
        if self.insert != InsertMode::Insert && self.key == KeyMode::None {
            let reason = format!("needs a primary key: set {key_mode}");
            return Err(SettingError::new(INSERT_MODE.name, reason));
        }
        if !self.include.is_empty() && !self.exclude.is_empty() {
            let reason = format!("cannot be used together with {}", INCLUDE.name);
            return Err(SettingError::new(EXCLUDE.name, reason));
        }
        Ok(())
    }
}

fn insert(settings: &Settings) -> Result<InsertMode, SettingError> {
    Ok(match settings.required(&INSERT_MODE)?.to_ascii_lowercase().as_str() {
        "upsert" => InsertMode::Upsert,
        "update" => InsertMode::Update,
        _ => InsertMode::Insert,
    })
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

fn size(settings: &Settings, setting: &Setting) -> Result<usize, SettingError> {
    Ok(usize::try_from(settings.integer(setting)?).unwrap_or(1))
}

fn tries(settings: &Settings, setting: &Setting) -> Result<Option<u32>, SettingError> {
    match settings.text(setting)? {
        Some(_) => Ok(u32::try_from(settings.integer(setting)?).ok()),
        None => Ok(None),
    }
}

fn owned(texts: Vec<&str>) -> Vec<String> {
    texts.into_iter().map(str::to_owned).collect()
}
