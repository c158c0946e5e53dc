//! Gives loads and incremental snapshots their turns in the stream, and reads the tables that the
//! settings have gained.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use connector::converge::{Step, StepOutcome};
use connector::{Setting, Settings};
use mysql_async::Conn;

use super::catalog::Catalog;
use super::config::Config;
use super::connection::MySqlError;
use super::ddl::{Schemas, TableId};
use super::output::Output;
use super::server::{self, Current};
use super::settings as s;
use super::source::Origin;
use crate::converge;
use crate::filter::IncludeExclude;
use crate::incremental::{Incremental, NEW_TABLE, PendingTable, Stored};
use crate::load::Turn;
use crate::load::chunk::LogMark;
use crate::settings as common;
use crate::table::Table;

const FILTERS: [Setting; 4] =
    [s::DATABASE_INCLUDE, s::DATABASE_EXCLUDE, common::TABLE_INCLUDE, common::TABLE_EXCLUDE];

/// The text of [`BinlogPosition::table_filters`](super::position::BinlogPosition::table_filters).
pub(super) fn table_filters(settings: &Settings) -> Arc<str> {
    let given = FILTERS.iter().filter_map(|it| Some((it.name, settings.given(it.name)?)));
    serde_json::json!(BTreeMap::from_iter(given)).to_string().into()
}

/// Returns the filters of databases and of tables in such a text.
fn read_filters(text: &str) -> Option<[IncludeExclude; 2]> {
    let settings = Settings::from(serde_json::from_str::<BTreeMap<String, String>>(text).ok()?);
    let databases = IncludeExclude::read(&settings, &s::DATABASE_INCLUDE, &s::DATABASE_EXCLUDE);
    let tables = IncludeExclude::read(&settings, &common::TABLE_INCLUDE, &common::TABLE_EXCLUDE);
    Some([databases.ok()?, tables.ok()?])
}

/// Lists the captured ones among these tables.
fn captured<'a>(
    config: &Config,
    tables: impl IntoIterator<Item = &'a TableId>,
) -> Result<Vec<[String; 2]>, MySqlError> {
    let mut paths = Vec::new();
    for (database, table) in tables {
        if config.takes(database, table)? {
            paths.push([database.clone(), table.clone()]);
        }
    }
    Ok(paths)
}

/// The text of [`BinlogPosition::loaded_tables`](super::position::BinlogPosition::loaded_tables).
pub(super) fn listed<'a>(paths: impl IntoIterator<Item = &'a [String; 2]>) -> Option<Arc<str>> {
    Some(serde_json::json!(BTreeSet::from_iter(paths)).to_string().into())
}

