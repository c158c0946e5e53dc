//! What is asked of the server: its binlog, its character sets and its current tables.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row};

use super::Flavor;
use super::binlog::Query;
use super::charset::Charset;
use super::config::Config;
use super::connection::{Address, MySqlError, name, one, text};
use super::ddl::{self, Session, Statement, TableId, UnsupportedDdl};
use super::definition::Definition;
use super::position::BinlogPosition;

const TABLES: &str = "SELECT table_schema, table_name FROM information_schema.tables \
    WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') AND table_schema NOT IN \
    ('mysql', 'information_schema', 'performance_schema', 'sys')";
/// Unknown database, and unknown table.
const MISSING_CODES: [u16; 2] = [1049, 1146];
const SYNTAX_ERROR: u16 = 1064;

/// Facts that do not change while the server runs.
#[derive(Debug)]
pub(crate) struct Server {
    address: Address,
    pub(crate) flavor: Flavor,
    folds_names: bool,
    pub(crate) charsets: Charsets,
    decoders: HashMap<String, Arc<Charset>>,
}

#[derive(Debug, Default)]
pub(crate) struct Charsets {
    /// The character set of each collation.
    pub(crate) collations: HashMap<u16, String>,
    /// The most bytes for a character.
    pub(crate) widths: HashMap<String, u32>,
}

impl Charsets {
    pub(crate) fn of_collation(&self, id: Option<u16>) -> Option<&str> {
        self.collations.get(&id?).map(String::as_str)
    }

    pub(crate) fn width(&self, name: &str) -> Option<u32> {
        if name == "utf8" { Some(3) } else { self.widths.get(name).copied() }
    }
}

/// A statement of the binlog.
pub(crate) struct Parsed {
    pub(crate) sql: String,
    pub(crate) statement: Result<Statement, UnsupportedDdl>,
}

impl Server {
    pub(crate) async fn read(config: &Config, connection: &mut Conn) -> Result<Self, MySqlError> {
        let version = one(connection, "SELECT VERSION()").await?.unwrap_or_default();
        let case = one(connection, "SELECT @@lower_case_table_names").await?;
        let mut charsets = Charsets::default();
        let widths = "SELECT character_set_name, maxlen FROM information_schema.character_sets";
        for row in connection.query::<Row, _>(widths).await? {
            charsets.widths.extend(text(&row, 0).zip(number(&row, 1)));
        }
        // Since 10.10, MariaDB has some collations only in the second table; elsewhere it has no id.
        for table in ["collations", "collation_character_set_applicability"] {
            let query = format!("SELECT id, character_set_name FROM information_schema.{table}");
            match connection.query::<Row, _>(query).await.map_err(MySqlError::from) {
                Ok(rows) => charsets
                    .collations
                    .extend(rows.iter().filter_map(|row| number(row, 0).zip(text(row, 1)))),
                Err(error) if error.is_refusal() && !charsets.collations.is_empty() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(Server {
            address: config.address.clone(),
            flavor: if version.contains("MariaDB") { Flavor::MariaDb } else { Flavor::MySql },
            folds_names: case.as_deref() != Some("0"),
            charsets,
            decoders: HashMap::new(),
        })
    }

    pub(crate) fn session<'a>(&self, database: &'a str) -> Session<'a> {
        Session { folds_names: self.folds_names, ..Session::new(self.flavor, database) }
    }

    /// Returns the name under which a table is looked up.
    pub(crate) fn fold(&self, id: TableId) -> TableId {
        self.session("").fold_id(id)
    }

    pub(crate) async fn decoder(&mut self, charset: &str) -> Result<Arc<Charset>, MySqlError> {
        if let Some(known) = self.decoders.get(charset) {
            return Ok(Arc::clone(known));
        }
        let decoder = match (Charset::unicode(charset), self.charsets.width(charset)) {
            (Some(unicode), _) => unicode,
            (None, Some(width)) => {
                let mut connection = self.address.connect().await?;
                Charset::load(&mut connection, charset, width).await?
            }
            (None, None) => {
                return Err(MySqlError::Wrong(format!(
                    "the server has no character set {charset}"
                )));
            }
        };
        let decoder = Arc::new(decoder);
        self.decoders.insert(charset.to_owned(), Arc::clone(&decoder));
        Ok(decoder)
    }

