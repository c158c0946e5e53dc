//! Looks step by step whether a connector could work.

use connector::{Error, Record, Report, Settings};
use env::Env;

use super::address::{Address, Encryption};
use super::capture::{CapturedTable, Plan, Selection};
use super::catalog::{self, Catalog, CatalogTable, Types};
use super::config::Config;
use super::connection::Connection;
use super::error::PgError;
use super::identity::Identities;
use super::position::PgPosition;
use super::publication::Publication;
use super::relation::Describer;
use super::slot::{self, Slot};
use super::{TABLES, setup, snapshot, warnings};
use crate::check;
use crate::records::Recorder;
use crate::settings as common;

const STEPS: [&str; 11] = [
    "settings",
    "address",
    "login",
    "wal_level",
    "rights",
    "slots",
    "tables",
    "publication",
    "replica identity",
    "columns",
    "samples",
];

/// Tests a connector's settings. What it tries in the database is rolled back.
pub(super) async fn check(env: &Env, settings: &Settings) -> Report {
    let mut report = Report::default();
    let steps = steps(env, settings, &mut report);
    let tested = tokio::time::timeout(check::test_timeout(settings), steps).await;
    check::complete(report, &STEPS, tested)
}

/// Notes each step in the order of [`STEPS`]; an error belongs to the next one.
async fn steps(env: &Env, settings: &Settings, report: &mut Report) -> Result<(), String> {
    let text = |error: PgError| slot::explained(error).to_string();
    let config = Config::read(env, settings).map_err(|error| error.to_string())?;
    report.good("settings", "the config is valid");
    let address = &config.address;
    check::address(env, (&address.host, address.port), report).await?;
    let mut connection = Connection::open(env, address, false).await.map_err(text)?;
    connection.response_timeout = Some(check::TEST_TIMEOUT);
    report.good("login", logged_in(&connection, address));
    wal_level(&mut connection, report).await.map_err(text)?;
    rights(env, address, report).await.map_err(text)?;
    let slot = slot::find(&mut connection, &config).await.map_err(text)?;
    slots(&mut connection, &config, slot.as_ref(), report).await.map_err(text)?;
    let warning = slot::failover_warning(&mut connection, &config).await.map_err(text)?;
    check::warn(report, warning.into_iter().map(str::to_owned).collect());
    let may_remove = slot.is_some_and(|slot| slot.is_alone && !slot.is_active);
    let tables = tables(&mut connection, (&config, settings), may_remove, report).await;
    let records = samples(env, &mut connection, &config, &tables.map_err(text)?).await;
    check::samples(records.map_err(text)?, report);
    Ok(())
}

/// Notes the steps from `tables` to `columns`, and returns the captured tables.
async fn tables(
    connection: &mut Connection,
    (config, settings): (&Config, &Settings),
    may_remove: bool,
    report: &mut Report,
) -> Result<Vec<CapturedTable>, PgError> {
    let catalog = Catalog::read(connection).await?;
    let selection = Selection::new(config, &catalog)?;
    let existing = Publication::read(connection, &config.publication).await?;
    let plan = selection.plan(existing.as_ref(), connection.version, may_remove);
    let capture = match &plan {
        Ok(plan) => selection.capture(&plan.publication),
        Err(_) => selection.capture(&Publication::default()),
    };
    // A copy that has such a table already parks it.
    capture.reject(|gap| gap.obstacle.is_some() && !config.options.is_copy)?;
    let names: Vec<String> = capture.tables.iter().map(|captured| captured.table.name()).collect();
    check::tables(&names, "schema.table", report).map_err(PgError::Value)?;
    check::warn(report, warnings::tables(connection, config, &selection, &capture).await?);
    let plan = plan?;
    capture.check()?;
    publication(connection, config, (existing.as_ref(), &plan), report).await?;
    check::warn(report, warnings::publication(config, &plan, existing.is_none(), &capture));
    let planned =
        Identities::plan(connection, config, &catalog, &selection, &plan.publication).await?;
    let (mut identity, mut columns) = (planned.warnings.clone(), Vec::new());
    let found =
        warnings::Tables { config, catalog: &catalog, planned: &planned, capture: &capture };
    identity.extend(found.without_identity(&plan.publication));
    let described = found.describe(connection, settings, &mut identity, &mut columns).await;
    report.good("replica identity", "updates and deletes are logged with their key and all values");
    check::warn(report, identity);
    described?;
    report.good("columns", "all selected columns are captured");
    check::warn(report, columns);
    Ok(capture.tables)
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
    let query = "SELECT current_setting('wal_level'), current_setting('effective_wal_level', true), \
                 pg_is_in_recovery()";
    let row = connection.query(query, &[]).await?.pop().unwrap_or_default();
    let level = catalog::text(&row, 0).unwrap_or_default();
    // Since PostgreSQL 19, the first logical slot of a primary raises the effective level.
    match catalog::text(&row, 1).as_deref() {
        None if level == "logical" => report.good("wal_level", "logical"),
        Some("logical") => report.good("wal_level", "logical"),
        Some("replica") if !catalog::is_true(&row, 2) => {
            report.good("wal_level", "replica; the slot will turn logical decoding on");
        }
        Some("replica") => {
            let text = "is replica on the primary; create a logical replication slot there, or set \
                        wal_level = logical";
            return Err(PgError::Value(text.to_owned()));
        }
        _ => return Err(PgError::Value(format!("is {level}; {}", slot::SET_WAL_LEVEL))),
    }
    Ok(())
}

