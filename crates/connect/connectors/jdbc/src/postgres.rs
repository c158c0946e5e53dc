//! PostgreSQL.
//!
//! Every column travels as an array of texts, and the server reads each text as the column's type.
//! So one statement serves batches of any size, and every type that PostgreSQL can read
//! from text works, also those of extensions.
//!
//! A transaction pooler gives each transaction another server connection, which other applications
//! use too. So nothing outlives a transaction: statements are unnamed, and settings are local.

use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use async_trait::async_trait;
use connector_io::{Error as RemoteError, Stream, Trust, Unreachable};
use env::Env;
use futures_core::Stream as _;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_postgres::config::{ChannelBinding, SslMode, SslNegotiation};
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{
    Client, Column, Config as PgConfig, Error, SimpleQueryMessage, SimpleQueryRow, Statement,
};

use crate::address::{Server, Tls};
use crate::bulk;

use crate::channel_binding::AlreadySecure;
use crate::column_class::ColumnClass;
use crate::database::{CONNECT_TIMEOUT, Database, Operation, Rows};
use crate::dialect::Dialect;
use crate::known_types::KnownTypes;
use crate::postgres_text::TextArray;
use crate::precision::Precision;
use crate::source::{ColumnFormat, PartSender, Query, ResultColumn};
use crate::table::{ExistingColumn, TableName};

use crate::zone::Zone;

const SQL: Dialect = Dialect::Postgres;

pub(crate) struct Postgres {
    client: Client,
    /// The `SET LOCAL` statements that begin each transaction.
    local_settings: String,
    guards_statements: bool,
    connection: env::Task<()>,
}

/// The connection would otherwise stay open, with its locks, until a pending response arrives.
impl Drop for Postgres {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

impl Postgres {
    pub(crate) async fn connect(
        env: &Env,
        server: &Server,
        host: &str,
        port: u16,
        zone: &Zone,
    ) -> Result<Self, RemoteError> {
        let stream =
            connector_io::connect(env, host, port, CONNECT_TIMEOUT).await.map_err(unavailable)?;
        let stream = secure(env, stream, &server.tls, host).await?;
        let mut config = PgConfig::new();
        config
            .user(&server.user)
            .application_name(server.parameter("ApplicationName").unwrap_or("ottla"));
        if let Some(options) = server.parameter("options") {
            config.options(options);
        }
        if let Some(password) = &server.password {
            config.password(password);
        }
        if let Some(database) = &server.database {
            config.dbname(database);
        }
        config.ssl_mode(SslMode::Disable);
        if server.parameter("channelBinding").is_some_and(|it| it.eq_ignore_ascii_case("require")) {
            if stream.server_end_point().is_none() {
                return Err(RemoteError::Tls(format!(
                    "channelBinding=require needs TLS to {host}, and a certificate signed with SHA-2"
                )));
            }
            // With direct negotiation, the driver sends no second request for TLS.
            config
                .ssl_mode(SslMode::Require)
                .ssl_negotiation(SslNegotiation::Direct)
                .channel_binding(ChannelBinding::Require);
        }
        let login = config.connect_raw(KnownTypes::new(stream), AlreadySecure).await;
        let (client, connection) = login.map_err(|error| classify_login(&error))?;
        // Failures reach whoever waits for a response.
        let connection = env.spawn("postgres connection", async { drop(connection.await) });
        let mut connected = Postgres {
            client,
            local_settings: String::new(),
            guards_statements: false,
            connection,
        };
        connected.local_settings = connected.choose_settings(server, zone).await?;
        Ok(connected)
    }

