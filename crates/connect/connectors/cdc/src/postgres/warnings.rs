//! Warnings about setups that run, but lose or distort data or harm the application.

use std::collections::BTreeMap;

use connector::Settings;

use super::capture::{Capture, CapturedTable, Plan, Selection};
use super::catalog::{self, Catalog, CatalogTable, ReplicaIdentity, Types};
use super::config::Config;
use super::connection::Connection;
use super::error::PgError;
use super::excluded;
use super::identity::Identities;
use super::publication::Publication;
use super::relation::{Describer, Mapped};
use crate::check::some;
use crate::hidden_columns::check_settings;
use crate::options::SnapshotMode;
use crate::settings as common;

/// The columns of a table, whether each can be TOASTed, and whether its replica identity has it.
const LOGGED: &str = "SELECT a.attname, c.reltoastrelid <> 0 AND a.attstorage IN ('x', 'e'), EXISTS \
    (SELECT FROM pg_index i WHERE i.indrelid = c.oid AND a.attnum = ANY (i.indkey) AND \
    CASE c.relreplident WHEN 'i' THEN i.indisreplident ELSE i.indisprimary END) \
    FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid WHERE c.oid = $1::oid \
    ORDER BY a.attnum";

/// Settings that name tables which are not captured, and deferrable keys.
pub(super) async fn tables(
    connection: &mut Connection,
    config: &Config,
    selection: &Selection<'_>,
    capture: &Capture,
) -> Result<Vec<String>, PgError> {
    let options = &config.options;
    let names: Vec<String> = selection.tables().map(CatalogTable::name).collect();
    let lists = options.tables.include.iter().chain(&options.snapshot_tables);
    let mut warnings: Vec<String> =
        lists.flat_map(|list| list.unused(&names, "captured table")).collect();
    for (table, _) in &options.statements {
        if !names.iter().any(|name| name.eq_ignore_ascii_case(table)) {
            let setting = common::SNAPSHOT_STATEMENTS.name;
            warnings.push(format!("{setting}: {table} is not a captured table"));
        }
    }
    if let Some(name) = options.signals.as_ref().filter(|_| selection.signal_table().is_none()) {
        warnings.push(format!("{}: there is no table {name}", common::SIGNAL_TABLE.name));
    }
    if !options.converge.is_enabled {
        warnings.extend(deferrable_keys(connection, capture).await?);
    }
    Ok(warnings)
}

/// Updates what the status of a running task says about the publication.
pub(super) fn report(config: &Config, capture: &Capture) {
    let options = &config.options;
    // Without an include list, the publication is what chooses the tables.
    let is_listed = options.tables.include.is_some();
    let gaps = capture.gaps.iter().filter(|gap| is_listed || gap.unpublished.is_none());
    let gaps = Vec::from_iter(gaps.map(|gap| gap.message.clone()));
    options.log.report_condition("publication", &gaps);
}

/// Returns a warning for each captured table with a deferrable primary key.
async fn deferrable_keys(
    connection: &mut Connection,
    capture: &Capture,
) -> Result<Vec<String>, PgError> {
    let mut warnings = Vec::new();
    let query = "SELECT conrelid FROM pg_constraint WHERE contype = 'p' AND condeferrable";
    for row in connection.query(query, &[]).await? {
        if let Some(captured) = capture.table(catalog::number(&row, 0)?) {
            warnings.push(format!(
                "{} has a deferrable primary key: if a transaction gives a row the key that \
                 another still has, sinks and compacted topics would lose a row, so the task stops; \
                 make it NOT DEFERRABLE",
                captured.table.name()
            ));
        }
    }
    Ok(warnings)
}

