//! Reads the chunks of tables that a signal wants to have read again.

use env::Env;

use super::capture::CapturedTable;
use super::catalog::{self, CatalogKey};
use super::config::Config;
use super::connection::Connection;
use super::error::PgError;
use super::quote;
use super::relation::{Describer, Mapped};
use super::row_security;
use crate::incremental::{COLUMNS, Incremental, NO_KEY, Outcome, PendingTable, Window};

/// Reads the next chunk, between two rows in the table `signals`.
pub(crate) async fn read(
    incremental: &mut Incremental<Mapped>,
    (env, config, signals): (&Env, &Config, &str),
    describer: &mut Describer<'_>,
    tables: &[CapturedTable],
) -> Result<(), PgError> {
    let Some(job) = incremental.due() else { return Ok(()) };
    let Some(captured) = tables.iter().find(|captured| captured.table.path() == job.path) else {
        incremental.give_up(Outcome::UnknownSchema, "the table is not captured");
        return Ok(());
    };
    if job.after.is_empty() {
        row_security::report_snapshot(describer.connection, config, &captured.table).await?;
    }
    let CatalogKey { columns, is_declared } =
        catalog::key(describer.connection, captured.table.oid).await?;
    let mapped = describer.current(captured).await?;
    let substitute =
        Some(job.substitute_key(&mapped.table)).filter(|it| !is_declared && !it.is_empty());
    let key = substitute.unwrap_or(columns);
    let (mut window, connection) = (Window::new(env, mapped), &mut *describer.connection);
    window.surrogate_key = job.surrogate_key.clone().filter(|_| !is_declared);
    let filled = async {
        let quoted: Vec<String> = key.iter().map(|name| quote::name(name)).collect();
        let ambiguous = job.ambiguous_keys(&captured.table.rows(), &quoted);
        let is_unchecked = !is_declared && job.after.is_empty();
        if key.is_empty() || is_unchecked && !connection.query(&ambiguous, &[]).await?.is_empty() {
            return Ok(None);
        }
        fill(window, (config, signals), connection, (job, captured, &key)).await.map(Some)
    };
    match filled.await {
        Ok(Some(window)) => incremental.expect(window),
        Ok(None) => incremental.give_up(Outcome::NoPrimaryKey, NO_KEY),
        // Without rows in the signal table nobody knows when a chunk was read.
        Err(error) if error.is_refusal() => {
            incremental.give_up(Outcome::SqlException, &error.to_string());
        }
        Err(error) => return Err(error),
    }
    Ok(())
}

async fn fill(
    mut window: Window<Mapped>,
    (config, signals): (&Config, &str),
    connection: &mut Connection,
    (job, table, key): (&PendingTable, &CapturedTable, &[String]),
) -> Result<Window<Mapped>, PgError> {
    mark(connection, signals, &window.opening()).await?;
    let chunk = config.options.chunk;
    let (query, width) = select(job, table, window.mapped(), key, chunk);
    let after: Vec<&str> = job.after.iter().map(String::as_str).collect();
    let read = match connection.query(&query, &after).await {
        Err(error) if error.is_refusal() => {
            window.refusal = Some(error.to_string());
            Vec::new()
        }
        read => read?,
    };
    window.has_more = read.len() == chunk;
    if let Some(row) = read.last() {
        window.last = (width..row.len()).filter_map(|at| catalog::text(row, at)).collect();
    }
    for row in read {
        let (values, _) = row.split_at(width);
        let values = window.mapped().selected(&config.forms, values)?;
        window.add(values);
    }
    mark(connection, signals, &window.closing()).await?;
    Ok(window)
}

/// Makes the query for a chunk; after the row's columns come those of the key as text.
fn select(
    job: &PendingTable,
    captured: &CapturedTable,
    mapped: &Mapped,
    key: &[String],
    chunk: usize,
) -> (String, usize) {
    let key: Vec<String> = key.iter().map(|name| quote::name(name)).collect();
    let names = mapped.names.iter().map(|name| quote::name(name));
    let names: Vec<String> = names
        // Names of their own, so that the order means the columns.
        .chain(key.iter().enumerate().map(|(at, name)| format!("{name}::text AS \"key {at}\"")))
        .collect();
    let order = key.join(", ");
    let mut conditions = vec![captured.condition()];
    if !job.after.is_empty() {
        let parameters: Vec<String> = (1..=key.len()).map(|at| format!("${at}")).collect();
        conditions.push(format!("({order}) > ({})", parameters.join(", ")));
    }
    conditions.extend(job.condition.as_ref().map(|condition| format!("({condition})")));
    let (table, conditions) = (captured.table.rows(), conditions.join(" AND "));
    let names = names.join(", ");
    let query =
        format!("SELECT {names} FROM {table} WHERE {conditions} ORDER BY {order} LIMIT {chunk}");
    (query, mapped.names.len())
}

async fn mark(
    connection: &mut Connection,
    signals: &str,
    [id, kind]: &[String; 2],
) -> Result<(), PgError> {
    let (schema, table) = signals.split_once('.').unwrap_or(("public", signals));
    let [id_column, type_column, data_column] = COLUMNS.map(quote::name);
    let command = format!(
        "INSERT INTO {} ({id_column}, {type_column}, {data_column}) VALUES ($1, $2, NULL)",
        quote::table(schema, table)
    );
    connection.query(&command, &[id, kind]).await.map(drop)
}