    async fn choose_settings(&self, server: &Server, zone: &Zone) -> Result<String, RemoteError> {
        // The server parses a whole message before it runs any `SET LOCAL` in it, so this one is for
        // the session. It is every server's default, and PgBouncer keeps it for each client.
        let first = "SET standard_conforming_strings = on; SHOW statement_timeout";
        let has_own_timeout = self.value(first).await? != "0";
        // Values travel as text, so their format must not depend on the server's configuration.
        let mut settings = format!(
            "SET LOCAL TimeZone = {}; SET LOCAL DateStyle = ISO; SET LOCAL bytea_output = hex; \
             SET LOCAL extra_float_digits = 3;",
            SQL.literal(&zone.postgres_name())
        );
        if let Some(limit) = server.timeout().filter(|_| server.is_sink && !has_own_timeout) {
            // A backend that waits for a lock does not notice that its client has given up.
            let millis = limit.as_millis().min(i32::MAX as u128);
            settings.push_str(&format!(" SET LOCAL statement_timeout = {millis};"));
        }
        if let Some(schema) = server.parameter("currentSchema") {
            let schemas = SQL.list(schema.split(',').map(str::trim));
            settings.push_str(&format!(" SET LOCAL search_path = {schemas};"));
        }
        Ok(settings)
    }

    /// Runs statements in the open transaction, or else in one of their own.
    async fn rows(&self, statements: &str) -> Result<Vec<SimpleQueryRow>, RemoteError> {
        let script = format!("{} {statements}", self.local_settings);
        let messages = self.client.simple_query(&script).await.map_err(|error| classify(&error))?;
        let rows = messages.into_iter().filter_map(|message| match message {
            SimpleQueryMessage::Row(row) => Some(row),
            _ => None,
        });
        Ok(rows.collect())
    }

    /// The first value of a query's result; empty for null.
    async fn value(&self, query: &str) -> Result<String, RemoteError> {
        let rows = self.rows(query).await?;
        Ok(rows.first().map_or("", |row| field(row, 0)).to_owned())
    }

    /// The simple protocol gives texts, also of types that only extensions know.
    async fn read_in_transaction(
        &mut self,
        query: &Query,
        result: &mut PartSender,
    ) -> Result<(), RemoteError> {
        let wrong = |error: Error| classify(&error);
        // Dropping the statement closes it, while the transaction still has the same server.
        let statement = self.client.prepare(&query.text).await.map_err(wrong)?;
        let columns = self.result_columns(&statement).await?;
        let count = columns.len();
        result.columns(columns).await?;
        let mut rows = pin!(self.client.simple_query_raw(&query.text).await.map_err(wrong)?);
        while let Some(message) = poll_fn(|context| rows.as_mut().poll_next(context)).await {
            if let SimpleQueryMessage::Row(row) = message.map_err(wrong)? {
                let text = |at| row.get(at).map(|text: &str| text.as_bytes().to_vec());
                result.row((0..count).map(text).collect()).await?;
            }
        }
        Ok(())
    }

    /// Describes the columns of a result, also by what their tables say of them.
    async fn result_columns(
        &mut self,
        statement: &Statement,
    ) -> Result<Vec<ResultColumn>, RemoteError> {
        let facts = "SELECT coalesce(attnotnull, false), coalesce(attidentity <> '' OR
                 pg_get_expr(d.adbin, d.adrelid) LIKE 'nextval(%', false)
             FROM unnest($1::oid[], $2::int2[]) WITH ORDINALITY AS c(relation, number, place)
             LEFT JOIN pg_attribute ON attrelid = relation AND attnum = number
             LEFT JOIN pg_attrdef d ON d.adrelid = relation AND d.adnum = number ORDER BY place";
        let columns = statement.columns();
        let tables: Vec<u32> = columns.iter().map(|at| at.table_oid().unwrap_or(0)).collect();
        let numbers: Vec<i16> = columns.iter().map(|at| at.column_id().unwrap_or(0)).collect();
        let values: [(&(dyn ToSql + Sync), Type); 2] =
            [(&tables, Type::OID_ARRAY), (&numbers, Type::INT2_ARRAY)];
        let found = self.client.query_typed(facts, &values).await;
        let found = found.map_err(|error| classify(&error))?;
        let described = columns.iter().zip(&found).map(|(column, row)| {
            Ok(ResultColumn {
                name: column.name().to_owned(),
                form: form(column),
                optional: !row.try_get::<_, bool>(0)?,
                counts: row.try_get(1)?,
            })
        });
        described.collect::<Result<_, Error>>().map_err(|error| classify(&error))
    }
}

