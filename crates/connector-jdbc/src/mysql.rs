//! MySQL and MariaDB.

use std::time::Duration;

use async_trait::async_trait;
use connector_io::Error as RemoteError;
use mysql_async::consts::{ColumnFlags, ColumnType};
use mysql_async::prelude::Queryable;
use mysql_async::{Column, Conn, DriverError, Error, IoError, OptsBuilder, Params, SslOpts, Value};

use crate::address::{Server, Tls};
use crate::database::{Database, Operation, Rows};
use crate::dialect::Dialect;
use crate::logical_type::Cell;
use crate::source::{ColumnFormat, PartSender, Query, ResultColumn};
use crate::table::{ExistingColumn, TableName};
use crate::written::{clock, date, days_and_rest};
use crate::zone::Zone;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const SQL: Dialect = Dialect::Mysql;
/// Placeholders in one statement.
const VALUES_MAX: usize = 65_535;
/// Statements have one of these numbers of rows, so that few are prepared.
const ROWS: [usize; 6] = [1024, 256, 64, 16, 4, 1];

pub(crate) struct Mysql {
    connection: Option<Conn>,
}

impl Mysql {
    pub(crate) async fn connect(server: &Server, zone: &Zone) -> Result<Self, RemoteError> {
        let mut failed = RemoteError::Retriable("the URL has no host".to_owned());
        for (host, port) in &server.hosts {
            let mut opened = open(server, host, *port, &server.tls).await;
            if server.tls == Tls::Prefer && matches!(opened, Err(RemoteError::Tls(_))) {
                opened = open(server, host, *port, &Tls::Never).await;
            }
            match opened {
                Ok(connection) => return Self::prepared(connection, zone).await,
                Err(error) => failed = error,
            }
        }
        Err(failed)
    }

    async fn prepared(mut connection: Conn, zone: &Zone) -> Result<Self, RemoteError> {
        // Without this mode, MySQL cuts what is too long and says nothing.
        let strict = "SET SESSION sql_mode = CONCAT(@@sql_mode, ',STRICT_TRANS_TABLES')";
        connection.query_drop(strict).await.map_err(classify)?;
        let name = if zone.is_utc() { "+00:00" } else { zone.name.as_str() };
        connection.exec_drop("SET time_zone = ?", (name,)).await.map_err(classify)?;
        Ok(Mysql { connection: Some(connection) })
    }

    fn connection(&mut self) -> Result<&mut Conn, RemoteError> {
        let closed = || RemoteError::Retriable("the connection was closed".to_owned());
        self.connection.as_mut().ok_or_else(closed)
    }
}

async fn open(server: &Server, host: &str, port: u16, tls: &Tls) -> Result<Conn, RemoteError> {
    let options = OptsBuilder::default()
        .ip_or_hostname(host)
        .tcp_port(port)
        .user(Some(&server.user))
        .pass(server.password.as_deref())
        .db_name(server.database.as_deref())
        .prefer_socket(false)
        .stmt_cache_size(64)
        .ssl_opts(ssl(tls));
    let connecting = tokio::time::timeout(CONNECT_TIMEOUT, Conn::new(options)).await;
    let late = || RemoteError::Retriable(format!("cannot connect to {host}:{port} within 10 s"));
    connecting.map_err(|_| late())?.map_err(|error| match error {
        Error::Io(IoError::Tls(error)) => {
            RemoteError::Tls(format!("TLS handshake with {host} failed: {error}"))
        }
        Error::Io(error) => {
            RemoteError::Retriable(format!("cannot connect to {host}:{port}: {error}"))
        }
        Error::Driver(DriverError::NoClientSslFlagFromServer) => {
            RemoteError::Tls(format!("{host} does not support TLS"))
        }
        other => classify(other),
    })
}

