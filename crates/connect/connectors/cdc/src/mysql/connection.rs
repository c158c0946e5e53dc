//! Connections to MySQL and MariaDB.

use std::time::Duration;

use connector::{Error, SettingError, Settings};
use connector_io::mysql_tls::{UNCHECKED_NAME, is_wrong_name};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, DriverError, IoError, Opts, OptsBuilder, Row, SslOpts, Value};

use super::settings as s;
use crate::settings as common;

/// How values look and what is understood, whatever the server's settings are.
const SESSION: [&str; 2] = [
    "SET NAMES utf8mb4, SESSION autocommit = 1",
    "SET SESSION time_zone = '+00:00', sql_mode = '', sql_select_limit = 18446744073709551615",
];
/// Lifts the limits that would end a long snapshot; `database.initial.statements` may set them again.
/// MySQL runs the first comment, and MariaDB the second.
const NO_LIMITS: &str = "SET SESSION sql_big_selects = 1, net_write_timeout = 3600 \
    /*!50708 , max_execution_time = 0 */ /*M!100101 , max_statement_time = 0 */";
/// As for a replica. The server's `max_allowed_packet` does not limit binlog events.
const PACKET_BYTES_MAX: usize = 1 << 30;
/// The server cannot send the binlog from the requested position.
const BINLOG_UNREADABLE: u16 = 1236;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Too many connections, shutting down, lock wait timeout, deadlock, table altered during a snapshot,
/// killed, idle for too long.
const TRANSIENT_CODES: [u16; 8] = [1040, 1053, 1077, 1205, 1213, 1412, 1927, 4031];
/// Access denied, unknown database, blocked or unknown host, expired password, locked account.
const LOGIN_CODES: [u16; 8] = [1045, 1049, 1129, 1130, 1820, 1862, 3118, 4151];

/// Texts are for people; they contain no password.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MySqlError {
    #[error("database error: {0}")]
    Driver(#[from] mysql_async::Error),
    #[error("no response from {0} within 10 s")]
    Silent(String),
    /// Something that a person has to change.
    #[error("{0}")]
    Wrong(String),
    /// As the contract has it already.
    #[error(transparent)]
    Other(#[from] Error),
}

impl MySqlError {
    /// Returns whether an error in the work on one table is that table's, and not the connection's.
    pub(crate) fn is_of_table(&self) -> bool {
        match self {
            MySqlError::Wrong(_) | MySqlError::Other(Error::Setting(_) | Error::Failed(_)) => true,
            MySqlError::Driver(mysql_async::Error::Server(refused))
                if LOGIN_CODES.contains(&refused.code) =>
            {
                false
            }
            _ => self.is_refusal(),
        }
    }

    /// Returns whether the server refuses this very statement, and would do so again.
    pub(crate) fn is_refusal(&self) -> bool {
        matches!(self, MySqlError::Driver(mysql_async::Error::Server(refused))
            if !TRANSIENT_CODES.contains(&refused.code))
    }
}

impl From<SettingError> for MySqlError {
    fn from(error: SettingError) -> Self {
        MySqlError::Other(error.into())
    }
}

impl From<std::io::Error> for MySqlError {
    fn from(error: std::io::Error) -> Self {
        MySqlError::Wrong(format!("cannot parse a binlog event: {error}"))
    }
}

impl From<MySqlError> for Error {
    fn from(error: MySqlError) -> Self {
        let text = error.to_string();
        match error {
            MySqlError::Other(error) => error,
            MySqlError::Silent(_) | MySqlError::Driver(mysql_async::Error::Io(_)) => {
                Error::Retry(text)
            }
            MySqlError::Driver(mysql_async::Error::Driver(DriverError::ConnectionClosed)) => {
                Error::Retry(text)
            }
            MySqlError::Driver(mysql_async::Error::Server(ref refused))
                if TRANSIENT_CODES.contains(&refused.code) =>
            {
                Error::Retry(text)
            }
            // MySQL has no error code of its own for this.
            _ if text.contains("same server_uuid/server_id") => Error::Failed(format!(
                "{text}; another connector or replica has this database.server.id, so give each \
                 its own"
            )),
            MySqlError::Driver(mysql_async::Error::Server(refused))
                if refused.code == BINLOG_UNREADABLE
                    && (text.contains("purged") || text.contains("not find")) =>
            {
                Error::Failed(format!("{text}. {}", super::retention::ADVICE))
            }
            _ => Error::Failed(text),
        }
    }
}

/// Where the database is and who logs in.
#[derive(Clone)]
pub(crate) struct Address {
    options: OptsBuilder,
    pub(crate) host: String,
    pub(crate) port: u16,
    /// Whether a connection without TLS will do.
    plain_will_do: bool,
}

impl std::fmt::Debug for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl Address {
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let host = settings.required(&common::HOSTNAME)?.trim().to_owned();
        let port = u16::try_from(settings.integer(&s::PORT)?);
        let port = port.map_err(|_| SettingError::new(s::PORT.name, "is not a valid port"))?;
        let mode = settings.required(&s::SSL_MODE)?.to_ascii_lowercase().replace('-', "_");
        let root = settings.text(&s::SSL_ROOT_CERT)?.filter(|path| !path.trim().is_empty());
        let roots = root.map(|path| std::path::PathBuf::from(path).into()).into_iter().collect();
        // With a CA of its own, a public CA's certificate is not the server's.
        let checked =
            SslOpts::default().with_root_certs(roots).with_disable_built_in_roots(root.is_some());
        let encryption = match mode.as_str() {
            "disable" | "disabled" => None,
            "verify_ca" => Some(checked.with_danger_skip_domain_validation(true)),
            "verify_identity" | "verify_full" => Some(checked),
            _ => Some(
                SslOpts::default()
                    .with_danger_accept_invalid_certs(true)
                    .with_danger_skip_domain_validation(true),
            ),
        };
        let initial = statements(settings.text(&s::INITIAL_STATEMENTS)?.unwrap_or_default());
        let options = OptsBuilder::default()
            .ip_or_hostname(host.clone())
            .tcp_port(port)
            .user(Some(settings.required(&common::USER)?))
            .pass(settings.text(&common::PASSWORD)?)
            .prefer_socket(false)
            .max_allowed_packet(Some(PACKET_BYTES_MAX))
            .tcp_keepalive(Some(Duration::from_secs(60)))
            .setup(
                [NO_LIMITS.to_owned()]
                    .into_iter()
                    .chain(initial)
                    .chain(SESSION.map(str::to_owned))
                    .collect(),
            )
            .ssl_opts(encryption);
        Ok(Address { options, host, port, plain_will_do: mode == "preferred" })
    }

    /// Connects and logs in.
    pub(crate) async fn connect(&self) -> Result<Conn, MySqlError> {
        let connecting = async {
            match Conn::new(Opts::from(self.options.clone())).await {
                Err(error) if self.plain_will_do && lacks_tls(&error) => {
                    Conn::new(Opts::from(self.options.clone().ssl_opts(None))).await
                }
                Err(error) if is_wrong_name(&error) => {
                    let options = Opts::from(self.options.clone());
                    let tls = options.ssl_opts().filter(|it| it.skip_domain_validation());
                    let Some(tls) = tls.cloned() else { return Err(error) };
                    let any_name = tls.with_danger_tls_hostname_override(Some(UNCHECKED_NAME));
                    Conn::new(Opts::from(self.options.clone().ssl_opts(any_name))).await
                }
                connected => connected,
            }
        };
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await;
        Ok(connected.map_err(|_| MySqlError::Silent(format!("{self:?}")))??)
    }
}