/// A value of a row; empty for null.
fn field(row: &SimpleQueryRow, at: usize) -> &str {
    row.try_get(at).ok().flatten().unwrap_or_default()
}

/// What is in a column of a result.
fn form(column: &Column) -> ColumnFormat {
    match *column.type_() {
        Type::BOOL => ColumnFormat::Boolean,
        Type::INT2 => ColumnFormat::Int16,
        Type::INT4 => ColumnFormat::Int32,
        Type::INT8 | Type::OID => ColumnFormat::Int64,
        Type::FLOAT4 => ColumnFormat::Float32,
        Type::FLOAT8 => ColumnFormat::Float64,
        Type::NUMERIC => match column.type_modifier() - 4 {
            ..0 => ColumnFormat::Number { precision: 0, scale: None },
            size => ColumnFormat::Number {
                precision: (size >> 16).unsigned_abs(),
                // Eleven bits with a sign.
                scale: Some(((size & 0x7ff) ^ 0x400) - 0x400),
            },
        },
        Type::DATE => ColumnFormat::Date,
        Type::TIME => ColumnFormat::Time,
        Type::TIMESTAMP | Type::TIMESTAMPTZ => ColumnFormat::Timestamp,
        Type::BYTEA => ColumnFormat::Hex,
        _ => ColumnFormat::Text,
    }
}

/// Asks the server for TLS as the settings want it.
async fn secure(
    env: &Env,
    mut stream: Stream,
    tls: &Tls,
    host: &str,
) -> Result<Stream, RemoteError> {
    const REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];
    if *tls == Tls::Never {
        return Ok(stream);
    }
    let broken = |error: std::io::Error| RemoteError::Retriable(format!("{host}: {error}"));
    stream.write_all(&REQUEST).await.map_err(broken)?;
    let response = tokio::time::timeout(CONNECT_TIMEOUT, stream.read_u8()).await;
    let late = || {
        RemoteError::Retriable(format!(
            "{host} does not respond; check that it is a PostgreSQL server"
        ))
    };
    match response.map_err(|_| late())?.map_err(broken)? {
        b'S' => {}
        b'N' if *tls == Tls::Prefer => return Ok(stream),
        b'N' => return Err(RemoteError::Tls(format!("{host} does not support TLS"))),
        _ => return Err(RemoteError::Fatal(format!("{host} is not a PostgreSQL server"))),
    }
    let trust = trust(env, tls).map_err(RemoteError::Tls)?;
    stream.secure(&trust, host, CONNECT_TIMEOUT).await.map_err(|error| match error {
        Unreachable::Tls { .. } => RemoteError::Tls(error.to_string()),
        _ => unavailable(error),
    })
}

fn trust(env: &Env, tls: &Tls) -> Result<Trust, String> {
    let (root, any_name) = match tls {
        Tls::Never | Tls::Prefer | Tls::Require => return Ok(Trust::anyone()),
        Tls::Authority(root) => (root, true),
        Tls::Full(root) => (root, false),
    };
    let get = |name: &str| match name {
        "ssl.truststore.location" => root.clone(),
        "ssl.endpoint.identification.algorithm" if any_name => Some(String::new()),
        _ => None,
    };
    Trust::settings(env.files(), get).map_err(|error| error.to_string())
}

fn unavailable(error: Unreachable) -> RemoteError {
    RemoteError::Retriable(error.to_string())
}

/// Returns the code with which [`classify`] ends the text of a server's error.
pub(crate) fn sql_state(text: &str) -> Option<&str> {
    text.rsplit_once("(SQLSTATE ")?.1.strip_suffix(')')
}

