//! Looks step by step whether a connector could work.

use connector::{Error, Record, Report, Settings};
use env::Env;

use super::address::{Address, Encryption};
use super::catalog::{self, CatalogTable, Types};
use super::config::{Config, PublicationMode};
use super::connection::Connection;
use super::error::PgError;
use super::position::PgPosition;
use super::relation::Describer;
use super::setup;
use super::{TABLES, snapshot};
use crate::check;
use crate::records::Recorder;
use crate::settings as common;

const STEPS: [&str; 9] = [
    "settings",
    "address",
    "login",
    "wal_level",
    "rights",
    "slots",
    "tables",
    "publication",
    "samples",
];

/// Tests a connector's settings. It changes nothing in the database.
pub(super) async fn check(env: &Env, settings: &Settings) -> Report {
    let mut report = Report::default();
    let tested = tokio::time::timeout(check::TEST_TIMEOUT, steps(env, settings, &mut report)).await;
    check::complete(report, &STEPS, tested)
}

/// Notes each step in the order of [`STEPS`]; an error belongs to the next one.
async fn steps(env: &Env, settings: &Settings, report: &mut Report) -> Result<(), String> {
    let text = |error: PgError| setup::explained(error).to_string();
    let config = Config::read(env, settings).map_err(|error| error.to_string())?;
    report.good("settings", "the config is valid");
    let address = &config.address;
    check::address(env, (&address.host, address.port), report).await?;
    let mut connection = Connection::open(env, address, false).await.map_err(text)?;
    report.good("login", logged_in(&connection, address));
    wal_level(&mut connection, report).await.map_err(text)?;
    rights(&mut connection, report).await.map_err(text)?;
    slots(&mut connection, &config, report).await.map_err(text)?;
    let tables = setup::tables(&mut connection, &config).await.map_err(text)?;
    let names: Vec<String> = tables.iter().map(CatalogTable::name).collect();
    check::tables(&names, "schema.table", report)?;
    publication(&mut connection, &config, &tables, report).await.map_err(text)?;
    let records = samples(env, &mut connection, &config, &tables).await.map_err(text)?;
    check::samples(records, report);
    Ok(())
}

fn logged_in(connection: &Connection, address: &Address) -> String {
    let version = connection.version / 10_000;
    let encrypted = match (connection.is_encrypted(), &address.encryption) {
        (true, _) => "encrypted",
        (false, Encryption::Never) => "not encrypted, as configured",
        (false, _) => "not encrypted, because the server does not offer TLS",
    };
    format!("{} connected to PostgreSQL {version}, {encrypted}", address.user)
}

async fn wal_level(connection: &mut Connection, report: &mut Report) -> Result<(), PgError> {
    let rows = connection.query("SHOW wal_level", &[]).await?;
    match rows.first().and_then(|row| catalog::text(row, 0)) {
        Some(level) if level == "logical" => report.good("wal_level", "logical"),
        level => {
            return Err(PgError::Value(format!(
                "is {}; set wal_level = logical in postgresql.conf and restart the server",
                level.unwrap_or_default()
            )));
        }
    }
    Ok(())
}

async fn rights(connection: &mut Connection, report: &mut Report) -> Result<(), PgError> {
    // Some clouds give the right through a role instead.
    let query = "SELECT rolreplication OR rolsuper OR EXISTS (SELECT 1 FROM pg_roles r WHERE \
                 r.rolname IN ('rds_replication', 'azure_pg_admin', 'cloudsqlsuperuser') AND \
                 pg_has_role(current_user, r.oid, 'MEMBER')) FROM pg_roles \
                 WHERE rolname = current_user";
    let rows = connection.query(query, &[]).await?;
    if !rows.first().is_some_and(|row| catalog::is_true(row, 0)) {
        let text =
            "the user lacks the REPLICATION attribute; run ALTER ROLE … REPLICATION as a superuser";
        return Err(PgError::Value(text.to_owned()));
    }
    report.good("rights", "the user has replication permission");
    Ok(())
}

async fn slots(
    connection: &mut Connection,
    config: &Config,
    report: &mut Report,
) -> Result<(), PgError> {
    let slot = setup::find_slot(connection, config).await?;
    let name = &config.slot;
    match slot {
        Some(slot) if slot.is_lost => report.warning(
            "slots",
            format!("the server has removed WAL that slot {name} needs; drop the slot"),
        ),
        Some(slot) if slot.is_active => report.warning(
            "slots",
            format!("{name} is in use; connectors cannot share a slot, so set another slot.name"),
        ),
        Some(_) => report.good("slots", format!("{name} exists and is inactive")),
        None => {
            let query = "SELECT current_setting('max_replication_slots')::int - count(*) \
                         FROM pg_replication_slots";
            let rows = connection.query(query, &[]).await?;
            let row = rows.first().ok_or_else(|| PgError::malformed("answer"))?;
            let free: i64 = catalog::number(row, 0)?;
            if free < 1 {
                let text = "all replication slots are in use; drop an unused one, or raise \
                            max_replication_slots";
                return Err(PgError::Value(text.to_owned()));
            }
            report.good("slots", format!("{free} slots are free; {name} will be created"));
        }
    }
    Ok(())
}