impl Output<'_> {
    fn loaded_tables(&self) -> Option<BTreeSet<[String; 2]>> {
        serde_json::from_str(self.position.loaded_tables.as_deref()?).ok()
    }

    /// Reads the tables that the offset's filters did not select. An offset without filters, such as
    /// Debezium's, is taken to have had those of today.
    pub(super) async fn follow_filters(
        &mut self,
        catalog: &Catalog<'_>,
        queries: &mut Conn,
    ) -> Result<(), MySqlError> {
        let config = self.config;
        let options = &config.options;
        let stored = self.position.table_filters.replace(Arc::clone(&config.table_filters));
        if stored == self.position.table_filters {
            return Ok(());
        }
        if let Some([databases, tables]) = stored.as_deref().and_then(read_filters) {
            let all = server::tables(queries).await?.into_iter().map(|it| catalog.server.fold(it));
            for path in captured(config, &Vec::from_iter(all))? {
                let name = path.join(".");
                let was_captured = databases.takes(&path[0])? && tables.takes(&name)?;
                if was_captured || !converge::has_snapshot(options, &name) {
                    continue;
                }
                if !options.converge.is_enabled {
                    let reason = "it is captured from now on, without its existing rows";
                    options.log.snapshot_missing(&name, reason);
                    continue;
                }
                let id = (path[0].clone(), path[1].clone());
                let current = server::current(queries, &id, config.flavor).await?;
                let has_key = matches!(current, Current::Table(_, it) if !it.key().is_empty());
                if has_key && converge::reads_again(options, &name) {
                    converge::queue_load(options, &mut self.incremental, path);
                } else {
                    self.incremental.block(PendingTable::new(NEW_TABLE, path));
                }
            }
        }
        self.position.incremental = self.incremental.state();
        self.out.checkpoint(self.position.clone()).await;
        Ok(())
    }

    /// Loads the tables that a copy has gained since the offset was stored: at first, all.
    pub(super) async fn load_added_tables(
        &mut self,
        catalog: &Catalog<'_>,
        queries: &mut Conn,
    ) -> Result<(), MySqlError> {
        let options = &self.config.options;
        let tables = server::tables(queries).await?.into_iter().map(|it| catalog.server.fold(it));
        let paths = captured(self.config, &Vec::from_iter(tables))?;
        converge::set_captured(options, &paths);
        let known = self.loaded_tables();
        let is_first = known.as_ref().is_some_and(BTreeSet::is_empty);
        if is_first {
            let state = crate::load::first_read(options, self.out, paths.clone()).await?;
            self.incremental = Incremental::restore(state.as_deref(), &options.log);
        }
        for path in paths.iter().filter(|_| !is_first) {
            let is_added = match &known {
                Some(known) => !known.contains(path),
                // The offset is of an earlier release. An empty table is read in no time.
                None => {
                    let step = Step::Check(Arc::from([converge::topic(options, path)]));
                    options.converge.run(self.out, step).await == StepOutcome::Clean
                }
            };
            if is_added {
                converge::table_changed(options, &mut self.incremental, path.clone());
            }
        }
        let loaded = listed(&paths);
        if is_first || self.position.loaded_tables != loaded {
            self.position.loaded_tables = loaded;
            self.position.incremental = self.incremental.state();
            self.out.checkpoint(self.position.clone()).await;
        }
        Ok(())
    }

    /// Runs between two transactions, when the stream has `read` so far.
    pub(super) async fn load(
        &mut self,
        schemas: &Schemas,
        read: LogMark,
    ) -> Result<(), MySqlError> {
        let config = self.config;
        let new = self.incremental.adopt_loads(&config.options);
        // The loads of an offset are adopted before the stream starts.
        let is_resumed =
            !self.incremental.is_idle() && config.options.converge.captured().is_empty();
        if !new.is_empty() || is_resumed {
            super::converge::set_captured(config, schemas)?;
        }
        if !new.is_empty() && config.options.load.is_some() {
            let mut loaded = self.loaded_tables().unwrap_or_default();
            loaded.extend(new);
            self.position.loaded_tables = listed(&loaded);
        }
        if self.incremental.is_idle() {
            return Ok(());
        }
        let (position, env) = (&self.position, self.env);
        let source = |table: &Table| {
            config.source.value(&Origin {
                at: env.clock().wall_ms() * 1000,
                snapshot: "incremental",
                database: &table.path[0],
                table: Some(&table.path[1]),
                server_id: position.server_id,
                file: &position.file,
                position: position.position,
                ..Origin::default()
            })
        };
        let turn = Turn {
            recorder: self.recorder,
            out: self.out,
            position,
            read,
            shown: &|| format!("{}:{}", position.file, position.position),
            streamed: &[],
            source: &source,
        };
        let stored = Box::pin(self.incremental.take_turn(turn)).await;
        let stored = stored.map_err(|error| MySqlError::Wrong(error.to_string()))?;
        if stored != Stored::Unchanged {
            self.position.incremental = self.incremental.state();
        }
        if stored == Stored::Now {
            self.out.checkpoint(self.position.clone()).await;
        }
        Ok(())
    }
}
