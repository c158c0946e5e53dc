//! Classifies binlog events.

use std::borrow::Cow;

use mysql_async::binlog::StatusVarKey;
use mysql_async::binlog::events::{
    Event, ExecuteLoadQueryEvent, GtidEvent, QueryEvent, StatusVarVal, StatusVars,
};

use super::{Input, bit, inflate};
use crate::mysql::connection::MySqlError;
use crate::mysql::position::FileOrigin;
use crate::records::Operation;

/// Flags in the header of an event.
const USES_TEMPORARY_TABLE: u16 = 0x4;
const IGNORABLE: u16 = 0x80;

/// What an event means to the connector.
#[derive(Debug)]
pub(crate) enum Logged<'a> {
    Rotate,
    /// The first event of a file, which the server also sends when it starts within the file.
    FormatDescription(FileOrigin),
    /// MySQL's announcement of a transaction. The time is in microseconds, or 0.
    Gtid {
        id: Option<String>,
        committed_at: i64,
    },
    /// MariaDB's, which also stands for BEGIN unless one statement follows. `is_void` marks the
    /// start or the rollback of a two-phase ALTER, whose commit repeats the statement.
    MariaGtid {
        id: String,
        is_standalone: bool,
        is_void: bool,
        is_xa: bool,
    },
    /// A compressed transaction, whose events follow.
    Payload,
    Control(Control),
    Query(Query),
    /// The table's number, and the rest of the event.
    TableMap(u64, &'a [u8]),
    Rows(RowsEvent),
    /// The statement that caused the next row events.
    RowsQuery(&'a [u8]),
    /// The server says that changes are missing from the binlog.
    Incident,
    Heartbeat,
    Other,
}

/// Transaction control. An XA identifier has the form `x'…',x'…',1`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Control {
    Begin { thread: u32, is_xa: bool },
    Commit,
    Rollback,
    Savepoint(String),
    RollbackTo(String),
    XaPrepare(String),
    XaCommit(String),
    XaRollback(String),
}

/// A statement, in the character set of the client that sent it.
#[derive(Debug)]
pub(crate) struct Query {
    pub(crate) sql: Vec<u8>,
    pub(crate) database: String,
    pub(crate) sql_mode: u64,
    pub(crate) client_collation: Option<u16>,
    pub(crate) server_collation: Option<u16>,
    pub(crate) uses_temporary_table: bool,
}

/// Changed rows of one table.
#[derive(Debug)]
pub(crate) struct RowsEvent {
    pub(crate) table: u64,
    pub(crate) operation: Operation,
    /// The server setting that left values out of the row images, if one did.
    pub(crate) partial: Option<&'static str>,
    pub(crate) images: Vec<u8>,
}

impl<'a> Logged<'a> {
    pub(crate) fn of(event: &'a Event) -> Result<Self, MySqlError> {
        let (kind, mut data) = (event.header().event_type_raw(), Input(event.data()));
        let logged = match kind {
            2 | 165 => {
                let query = event.read_event::<QueryEvent<'_>>()?;
                let sql = match kind {
                    2 => Some(Cow::Borrowed(query.query_raw())),
                    _ => inflate(query.query_raw()).map(Cow::Owned),
                };
                sql.map(|sql| {
                    control(&sql, query.thread_id()).unwrap_or_else(|| {
                        statement(event, &sql, &query.schema(), query.status_vars())
                    })
                })
            }
            4 => Some(Logged::Rotate),
            15 => Some(Logged::FormatDescription(FileOrigin {
                server_id: event.header().server_id(),
                created: event.header().timestamp(),
            })),
            16 => Some(Logged::Control(Control::Commit)),
            18 => {
                let load = event.read_event::<ExecuteLoadQueryEvent<'_>>()?;
                Some(statement(event, load.query_raw(), &load.schema(), load.status_vars()))
            }
            19 => {
                data.little_endian(6).zip(data.bytes(2)).map(|(id, _)| Logged::TableMap(id, data.0))
            }
            23..=25 | 30..=32 | 39 | 166..=171 => RowsEvent::parse(kind, data.0).map(Logged::Rows),
            26 => Some(Logged::Incident),
            27 | 41 => Some(Logged::Heartbeat),
            29 => data.byte().map(|_| Logged::RowsQuery(data.0)),
            33 | 42 => Some(gtid(&event.read_event()?)),
            34 => Some(Logged::Gtid { id: None, committed_at: 0 }),
            38 => xa_prepare(data).map(Logged::Control),
            40 => Some(Logged::Payload),
            162 => maria_gtid(data, event.header().server_id()),
            // Markers in a file, and the context of statements.
            3 | 5 | 9 | 11 | 13 | 14 | 17 | 28 | 35..=37 | 160..=164 => Some(Logged::Other),
            _ => (event.header().flags_raw() & IGNORABLE != 0).then_some(Logged::Other),
        };
        logged
            .ok_or_else(|| MySqlError::Wrong(format!("cannot parse a binlog event of type {kind}")))
    }
}