/// What the publication sends in excess of the settings, or short of them.
pub(super) fn publication(
    config: &Config,
    plan: &Plan,
    is_new: bool,
    capture: &Capture,
) -> Vec<String> {
    let (name, publication) = (&config.publication, &plan.publication);
    let mut warnings: Vec<String> = capture.gaps.iter().map(|gap| gap.message.clone()).collect();
    if is_new && publication.all_tables && !plan.statements.is_empty() {
        warnings.push(format!(
            "{name} will be created FOR ALL TABLES. PostgreSQL then rejects UPDATE and DELETE on \
             every table without a primary key, also one that is not captured or is created \
             later; set publication.autocreate.mode=filtered"
        ));
    }
    if config.via_root && !publication.via_root {
        warnings.push(format!(
            "publish.via.partition.root has no effect on the existing publication {name}; run \
             ALTER PUBLICATION … SET (publish_via_partition_root = true)"
        ));
    }
    warnings
}

/// The captured tables, with the replica identities that they will have.
pub(super) struct Tables<'a> {
    pub(super) config: &'a Config,
    pub(super) catalog: &'a Catalog,
    pub(super) planned: &'a Identities<'a>,
    pub(super) capture: &'a Capture,
}

/// Columns that deserve a warning, as `schema.table.column`.
#[derive(Default)]
struct Findings {
    /// The names of all columns, by table.
    all: BTreeMap<String, Vec<String>>,
    /// The names under which the settings hide them.
    origins: Vec<String>,
    toasted: Vec<String>,
    /// The tables with such columns, or with unlogged keys, that must not have `FULL`.
    partly_published: Vec<String>,
    unlogged_keys: Vec<String>,
    unpublished: Vec<String>,
}

impl Tables<'_> {
    fn is_streaming(&self) -> bool {
        self.config.options.snapshot != SnapshotMode::InitialOnly
    }

    /// The tables that hold rows, each with its identity after `replica.identity.autoset.values`.
    fn identities(&self) -> Vec<(&CatalogTable, &ReplicaIdentity)> {
        let changes = &self.planned.changes;
        let tables =
            self.catalog.tables().filter(|table| !table.is_partitioned && self.is_streaming());
        let identities = tables.map(|table| {
            let changed = changes.iter().find(|(changed, _)| changed.oid == table.oid);
            (table, changed.map_or(&table.identity, |(_, identity)| *identity))
        });
        identities.collect()
    }

    /// Warns of published tables on which the application's updates would fail.
    pub(super) fn without_identity(&self, publication: &Publication) -> Option<String> {
        let [_, omits_updates, omits_deletes, _] = publication.omits;
        let lacking = self.identities().into_iter().filter(|(table, identity)| {
            let is_lacking = match identity {
                ReplicaIdentity::Default => !table.has_primary_key,
                identity => **identity == ReplicaIdentity::Nothing,
            };
            is_lacking && publication.sends_as(self.catalog, table).is_some()
        });
        let lacking: Vec<&CatalogTable> = lacking.map(|(table, _)| table).collect();
        let names: Vec<String> = lacking.iter().map(|table| table.name()).collect();
        let is_partial = lacking.iter().any(|it| self.planned.partly_published.contains(&it.oid));
        let or_full =
            if is_partial { "" } else { ", or run ALTER TABLE … REPLICA IDENTITY FULL" };
        let is_harmless = names.is_empty() || (omits_updates && omits_deletes);
        (!is_harmless).then(|| {
            format!(
                "UPDATE and DELETE will fail in your application on published tables without a \
                 replica identity: {}; add a primary key{or_full}",
                some(&names)
            )
        })
    }

    /// Describes the tables as the task would, and adds warnings about their columns.
    pub(super) async fn describe(
        &self,
        connection: &mut Connection,
        _: &Settings,
        identity: &mut Vec<String>,
        columns: &mut Vec<String>,
    ) -> Result<(), PgError> {
        let (mut types, mut found) = (Types::default(), Findings::default());
        found.origins = Box::pin(excluded::note_parents(connection, self.config)).await?;
        let identities = self.identities();
        let oids = Vec::from_iter(self.capture.tables.iter().map(|it| it.table.oid));
        catalog::prefetch(connection, &oids).await?;
        let mut logging = Vec::new();
        for captured in &self.capture.tables {
            let (types, config) = (&mut types, self.config);
            let mapped = Describer { connection, types, config }.current(captured).await?;
            columns.extend(mapped.table.warnings.iter().cloned());
            self.inspect(connection, captured, &mapped, &mut found).await?;
            let is_part = |table| self.catalog.lineage(table).any(|t| t.oid == captured.table.oid);
            let partial = identities
                .iter()
                .find(|(table, identity)| **identity != ReplicaIdentity::Full && is_part(table));
            logging.extend(partial.map(|(table, _)| (*table, mapped)));
        }
        connection.prefetch(LOGGED, &Vec::from_iter(logging.iter().map(|it| it.0.oid))).await?;
        for (table, mapped) in &logging {
            let before = found.toasted.len() + found.unlogged_keys.len();
            unlogged(connection, table, mapped, &mut found).await?;
            if found.toasted.len() + found.unlogged_keys.len() > before
                && self.planned.partly_published.contains(&table.oid)
            {
                found.partly_published.push(table.name());
            }
        }
        let options = &self.config.options;
        check_settings(
            &options.log,
            &options.columns,
            &found.all,
            std::mem::take(&mut found.origins),
        )?;
        if !options.converge.is_turned_off() {
            found.toasted.clear();
        }
        found.report(identity, columns);
        Ok(())
    }

    async fn inspect(
        &self,
        connection: &mut Connection,
        captured: &CapturedTable,
        mapped: &Mapped,
        found: &mut Findings,
    ) -> Result<(), PgError> {
        let table = captured.table.name();
        let options = &self.config.options;
        found
            .origins
            .extend(excluded::follow(connection, options, captured.table.oid, &table, &[]).await?);
        for column in catalog::columns(connection, captured.table.oid).await? {
            let name = format!("{table}.{}", column.name);
            found.all.entry(table.clone()).or_default().push(column.name.clone());
            if !self.config.options.columns.is_in_value(&table, &column.name)? {
                continue;
            }
            if !mapped.names.contains(&column.name) && !mapped.unmapped.contains(&column.name) {
                found.unpublished.push(name);
            }
        }
        Ok(())
    }
}

