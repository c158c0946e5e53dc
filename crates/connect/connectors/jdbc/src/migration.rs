//! `schema.evolution=full`: alters a PostgreSQL table to the schema of the row that is written next.
//!
//! Columns are matched by name, after what the [lineage](crate::lineage) of a copy's rows asks for.
//! Any other source sends all rows again after a migration, so no value has to survive one. Its records
//! that are replayed after a crash take the table back and forward again, which ends in the same state
//! because the topic has one partition.

use std::collections::HashMap;
use std::sync::Arc;

use connector_io::Error as RemoteError;

use crate::catalog::find;
use crate::change::{Action, Change, Shape};
use crate::column_type::type_name;
use crate::database::Session;
use crate::dialect::Dialect;
use crate::lineage::Prelude;
use crate::settings::Config;
use crate::table::{ExistingColumn, TableName};

const SQL: Dialect = Dialect::Postgres;
/// Precedes the type in the comment of a column that the sink created. No other column is dropped
/// or retyped.
pub(crate) const MARK: &str = "ottla: ";

pub(crate) fn created_type(column: &ExistingColumn) -> Option<&str> {
    column.comment.as_deref()?.strip_prefix(MARK)
}

/// Returns how many of the first changes can be written without a migration between them.
pub(crate) fn stable_prefix(changes: &[Change]) -> usize {
    let mut seen: HashMap<&TableName, &Change> = HashMap::new();
    for (at, change) in changes.iter().enumerate() {
        if changes[..at].last().is_some_and(|before| before.is_like(change)) {
            continue;
        }
        let earlier = seen.entry(&change.shape.table).or_insert(change);
        let (old, new) = (&earlier.shape, &change.shape);
        let fits = match (earlier.action, change.action) {
            _ if Arc::ptr_eq(old, new) => true,
            (Action::Write, Action::Write) => {
                old.keys == new.keys
                    && old.columns == new.columns
                    && old.definition == new.definition
            }
            _ => old.has_key_of(new),
        };
        if !fits {
            return at;
        }
        if change.action == Action::Write {
            *earlier = change;
        }
    }
    changes.len()
}

/// Returns whether the sink created the table's primary key, and of other columns than the shape's.
pub(crate) fn has_other_key(shape: &Shape, existing: &[ExistingColumn]) -> bool {
    let keys: Vec<&ExistingColumn> = existing.iter().filter(|it| it.is_key).collect();
    let is_own = !keys.is_empty() && keys.iter().all(|it| created_type(it).is_some());
    let is_same = keys.len() == shape.keys
        && shape.columns[..shape.keys].iter().all(|it| keys.iter().any(|key| key.name == it.name));
    is_own && !is_same
}

/// Returns whether a delete has its key in another type than the sink has given the column, as in a
/// replay. No row has a key that this column rejects.
pub(crate) fn is_retyped_delete(
    config: &Config,
    change: &Change,
    existing: &[ExistingColumn],
) -> bool {
    let shape = &change.shape;
    change.action == Action::Delete
        && shape.columns[..shape.keys].iter().any(|column| {
            let created = find(existing, shape, column).and_then(created_type);
            created.is_some_and(|it| it != type_name(config, &column.schema, true))
        })
}

/// Creates or alters the table in one transaction, and returns its columns.
pub(crate) async fn migrate(
    session: &mut Session,
    config: &Config,
    shape: &Shape,
    prelude: Prelude,
) -> Result<Vec<ExistingColumn>, RemoteError> {
    let existing = &prelude.columns;
    let mut script = statements(config, shape, &prelude, true).join("; ");
    if script.is_empty() {
        return Ok(prelude.columns);
    }
    if let Err(error) = session.execute(&script).await {
        script = match (error, &shape.table.schema) {
            // This needs a privilege even if the schema exists, so it is not tried first.
            (RemoteError::Fatal(_), Some(schema)) if existing.is_empty() => {
                format!("CREATE SCHEMA IF NOT EXISTS {}; {script}", SQL.quote(schema))
            }
            (RemoteError::Rejected(reason), _) => {
                let table = &shape.table;
                let clearing = statements(config, shape, &prelude, false).join("; ");
                if clearing == script || !is_cast_or_key_error(&reason) {
                    return Err(RemoteError::Fatal(format!("cannot alter {table}: {reason}")));
                }
                tracing::warn!(
                    "clearing the retyped columns of {table}, or all rows if one is a key, until \
                     the source sends them again: {reason}"
                );
                clearing
            }
            // Earlier rows of the open transaction wait for a deferred constraint.
            (RemoteError::Retriable(reason), _)
                if config.is_copy && crate::postgres::sql_state(&reason) == Some("55006") =>
            {
                format!("SET CONSTRAINTS ALL IMMEDIATE; {script}")
            }
            (error, _) => return Err(error),
        };
        session.execute(&script).await?;
    }
    tracing::info!(table = %shape.table, "followed the source's schema: {script}");
    session.columns(&shape.table).await
}

/// A value does not fit its new type or its index, or two keys become equal.
fn is_cast_or_key_error(rejection: &str) -> bool {
    crate::postgres::sql_state(rejection)
        .is_some_and(|it| it.starts_with("22") || matches!(it, "23505" | "42601" | "54000"))
}

/// Installs the extension that a type needs, if it comes with PostgreSQL and needs no superuser.
pub(crate) fn extension(column_type: &str) -> Option<String> {
    let name = column_type.trim_end_matches("[]");
    matches!(name, "citext" | "hstore" | "ltree").then(|| {
        format!(
            "DO $$BEGIN IF to_regtype('{name}') IS NULL THEN CREATE EXTENSION IF NOT EXISTS \
             {name}; END IF; END$$"
        )
    })
}