fn classify_login(error: &Error) -> RemoteError {
    match classify(error) {
        // The driver has no kind of error for this.
        RemoteError::Retriable(text) if text.contains("channel binding") => RemoteError::Fatal(
            format!("{text}; channelBinding=require needs a server that offers SCRAM-SHA-256-PLUS"),
        ),
        other => other,
    }
}

pub(crate) fn classify(error: &Error) -> RemoteError {
    let Some(response) = error.as_db_error() else {
        let source = std::error::Error::source(error).map(|source| format!(": {source}"));
        return RemoteError::Retriable(format!("{error}{}", source.unwrap_or_default()));
    };
    let detail = response.detail().map(|detail| format!(" ({detail})")).unwrap_or_default();
    let code = response.code().code();
    let text = format!("PostgreSQL error: {}{detail} (SQLSTATE {code})", response.message());
    match code.get(..2).unwrap_or_default() {
        // Connections, rolled back, resources, intervention, system; and a primary that was
        // demoted.
        "08" | "40" | "53" | "55" | "57" | "58" => RemoteError::Retriable(text),
        // Behind a pooler, another client may have left a statement with the name that the driver chose.
        _ if code == "26000" || code == "42P05" => RemoteError::Retriable(text),
        _ if code == "25006" => RemoteError::Retriable(text),
        // Cardinality, data and integrity; a value that is too large for its index or page.
        "21" | "22" | "23" => RemoteError::Rejected(text),
        _ if code == "54000" => RemoteError::Rejected(text),
        // What the input functions of tsvector, ltree and hstore report for a bad value.
        _ if code == "42601"
            && ["tsvector", "ltree", "hstore"].iter().any(|name| text.contains(name)) =>
        {
            RemoteError::Rejected(text)
        }
        _ => RemoteError::Fatal(text),
    }
}

/// Returns the number of rows that were written.
pub(crate) async fn execute(client: &Client, rows: &Rows<'_>) -> Result<u64, RemoteError> {
    let columns = Vec::from_iter((0..rows.columns.len()).map(|at| TextArray::new(rows.cells, at)));
    let values: Vec<(&(dyn ToSql + Sync), Type)> =
        columns.iter().map(|column| (column as &(dyn ToSql + Sync), Type::TEXT_ARRAY)).collect();
    let written = client.execute_typed(&statement(rows), &values).await;
    written.map_err(|error| classify(&error))
}

fn statement(rows: &Rows<'_>) -> String {
    let Rows { verb, table, columns, keys, .. } = rows;
    let table = SQL.table(table);
    let quoted: Vec<String> = columns.iter().map(|column| SQL.quote(&column.name)).collect();
    let arrays = (1..=columns.len()).map(|at| format!("${at}::text[]")).collect::<Vec<_>>();
    let names = (1..=columns.len()).map(|at| format!("c{at}")).collect::<Vec<_>>();
    let from = format!("unnest({}) AS u({})", arrays.join(", "), names.join(", "));
    let read = |at: usize| format!("u.c{}::{}", at + 1, columns[at].type_name);
    let matching = || {
        let pairs = (0..*keys).map(|at| format!("t.{} = {}", quoted[at], read(at)));
        pairs.collect::<Vec<_>>().join(" AND ")
    };
    match verb {
        Operation::Delete => format!("DELETE FROM {table} AS t USING {from} WHERE {}", matching()),
        Operation::Update => {
            let set = (*keys..columns.len()).map(|at| format!("{} = {}", quoted[at], read(at)));
            let set = set.collect::<Vec<_>>().join(", ");
            format!("UPDATE {table} AS t SET {set} FROM {from} WHERE {}", matching())
        }
        Operation::Insert | Operation::Upsert => {
            let values = (0..columns.len()).map(read).collect::<Vec<_>>().join(", ");
            let has_identity = columns.iter().any(|it| it.is_identity);
            let overriding = if has_identity { " OVERRIDING SYSTEM VALUE" } else { "" };
            let names = quoted.join(", ");
            let insert =
                format!("INSERT INTO {table} ({names}){overriding} SELECT {values} FROM {from}");
            if *verb == Operation::Insert {
                return insert;
            }
            let key = quoted[..*keys].join(", ");
            let set = quoted[*keys..quoted.len() - rows.kept]
                .iter()
                .map(|name| format!("{name} = EXCLUDED.{name}"));
            let set = set.collect::<Vec<_>>().join(", ");
            if set.is_empty() {
                format!("{insert} ON CONFLICT ({key}) DO NOTHING")
            } else {
                format!("{insert} ON CONFLICT ({key}) DO UPDATE SET {set}")
            }
        }
    }
}