    /// Decodes and parses a statement as its session did.
    pub(crate) async fn parse(&mut self, query: &Query) -> Result<Parsed, MySqlError> {
        let client = self.charsets.of_collation(query.client_collation).map(str::to_owned);
        let decoded = match client.filter(|_| !query.sql.is_ascii()) {
            Some(client) => self.decoder(&client).await?.decode(query.sql.clone()),
            None => None,
        };
        // Binary literals are valid in no character set.
        let sql = decoded.unwrap_or_else(|| String::from_utf8_lossy(&query.sql).into_owned());
        let session = Session {
            sql_mode: query.sql_mode,
            server_charset: self.charsets.of_collation(query.server_collation),
            ..self.session(&query.database)
        };
        Ok(Parsed { statement: Statement::parse(&sql, &session), sql: sql.trim().to_owned() })
    }
}

fn number<T: std::str::FromStr>(row: &Row, at: usize) -> Option<T> {
    text(row, at)?.parse().ok()
}

/// Lists the tables outside the system databases, ordered by the bytes of their names.
pub(crate) async fn tables(connection: &mut Conn) -> Result<BTreeSet<TableId>, MySqlError> {
    let rows: Vec<Row> = connection.query(TABLES).await?;
    Ok(rows.iter().filter_map(|row| text(row, 0).zip(text(row, 1))).collect())
}

/// Lists the databases with their default character sets.
pub(crate) async fn databases(connection: &mut Conn) -> Result<Vec<(String, String)>, MySqlError> {
    let query = "SELECT schema_name, default_character_set_name FROM information_schema.schemata";
    let rows: Vec<Row> = connection.query(query).await?;
    Ok(rows.iter().filter_map(|row| text(row, 0).zip(text(row, 1))).collect())
}

/// A table as the server has it now.
pub(crate) enum Current {
    /// With the output of SHOW CREATE TABLE.
    Table(String, Definition),
    /// A sequence of MariaDB, which is logged like a table.
    Sequence,
    Missing,
}

pub(crate) async fn current(
    connection: &mut Conn,
    (database, table): &TableId,
    flavor: Flavor,
) -> Result<Current, MySqlError> {
    let query = format!("SHOW CREATE TABLE {}.{}", name(database), name(table));
    let row: Option<Row> = match connection.query_first(query).await {
        Err(mysql_async::Error::Server(error)) if MISSING_CODES.contains(&error.code) => None,
        row => row?,
    };
    described(row, flavor)
}

/// As [`current`] for each table, in one round trip if none of them fails.
pub(crate) async fn current_of_all(
    connection: &mut Conn,
    ids: &[TableId],
    flavor: Flavor,
) -> Vec<Result<Current, MySqlError>> {
    let show = |(database, table): &TableId| {
        format!("SHOW CREATE TABLE {}.{}", name(database), name(table))
    };
    let statements = Vec::from_iter(ids.iter().map(show)).join("; ");
    let mut found = Vec::new();
    if let Ok(mut results) = connection.query_iter(statements).await {
        while found.len() < ids.len()
            && let Ok(Some(row)) = results.collect::<Row>().await.map(|mut rows| rows.pop())
        {
            found.push(described(Some(row), flavor));
        }
        // The server stops at the first error, which the table's own query gets again.
        if let Err(error) = results.drop_result().await {
            tracing::debug!("cannot describe tables together: {error}");
        }
    }
    for id in &ids[found.len()..] {
        found.push(current(connection, id, flavor).await);
    }
    found
}

