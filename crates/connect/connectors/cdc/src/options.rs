//! The settings that all databases have, read once.

use std::sync::Arc;

use connector::debezium::Adjustment;
use connector::{
    Data, Header, Kind, Policy, Schema, Setting, SettingError, Settings, Value, names,
};
use env::Env;
use parking_lot::Mutex;

use crate::columns::ColumnRules;
use crate::converge::Convergence;
use crate::declared::Declared;
use crate::definitions::Definitions;
use crate::feed::Limits;
use crate::filter::{IncludeExclude, Names};
use crate::load::LoadLimits;
use crate::modes::unhex;
use crate::notifications::Notifications;
use crate::parking::Retries;
use crate::repair::Repairs;
use crate::settings as s;
use crate::warning_log::WarningLog;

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
    pub(crate) settings_fingerprint: String,
    pub(crate) prefix: Arc<str>,
    pub(crate) delimiter: String,
    /// Whether topic names have the schema or database of the table.
    pub(crate) topics_have_container: bool,
    escaping: names::Escaping,
    pub(crate) tables: IncludeExclude,
    pub(crate) columns: ColumnRules,
    /// Stands for a value that the database did not send.
    pub(crate) placeholder: Arc<[u8]>,
    pub(crate) snapshot: SnapshotMode,
    pub(crate) snapshot_tables: Option<Names>,
    pub(crate) snapshot_connections: usize,
    /// Tables as `schema.table`, with the statements that read their rows.
    pub(crate) statements: Vec<(String, String)>,
    /// The table of signals, as `schema.table`.
    pub(crate) signals: Option<String>,
    /// How many rows are read at a time when a signal asks for them.
    pub(crate) chunk: usize,
    pub(crate) notifications: Notifications,
    pub(crate) tombstones: bool,
    pub(crate) skipped: Skipped,
    pub(crate) skip_unchanged: bool,
    pub(crate) schema_names: Adjustment,
    pub(crate) field_names: Adjustment,
    /// The topic of transactions, if there is one.
    pub(crate) transactions: Option<Arc<str>>,
    pub(crate) heartbeat: Option<Heartbeat>,
    pub(crate) limits: Limits,
    /// Headers that every change has.
    pub(crate) headers: Vec<Header>,
    /// Whether this is the source of a database copy.
    pub(crate) is_copy: bool,
    /// Present for a copy whose first read of each table is a load, and whose failed tables are parked.
    pub(crate) load: Option<LoadLimits>,
    /// The task's, from before its first poll.
    pub(crate) account: Arc<Mutex<budget::Account>>,
    pub(crate) log: WarningLog,
    pub(crate) repairs: Arc<Repairs>,
    pub(crate) retries: Arc<Retries>,
    pub(crate) added: Arc<crate::rule::AddedTables>,
    pub(crate) unchecked: Arc<crate::keyless::Unchecked>,
    pub(crate) converge: Arc<Convergence>,
    pub(crate) declared: Declared,
    pub(crate) definitions: Arc<Definitions>,
    /// Whether a decimal's `NaN` or infinity becomes null, instead of failing the task.
    pub(crate) nulls_special_numbers: bool,
}

/// Which changes are left out.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Skipped {
    pub(crate) inserts: bool,
    pub(crate) updates: bool,
    pub(crate) deletes: bool,
    pub(crate) truncates: bool,
    /// Whether the config leaves the setting out, so that it has not chosen to lose a `TRUNCATE`.
    pub(crate) is_default: bool,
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
        let prefix = topic_part(&s::TOPIC_PREFIX, settings.required(&s::TOPIC_PREFIX)?.trim())?;
        let delimiter = topic_part(&s::TOPIC_DELIMITER, settings.required(&s::TOPIC_DELIMITER)?)?;
        let transaction_topic = settings.required(&s::TRANSACTION_TOPIC)?;
        // The runtime sets the second if it moves the metadata out of the consumers' way.
        let is_implied =
            ["ottla.copy", "ottla.marks"].iter().any(|it| settings.given(it).is_some())
                && settings.given(s::TRANSACTIONS.name).is_none();
        let transactions = (is_implied || settings.boolean(&s::TRANSACTIONS)?)
            .then(|| names::topic(&[&prefix, transaction_topic], &delimiter).into());
        let headers = if settings.boolean(&s::CONTEXT_HEADERS)? {
            context_headers(env, &prefix, kind)
        } else {
            Vec::new()
        };
        let snapshot = SnapshotMode::read(settings)?;
        let skipped = skipped(settings)?;
        let log = WarningLog::new(Policy::read(settings)?);
        let options = Options {
            load: None,
            settings_fingerprint: crate::progress::settings_fingerprint(settings),
            tables: IncludeExclude::read(settings, &s::TABLE_INCLUDE, &s::TABLE_EXCLUDE)?,
            columns: ColumnRules::read(settings)?.with_record(settings, log.status()),
            placeholder: placeholder(settings)?,
            snapshot,
            converge: Arc::new(Convergence::read(settings, snapshot, skipped)?),
            snapshot_tables: Names::read(settings, &s::SNAPSHOT_TABLES)?,
            snapshot_connections: settings
                .text(&s::SNAPSHOT_THREADS)?
                .and_then(|it| it.trim().parse().ok())
                .unwrap_or(1)
                .clamp(1, 32),
            statements: statements(settings)?,
            signals: settings.text(&s::SIGNAL_TABLE)?.map(unquoted).filter(|name| !name.is_empty()),
            chunk: settings.integer(&s::CHUNK)? as usize,
            notifications: Notifications::read(settings)?,
            tombstones: settings.boolean(&s::TOMBSTONES)?,
            skipped,
            skip_unchanged: settings.boolean(&s::SKIP_UNCHANGED)?,
            schema_names: Adjustment::parse(settings.required(&s::SCHEMA_NAMES)?),
            field_names: Adjustment::parse(settings.required(&s::FIELD_NAMES)?),
            transactions,
            heartbeat: heartbeat(settings, &prefix, &delimiter)?,
            limits: limits(settings)?,
            topics_have_container: topics_have_container(settings, kind)?,
            escaping: names::Escaping::read(|name| settings.given(name)),
            headers,
            log,
            is_copy: settings.given("ottla.copy").is_some(),
            repairs: Arc::new(Repairs::default()),
            retries: Arc::default(),
            account: Arc::default(),
            added: Arc::default(),
            unchecked: Arc::default(),
            declared: Declared::default(),
            definitions: Arc::default(),
            nulls_special_numbers: settings
                .given("event.converting.failure.handling.mode")
                .is_none_or(|mode| !mode.trim().eq_ignore_ascii_case("fail")),
            prefix: prefix.into(),
            delimiter,
        };
        Ok(Options { load: LoadLimits::of_copy(&options, settings), ..options })
    }

    /// The topic of a table in a schema or database.
    pub(crate) fn topic(&self, container: &str, table: &str) -> String {
        let name = format!("{container}.{table}");
        let container = if self.topics_have_container { container } else { "" };
        let [container, table] = [container, table].map(|it| self.escaping.apply(&name, it));
        names::topic(&[&self.prefix, &container, &table], &self.delimiter)
    }
}

