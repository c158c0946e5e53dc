//! Looks step by step whether a connector could work.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use connector::{Error, Record, Report, Settings};
use env::Env;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row};

use super::config::Config;
use super::connection::{Address, MySqlError, expect_one_statement, one, text};
use super::ddl::TableId;
use super::position::BinlogPosition;
use super::server::{self, Current};
use super::{Flavor, rows, settings as s};
use crate::check;
use crate::options::SnapshotMode;
use crate::records::Recorder;
use crate::settings as common;

/// `ER_SPECIFIC_ACCESS_DENIED_ERROR`.
const PRIVILEGE_MISSING: u16 = 1227;

const STEPS: [&str; 8] =
    ["settings", "address", "login", "binary log", "rights", "server id", "tables", "samples"];

/// Tests a connector's settings. It changes nothing in the database.
pub(super) async fn check(env: &Env, settings: &Settings, flavor: Flavor) -> Report {
    let mut report = Report::default();
    let steps = steps(env, settings, flavor, &mut report);
    let tested = tokio::time::timeout(check::test_timeout(settings), steps).await;
    check::complete(report, &STEPS, tested)
}

/// Notes each step in the order of [`STEPS`]; an error belongs to the next one.
async fn steps(
    env: &Env,
    settings: &Settings,
    flavor: Flavor,
    report: &mut Report,
) -> Result<(), String> {
    let config = Config::read(env, settings, flavor).map_err(|error| error.to_string())?;
    report.good("settings", "the config is valid");
    let Address { host, port, .. } = &config.address;
    check::address(env, (host, *port), report).await?;
    let plain = |error: MySqlError| error.to_string();
    let mut connection = config.address.connect().await.map_err(plain)?;
    let version = one(&mut connection, "SELECT VERSION()").await.map_err(plain)?;
    let version = version.unwrap_or_default();
    if version.contains("MariaDB") != (flavor == Flavor::MariaDb) {
        return Err(format!("the server is {version}; use the connector class for that database"));
    }
    report.good("login", format!("connected to {version}"));
    server::check_log(&mut connection).await.map_err(plain)?;
    match super::continuity::check_complete(&config, &mut connection).await {
        // The next step names the missing privilege.
        Err(error) if error.is_refusal() => {}
        checked => checked.map_err(plain)?,
    }
    report.good("binary log", "the binlog has full row images");
    let retention = super::retention::warning(&mut connection).await.map_err(plain)?;
    check::warn(report, retention.into_iter().collect());
    rights(&mut connection, report).await.map_err(plain)?;
    let own = one(&mut connection, "SELECT @@server_id").await.map_err(plain)?;
    if own == Some(config.server_id.to_string()) {
        return Err(format!(
            "{} is the server's own ID; choose another database.server.id",
            config.server_id
        ));
    }
    report.good("server id", format!("{} differs from the server's own ID", config.server_id));
    let mut wanted = Vec::new();
    for id in server::tables(&mut connection).await.map_err(plain)? {
        wanted.extend(config.takes(&id.0, &id.1).map_err(|error| error.to_string())?.then_some(id));
    }
    let names: Vec<String> =
        wanted.iter().map(|(database, table)| format!("{database}.{table}")).collect();
    masks(&mut connection, &config).await.map_err(plain)?;
    check::tables(&names, "database.table", report)?;
    check::warn(report, warnings(&mut connection, &config, &names).await.map_err(plain)?);
    let cascades = super::cascades::warning(&mut connection, &config).await.map_err(plain)?;
    check::warn(report, cascades.into_iter().collect());
    let records = samples(env, &mut connection, &config, &wanted).await.map_err(plain)?;
    check::samples(records, report);
    Ok(())
}

/// Finds lists of tables that match nothing, and columns whose values may wrap.
async fn warnings(
    connection: &mut Conn,
    config: &Config,
    tables: &[String],
) -> Result<Vec<String>, MySqlError> {
    let mut wrapping = Vec::new();
    for [table, column, column_type, _] in captured_columns(connection, tables).await? {
        if is_unsigned_bigint(&column_type) && !config.forms.unsigned_precise {
            wrapping.push(format!("{table}.{column}"));
        }
    }
    let options = &config.options;
    let lists = options.tables.include.iter().chain(&options.snapshot_tables);
    let unused = lists.flat_map(|list| list.unused(tables, "captured table"));
    let wrapping = (!wrapping.is_empty()).then(|| {
        format!(
            "BIGINT UNSIGNED values above 2^63-1 do not fit the fields of: {}; set \
             bigint.unsigned.handling.mode=precise",
            check::some(&wrapping)
        )
    });
    Ok(unused.chain(wrapping).collect())
}

fn is_unsigned_bigint(column_type: &str) -> bool {
    column_type.starts_with("bigint") && column_type.contains("unsigned")
}

/// Binds the masks and exclusions to their columns, and warns of hidden keys.
pub(super) async fn masks(connection: &mut Conn, config: &Config) -> Result<(), MySqlError> {
    let options = &config.options;
    if !options.columns.hides_columns() {
        return Ok(());
    }
    super::renames::begin(config, connection).await?;
    let mut names = Vec::new();
    for (database, table) in server::tables(connection).await? {
        names.extend(config.takes(&database, &table)?.then(|| format!("{database}.{table}")));
    }
    let mut tables: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut keys: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for [table, column, _, index] in captured_columns(connection, &names).await? {
        keys.entry(table.clone()).or_default().extend((index == "PRI").then(|| column.clone()));
        tables.entry(table).or_default().push(column);
    }
    if options.snapshot != SnapshotMode::InitialOnly {
        for ((table, columns), key) in tables.iter().zip(keys.values()) {
            options.log.foresee_masked_key(&options.columns, table, columns, key)?;
        }
    }
    super::renames::start(config, &tables)
}