#[async_trait]
impl Database for Postgres {
    async fn columns(&mut self, table: &TableName) -> Result<Vec<ExistingColumn>, RemoteError> {
        // `to_jsonb` reads attributes that old servers lack.
        let query = format!(
            "SELECT a.attname::text, quote_ident(n.nspname) || '.' || quote_ident(t.typname),
                 coalesce(e.typname || '[]', b.typname::text),
                 coalesce(to_jsonb(a) ->> 'attgenerated' <> '', false),
                 coalesce(to_jsonb(a) ->> 'attidentity' = 'a', false), a.attnotnull,
                 EXISTS (SELECT 1 FROM pg_constraint k WHERE k.conrelid = a.attrelid
                     AND k.contype = 'p' AND a.attnum = ANY (k.conkey)),
                 col_description(a.attrelid, a.attnum),
                 format_type(b.oid, greatest(a.atttypmod, t.typtypmod)), {}
             FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
             JOIN pg_type b ON b.oid = coalesce(nullif(t.typbasetype, 0), t.oid)
             LEFT JOIN pg_type e ON e.oid = b.typelem AND b.typcategory = 'A'
             JOIN pg_namespace n ON n.oid = t.typnamespace
             WHERE a.attrelid = to_regclass({}) AND a.attnum > 0 AND NOT a.attisdropped
             ORDER BY a.attnum",
            crate::foreign_keys::is_linked(&SQL.literal(&SQL.table(table))),
            SQL.literal(&SQL.table(table))
        );
        let read = |row: &SimpleQueryRow| ExistingColumn {
            name: field(row, 0).to_owned(),
            type_name: field(row, 1).to_owned(),
            full_type_name: Some(field(row, 8).to_owned()),
            class: ColumnClass::of(SQL, field(row, 2)),
            precision: Precision::of(SQL, field(row, 8)),
            may_conflict: false,
            is_generated: field(row, 3) == "t",
            is_identity: field(row, 4) == "t",
            is_linked: field(row, 9) == "t",
            is_required: field(row, 5) == "t",
            is_key: field(row, 6) == "t",
            comment: Some(field(row, 7).to_owned()).filter(|it| !it.is_empty()),
        };
        Ok(self.rows(&query).await?.iter().map(read).collect())
    }

    /// A `BEGIN` takes the settings before it into its transaction.
    async fn execute(&mut self, statement: &str) -> Result<(), RemoteError> {
        // These need no settings, and a transaction that has failed accepts none.
        let is_control = ["ROLLBACK", "COMMIT", "RELEASE", "SAVEPOINT"]
            .iter()
            .any(|command| statement.starts_with(command));
        if is_control {
            return self.client.batch_execute(statement).await.map_err(|error| classify(&error));
        }
        if !self.guards_statements {
            return self.rows(statement).await.map(drop);
        }
        self.execute("SAVEPOINT guard").await?;
        let outcome = self.rows(statement).await.map(drop);
        let end =
            if outcome.is_ok() { "RELEASE guard" } else { "ROLLBACK TO guard; RELEASE guard" };
        self.execute(end).await.and(outcome)
    }

    async fn first_column(&mut self, query: &str) -> Result<Vec<String>, RemoteError> {
        Ok(self.rows(query).await?.iter().map(|row| field(row, 0).to_owned()).collect())
    }

