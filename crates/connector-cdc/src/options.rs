//! The settings that all databases have, read once.

use std::sync::Arc;

use connector::{Data, Header, Kind, Schema, SettingError, Settings, Value};
use env::Env;

use crate::filter::{IncludeExclude, Names};
use crate::modes::hex;
use crate::names::{self, Adjustment};
use crate::notifications::Notifications;
use crate::settings as s;

/// When existing rows are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SnapshotMode {
    Initial,
    InitialOnly,
    Always,
    /// Only changes; of MySQL also how the tables look.
    Never,
    WhenNeeded,
    /// Makes MySQL's history of schemas anew, from the tables as they are now.
    Recovery,
}

impl SnapshotMode {
    fn read(settings: &Settings) -> Result<Self, SettingError> {
        Ok(match settings.required(&s::SNAPSHOT_MODE)?.to_ascii_lowercase().as_str() {
            "initial_only" => SnapshotMode::InitialOnly,
            "always" => SnapshotMode::Always,
            "never" | "no_data" => SnapshotMode::Never,
            "when_needed" => SnapshotMode::WhenNeeded,
            "recovery" => SnapshotMode::Recovery,
            _ => SnapshotMode::Initial,
        })
    }
}

/// What the records of a connector have in common.
#[derive(Clone, Debug)]
pub(crate) struct Options {
    pub(crate) prefix: Arc<str>,
    pub(crate) delimiter: String,
    pub(crate) tables: IncludeExclude,
    pub(crate) columns: IncludeExclude,
    pub(crate) snapshot: SnapshotMode,
    pub(crate) snapshot_tables: Option<Names>,
    /// Tables as `schema.table`, with the statements that read their rows.
    pub(crate) statements: Vec<(String, String)>,
    /// The table of signals, as `schema.table`.
    pub(crate) signals: Option<String>,
    /// How many rows are read at a time when a signal asks for them.
    pub(crate) chunk: usize,
    pub(crate) notifications: Notifications,
    pub(crate) keys: Vec<KeyRule>,
    pub(crate) tombstones: bool,
    pub(crate) skipped: Skipped,
    pub(crate) skip_unchanged: bool,
    pub(crate) schema_names: Adjustment,
    pub(crate) field_names: Adjustment,
    /// The topic of transactions, if there is one.
    pub(crate) transactions: Option<Arc<str>>,
    pub(crate) heartbeat: Option<Heartbeat>,
    pub(crate) batch: usize,
    pub(crate) queue: usize,
    pub(crate) queue_bytes: usize,
    /// Headers that every change has.
    pub(crate) headers: Vec<Header>,
}

/// Which changes are left out.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Skipped {
    pub(crate) inserts: bool,
    pub(crate) updates: bool,
    pub(crate) deletes: bool,
    pub(crate) truncates: bool,
}

/// Columns that make the key of some tables.
#[derive(Clone, Debug)]
pub(crate) struct KeyRule {
    pub(crate) table: Names,
    pub(crate) columns: Vec<String>,
}

#[derive(Clone, Debug)]
pub(crate) struct Heartbeat {
    pub(crate) every_ms: u64,
    pub(crate) topic: Arc<str>,
    pub(crate) query: Option<String>,
}

impl Options {
    /// Reads them; `kind` is the database as Debezium's headers call it.
    pub(crate) fn read(env: &Env, settings: &Settings, kind: &str) -> Result<Self, SettingError> {
        let prefix = settings.required(&s::TOPIC_PREFIX)?.trim().to_owned();
        if names::topic(&[&prefix], ".") != prefix {
            let reason = "may contain only letters, digits, dots, hyphens and underscores";
            return Err(SettingError::new(s::TOPIC_PREFIX.name, reason));
        }
        let delimiter = settings.required(&s::TOPIC_DELIMITER)?.to_owned();
        let transaction_topic = settings.required(&s::TRANSACTION_TOPIC)?;
        let transactions = settings
            .boolean(&s::TRANSACTIONS)?
            .then(|| names::topic(&[&prefix, transaction_topic], &delimiter).into());
        let queue_bytes = match settings.integer(&s::QUEUE_BYTES)? {
            0 => 16 << 20,
            bytes => usize::try_from(bytes).unwrap_or(usize::MAX),
        };
        let headers = match settings.boolean(&s::CONTEXT_HEADERS)? {
            true => context_headers(env, &prefix, kind),
            false => Vec::new(),
        };
        Ok(Options {
            tables: IncludeExclude::read(settings, &s::TABLE_INCLUDE, &s::TABLE_EXCLUDE)?,
            columns: IncludeExclude::read(settings, &s::COLUMN_INCLUDE, &s::COLUMN_EXCLUDE)?,
            snapshot: SnapshotMode::read(settings)?,
            snapshot_tables: Names::read(settings, &s::SNAPSHOT_TABLES)?,
            statements: statements(settings)?,
            signals: settings.text(&s::SIGNAL_TABLE)?.map(|table| table.trim().to_owned()),
            chunk: settings.integer(&s::CHUNK)? as usize,
            notifications: Notifications::read(settings)?,
            keys: key_rules(settings)?,
            tombstones: settings.boolean(&s::TOMBSTONES)?,
            skipped: skipped(settings)?,
            skip_unchanged: settings.boolean(&s::SKIP_UNCHANGED)?,
            schema_names: Adjustment::read(settings.required(&s::SCHEMA_NAMES)?)?,
            field_names: Adjustment::read(settings.required(&s::FIELD_NAMES)?)?,
            transactions,
            heartbeat: heartbeat(settings, &prefix, &delimiter)?,
            batch: settings.integer(&s::BATCH)? as usize,
            queue: settings.integer(&s::QUEUE)? as usize,
            queue_bytes,
            headers,
            prefix: prefix.into(),
            delimiter,
        })
    }
}