/// Lists the table, name, type and kind of index of each column of these tables, in their order.
async fn captured_columns(
    connection: &mut Conn,
    tables: &[String],
) -> Result<Vec<[String; 4]>, MySqlError> {
    let query = "SELECT CONCAT(table_schema, '.', table_name), column_name, column_type, column_key \
        FROM information_schema.columns ORDER BY table_schema, table_name, ordinal_position";
    let (rows, captured): (Vec<Row>, BTreeSet<&String>) =
        (connection.query(query).await?, tables.iter().collect());
    let columns = rows.iter().map(|row| [0, 1, 2, 3].map(|at| text(row, at).unwrap_or_default()));
    Ok(columns.filter(|[table, ..]| captured.contains(table)).collect())
}

/// Reads a few rows as the connector would write them.
async fn samples(
    env: &Env,
    connection: &mut Conn,
    config: &Config,
    tables: &[TableId],
) -> Result<Vec<Record>, MySqlError> {
    let mut recorder = Recorder::new(env, Arc::clone(&config.options));
    let mut samples = Vec::new();
    let position = BinlogPosition { at: env.clock().wall_ms() / 1000, ..BinlogPosition::default() };
    // The user's own statements may call functions that write.
    connection.query_drop("START TRANSACTION READ ONLY").await?;
    for id in tables.iter().take(check::SAMPLE_TABLES) {
        let Current::Table(_, table) = server::current(connection, id, config.flavor).await? else {
            continue;
        };
        // The source of this name may not have read a rename yet. Looking for one takes long.
        if super::renames::check_positions(&config.options, id, Some(&table)).is_err() {
            Box::pin(super::renames::follow_ahead(config, connection, id, &table)).await?;
        }
        let mapped = config.mapped(id, &table)?;
        let query = rows::query(&config.options.statements, &mapped);
        if !config.options.statements.is_empty() {
            expect_one_statement(connection, &query).await?;
        }
        let wanted = check::SAMPLES - samples.len();
        let found: Vec<Row> = connection.query(format!("{query} LIMIT {wanted}")).await?;
        for row in found {
            let row = match mapped.selected(&config.forms, &row.unwrap()) {
                // A copy parks that table, and copies the others.
                Err(_) if config.options.load.is_some() => continue,
                row => (&mapped, row?),
            };
            samples.extend(rows::records(config, &mut recorder, &position, row, "true"));
        }
        if samples.len() >= check::SAMPLES {
            break;
        }
    }
    Ok(samples)
}

/// Looks for the permissions that following the log takes.
async fn rights(connection: &mut Conn, report: &mut Report) -> Result<(), MySqlError> {
    let grants: Vec<Row> = connection.query("SHOW GRANTS").await?;
    let grants = grants.iter().filter_map(|row| text(row, 0)).collect::<Vec<_>>().join("\n");
    let has = |right: &str| grants.contains("ALL PRIVILEGES ON *.*") || grants.contains(right);
    if !has("REPLICATION SLAVE") && !has("REPLICATION REPLICA") {
        let text = "the user cannot read the binlog; run GRANT SELECT, RELOAD, REPLICATION SLAVE, \
                    REPLICATION CLIENT ON *.* TO …";
        return Err(MySqlError::Wrong(text.to_owned()));
    }
    // The privilege has another name in each server.
    match server::log_status(connection).await {
        Err(MySqlError::Driver(error)) if server::has_code(&error, PRIVILEGE_MISSING) => {
            let text = "the user cannot read the binlog's position; run GRANT REPLICATION CLIENT ON \
                        *.* TO …";
            return Err(MySqlError::Wrong(text.to_owned()));
        }
        status => drop(status?),
    }
    if has("RELOAD") {
        report.good("rights", "the user can read the binlog and lock tables")
    } else {
        report.warning(
            "rights",
            "without the RELOAD privilege the snapshot starts without a lock, and some changes \
             may be delivered twice",
        )
    }
    Ok(())
}

/// Offers the tables and databases of the server.
pub(super) async fn recommend(setting: &str, settings: &Settings) -> Result<Vec<String>, Error> {
    let of_databases = [s::DATABASE_INCLUDE.name, s::DATABASE_EXCLUDE.name].contains(&setting);
    let of_tables = [common::TABLE_INCLUDE.name, common::TABLE_EXCLUDE.name].contains(&setting);
    if !of_databases && !of_tables {
        return Ok(Vec::new());
    }
    let mut connection = Address::read(settings)?.connect().await?;
    let tables = server::tables(&mut connection).await?.into_iter();
    let name =
        |(database, table)| if of_databases { database } else { format!("{database}.{table}") };
    let mut names: Vec<String> = tables.map(name).collect();
    names.dedup();
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unsigned_bigints_wrap() {
        let types = ["bigint unsigned", "bigint(20) unsigned zerofill", "bigint", "int unsigned"];
        assert_eq!(types.map(is_unsigned_bigint), [true, true, false, false]);
    }
}