/// Reads the result of SHOW CREATE TABLE.
fn described(row: Option<Row>, flavor: Flavor) -> Result<Current, MySqlError> {
    let ddl = row.and_then(|row| text(&row, 1)).filter(|ddl| ddl.starts_with("CREATE TABLE"));
    let Some(ddl) = ddl else { return Ok(Current::Missing) };
    if ddl.contains("`next_not_cached_value`") && ddl.contains(" SEQUENCE=1") {
        return Ok(Current::Sequence);
    }
    let definition =
        ddl::definition(&ddl, flavor).map_err(|it| MySqlError::Wrong(it.to_string()))?;
    Ok(Current::Table(ddl, definition))
}

pub(crate) async fn binlog_files(connection: &mut Conn) -> Result<Vec<String>, MySqlError> {
    let files: Vec<Row> = connection.query("SHOW BINARY LOGS").await?;
    Ok(files.iter().filter_map(|row| text(row, 0)).collect())
}

/// Returns whether every new transaction gets a GTID.
pub(crate) async fn has_gtids(connection: &mut Conn, flavor: Flavor) -> Result<bool, MySqlError> {
    Ok(flavor == Flavor::MariaDb
        || one(connection, "SELECT @@GLOBAL.gtid_mode").await?.as_deref() == Some("ON"))
}

/// Checks that the binlog has full row images.
pub(crate) async fn check_log(queries: &mut Conn) -> Result<(), MySqlError> {
    let query = "SELECT @@GLOBAL.log_bin, @@GLOBAL.binlog_format, @@GLOBAL.binlog_row_image";
    let row: Option<Row> = queries.query_first(query).await?;
    let value = |at| row.as_ref().and_then(|row| text(row, at)).unwrap_or_default();
    let hint = match (value(0).as_str(), value(1).as_str(), value(2).as_str()) {
        ("0" | "OFF", ..) => "the binlog is disabled; start the server with log_bin",
        (_, format, _) if !format.eq_ignore_ascii_case("ROW") => {
            "the binlog is not row-based; set binlog_format = ROW"
        }
        (_, _, image) if !image.eq_ignore_ascii_case("FULL") => {
            "the binlog has partial row images; set binlog_row_image = FULL"
        }
        _ => return Ok(()),
    };
    Err(MySqlError::Wrong(hint.to_owned()))
}

pub(super) fn has_code(error: &mysql_async::Error, code: u16) -> bool {
    matches!(error, mysql_async::Error::Server(refused) if refused.code == code)
}

/// Returns the file and position of the binlog's end, its database filters, and in MySQL its GTIDs.
pub(crate) async fn log_status(queries: &mut Conn) -> Result<Row, MySqlError> {
    // The newer words come first; MariaDB and MySQL before 8.2 have only the older.
    let row: Option<Row> = match queries.query_first("SHOW BINARY LOG STATUS").await {
        Err(error) if has_code(&error, SYNTAX_ERROR) => {
            queries.query_first("SHOW MASTER STATUS").await?
        }
        row => row?,
    };
    row.ok_or_else(|| MySqlError::Wrong("the binlog is disabled".to_owned()))
}

/// Returns the current end of the binlog.
pub(crate) async fn end_of_log(
    queries: &mut Conn,
    flavor: Flavor,
    now: i64,
) -> Result<BinlogPosition, MySqlError> {
    let row = log_status(queries).await?;
    let gtids = match flavor {
        // A server that once had GTIDs still lists them.
        Flavor::MySql if !has_gtids(queries, flavor).await? => None,
        Flavor::MySql => text(&row, 4).map(|gtids| gtids.replace(['\n', '\r'], "")),
        Flavor::MariaDb => one(queries, "SELECT @@GLOBAL.gtid_binlog_pos").await?,
    };
    Ok(BinlogPosition {
        file: text(&row, 0).unwrap_or_default(),
        position: text(&row, 1).and_then(|position| position.parse().ok()).unwrap_or(4),
        gtids: gtids.filter(|gtids| !gtids.is_empty()),
        at: now,
        ..BinlogPosition::default()
    })
}
