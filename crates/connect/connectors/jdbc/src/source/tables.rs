//! Finds the tables to read, and the columns that tell which of their rows are new.

use connector::{Error, SettingError};

use super::form::{ColumnFormat, ResultColumn};
use super::position::Followed;
use super::reading::Reader;
use super::selection::TablePattern;
use super::settings::{Mode, SourceConfig};
use crate::address::Address;
use crate::dialect::Dialect;
use crate::table::TableName;

/// Returns the tables that the settings name and the database has.
pub(super) async fn tables(
    reader: &mut Reader,
    config: &SourceConfig,
) -> Result<Vec<TableName>, Error> {
    let rows =
        reader.all(config.address.dialect().tables(config.has_tables, config.has_views)).await?;
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    let tables = rows.into_iter().filter_map(|row| {
        let mut names = row.into_iter();
        let (schema, name) = (names.next()?.map(text), text(names.next()??));
        Some(TableName { schema, name })
    });
    let mut wanted = Vec::new();
    for table in tables {
        if is_wanted(config, &table)? {
            wanted.push(table);
        }
    }
    Ok(wanted)
}

/// PostgreSQL's database, which JDBC calls the catalog. MySQL's is the schema of a [`TableName`].
fn database(config: &SourceConfig) -> Option<&str> {
    match &config.address {
        Address::Postgres(server) => server.database.as_deref(),
        _ => None,
    }
}

fn is_wanted(config: &SourceConfig, table: &TableName) -> Result<bool, SettingError> {
    // Names in settings may have quotes, and the database before the schema.
    let is_named = |names: &[String]| {
        names.iter().any(|name| {
            let name = name.replace(['"', '`'], "");
            name == table.name
                || name == table.to_string()
                || name.ends_with(&format!(".{table}")) && table.schema.is_some()
        })
    };
    let is_matched = |patterns: &[TablePattern]| {
        patterns
            .iter()
            .try_fold(false, |found, it| Ok(it.matches(database(config), table)? || found))
    };
    let schema = table.schema.as_deref();
    for (pattern, name) in
        [(&config.schema, schema), (&config.catalog, database(config).or(schema))]
    {
        if let Some((pattern, name)) = pattern.as_ref().zip(name)
            && !pattern.matches(name)?
        {
            return Ok(false);
        }
    }
    Ok((config.include.is_empty() || is_named(&config.include))
        && !is_named(&config.exclude)
        && (config.include_patterns.is_empty() || is_matched(&config.include_patterns)?)
        && !is_matched(&config.exclude_patterns)?)
}

/// Finds the columns to follow in a table, or in the query, and checks that no row can be missed.
pub(super) async fn followed(
    reader: &mut Reader,
    config: &SourceConfig,
    table: Option<&TableName>,
) -> Result<Followed, Error> {
    let mut followed = Followed {
        counter: config.counter.clone(),
        timestamps: config.timestamps.clone(),
        is_utc: false,
        identity: Vec::new(),
    };
    let needs_types = config.address.dialect() == Dialect::Mysql && config.follows_time();
    if config.mode == Mode::Bulk || table.is_none() && !needs_types {
        return Ok(followed);
    }
    let columns = reader.columns(&config.relation(table), table.cloned()).await?;
    let subject = table.map_or_else(|| "the query".to_owned(), |table| format!("table {table}"));
    let find = |name: &String| {
        let found = columns.iter().find(|column| column.name == *name);
        let found =
            found.or_else(|| columns.iter().find(|column| column.name.eq_ignore_ascii_case(name)));
        found.ok_or_else(|| Error::Failed(format!("{subject} has no column {name}")))
    };
    let check_null = |columns: &[&ResultColumn]| {
        let names: Vec<String> = columns.iter().map(|column| column.name.clone()).collect();
        if table.is_some() && config.refuses_null && columns.iter().all(|column| column.optional) {
            Err(Error::Failed(format!(
                "column {} of {subject} is nullable, and rows with null would be missed; make it \
                 NOT NULL, or set validate.non.null=false",
                names.join(", ")
            )))
        } else {
            Ok(names)
        }
    };
    if config.follows_counter() {
        let mapped =
            table.map(|table| config.counters.columns(database(config), table)).transpose()?;
        let name = mapped.flatten().and_then(<[String]>::first).unwrap_or(&config.counter);
        let column = if name.is_empty() {
            columns.iter().find(|column| column.counts).ok_or_else(|| {
                Error::Failed(format!(
                    "{subject} has no auto-increment column; set incrementing.column.name"
                ))
            })?
        } else {
            find(name)?
        };
        followed.counter = check_null(&[column])?.concat();
    }
    if config.follows_time() {
        let mapped = table
            .map(|table| config.timestamp_columns.columns(database(config), table))
            .transpose()?;
        let times = mapped.flatten().unwrap_or(&config.timestamps).iter().map(find);
        let times = times.collect::<Result<Vec<_>, _>>()?;
        followed.timestamps = check_null(&times)?;
        let instants =
            times.iter().filter(|column| column.form == ColumnFormat::UtcTimestamp).count();
        if !config.zone.is_utc() && instants > 0 && instants < times.len() {
            let reason = "mixes TIMESTAMP and DATETIME columns, which needs db.timezone=UTC";
            return Err(Error::Failed(format!("{subject} {reason}")));
        }
        followed.is_utc = instants > 0;
        followed.identity = identity(config, &followed, &columns);
    }
    Ok(followed)
}

/// The columns that tell rows with the same timestamp apart. Times and floats may be computed anew
/// by each query.
fn identity(config: &SourceConfig, followed: &Followed, columns: &[ResultColumn]) -> Vec<String> {
    use ColumnFormat::{Bytes, Int8, Int16, Int32, Int64, Number, Text};
    if config.follows_counter() {
        return vec![followed.counter.clone()];
    }
    let is_stable = |it: &&ResultColumn| {
        matches!(it.form, Int8 | Int16 | Int32 | Int64 | Number { .. } | Text | Bytes)
    };
    match columns.iter().find(|it| it.counts) {
        Some(counter) => vec![counter.name.clone()],
        None => columns.iter().filter(is_stable).map(|it| it.name.clone()).collect(),
    }
}