    fn limit_lock_wait(&mut self, limit: Duration) {
        self.local_settings.push_str(&format!(" SET LOCAL lock_timeout = {};", limit.as_millis()));
    }

    fn guard_statements(&mut self, is_on: bool) {
        self.guards_statements = is_on;
    }

    async fn write(&mut self, rows: &Rows<'_>) -> Result<(), RemoteError> {
        execute(&self.client, rows).await.map(drop)
    }

    async fn write_new(
        &mut self,
        rows: &Rows<'_>,
        support: &mut bulk::Support,
    ) -> Result<(), RemoteError> {
        if bulk::insert(&self.client, rows, support).await? {
            Ok(())
        } else {
            self.write(rows).await
        }
    }

    async fn read(&mut self, query: &Query, mut result: PartSender) -> Result<(), RemoteError> {
        // Inside a transaction, `BEGIN` only warns, and the transaction is older than this message.
        let has_begun = self.value("BEGIN; SELECT now() = statement_timestamp()").await? == "t";
        let read = self.read_in_transaction(query, &mut result).await;
        if has_begun {
            // After an error, this rolls back.
            let ended = self.execute("COMMIT").await;
            read.and(ended)?;
        } else {
            read?;
        }
        result.end().await
    }

    async fn is_read_only(&mut self) -> Result<bool, RemoteError> {
        Ok(self.value("SHOW transaction_read_only").await? == "on")
    }

    async fn version(&mut self) -> Result<String, RemoteError> {
        Ok(format!("PostgreSQL {}", self.value("SHOW server_version").await?))
    }

    async fn missing_privileges(
        &mut self,
        table: &TableName,
        exists: bool,
    ) -> Result<Option<String>, RemoteError> {
        let name = SQL.table(table);
        let query = if exists {
            let name = SQL.literal(&name);
            format!(
                "SELECT has_table_privilege({name}, 'INSERT') AND has_table_privilege({name}, 'SELECT')"
            )
        } else {
            let schema = table.schema.as_ref().map(|it| SQL.literal(it));
            let schema = schema.as_deref().unwrap_or("current_schema()");
            format!("SELECT has_schema_privilege({schema}, 'CREATE')")
        };
        let is_allowed = self.value(&query).await? == "t";
        Ok(match (is_allowed, exists) {
            (true, _) => None,
            (false, true) => {
                Some(format!("missing privileges; GRANT SELECT, INSERT, UPDATE, DELETE ON {name}"))
            }
            (false, false) => Some("the user lacks the CREATE privilege on the schema".to_owned()),
        })
    }

    async fn close(&mut self) {}
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::cell::Cell;
    use crate::postgres_text::text;

    #[test]
    fn names_and_values_stay_what_they_are() {
        let table = TableName { schema: Some("s".to_owned()), name: "a\"; DROP".to_owned() };
        let existing = ExistingColumn::for_tests;
        let columns = [existing("id", "pg_catalog.int4"), existing("x\"y", "pg_catalog.text")];
        let columns: Vec<&ExistingColumn> = columns.iter().collect();
        let rows =
            |verb| Rows { verb, table: &table, columns: &columns, keys: 1, kept: 0, cells: &[] };
        assert_eq!(
            statement(&rows(Operation::Upsert)),
            "INSERT INTO \"s\".\"a\"\"; DROP\" (\"id\", \"x\"\"y\") \
             SELECT u.c1::pg_catalog.int4, u.c2::pg_catalog.text \
             FROM unnest($1::text[], $2::text[]) AS u(c1, c2) \
             ON CONFLICT (\"id\") DO UPDATE SET \"x\"\"y\" = EXCLUDED.\"x\"\"y\""
        );
        let array = Cell::Array(vec![Cell::Text(Arc::from("a\"\\,{")), Cell::Null]);
        assert_eq!(text(&array).as_deref(), Some("{\"a\\\"\\\\,{\",NULL}"));
        assert_eq!(text(&Cell::Bytes(vec![0, 255].into())).as_deref(), Some("\\x00ff"));
    }
}
