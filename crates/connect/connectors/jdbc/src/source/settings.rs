//! The settings of the source, under Confluent's and Aiven's names.

use std::time::Duration;

use connector::{Importance, Setting, SettingError, Settings};

use super::form::Numbers;
use super::selection::{ColumnMapping, LikePattern, TablePattern};
use crate::address::Address;
use crate::settings::{AIVEN_QUOTE, PASSWORD, URL};
use crate::zone::Zone;

/// How new rows are found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// All rows, each time.
    Bulk,
    Incrementing,
    Timestamp,
    TimestampIncrementing,
}

/// What a task does.
#[derive(Clone, Debug)]
pub(crate) struct SourceConfig {
    pub(crate) address: Address,
    /// If it is not set, UTC until the task has asked the server.
    pub(crate) zone: Zone,
    pub(crate) is_zone_set: bool,
    pub(crate) mode: Mode,
    /// The column that counts up; if it is empty, the one that the database itself counts up.
    pub(crate) counter: String,
    pub(crate) timestamps: Vec<String>,
    /// The only tables to read; all if it is empty.
    pub(crate) include: Vec<String>,
    pub(crate) exclude: Vec<String>,
    pub(crate) include_patterns: Vec<TablePattern>,
    pub(crate) exclude_patterns: Vec<TablePattern>,
    /// Take precedence over `counter` and `timestamps`.
    pub(crate) counters: ColumnMapping,
    pub(crate) timestamp_columns: ColumnMapping,
    pub(crate) schema: Option<LikePattern>,
    pub(crate) catalog: Option<LikePattern>,
    pub(crate) has_tables: bool,
    pub(crate) has_views: bool,
    pub(crate) query: Option<String>,
    pub(crate) suffix: String,
    pub(crate) topic_prefix: String,
    pub(crate) interval_ms: u64,
    pub(crate) tables_interval_ms: u64,
    pub(crate) rows: usize,
    pub(crate) numbers: Numbers,
    pub(crate) delay: Option<Duration>,
    /// Where to begin, in microseconds since 1970; `None` is with the first row.
    pub(crate) begin: Option<i64>,
    pub(crate) first_counter: Option<i64>,
    pub(crate) refuses_null: bool,
}

const USER: Setting = Setting::string("connection.user", "Database user.")
    .or_nothing()
    .importance(Importance::High)
    .group("Connection");
const ZONE: Setting = Setting::string(
    "db.timezone",
    "Time zone of database timestamps without one, such as UTC or Europe/Berlin. Defaults to the \
     server's.",
)
.or_nothing()
.group("Connection");
pub(crate) const INCLUDE: Setting =
    Setting::list("table.whitelist", "Tables to read, as table or schema.table.")
        .or_nothing()
        .importance(Importance::High)
        .group("Tables");
const EXCLUDE: Setting =
    Setting::list("table.blacklist", "Tables to exclude, as table or schema.table.")
        .or_nothing()
        .group("Tables");
const SCHEMA: Setting =
    Setting::string("schema.pattern", "Schemas to read tables from, as a LIKE pattern.")
        .or_nothing()
        .group("Tables");
const TYPES: Setting = Setting::list("table.types", "Table types to read: TABLE, VIEW or both.")
    .default("TABLE")
    .importance(Importance::Low)
    .group("Tables");
const QUERY: Setting =
    Setting::string("query", "Query to read instead of tables. It may have its own WHERE clause.")
        .or_nothing()
        .group("Tables");
const SUFFIX: Setting = Setting::string("query.suffix", "Text appended to each query.")
    .default("")
    .importance(Importance::Low)
    .group("Tables");
const MODE: Setting = Setting::string(
    "mode",
    "How new rows are detected: bulk reads all rows on every poll, incrementing uses a strictly \
     increasing column, timestamp uses a last-modified column, and timestamp+incrementing uses \
     both.",
)
.one_of(&["bulk", "incrementing", "timestamp", "timestamp+incrementing"])
.importance(Importance::High)
.group("Rows");
const COUNTER: Setting = Setting::string(
    "incrementing.column.name",
    "Strictly increasing column. Defaults to the table's auto-increment column.",
)
.default("")
.group("Rows");
const TIMESTAMPS: Setting = Setting::list(
    "timestamp.column.name",
    "Last-modified timestamp columns. The first one that is not null is used.",
)
.or_nothing()
.group("Rows");
const DELAY: Setting = Setting::long(
    "timestamp.delay.interval.ms",
    "How much longer a row waits before it is read, in milliseconds. Open transactions are waited for \
     anyway; this is for timestamps from an application's clock, and for a replica.",
)
.or_nothing()
.between(0, 1_000_000_000_000)
.group("Rows");
const BEGIN: Setting = Setting::long(
    "timestamp.initial",
    "Timestamp to start from, in milliseconds since the Unix epoch. -1 means the current time.",
)
.or_nothing()
.between(-1, 10_000_000_000_000)
.group("Rows");
const REFUSES_NULL: Setting = Setting::boolean(
    "validate.non.null",
    "Whether the task fails if an incrementing or timestamp column is nullable, since rows with \
     null would be missed.",
)
.default("true")
.group("Rows");
const QUOTE: Setting = Setting::string(
    "quote.sql.identifiers",
    "With never, the incrementing and timestamp column names are treated as unquoted SQL \
     identifiers.",
)
.default("always")
.one_of(&["always", "never"])
.group("Rows");
const PREFIX: Setting = Setting::string(
    "topic.prefix",
    "Prefix added to a table name to form its topic name. With query, the whole topic name.",
)
.importance(Importance::High)
.group("Records");
const NUMBERS: Setting = Setting::string(
    "numeric.mapping",
    "Mapping of NUMERIC values: none keeps decimals, precision_only maps integers to the smallest \
     type that fits, and best_fit does so for all values.",
)
.default("none")
.one_of(&["none", "precision_only", "best_fit", "best_fit_eager_double"])
.group("Records");
const OLD_NUMBERS: Setting =
    Setting::boolean("numeric.precision.mapping", "Former name of numeric.mapping=precision_only.")
        .default("false")
        .importance(Importance::Low)
        .group("Records");