/// With `casts`, a retyped column keeps its values, which fails if one does not fit the new type.
fn statements(config: &Config, shape: &Shape, prelude: &Prelude, casts: bool) -> Vec<String> {
    let existing = &prelude.columns;
    let table = SQL.table(&shape.table);
    let alter = |action: String| format!("ALTER TABLE {table} {action}");
    let is_rekeyed = existing.is_empty() || prelude.drops_key || has_other_key(shape, existing);
    let mut all = prelude.statements.clone();
    if existing.is_empty() && !prelude.drops_key {
        all.push(format!("CREATE TABLE {table} ()"));
    } else if is_rekeyed {
        all.push(format!("TRUNCATE {table}"));
    }
    let mut left = Vec::new();
    for column in existing {
        let is_gone = !shape.columns.iter().any(|it| it.name == column.name);
        if created_type(column).is_some() && (is_gone || is_rekeyed && column.is_key) {
            all.push(alter(format!("DROP {}", SQL.quote(&column.name))));
        } else {
            left.push(column.clone());
        }
    }
    for (at, column) in shape.columns.iter().enumerate() {
        let (is_key, found) = (at < shape.keys, find(&left, shape, column));
        let name = SQL.quote(found.map_or(&column.name, |it| &it.name));
        let wanted = type_name(config, &column.schema, is_key);
        let mark = SQL.literal(&format!("{MARK}{wanted}"));
        let comment = format!("COMMENT ON COLUMN {table}.{name} IS {mark}");
        let Some(found) = found else {
            // Existing rows have no value until they are sent again.
            let null = if is_rekeyed && !column.schema.optional { " NOT NULL" } else { "" };
            all.extend(extension(&wanted));
            all.extend([alter(format!("ADD {name} {wanted}{null}")), comment]);
            continue;
        };
        let is_retyped = created_type(found).is_some_and(|it| it != wanted);
        let is_cleared = is_retyped && !casts;
        if is_cleared && found.is_key {
            all.push(format!("TRUNCATE {table}"));
        } else if found.is_required && !found.is_key && (is_cleared || column.schema.optional) {
            all.push(alter(format!("ALTER {name} DROP NOT NULL")));
        }
        if is_retyped {
            let value = if casts { format!("{name}::text::{wanted}") } else { "NULL".to_owned() };
            all.extend(extension(&wanted));
            all.extend([alter(format!("ALTER {name} TYPE {wanted} USING {value}")), comment]);
        }
    }
    if is_rekeyed {
        let names = SQL.list(shape.columns[..shape.keys].iter().map(|it| it.name.as_str()));
        all.push(alter(format!("ADD PRIMARY KEY ({names})")));
    }
    all.extend_from_slice(&prelude.closing);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn planned(fields: &[&str]) -> Vec<String> {
        let own = |name: &str, of: &str| ExistingColumn {
            is_key: name == "id",
            comment: Some(format!("{MARK}{of}")),
            ..ExistingColumn::for_tests(name, of)
        };
        let existing =
            [own("id", "bigint"), own("a", "integer"), ExistingColumn::for_tests("note", "text")];
        let config = Config::for_tests("jdbc:postgresql://db/shop");
        let all = statements(
            &config,
            &Shape::for_tests("t", fields, 1),
            &Prelude { columns: existing.into(), ..Prelude::default() },
            true,
        );
        let shown = all.iter().filter(|it| !it.starts_with("COMMENT"));
        shown.map(|it| it.replace('"', "").replace("ALTER TABLE t ", "")).collect()
    }

    #[test]
    fn a_check_or_foreign_key_is_no_reason_to_clear_values() {
        let clears = |code| is_cast_or_key_error(&format!("(SQLSTATE 22000) (SQLSTATE {code})"));
        assert_eq!(["22P02", "23505", "23514", "23503"].map(clears), [true, true, false, false]);
    }

    #[test]
    fn a_delete_from_before_a_new_key_type_is_recognized() {
        let config = Config::for_tests("jdbc:postgresql://db/shop");
        let shape = Arc::new(Shape::for_tests("t", &["id"], 1));
        let delete = Change {
            shape,
            action: Action::Delete,
            values: Vec::new(),
            unchanged: Vec::new(),
            is_new: false,
            record: 0,
            row: 0,
        };
        for (of, expected) in [("bigint", false), ("uuid", true)] {
            let comment = Some(format!("{MARK}{of}"));
            let key = ExistingColumn { comment, ..ExistingColumn::for_tests("id", of) };
            assert_eq!(is_retyped_delete(&config, &delete, &[key]), expected);
        }
    }

    #[test]
    fn an_extension_is_installed_before_its_column() {
        let config = Config::for_tests("jdbc:postgresql://db/shop");
        let mut shape = Shape::for_tests("t", &["email"], 1);
        let mut schema = connector::Schema::new(connector::Kind::String);
        schema.parameters.insert("__debezium.source.column.type".into(), "CITEXT".into());
        shape.columns[0].schema = schema.into();
        let all = statements(&config, &shape, &Prelude::default(), true);
        assert!(all[1].contains("CREATE EXTENSION IF NOT EXISTS citext;"), "{all:?}");
        assert!(all[2].ends_with("citext NOT NULL"), "{all:?}");
    }

    #[test]
    fn only_columns_that_the_sink_created_are_dropped_or_retyped() {
        assert_eq!(planned(&["id", "b"]), ["DROP a", "ADD b bigint"]);
        assert_eq!(planned(&["id", "a", "note"]), ["ALTER a TYPE bigint USING a::text::bigint"]);
        let rekeyed =
            ["TRUNCATE t", "DROP id", "DROP a", "ADD k bigint NOT NULL", "ADD PRIMARY KEY (k)"];
        assert_eq!(planned(&["k"]), rekeyed);
    }
}
