//! The settings of a MySQL or MariaDB connector, read once.

use std::sync::Arc;

use connector::{SettingError, Settings};
use env::Env;

use super::Flavor;
use super::connection::Address;
use super::ddl::TableId;
use super::definition::Definition;
use super::form::ColumnFormats;
use super::mapped::Mapped;
use super::settings as s;
use super::source::Source;
use crate::filter::IncludeExclude;
use crate::options::Options;
use crate::settings as common;

/// Databases that belong to the server.
const SYSTEM: [&str; 4] = ["mysql", "information_schema", "performance_schema", "sys"];

#[derive(Debug)]
pub(crate) struct Config {
    pub(crate) flavor: Flavor,
    pub(crate) address: Address,
    pub(crate) options: Arc<Options>,
    pub(crate) forms: ColumnFormats,
    pub(crate) source: Source,
    pub(crate) databases: IncludeExclude,
    pub(crate) server_id: u32,
    pub(crate) locks: bool,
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
        settings.required(&s::HISTORY_SERVERS)?;
        let server_id = u32::try_from(settings.integer(&s::SERVER_ID)?);
        Ok(Config {
            flavor,
            address: Address::read(settings)?,
            source: Source::new(&options.prefix, flavor),
            options: Arc::new(options),
            forms: ColumnFormats::read(settings, flavor == Flavor::MariaDb)?,
            databases: IncludeExclude::read(settings, &s::DATABASE_INCLUDE, &s::DATABASE_EXCLUDE)?,
            server_id: server_id
                .map_err(|_| SettingError::new(s::SERVER_ID.name, "is too large"))?,
            locks: word(&s::LOCKING)? != "none",
            skip_ddl: settings.boolean(&s::SKIP_DDL)?,
            schema_changes: settings.boolean(&s::SCHEMA_CHANGES)?,
        })
    }

    /// Whether the changes of a table are wanted.
    pub(crate) fn takes(&self, database: &str, table: &str) -> Result<bool, SettingError> {
        Ok(self.takes_database(database)?
            && self.options.tables.takes(&format!("{database}.{table}"))?)
    }

    /// Keeps the tables that are captured.
    pub(crate) fn captured<'a>(
        &self,
        tables: impl IntoIterator<Item = &'a TableId>,
    ) -> Result<Vec<TableId>, SettingError> {
        let mut captured = Vec::new();
        for id in tables {
            if self.takes(&id.0, &id.1)? {
                captured.push(id.clone());
            }
        }
        Ok(captured)
    }

    /// Describes a table as its records have it.
    pub(crate) fn mapped(
        &self,
        (database, table): &TableId,
        definition: &Definition,
    ) -> Result<Mapped, SettingError> {
        let path = [database.as_str(), table.as_str()];
        Mapped::new(&self.options, &self.forms, &self.source.schema, path, definition)
    }

    pub(crate) fn takes_database(&self, database: &str) -> Result<bool, SettingError> {
        Ok(!SYSTEM.contains(&database) && self.databases.takes(database)?)
    }
}