fn ssl(tls: &Tls) -> Option<SslOpts> {
    let with_root = |options: SslOpts, root: &Option<String>| match root {
        Some(path) => {
            let path = std::path::PathBuf::from(path);
            options.with_root_certs(vec![path.into()]).with_disable_built_in_roots(true)
        }
        None => options,
    };
    let options = SslOpts::default();
    match tls {
        Tls::Never => None,
        Tls::Prefer | Tls::Require => Some(
            options.with_danger_accept_invalid_certs(true).with_danger_skip_domain_validation(true),
        ),
        Tls::Authority(root) => {
            Some(with_root(options, root).with_danger_skip_domain_validation(true))
        }
        Tls::Full(root) => Some(with_root(options, root)),
    }
}

fn classify(error: Error) -> RemoteError {
    let response = match error {
        Error::Server(response) => response,
        Error::Driver(error @ DriverError::PacketTooLarge) => {
            return RemoteError::Rejected(format!(
                "{error}; raise max_allowed_packet on the server"
            ));
        }
        Error::Driver(
            error @ (DriverError::UnknownAuthPlugin { .. } | DriverError::MysqlOldPasswordDisabled),
        ) => return RemoteError::Fatal(error.to_string()),
        other => return RemoteError::Retriable(other.to_string()),
    };
    let text = format!("MySQL error: {}", response.message);
    match response.code {
        // Too many connections, shutdown, network, lock wait, deadlock, interrupted, read-only.
        1040 | 1053 | 1158..=1161 | 1203 | 1205 | 1213 | 1290 | 1317 | 1836 | 1927 => {
            RemoteError::Retriable(text)
        }
        // Disk full; the table is full.
        1021 | 1114 => RemoteError::Retriable(text),
        // Login and rights; unknown database.
        1044 | 1045 | 1049 | 1142 | 1143 | 1227 | 1298 | 1370 | 1698 => RemoteError::Fatal(text),
        _ => RemoteError::Rejected(text),
    }
}

/// What is in a column of a result.
fn form(column: &Column) -> ColumnFormat {
    const BINARY: u16 = 63;
    let is_unsigned = column.flags().contains(ColumnFlags::UNSIGNED_FLAG);
    match column.column_type() {
        ColumnType::MYSQL_TYPE_TINY if is_unsigned => ColumnFormat::Int16,
        ColumnType::MYSQL_TYPE_TINY => ColumnFormat::Int8,
        ColumnType::MYSQL_TYPE_SHORT if is_unsigned => ColumnFormat::Int32,
        ColumnType::MYSQL_TYPE_SHORT | ColumnType::MYSQL_TYPE_YEAR => ColumnFormat::Int16,
        ColumnType::MYSQL_TYPE_LONG if is_unsigned => ColumnFormat::Int64,
        ColumnType::MYSQL_TYPE_LONG | ColumnType::MYSQL_TYPE_INT24 => ColumnFormat::Int32,
        ColumnType::MYSQL_TYPE_LONGLONG => ColumnFormat::Int64,
        ColumnType::MYSQL_TYPE_FLOAT => ColumnFormat::Float32,
        ColumnType::MYSQL_TYPE_DOUBLE => ColumnFormat::Float64,
        ColumnType::MYSQL_TYPE_DECIMAL | ColumnType::MYSQL_TYPE_NEWDECIMAL => {
            // The length counts the sign and the point.
            let scale = column.decimals();
            let signs = u32::from(scale > 0) + u32::from(!is_unsigned);
            let precision = column.column_length().saturating_sub(signs);
            ColumnFormat::Number { precision, scale: Some(scale.into()) }
        }
        ColumnType::MYSQL_TYPE_DATE | ColumnType::MYSQL_TYPE_NEWDATE => ColumnFormat::Date,
        ColumnType::MYSQL_TYPE_TIME | ColumnType::MYSQL_TYPE_TIME2 => ColumnFormat::Time,
        ColumnType::MYSQL_TYPE_DATETIME
        | ColumnType::MYSQL_TYPE_DATETIME2
        | ColumnType::MYSQL_TYPE_TIMESTAMP
        | ColumnType::MYSQL_TYPE_TIMESTAMP2 => ColumnFormat::Timestamp,
        ColumnType::MYSQL_TYPE_BIT | ColumnType::MYSQL_TYPE_GEOMETRY => ColumnFormat::Bytes,
        ColumnType::MYSQL_TYPE_JSON => ColumnFormat::Text,
        _ if column.character_set() == BINARY => ColumnFormat::Bytes,
        _ => ColumnFormat::Text,
    }
}

