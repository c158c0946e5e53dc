//! The settings of a MySQL or MariaDB connector, read once.

use std::sync::Arc;

use connector::{SettingError, Settings};
use env::Env;

use super::Flavor;
use super::collations::Collations;
use super::connection::{Address, MySqlError};
use super::ddl::TableId;
use super::definition::Definition;
use super::form::ColumnFormats;
use super::mapped::Mapped;
use super::schema_change::ChangeSchemas;
use super::settings as s;
use super::source::Source;
use crate::filter::IncludeExclude;
use crate::options::Options;
use crate::settings as common;

/// Databases that belong to the server.
const SYSTEM: [&str; 4] = ["mysql", "information_schema", "performance_schema", "sys"];

/// `snapshot.locking.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Locking {
    None,
    Minimal,
    Extended,
}

#[derive(Debug)]
pub(crate) struct Config {
    pub(crate) flavor: Flavor,
    pub(crate) address: Address,
    pub(crate) options: Arc<Options>,
    pub(crate) forms: ColumnFormats,
    pub(crate) source: Source,
    pub(crate) collations: Collations,
    pub(crate) databases: IncludeExclude,
    /// The settings that select tables, as an offset has them.
    pub(crate) table_filters: Arc<str>,
    pub(crate) server_id: u32,
    pub(crate) changes: ChangeSchemas,
    pub(crate) locking: Locking,
    pub(crate) lock_timeout_ms: u64,
    pub(crate) uses_gtids: bool,
    pub(crate) includes_query: bool,
    pub(crate) skips_inconsistent: bool,
    pub(crate) skips_unreadable: bool,
    only_captured_tables: bool,
    only_captured_databases: bool,
    pub(crate) skip_ddl: bool,
    pub(crate) schema_changes: bool,
}

impl Config {
    pub(crate) fn read(
        env: &Env,
        settings: &Settings,
        flavor: Flavor,
    ) -> Result<Self, SettingError> {
        let options = Options::read(env, settings, flavor.name())?;
        let word = |setting| settings.required(setting).map(str::to_ascii_lowercase);
        if options.signals.as_ref().is_some_and(|table| !table.contains('.')) {
            let reason = "names a table without its database; use database.table";
            return Err(SettingError::new(common::SIGNAL_TABLE.name, reason));
        }
        settings.required(&s::HISTORY_TOPIC)?;
        settings.text(&s::HISTORY_SERVERS)?;
        let server_id = u32::try_from(settings.integer(&s::SERVER_ID)?);
        let includes_query = settings.boolean(&s::INCLUDE_QUERY)?;
        if includes_query && flavor == Flavor::MariaDb {
            return Err(SettingError::new(s::INCLUDE_QUERY.name, "is not supported for MariaDB"));
        }
        if includes_query && options.columns.hides_columns() {
            let reason = "would publish the values of masked, excluded and unlisted columns in \
                          source.query; set it to false, or remove the settings that hide columns";
            return Err(SettingError::new(s::INCLUDE_QUERY.name, reason));
        }
        let source = Source::new(&options.prefix, flavor);
        Ok(Config {
            flavor,
            address: Address::read(settings)?,
            changes: ChangeSchemas::new(&options.prefix, &source.schema, flavor),
            source,
            collations: Collations::default(),
            options: Arc::new(options),
            forms: ColumnFormats::read(settings, flavor == Flavor::MariaDb)?,
            databases: IncludeExclude::read(settings, &s::DATABASE_INCLUDE, &s::DATABASE_EXCLUDE)?,
            table_filters: super::load::table_filters(settings),
            server_id: server_id
                .map_err(|_| SettingError::new(s::SERVER_ID.name, "is too large"))?,
            locking: match word(&s::LOCKING)?.as_str() {
                "none" => Locking::None,
                "extended" => Locking::Extended,
                _ => Locking::Minimal,
            },
            lock_timeout_ms: settings.integer(&s::LOCK_TIMEOUT)?.unsigned_abs(),
            uses_gtids: !settings.boolean(&s::IGNORE_GTIDS)?,
            includes_query,
            skips_inconsistent: word(&s::INCONSISTENT_SCHEMA)? != "fail",
            skips_unreadable: word(&s::UNREADABLE_EVENTS)? != "fail",
            only_captured_tables: settings.boolean(&s::ONLY_CAPTURED_TABLES)?,
            only_captured_databases: settings.boolean(&s::ONLY_CAPTURED_DATABASES)?,
            skip_ddl: settings.boolean(&s::SKIP_DDL)?,
            schema_changes: settings.boolean(&s::SCHEMA_CHANGES)?,
        })
    }

    /// Returns whether a table is captured.
    pub(crate) fn takes(&self, database: &str, table: &str) -> Result<bool, SettingError> {
        let (options, name) = (&self.options, format!("{database}.{table}"));
        Ok(self.takes_database(database)?
            && (options.tables.takes(&name)? || options.added.contains(&name)))
    }

    pub(crate) fn takes_database(&self, database: &str) -> Result<bool, SettingError> {
        Ok(!SYSTEM.contains(&database) && self.databases.takes(database)?)
    }

    pub(crate) fn is_signal_table(&self, (database, table): &TableId) -> bool {
        self.options.signals.as_ref().is_some_and(|name| *name == format!("{database}.{table}"))
    }

    /// Returns whether the schema history keeps a table's definition.
    pub(crate) fn remembers(&self, id: &TableId) -> Result<bool, SettingError> {
        Ok(match self.only_captured_tables {
            _ if self.is_signal_table(id) => true,
            true => self.takes(&id.0, &id.1)?,
            false => self.remembers_database(&id.0)?,
        })
    }

    pub(crate) fn remembers_database(&self, database: &str) -> Result<bool, SettingError> {
        Ok(!self.only_captured_databases || self.takes_database(database)?)
    }

    /// Describes a table as its records have it.
    pub(crate) fn mapped(
        &self,
        id: &TableId,
        definition: &Definition,
    ) -> Result<Mapped, MySqlError> {
        let (database, table) = id;
        let path = [database.as_str(), table.as_str()];
        let completed = self.collations.complete(id, definition);
        let definition = completed.as_ref().unwrap_or(definition);
        Mapped::new(&self.options, &self.forms, &self.source.schema, path, definition)
    }
}