fn gtid(event: &GtidEvent) -> Logged<'static> {
    let hex = hex::encode(event.sid());
    let server = [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-");
    let id = match event.tag() {
        Some(tag) => format!("{server}:{tag}:{}", event.gno()),
        None => format!("{server}:{}", event.gno()),
    };
    Logged::Gtid { id: Some(id), committed_at: event.original_commit_timestamp().cast_signed() }
}

fn maria_gtid(mut data: Input<'_>, server: u32) -> Option<Logged<'static>> {
    const STANDALONE: u8 = 1;
    const HAS_COMMIT_ID: u8 = 2;
    const PREPARES_XA: u8 = 64;
    const HAS_XID: u8 = PREPARES_XA | 128;
    const ALTER_START_OR_ROLLBACK: u8 = 2 | 8;
    let (number, domain, flags) = (data.little_endian(8)?, data.little_endian(4)?, data.byte()?);
    if flags & HAS_COMMIT_ID != 0 {
        data.bytes(8)?;
    }
    let extra = if flags & HAS_XID == 0 { data.byte().unwrap_or_default() } else { 0 };
    Some(Logged::MariaGtid {
        id: format!("{domain}-{server}-{number}"),
        is_standalone: flags & STANDALONE != 0,
        is_xa: flags & PREPARES_XA != 0,
        is_void: extra & ALTER_START_OR_ROLLBACK != 0,
    })
}

fn xa_prepare(mut data: Input<'_>) -> Option<Control> {
    let (is_one_phase, format) = (data.byte()? != 0, data.little_endian(4)?);
    let (global, branch) = (data.little_endian(4)?, data.little_endian(4)?);
    let (global, branch) =
        (hex::encode(data.bytes(global as usize)?), hex::encode(data.bytes(branch as usize)?));
    let xid = format!("x'{global}',x'{branch}',{format}");
    Some(if is_one_phase { Control::Commit } else { Control::XaPrepare(xid) })
}

/// Recognizes the statements that the server itself writes around transactions.
fn control(sql: &[u8], thread: u32) -> Option<Logged<'static>> {
    let after = |prefix: &str| {
        let rest = sql.strip_prefix(prefix.as_bytes())?;
        Some(String::from_utf8_lossy(rest).trim().to_lowercase())
    };
    let savepoint = |name: String| name.trim_matches(['`', '"']).to_owned();
    let control = match sql {
        b"BEGIN" => Control::Begin { thread, is_xa: false },
        b"COMMIT" => Control::Commit,
        b"ROLLBACK" => Control::Rollback,
        _ if sql.starts_with(b"XA START ") => Control::Begin { thread, is_xa: true },
        _ if sql.starts_with(b"XA END ") => return Some(Logged::Other),
        _ => (after("SAVEPOINT ").map(savepoint).map(Control::Savepoint))
            .or_else(|| after("ROLLBACK TO ").map(savepoint).map(Control::RollbackTo))
            .or_else(|| after("XA COMMIT ").map(Control::XaCommit))
            .or_else(|| after("XA ROLLBACK ").map(Control::XaRollback))?,
    };
    Some(Logged::Control(control))
}

fn statement(event: &Event, sql: &[u8], database: &str, vars: &StatusVars<'_>) -> Logged<'static> {
    let mut query = Query {
        sql: sql.to_vec(),
        database: database.to_owned(),
        sql_mode: 0,
        client_collation: None,
        server_collation: None,
        uses_temporary_table: event.header().flags_raw() & USES_TEMPORARY_TABLE != 0,
    };
    for var in [StatusVarKey::SqlMode, StatusVarKey::Charset].map(|key| vars.get_status_var(key)) {
        match var.as_ref().and_then(|var| var.get_value().ok()) {
            Some(StatusVarVal::SqlMode(mode)) => query.sql_mode = mode.0,
            Some(StatusVarVal::Charset { charset_client, collation_server, .. }) => {
                query.client_collation = Some(charset_client);
                query.server_collation = Some(collation_server);
            }
            _ => {}
        }
    }
    Logged::Query(query)
}

impl RowsEvent {
    pub(super) fn parse(kind: u8, data: &[u8]) -> Option<Self> {
        let mut data = Input(data);
        let operation = match kind {
            23 | 30 | 166 | 169 => Operation::Create,
            25 | 32 | 168 | 171 => Operation::Delete,
            _ => Operation::Update,
        };
        let (table, _flags) = (data.little_endian(6)?, data.bytes(2)?);
        if matches!(kind, 30..=39 | 169..=171) {
            let extra = data.little_endian(2)?.checked_sub(2)?;
            data.bytes(extra as usize)?;
        }
        let width = data.packed()?;
        let mut partial = (kind == 39).then_some("binlog_row_value_options");
        for _ in 0..=usize::from(operation == Operation::Update) {
            let present = data.bytes(width.div_ceil(8))?;
            if !(0..width).all(|at| bit(present, at)) {
                partial = Some("binlog_row_image");
            }
        }
        let images = if kind >= 166 { inflate(data.0)? } else { data.0.to_vec() };
        Some(RowsEvent { table, operation, partial, images })
    }
}