async fn publication(
    connection: &mut Connection,
    config: &Config,
    tables: &[CatalogTable],
    report: &mut Report,
) -> Result<(), PgError> {
    let name = &config.publication;
    let query = "SELECT puballtables FROM pg_publication WHERE pubname = $1";
    let rows = connection.query(query, &[name]).await?;
    if !rows.is_empty() && config.publication_mode != PublicationMode::Filtered {
        let query = "SELECT schemaname || '.' || tablename FROM pg_publication_tables \
                     WHERE pubname = $1";
        let rows = connection.query(query, &[name]).await?;
        let published: Vec<String> = rows.iter().filter_map(|row| catalog::text(row, 0)).collect();
        let missing = tables.iter().map(CatalogTable::name).find(|t| !published.contains(t));
        match missing {
            Some(table) => report.warning(
                "publication",
                format!(
                    "{name} exists, but does not include {table}, whose changes will not be \
                     captured"
                ),
            ),
            None => report.good("publication", format!("{name} includes all captured tables")),
        }
        return Ok(());
    }
    let query = "SELECT rolsuper, has_database_privilege(current_database(), 'CREATE') \
                 FROM pg_roles WHERE rolname = current_user";
    let rows = connection.query(query, &[]).await?;
    let is = |at| rows.first().is_some_and(|row| catalog::is_true(row, at));
    let refused = match config.publication_mode {
        PublicationMode::Disabled => {
            Some("does not exist, and publication.autocreate.mode is disabled")
        }
        PublicationMode::AllTables if !is(0) => Some(
            "can be created for all tables only by a superuser; set publication.autocreate.mode \
             to filtered, or run CREATE PUBLICATION as a superuser",
        ),
        _ if !is(1) => {
            Some("cannot be created; the user needs the CREATE privilege on the database")
        }
        _ => None,
    };
    match refused {
        Some(reason) => Err(PgError::Value(format!("{name} {reason}"))),
        None => {
            report.good("publication", format!("{name} will be created"));
            Ok(())
        }
    }
}

/// Reads a few rows as the connector would write them.
async fn samples(
    env: &Env,
    connection: &mut Connection,
    config: &Config,
    tables: &[CatalogTable],
) -> Result<Vec<Record>, PgError> {
    let mut recorder = Recorder::new(env, std::sync::Arc::clone(&config.options));
    let (mut types, mut samples) = (Types::default(), Vec::new());
    let position = PgPosition { at: env.clock().wall_ms() * 1000, ..PgPosition::default() };
    // The user's own statements may call functions that write.
    connection.simple("BEGIN TRANSACTION READ ONLY").await?;
    for table in tables.iter().take(check::SAMPLE_TABLES) {
        let mut describer = Describer {
            connection: &mut *connection,
            types: &mut types,
            forms: &config.forms,
            options: &config.options,
            source: &config.source.schema,
        };
        let mapped = describer.current(table.oid, [&table.schema, &table.table]).await?;
        let wanted = check::SAMPLES - samples.len();
        let query = snapshot::query(&config.options.statements, table, &mapped);
        for row in connection.query(&format!("{query} LIMIT {wanted}"), &[]).await? {
            let row = mapped.selected(&config.forms, &row)?;
            let row = (&mapped, row);
            samples.extend(snapshot::records(config, &mut recorder, &position, row, "true"));
        }
        if samples.len() >= check::SAMPLES {
            break;
        }
    }
    Ok(samples)
}

/// Offers the tables and schemas of the database.
pub(super) async fn recommend(
    env: &Env,
    setting: &str,
    settings: &Settings,
) -> Result<Vec<String>, Error> {
    let of_schemas = [common::SCHEMA_INCLUDE.name, common::SCHEMA_EXCLUDE.name];
    let of_tables = [TABLES, common::TABLE_EXCLUDE.name, common::SNAPSHOT_TABLES.name];
    if !of_schemas.contains(&setting) && !of_tables.contains(&setting) {
        return Ok(Vec::new());
    }
    let address = Address::read(env, settings)?;
    let mut connection = Connection::open(env, &address, false).await?;
    let tables = catalog::tables(&mut connection).await?;
    let mut names: Vec<String> = match of_schemas.contains(&setting) {
        true => tables.into_iter().map(|table| table.schema).collect(),
        false => tables.iter().map(CatalogTable::name).collect(),
    };
    names.dedup();
    Ok(names)
}