fn statement(rows: &Rows<'_>, count: usize) -> String {
    let table = SQL.table(rows.table);
    let quoted: Vec<String> = rows.columns.iter().map(|column| SQL.quote(&column.name)).collect();
    let (key, rest) = quoted.split_at(rows.keys);
    let group = |width: usize| format!("({})", vec!["?"; width].join(","));
    let groups = |width: usize| vec![group(width); count].join(",");
    match rows.verb {
        Operation::Delete => {
            format!("DELETE FROM {table} WHERE ({}) IN ({})", key.join(","), groups(key.len()))
        }
        Operation::Update => {
            let equal = |names: &[String], by: &str| {
                let pairs = names.iter().map(|name| format!("{name} = ?"));
                pairs.collect::<Vec<_>>().join(by)
            };
            format!("UPDATE {table} SET {} WHERE {}", equal(rest, ", "), equal(key, " AND "))
        }
        Operation::Insert | Operation::Upsert => {
            let names = quoted.join(",");
            let insert = format!("INSERT INTO {table} ({names}) VALUES {}", groups(quoted.len()));
            if rows.verb == Operation::Insert {
                return insert;
            }
            let changed = if rest.is_empty() { key } else { rest };
            let set = changed.iter().map(|name| format!("{name} = VALUES({name})"));
            format!("{insert} ON DUPLICATE KEY UPDATE {}", set.collect::<Vec<_>>().join(", "))
        }
    }
}

fn value(cell: &Cell) -> Value {
    match cell {
        Cell::Null => Value::NULL,
        Cell::Boolean(value) => Value::Int((*value).into()),
        Cell::Integer(value) => Value::Int(*value),
        Cell::Float32(value) => Value::Float(*value),
        Cell::Float64(value) => Value::Double(*value),
        Cell::Text(text) => Value::Bytes(text.as_bytes().to_vec()),
        Cell::Bytes(bytes) => Value::Bytes(bytes.to_vec()),
        Cell::Decimal(text) => Value::Bytes(text.clone().into_bytes()),
        Cell::Date(days) => moment(*days, 0),
        Cell::Time(micros) => {
            let (hours, minute, second, micros) = clock(*micros);
            let days = u32::try_from(hours / 24).unwrap_or(u32::MAX);
            Value::Time(hours < 0, days, (hours % 24).unsigned_abs() as u8, minute, second, micros)
        }
        Cell::Timestamp(micros) | Cell::Instant(micros) => {
            let (days, rest) = days_and_rest(*micros);
            moment(days, rest)
        }
        Cell::Array(_) => Value::Bytes(crate::json::text(cell).into_bytes()),
    }
}

fn moment(days: i64, micros: i64) -> Value {
    let (year, month, day) = calendar::date(days);
    let (month, day) = (month as u8, day as u8);
    let (hour, minute, second, micros) = clock(micros);
    match u16::try_from(year) {
        Ok(year) => Value::Date(year, month, day, hour as u8, minute, second, micros),
        // The server refuses the text, and says so.
        Err(_) => Value::Bytes(date(days).into_bytes()),
    }
}

#[async_trait]
impl Database for Mysql {
    async fn columns(&mut self, table: &TableName) -> Result<Vec<ExistingColumn>, RemoteError> {
        let query = "SELECT COLUMN_NAME, COLUMN_TYPE FROM information_schema.COLUMNS
             WHERE TABLE_SCHEMA = COALESCE(?, DATABASE()) AND TABLE_NAME = ?
             ORDER BY ORDINAL_POSITION";
        let values = (table.schema.as_deref(), table.name.as_str());
        let rows: Vec<(String, String)> =
            self.connection()?.exec(query, values).await.map_err(classify)?;
        Ok(rows.into_iter().map(|(name, type_name)| ExistingColumn { name, type_name }).collect())
    }

    async fn execute(&mut self, statement: &str) -> Result<(), RemoteError> {
        self.connection()?.query_drop(statement).await.map_err(classify)
    }