/// Finds the columns that updates and deletes of a table without a full identity do not log.
async fn unlogged(
    connection: &mut Connection,
    table: &CatalogTable,
    mapped: &Mapped,
    found: &mut Findings,
) -> Result<(), PgError> {
    let key = mapped.table.key.as_ref().map(|key| key.places.as_slice()).unwrap_or_default();
    for row in connection.query(LOGGED, &[&table.oid.to_string()]).await? {
        let column = catalog::text(&row, 0).unwrap_or_default();
        let Some(place) = mapped.names.iter().position(|name| *name == column) else { continue };
        let name = format!("{}.{column}", table.name());
        match (catalog::is_true(&row, 1), catalog::is_true(&row, 2)) {
            (_, false) if key.contains(&place) => found.unlogged_keys.push(name),
            (true, false) => found.toasted.push(name),
            _ => {}
        }
    }
    Ok(())
}

impl Findings {
    fn report(&self, identity: &mut Vec<String>, columns: &mut Vec<String>) {
        let full_or = |other: &str| match &self.partly_published[..] {
            [] => "run ALTER TABLE … REPLICA IDENTITY FULL".to_owned(),
            tables => format!("{other}, because FULL would make updates of {} fail", some(tables)),
        };
        let warning = |names: &[String], problem: &str, remedy: &str| {
            (!names.is_empty()).then(|| format!("{problem}: {}; {remedy}", some(names)))
        };
        let problem = "Deletes lack these key columns, so their records have a wrong key";
        identity.extend(warning(&self.unlogged_keys, problem, &full_or("use the primary key")));
        let problem =
            "Updates of other columns replace large (TOASTed) values with a placeholder in";
        identity.extend(warning(&self.toasted, problem, &full_or("remove converge.enabled=false")));
        let problem = "Left out because the publication does not send them";
        let remedy = "generated columns need PostgreSQL 18 and publish_generated_columns";
        columns.extend(warning(&self.unpublished, problem, remedy));
    }
}