const INTERVAL: Setting =
    Setting::int("poll.interval.ms", "Interval between polls of each table, in milliseconds.")
        .default("5000")
        .between(1, i32::MAX as i64)
        .group("Rows");
const TABLES_INTERVAL: Setting = Setting::long(
    "table.poll.interval.ms",
    "Interval between checks for new tables, in milliseconds.",
)
.default("60000")
.between(1, i32::MAX as i64)
.group("Tables");
const ROWS: Setting = Setting::int("batch.max.rows", "Maximum number of rows in a batch.")
    .default("1000")
    .between(1, 100_000)
    .group("Rows");
const CATALOG: Setting =
    Setting::string("catalog.pattern", "Databases to read tables from, as a LIKE pattern.")
        .or_nothing()
        .group("Tables");
const INCLUDE_PATTERNS: Setting =
    Setting::list("table.include.list", "Tables to read, as regular expressions for schema.table.")
        .or_nothing()
        .group("Tables");
const EXCLUDE_PATTERNS: Setting = Setting::list(
    "table.exclude.list",
    "Tables to exclude, as regular expressions for schema.table.",
)
.or_nothing()
.group("Tables");
const COUNTERS: Setting = Setting::list(
    "incrementing.column.mapping",
    "The incrementing column of each table, as regex:column pairs.",
)
.or_nothing()
.group("Rows");
const TIMESTAMP_COLUMNS: Setting = Setting::list(
    "timestamp.columns.mapping",
    "The timestamp columns of each table, as regex:[first|second] pairs.",
)
.or_nothing()
.group("Rows");
const MASKED_QUERY: Setting =
    Setting::password("query.masked", "The same as query, but never shown.")
        .or_nothing()
        .group("Tables");
const AIVEN_BEGIN: Setting = Setting { name: "timestamp.initial.ms", ..BEGIN };
const FIRST_COUNTER: Setting = Setting::long(
    "incrementing.initial",
    "Only rows whose incrementing column is greater are read at the first start.",
)
.or_nothing()
.group("Rows");

pub(crate) const ALL: &[Setting] = &[
    URL,
    USER,
    PASSWORD,
    ZONE,
    INCLUDE,
    EXCLUDE,
    INCLUDE_PATTERNS,
    EXCLUDE_PATTERNS,
    SCHEMA,
    CATALOG,
    TYPES,
    QUERY,
    MASKED_QUERY,
    SUFFIX,
    TABLES_INTERVAL,
    MODE,
    COUNTER,
    TIMESTAMPS,
    DELAY,
    BEGIN,
    AIVEN_BEGIN,
    FIRST_COUNTER,
    COUNTERS,
    TIMESTAMP_COLUMNS,
    REFUSES_NULL,
    QUOTE,
    AIVEN_QUOTE,
    INTERVAL,
    ROWS,
    PREFIX,
    NUMBERS,
    OLD_NUMBERS,
];