    async fn write(&mut self, rows: &Rows<'_>) -> Result<(), RemoteError> {
        let width = if rows.verb == Operation::Delete { rows.keys } else { rows.columns.len() };
        let most = match rows.verb {
            Operation::Update => 1,
            _ => VALUES_MAX / width.max(1),
        };
        let mut rest = rows.cells;
        while !rest.is_empty() {
            let count = ROWS.into_iter().find(|count| *count <= rest.len().min(most)).unwrap_or(1);
            let (now, later) = rest.split_at(count);
            rest = later;
            let cells = now.iter().flat_map(|row| match rows.verb {
                // The key stands at the end of an update.
                Operation::Update => row[rows.keys..].iter().chain(&row[..rows.keys]),
                _ => row[..width].iter().chain(&[]),
            });
            let values = Params::Positional(cells.map(value).collect());
            let statement = statement(rows, count);
            self.connection()?.exec_drop(statement, values).await.map_err(classify)?;
        }
        Ok(())
    }

    async fn read(&mut self, query: &Query, mut result: PartSender) -> Result<(), RemoteError> {
        let mut rows = self.connection()?.query_iter(&*query.text).await.map_err(classify)?;
        let columns = rows.columns_ref().iter().map(|column| ResultColumn {
            name: column.name_str().into_owned(),
            form: form(column),
            optional: !column.flags().contains(ColumnFlags::NOT_NULL_FLAG),
            counts: column.flags().contains(ColumnFlags::AUTO_INCREMENT_FLAG),
        });
        let columns = columns.collect();
        result.columns(columns).await?;
        while let Some(row) = rows.next().await.map_err(classify)? {
            let texts = row.unwrap_raw().into_iter().map(|value| match value {
                Some(Value::Bytes(bytes)) => Some(bytes),
                _ => None,
            });
            result.row(texts.collect()).await?;
        }
        rows.drop_result().await.map_err(classify)?;
        result.end().await
    }

    async fn version(&mut self) -> Result<String, RemoteError> {
        let version: Option<String> =
            self.connection()?.query_first("SELECT VERSION()").await.map_err(classify)?;
        let version = version.unwrap_or_default();
        let name = if version.contains("MariaDB") { "" } else { "MySQL " };
        Ok(format!("{name}{version}"))
    }

    async fn missing_privileges(
        &mut self,
        table: &TableName,
        exists: bool,
    ) -> Result<Option<String>, RemoteError> {
        let wanted = if exists { "INSERT" } else { "CREATE" };
        let grants: Vec<String> =
            self.connection()?.query("SHOW GRANTS").await.map_err(classify)?;
        // Grants by role or column are beyond this look: only a plain absence is told.
        let has = |grant: &String| {
            let rights = grant.split(" ON ").next().unwrap_or_default();
            rights.contains("ALL PRIVILEGES") || rights.contains(wanted) || !grant.contains(" ON ")
        };
        let missing = || format!("the user lacks the {wanted} privilege on {table}");
        Ok((!grants.iter().any(has)).then(missing))
    }

    async fn close(&mut self) {
        if let Some(connection) = self.connection.take() {
            drop(connection.disconnect().await);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_values_stay_what_they_are() {
        let table = TableName { schema: None, name: "a`b".to_owned() };
        let existing =
            |name: &str| ExistingColumn { name: name.to_owned(), type_name: String::new() };
        let columns = [existing("id"), existing("x`")];
        let columns: Vec<&ExistingColumn> = columns.iter().collect();
        let rows = |verb| Rows { verb, table: &table, columns: &columns, keys: 1, cells: &[] };
        assert_eq!(
            statement(&rows(Operation::Upsert), 2),
            "INSERT INTO `a``b` (`id`,`x```) VALUES (?,?),(?,?) \
             ON DUPLICATE KEY UPDATE `x``` = VALUES(`x```)"
        );
        assert_eq!(
            statement(&rows(Operation::Delete), 2),
            "DELETE FROM `a``b` WHERE (`id`) IN ((?),(?))"
        );
        let at = value(&Cell::Timestamp(1_577_836_800_000_001));
        assert_eq!(at, Value::Date(2020, 1, 1, 0, 0, 0, 1));
    }
}