fn skipped(settings: &Settings) -> Result<Skipped, SettingError> {
    let mut skipped = Skipped::default();
    for operation in settings.list(&s::SKIPPED)? {
        match operation.to_ascii_lowercase().as_str() {
            "c" => skipped.inserts = true,
            "u" => skipped.updates = true,
            "d" => skipped.deletes = true,
            "t" => skipped.truncates = true,
            "none" => {}
            other => {
                let reason = format!("contains {other:?}; valid values are c, u, d, t and none");
                return Err(SettingError::new(s::SKIPPED.name, reason));
            }
        }
    }
    Ok(skipped)
}

fn heartbeat(
    settings: &Settings,
    prefix: &str,
    delimiter: &str,
) -> Result<Option<Heartbeat>, SettingError> {
    let every_ms = settings.integer(&s::HEARTBEAT)?.unsigned_abs();
    // The name that the setting had before.
    let old = settings.given("heartbeat.topics.prefix");
    let start = old.map_or_else(|| settings.required(&s::HEARTBEAT_TOPIC), Ok)?;
    Ok((every_ms > 0).then_some(Heartbeat {
        every_ms,
        topic: names::topic(&[start, prefix], delimiter).into(),
        query: settings.text(&s::HEARTBEAT_QUERY)?.map(str::to_owned),
    }))
}

/// Reads `schema.table:column,column;…`.
fn key_rules(settings: &Settings) -> Result<Vec<KeyRule>, SettingError> {
    let wrong = |reason: String| SettingError::new(s::KEY_COLUMNS.name, reason);
    let text = settings.text(&s::KEY_COLUMNS)?.unwrap_or_default();
    let rules = text.split(';').filter(|rule| !rule.trim().is_empty());
    let rule = |rule: &str| {
        let parts = rule.rsplit_once(':');
        let (table, columns) =
            parts.ok_or_else(|| wrong(format!("lists no columns in {rule:?}")))?;
        let columns = columns.split(',').map(|column| column.trim().to_owned());
        Ok(KeyRule {
            table: Names::new(&[table.trim()]).map_err(wrong)?,
            columns: columns.filter(|column| !column.is_empty()).collect(),
        })
    };
    rules.map(rule).collect()
}

/// Reads the statements that tables have instead of all their rows.
fn statements(settings: &Settings) -> Result<Vec<(String, String)>, SettingError> {
    let name = s::SNAPSHOT_STATEMENTS.name;
    let statement = |table: &str| {
        let own = format!("{name}.{table}");
        match settings.given(&own) {
            Some(statement) => Ok((table.to_owned(), statement.to_owned())),
            None => Err(SettingError::new(
                own,
                "is required; set it to the SELECT statement for that table",
            )),
        }
    };
    settings.list(&s::SNAPSHOT_STATEMENTS)?.into_iter().map(statement).collect()
}

/// Tells which run of which connector a record is from, as Debezium does.
fn context_headers(env: &Env, prefix: &str, kind: &str) -> Vec<Header> {
    let text: Arc<Schema> = Schema::new(Kind::String).into();
    let header = |name: &str, value: &str| Header {
        name: format!("__debezium.context.{name}").into(),
        data: Data::new(Arc::clone(&text), Value::text(value)),
    };
    vec![
        header("connectorLogicalName", prefix),
        header("taskId", "0"),
        header("connectorName", kind),
        header("runId", &new_id(env)),
    ]
}

/// A UUID of version 7: the time, then random bits.
pub(crate) fn new_id(env: &Env) -> String {
    let mut id = [0; 16];
    env.random().fill(&mut id);
    let now = env.clock().wall_ms().unsigned_abs();
    id[..6].copy_from_slice(&now.to_be_bytes()[2..]);
    id[6] = id[6] & 0x0f | 0x70;
    id[8] = id[8] & 0x3f | 0x80;
    let text = hex(&id);
    [&text[..8], &text[8..12], &text[12..16], &text[16..20], &text[20..]].join("-")
}
