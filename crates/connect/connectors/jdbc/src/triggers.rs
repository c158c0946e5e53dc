//! Keeps the triggers of a copy's target from changing the rows that the source has sent.
//!
//! As in PostgreSQL's logical replication, a table with an ordinary trigger is written with
//! `session_replication_role = replica`. A trigger that is enabled `ALWAYS` or `REPLICA` still fires.
//! A constraint trigger alone turns nothing off, since it is meant as a check.

use std::collections::HashMap;

use connector_io::Error as RemoteError;

use crate::database::Session;
use crate::dialect::Dialect;
use crate::table::TableName;

const SQL: Dialect = Dialect::Postgres;

/// By table, the names of its triggers with commas between them.
pub(crate) type Names<'a> = HashMap<&'a TableName, String>;

/// Returns the names of the ordinary triggers of those tables that have some, also on a partition.
/// They are read for each batch, because a trigger can be created at any time.
pub(crate) async fn ordinary<'a>(
    session: &mut Session,
    tables: &[&'a TableName],
) -> Result<Names<'a>, RemoteError> {
    let names: Vec<String> = tables.iter().map(|it| SQL.literal(&SQL.table(it))).collect();
    // The server takes longer to plan the exact query than to write a few rows.
    let any = format!(
        "SELECT 1 FROM pg_class WHERE oid = ANY (ARRAY[to_regclass({})]::oid[]) \
         AND (relhastriggers OR relhassubclass)",
        names.join("), to_regclass(")
    );
    if session.first_column(&any).await?.is_empty() {
        return Ok(Names::new());
    }
    let query = format!(
        "SELECT (place - 1) || ' ' || string_agg(DISTINCT quote_ident(t.tgname), ', ')
         FROM unnest(ARRAY[{}]::text[]) WITH ORDINALITY AS given (name, place)
         CROSS JOIN LATERAL (SELECT to_regclass(name)::oid
             UNION SELECT inhrelid FROM pg_inherits WHERE inhparent = to_regclass(name)) AS part (id)
         JOIN pg_trigger t ON t.tgrelid = part.id
         WHERE t.tgenabled = 'O' AND t.tgconstraint = 0 AND NOT t.tgisinternal
         GROUP BY place",
        names.join(", ")
    );
    let rows = session.first_column(&query).await?;
    let found = rows.iter().filter_map(|row| {
        let (index, names) = row.split_once(' ')?;
        Some((*tables.get(index.parse::<usize>().ok()?)?, names.to_owned()))
    });
    Ok(found.collect())
}

/// Fails unless the session's role has turned these triggers off. `has_tried` is false for a copy that
/// fired them before the upgrade, since its users may rely on them.
pub(crate) async fn check_off(
    session: &mut Session,
    table: &TableName,
    names: &str,
    has_tried: bool,
) -> Result<(), RemoteError> {
    let role = session.first_column("SELECT current_setting('session_replication_role')").await?;
    if role == ["replica"] {
        return Ok(());
    }
    let grant = if has_tried {
        "GRANT SET ON PARAMETER session_replication_role to the target's user, or "
    } else {
        ""
    };
    Err(RemoteError::Fatal(format!(
        "table {table} has triggers that could change the copied rows: {names}; {grant}run ALTER \
         TABLE with DISABLE TRIGGER for each, or with ENABLE ALWAYS TRIGGER if it has to fire"
    )))
}