impl SourceConfig {
    /// Reads the settings.
    ///
    /// # Errors
    /// The first that is wrong, alone or beside others.
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let address = Address::read(settings, &URL, &USER, &PASSWORD)?;
        let quotes = settings.required(&QUOTE)?.eq_ignore_ascii_case("always")
            && settings.boolean(&AIVEN_QUOTE)?;
        let column = |name: &str| match &address {
            _ if quotes => name.to_owned(),
            Address::Postgres(_) => below(name).to_lowercase(),
            _ => below(name).to_owned(),
        };
        let owned = |texts: Vec<&str>| texts.into_iter().map(str::to_owned).collect::<Vec<_>>();
        let number = |setting| settings.integer(setting).map(|number: i64| number.unsigned_abs());
        let optional =
            |setting| settings.text(setting)?.map(|_| settings.integer(setting)).transpose();
        let (has_tables, has_views) = types(settings)?;
        let queries = [settings.text(&QUERY)?, settings.text(&MASKED_QUERY)?].into_iter().flatten();
        let mut queries = queries.map(|query| query.trim().trim_end_matches(';'));
        let is_zone_set = settings.text(&ZONE)?.is_some_and(|name| !name.trim().is_empty());
        let config = SourceConfig {
            zone: if is_zone_set { Zone::read(settings, &ZONE)? } else { Zone::utc() },
            is_zone_set,
            mode: mode(settings)?,
            counter: column(settings.required(&COUNTER)?.trim()),
            timestamps: settings.list(&TIMESTAMPS)?.into_iter().map(column).collect(),
            include: owned(settings.list(&INCLUDE)?),
            exclude: owned(settings.list(&EXCLUDE)?),
            include_patterns: TablePattern::list(settings, &INCLUDE_PATTERNS)?,
            exclude_patterns: TablePattern::list(settings, &EXCLUDE_PATTERNS)?,
            counters: ColumnMapping::read(settings, &COUNTERS)?,
            timestamp_columns: ColumnMapping::read(settings, &TIMESTAMP_COLUMNS)?,
            schema: LikePattern::read(settings, &SCHEMA)?,
            catalog: LikePattern::read(settings, &CATALOG)?,
            has_tables,
            has_views,
            query: queries.find(|query| !query.is_empty()).map(str::to_owned),
            suffix: settings.required(&SUFFIX)?.to_owned(),
            topic_prefix: settings.required(&PREFIX)?.to_owned(),
            interval_ms: number(&INTERVAL)?,
            tables_interval_ms: number(&TABLES_INTERVAL)?,
            rows: usize::try_from(number(&ROWS)?).unwrap_or(1),
            numbers: numbers(settings)?,
            delay: optional(&DELAY)?.map(|ms| Duration::from_millis(ms.unsigned_abs())),
            begin: optional(&BEGIN)?.or(optional(&AIVEN_BEGIN)?).map(|ms| ms.saturating_mul(1_000)),
            first_counter: optional(&FIRST_COUNTER)?,
            refuses_null: settings.boolean(&REFUSES_NULL)?,
            address,
        };
        config.check()?;
        Ok(config)
    }

    fn check(&self) -> Result<(), SettingError> {
        let wrong = |setting: &Setting, reason: &str| Err(SettingError::new(setting.name, reason));
        let has_patterns = !(self.include_patterns.is_empty() && self.exclude_patterns.is_empty());
        if self.query.is_some()
            && (has_patterns || !self.include.is_empty() || !self.exclude.is_empty())
        {
            return wrong(&QUERY, "cannot be used together with a list of tables");
        }
        if !self.include.is_empty() && !self.exclude.is_empty() {
            return wrong(&EXCLUDE, "cannot be used together with table.whitelist");
        }
        if self.follows_time()
            && self.timestamps.is_empty()
            && (self.query.is_some() || self.timestamp_columns.is_empty())
        {
            return wrong(&TIMESTAMPS, "is required in this mode");
        }
        if self.query.is_some() && self.follows_counter() && self.counter.is_empty() {
            return wrong(&COUNTER, "is required with query, which has no auto-increment column");
        }
        if self.query.is_some() && self.topic_prefix.is_empty() {
            return wrong(&PREFIX, "is required with query, where it is the topic name");
        }
        Ok(())
    }

    pub(crate) fn follows_time(&self) -> bool {
        matches!(self.mode, Mode::Timestamp | Mode::TimestampIncrementing)
    }

    pub(crate) fn follows_counter(&self) -> bool {
        matches!(self.mode, Mode::Incrementing | Mode::TimestampIncrementing)
    }
}

/// The name of a column without that of its table.
fn below(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}

/// Reads whether tables and views are read.
fn types(settings: &Settings) -> Result<(bool, bool), SettingError> {
    let (mut has_tables, mut has_views) = (false, false);
    for kind in settings.list(&TYPES)? {
        match kind.to_ascii_uppercase().as_str() {
            "TABLE" | "PARTITIONED TABLE" => has_tables = true,
            "VIEW" | "MATERIALIZED VIEW" => has_views = true,
            _ => {
                return Err(SettingError::new(
                    TYPES.name,
                    format!("contains {kind}, which is not supported"),
                ));
            }
        }
    }
    Ok((has_tables || !has_views, has_views))
}

fn mode(settings: &Settings) -> Result<Mode, SettingError> {
    Ok(match settings.required(&MODE)?.to_ascii_lowercase().as_str() {
        "bulk" => Mode::Bulk,
        "incrementing" => Mode::Incrementing,
        "timestamp" => Mode::Timestamp,
        _ => Mode::TimestampIncrementing,
    })
}

fn numbers(settings: &Settings) -> Result<Numbers, SettingError> {
    Ok(match settings.required(&NUMBERS)?.to_ascii_lowercase().as_str() {
        "precision_only" => Numbers::PrecisionOnly,
        "best_fit" => Numbers::BestFit,
        "best_fit_eager_double" => Numbers::BestFitEagerDouble,
        _ if settings.given(NUMBERS.name).is_none() && settings.boolean(&OLD_NUMBERS)? => {
            Numbers::PrecisionOnly
        }
        _ => Numbers::None,
    })
}