/// Managed services grant the permission in their own ways, so only an attempt tells.
async fn rights(env: &Env, address: &Address, report: &mut Report) -> Result<(), PgError> {
    match Connection::open(env, address, true).await {
        Ok(_) => report.good("rights", "the user has replication permission"),
        Err(error) if error.is("42501") => {
            let text = "the user lacks the REPLICATION attribute; run ALTER ROLE … REPLICATION as \
                        a superuser, or on RDS and Aurora GRANT rds_replication";
            return Err(PgError::Value(text.to_owned()));
        }
        Err(error) if error.passes() => {
            report.warning("rights", format!("cannot open a replication connection: {error}"));
        }
        Err(error) => return Err(error),
    }
    Ok(())
}

async fn slots(
    connection: &mut Connection,
    config: &Config,
    slot: Option<&Slot>,
    report: &mut Report,
) -> Result<(), PgError> {
    let name = &config.slot;
    match slot {
        Some(slot) if slot.is_lost => report.warning(
            "slots",
            format!("the server has removed WAL that slot {name} needs; drop the slot"),
        ),
        Some(slot) if slot.is_active => report.warning_of(
            connector::WarningCause::SlotInUse,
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

/// Notes what would happen to the publication, if the user has the privileges for it.
async fn publication(
    connection: &mut Connection,
    config: &Config,
    (existing, plan): (Option<&Publication>, &Plan),
    report: &mut Report,
) -> Result<(), PgError> {
    let name = &config.publication;
    if plan.statements.is_empty() {
        let state = if existing.is_some() { "exists and stays unchanged" } else { "is not needed" };
        report.good("publication", format!("{name} {state}"));
        return Ok(());
    }
    let statements = plan.statements.join("; ");
    match (setup::trial(connection, &statements).await?, existing) {
        (Some(error), _) if error.is("42501") => {
            return Err(setup::denied(config, &error, &statements));
        }
        (Some(error), _) => return Err(error),
        (None, None) => report.good("publication", format!("{name} will be created")),
        (None, Some(_)) => {
            report.good("publication", format!("{name} exists and will be altered: {statements}"));
        }
    }
    Ok(())
}

/// Reads a few rows as the connector would write them.
async fn samples(
    env: &Env,
    connection: &mut Connection,
    config: &Config,
    tables: &[CapturedTable],
) -> Result<Vec<Record>, PgError> {
    let mut recorder = Recorder::new(env, std::sync::Arc::clone(&config.options));
    let (mut types, mut samples) = (Types::default(), Vec::new());
    let position = PgPosition { at: env.clock().wall_ms() * 1000, ..PgPosition::default() };
    // The user's own statements may call functions that write.
    connection.simple("BEGIN TRANSACTION READ ONLY").await?;
    for captured in tables.iter().take(check::SAMPLE_TABLES) {
        let mapped = Describer { connection: &mut *connection, types: &mut types, config }
            .current(captured)
            .await?;
        let wanted = check::SAMPLES - samples.len();
        let query =
            snapshot::query(connection, &config.options.statements, captured, &mapped).await?;
        for row in connection.query(&format!("{query} LIMIT {wanted}"), &[]).await? {
            let row = match mapped.selected(&config.forms, &row) {
                // A copy parks that table, and copies the others.
                Err(_) if config.options.load.is_some() => continue,
                row => (&mapped, row?),
            };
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
    let catalog = Catalog::read(&mut connection).await?;
    let mut names: Vec<String> = if of_schemas.contains(&setting) {
        catalog.tables().map(|table| table.schema.clone()).collect()
    } else {
        catalog.tables().map(CatalogTable::name).collect()
    };
    names.dedup();
    Ok(names)
}