fn topic_part(setting: &Setting, text: &str) -> Result<String, SettingError> {
    if names::topic(&["_", text], "") != format!("_{text}") {
        let reason = "may contain only letters, digits, dots, hyphens and underscores";
        return Err(SettingError::new(setting.name, reason));
    }
    Ok(text.to_owned())
}

/// One of Debezium's strategies names the database and the other the schema, and a table has only
/// one of the two.
fn topics_have_container(settings: &Settings, kind: &str) -> Result<bool, SettingError> {
    let Some(strategy) = settings.text(&s::TOPIC_NAMING)? else { return Ok(true) };
    Ok(strategy.eq_ignore_ascii_case(s::SCHEMA_NAMING) == (kind == "postgresql"))
}

fn limits(settings: &Settings) -> Result<Limits, SettingError> {
    let queue_bytes = match settings.integer(&s::QUEUE_BYTES)? {
        0 => 16 << 20,
        bytes => usize::try_from(bytes).unwrap_or(usize::MAX),
    };
    let (batch, queue) = (settings.integer(&s::BATCH)?, settings.integer(&s::QUEUE)?);
    let retries = u32::try_from(settings.integer(&s::MAX_RETRIES)?).ok();
    Ok(Limits { retries, ..Limits::new(batch as usize, queue as usize, queue_bytes) })
}

fn placeholder(settings: &Settings) -> Result<Arc<[u8]>, SettingError> {
    let text = settings.required(&s::PLACEHOLDER)?;
    let Some(digits) = text.strip_prefix("hex:") else { return Ok(text.as_bytes().into()) };
    let invalid = || SettingError::new(s::PLACEHOLDER.name, "has invalid hexadecimal digits");
    unhex(digits).map(|bytes| Arc::from(&*bytes)).ok_or_else(invalid)
}

/// Debezium accepts the parts of a table name in quotes.
fn unquoted(table: &str) -> String {
    table.trim().replace(['"', '`'], "")
}

fn skipped(settings: &Settings) -> Result<Skipped, SettingError> {
    let is_default = settings.given(s::SKIPPED.name).is_none();
    let mut skipped = Skipped { is_default, ..Skipped::default() };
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
    let topic = match settings.text(&s::HEARTBEAT_NAME)?.map(str::trim) {
        None | Some("") => names::topic(&[start, prefix], delimiter),
        Some(name) => topic_part(&s::HEARTBEAT_NAME, name)?,
    };
    Ok((every_ms > 0).then_some(Heartbeat {
        every_ms,
        topic: topic.into(),
        query: settings.text(&s::HEARTBEAT_QUERY)?.map(str::to_owned),
    }))
}

/// Reads the statements that tables have instead of all their rows.
fn statements(settings: &Settings) -> Result<Vec<(String, String)>, SettingError> {
    let name = s::SNAPSHOT_STATEMENTS.name;
    let statement = |table: &str| {
        let own = format!("{name}.{table}");
        match settings.given(&own) {
            Some(statement) => Ok((unquoted(table), statement.to_owned())),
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
    let text = hex::encode(id);
    [&text[..8], &text[8..12], &text[12..16], &text[16..20], &text[20..]].join("-")
}