/// Splits a list at semicolons; two stand for one inside a statement.
fn statements(list: &str) -> Vec<String> {
    let list = list.replace(";;", "\0");
    let statements = list.split(';').map(|statement| statement.trim().replace('\0', ";"));
    statements.filter(|statement| !statement.is_empty()).collect()
}

fn lacks_tls(error: &mysql_async::Error) -> bool {
    matches!(
        error,
        mysql_async::Error::Driver(DriverError::NoClientSslFlagFromServer)
            | mysql_async::Error::Io(IoError::Tls(_))
    )
}

/// Quotes a name, whatever characters it has.
pub(crate) fn name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Returns a field as text.
pub(crate) fn text(row: &Row, at: usize) -> Option<String> {
    match row.as_ref(at)? {
        Value::Bytes(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
        Value::Int(number) => Some(number.to_string()),
        Value::UInt(number) => Some(number.to_string()),
        _ => None,
    }
}

/// Refuses what is more than one statement: a condition or a statement of users is part of the query.
pub(crate) async fn expect_one_statement(
    connection: &mut Conn,
    query: &str,
) -> Result<(), MySqlError> {
    // The server prepares only single ones.
    let statement = connection.prep(query).await?;
    Ok(connection.close(statement).await?)
}

/// Runs a query and returns the first field of its first row.
pub(crate) async fn one(connection: &mut Conn, query: &str) -> Result<Option<String>, MySqlError> {
    let row: Option<Row> = connection.query_first(query).await?;
    Ok(row.and_then(|row| text(&row, 0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_given_ca_is_the_only_one() {
        for mode in ["verify_ca", "verify_identity"] {
            let settings = Settings::from_iter([
                (common::HOSTNAME.name, "db"),
                (common::USER.name, "cdc"),
                (s::SSL_MODE.name, mode),
                (s::SSL_ROOT_CERT.name, "ca.pem"),
            ]);
            let options = Opts::from(Address::read(&settings).unwrap().options);
            assert!(options.ssl_opts().unwrap().disable_built_in_roots(), "{mode}");
        }
    }

    #[test]
    fn a_purged_binlog_names_the_retention() {
        let message = "Could not find first log file name in binary log index file".to_owned();
        let refused = mysql_async::ServerError { code: 1236, message, state: "HY000".to_owned() };
        let error = Error::from(MySqlError::Driver(mysql_async::Error::Server(refused)));
        assert!(matches!(error, Error::Failed(text) if text.contains("binlog retention hours")));
    }

    #[test]
    fn a_duplicate_server_id_names_the_setting() {
        let message = "A slave with the same server_uuid/server_id is already connected".to_owned();
        let refused = mysql_async::ServerError { code: 4052, message, state: "HY000".to_owned() };
        let error = Error::from(MySqlError::Driver(mysql_async::Error::Server(refused)));
        assert!(matches!(error, Error::Failed(text) if text.contains("database.server.id")));
    }
}
