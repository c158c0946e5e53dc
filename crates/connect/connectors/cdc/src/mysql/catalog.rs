//! The tables at the stream's position: tracked through DDL, checked against each table map event,
//! and recovered from the server when that is provably safe.

use std::collections::HashMap;
use std::sync::Arc;

use connector::Distortion;
use env::Env;

use super::binlog::TableMap;
use super::collations::Collations;
use super::config::Config;
use super::connection::MySqlError;
use super::ddl::{Body, Change, Schemas, Statement, TableId};
use super::decoder::RowDecoder;
use super::definition::Definition;
use super::history::{Entry, History};
use super::lookahead::Lookahead;
use super::mapped::Mapped;
use super::position::BinlogPosition;
use super::server::{self, Current, Server};
use super::verify::{is_sequence, verify};

/// The most table map events whose verdict is remembered.
const DECODERS_MAX: usize = 16_384;

/// Where the stream is.
#[derive(Clone, Copy)]
pub(crate) struct At<'a> {
    /// The last position that a restart may use.
    pub(crate) position: &'a BinlogPosition,
    /// The end of the current event, in the same file.
    pub(crate) end: u64,
}

pub(crate) struct Catalog<'a> {
    env: &'a Env,
    config: &'a Config,
    history: &'a History,
    pub(crate) server: Server,
    pub(crate) schemas: Schemas,
    /// By the bytes of table map events; `None` for tables whose rows are not needed.
    decoders: HashMap<Vec<u8>, Option<Arc<RowDecoder>>>,
    lookahead: Lookahead,
}

impl<'a> Catalog<'a> {
    pub(crate) fn new(
        (env, config, history): (&'a Env, &'a Config, &'a History),
        server: Server,
        schemas: Schemas,
    ) -> Self {
        let (decoders, lookahead) = (HashMap::new(), Lookahead::default());
        Catalog { env, config, history, server, schemas, decoders, lookahead }
    }

    /// Has each table described again before its next rows.
    pub(crate) fn forget_decoders(&mut self) {
        self.decoders.clear();
    }

    /// Applies a DDL statement. The caller stores the changes.
    pub(crate) async fn apply(
        &mut self,
        statement: &Statement,
        at: At<'_>,
    ) -> Result<Vec<Change>, MySqlError> {
        if let Statement::CreateTable { id, body: Body::Columns(_), .. } = statement
            && !self.schemas.databases.contains_key(&id.0)
            && self.config.takes_database(&id.0)?
        {
            self.recover_database(&id.0, at).await?;
        }
        let is_conditional =
            matches!(statement, Statement::CreateTable { if_not_exists: true, .. });
        let mut kept = Vec::new();
        for change in self.schemas.apply(statement) {
            self.decoders.clear();
            let is_kept = match (&change, change.table()) {
                (Change::Database(name, _) | Change::DatabaseDropped(name), _) => {
                    self.config.remembers_database(name)?
                }
                // In a database that no snapshot read, the table may have existed with other columns.
                (_, Some(id)) if is_conditional => {
                    self.config.takes_database(&id.0)? && self.config.remembers(id)?
                }
                (_, id) => id.map(|id| self.config.remembers(id)).transpose()?.unwrap_or(true),
            };
            match change {
                Change::Created(id, table) if is_kept && is_conditional => {
                    let table = self.existing(&id, &table, at).await?.unwrap_or(table);
                    self.schemas.tables.insert(id.clone(), table.clone());
                    kept.push(Change::Created(id, table));
                }
                change if is_kept => kept.push(change),
                Change::Database(name, _) => drop(self.schemas.databases.remove(&name)),
                Change::Created(id, _) | Change::Altered(id, _) => {
                    drop(self.schemas.tables.remove(&id))
                }
                Change::Renamed(from, to, _) => {
                    self.schemas.tables.remove(&to);
                    kept.push(Change::Unknown(from));
                }
                _ => {}
            }
        }
        self.read_collations(&kept).await?;
        Ok(kept)
    }

    async fn read_collations(&self, changes: &[Change]) -> Result<(), MySqlError> {
        for change in changes {
            if let Some(id @ (database, table)) = change.table()
                && !matches!(change, Change::Dropped(_))
                && self.config.takes(database, table)?
            {
                let mut connection = self.config.address.connect().await?;
                Collations::read(self.config, &mut connection, Some(id)).await?;
            }
        }
        Ok(())
    }

    /// MySQL logs CREATE TABLE IF NOT EXISTS also for a table that exists. Returns that table, if
    /// the server has other columns than `declared` and no later statement explains them.
    async fn existing(
        &mut self,
        id: &TableId,
        declared: &Definition,
        at: At<'_>,
    ) -> Result<Option<Definition>, MySqlError> {
        if !self.config.takes(&id.0, &id.1)? {
            return Ok(None);
        }
        let mut connection = self.config.address.connect().await?;
        let Current::Table(_, table) =
            server::current(&mut connection, id, self.server.flavor).await?
        else {
            return Ok(None);
        };
        let shape = |table: &Definition| -> Vec<_> {
            let columns = table.columns.iter();
            columns.map(|it| (it.name.clone(), it.is_unsigned(), it.words.clone())).collect()
        };
        if shape(&table) == shape(declared) {
            return Ok(None);
        }
        self.scan(at).await?;
        Ok((!self.lookahead.has(|later| later.may_change(id))).then_some(table))
    }

    /// Drops what the history will no longer keep up to date.
    pub(crate) async fn forget_uncaptured(
        &mut self,
        from: &BinlogPosition,
    ) -> Result<(), MySqlError> {
        let mut changes = Vec::new();
        for id in self.schemas.tables.keys() {
            changes.extend((!self.config.remembers(id)?).then(|| Change::Unknown(id.clone())));
        }
        for name in self.schemas.databases.keys() {
            let is_kept = self.config.remembers_database(name)?;
            changes.extend((!is_kept).then(|| Change::Database(name.clone(), None)));
        }
        if !changes.is_empty() {
            changes.iter().for_each(|change| self.schemas.replay(change));
            self.store(&Entry { database: "", ddl: "", changes: &changes }, from).await?;
        }
        Ok(())
    }

    /// Describes a captured table for a truncate record, which has no columns to misread.
    pub(crate) async fn truncated(&self, id: &TableId) -> Result<Option<Mapped>, MySqlError> {
        if !self.config.takes(&id.0, &id.1)? {
            return Ok(None);
        }
        if self.config.options.skipped.truncates && self.config.options.converge.is_turned_off() {
            self.config.options.log.skipped_truncate(&format!("{}.{}", id.0, id.1));
            return Ok(None);
        }
        if let Some(table) = self.schemas.tables.get(id) {
            return self.config.mapped(id, table).map(Some);
        }
        let mut connection = self.config.address.connect().await?;
        match server::current(&mut connection, id, self.server.flavor).await? {
            Current::Table(_, table) => self.config.mapped(id, &table).map(Some),
            Current::Missing => self.config.mapped(id, &Definition::default()).map(Some),
            Current::Sequence => Ok(None),
        }
    }

    /// Returns how to decode the rows that follow a table map event; `None` if they are not needed.
    pub(crate) async fn decoder(
        &mut self,
        event: &[u8],
        at: At<'_>,
    ) -> Result<Option<Arc<RowDecoder>>, MySqlError> {
        if let Some(known) = self.decoders.get(event) {
            return Ok(known.clone());
        }
        let decoder = self.new_decoder(event, at).await?.map(Arc::new);
        if self.decoders.len() >= DECODERS_MAX {
            self.decoders.clear();
        }
        self.decoders.insert(event.to_vec(), decoder.clone());
        Ok(decoder)
    }

    async fn new_decoder(
        &mut self,
        event: &[u8],
        at: At<'_>,
    ) -> Result<Option<RowDecoder>, MySqlError> {
        let corrupt =
            |of: &str| MySqlError::Wrong(format!("cannot parse the table map event of {of}"));
        let logged = TableMap::table(event).ok_or_else(|| corrupt("a table"))?;
        let name = format!("{}.{}", logged.0, logged.1);
        if !self.config.takes(&logged.0, &logged.1)? && !self.config.is_signal_table(&logged) {
            return Ok(None);
        }
        let map = TableMap::parse(event, self.server.flavor).ok_or_else(|| corrupt(&name))?;
        let id = self.server.fold(logged.clone());
        let remembered = match self.schemas.tables.get(&id) {
            Some(table) => self.verify(table, &map),
            None => Err("it is not in the schema history".to_owned()),
        };
        let definition = match remembered {
            Ok(table) if is_complete(&table) => table,
            remembered => match self.recover(&id, &map, remembered, at).await? {
                Ok(Some(table)) => table,
                Ok(None) => return Ok(None),
                Err(reason) if self.config.skips_inconsistent => {
                    let warning =
                        format!("skipping rows of {name}, whose definition is unknown: {reason}");
                    self.config.options.log.count(Distortion::UnloggedChange, &name, warning);
                    return Ok(None);
                }
                Err(reason) => return Err(unknown_definition(&name, &reason, at)),
            },
        };
        RowDecoder::new(self.config, &mut self.server, &logged, &definition, &map).await.map(Some)
    }

    fn verify(&self, table: &Definition, map: &TableMap) -> Result<Definition, String> {
        verify(table, map, &self.server.charsets, self.server.flavor)
    }

    /// Asks the server for a definition that the history lacks, or has wrong or incomplete. Returns
    /// `None` for a sequence, or why the server's definition cannot be used.
    async fn recover(
        &mut self,
        id: &TableId,
        map: &TableMap,
        remembered: Result<Definition, String>,
        at: At<'_>,
    ) -> Result<Result<Option<Definition>, String>, MySqlError> {
        let incomplete = "the schema history lacks the type or character set of a column";
        let reason = remembered.as_ref().map_or_else(String::clone, |_| incomplete.to_owned());
        let mut connection = self.config.address.connect().await?;
        let (ddl, current) = match server::current(&mut connection, id, self.server.flavor).await? {
            Current::Table(ddl, table) => (ddl, table),
            Current::Sequence | Current::Missing if is_sequence(map) => return Ok(Ok(None)),
            _ => return Ok(Err(format!("{reason}, and the server no longer has the table"))),
        };
        let verified = self.verify(&current, map);
        // An event with names also has signedness, character sets and labels.
        let is_proven = verified.is_ok() && map.columns.iter().all(|it| it.name.is_some());
        if !is_proven {
            self.scan(at).await?;
        }
        let (ddl, table) = if is_proven || !self.lookahead.has(|later| later.may_change(id)) {
            match verified {
                Ok(table) => (ddl, table),
                Err(other) => {
                    return Ok(Err(format!("{reason}; by the server's definition, {other}")));
                }
            }
        } else {
            let completed = remembered.ok().and_then(|table| self.complete(id, table, &current));
            match completed.and_then(|table| self.verify(&table, map).ok()) {
                Some(table) => (String::new(), table),
                None => {
                    return Ok(Err(format!("{reason}, and a later statement changes the table")));
                }
            }
        };
        tracing::warn!(
            "read the definition of {}.{} from the server, because {reason}",
            id.0,
            id.1
        );
        self.adopt(&id.0, &ddl, Change::Created(id.clone(), table.clone()), at).await?;
        Ok(Ok(Some(table)))
    }

    /// Fills in missing character sets from columns that no later statement changes.
    fn complete(
        &self,
        id: &TableId,
        mut table: Definition,
        current: &Definition,
    ) -> Option<Definition> {
        for column in table.columns.iter_mut().filter(|it| it.has_charset() && it.charset.is_none())
        {
            (!self.lookahead.has(|later| later.may_change_charset(id, &column.name)))
                .then_some(())?;
            column.charset.clone_from(&current.columns[current.column(&column.name)?].charset);
        }
        is_complete(&table).then_some(table)
    }

    /// Reads the default character set of a database, unless a later statement changes it.
    async fn recover_database(&mut self, name: &str, at: At<'_>) -> Result<(), MySqlError> {
        let databases = server::databases(&mut self.config.address.connect().await?).await?;
        let session = self.server.session("");
        let found = databases.into_iter().find(|(own, _)| session.fold(own.clone()) == name);
        let Some((_, charset)) = found else { return Ok(()) };
        self.scan(at).await?;
        if !self.lookahead.has(|later| later.may_change_database(name)) {
            self.adopt(name, "", Change::Database(name.to_owned(), Some(charset)), at).await?;
        }
        Ok(())
    }

    /// Reads the captured tables that the history lacks, or with `all` every one, except those that
    /// a later statement changes.
    pub(crate) async fn recover_tables(&mut self, at: At<'_>, all: bool) -> Result<(), MySqlError> {
        let (mut connection, mut found) = (self.config.address.connect().await?, Vec::new());
        for id in server::tables(&mut connection).await? {
            let id = self.server.fold(id);
            if (all || !self.schemas.tables.contains_key(&id))
                && self.config.takes(&id.0, &id.1)?
                && let Current::Table(ddl, table) =
                    server::current(&mut connection, &id, self.server.flavor).await?
            {
                found.push((id, ddl, table));
            }
        }
        if !found.is_empty() {
            self.scan(at).await?;
        }
        for (id, ddl, table) in found {
            if !self.lookahead.has(|later| later.may_change(&id)) {
                self.adopt(&id.0, &ddl, Change::Created(id.clone(), table), at).await?;
            }
        }
        Ok(())
    }

    /// Must follow the query whose answer it proves: a DDL statement is logged before it is visible.
    async fn scan(&mut self, at: At<'_>) -> Result<(), MySqlError> {
        self.lookahead.scan(self.config, &mut self.server, (&at.position.file, at.end)).await
    }

    async fn adopt(
        &mut self,
        database: &str,
        ddl: &str,
        change: Change,
        at: At<'_>,
    ) -> Result<(), MySqlError> {
        if let Change::Created(id, table) = &change {
            super::renames::check_positions(&self.config.options, id, Some(table))?;
        }
        self.schemas.replay(&change);
        self.decoders.clear();
        self.store(&Entry { database, ddl, changes: &[change] }, at.position).await
    }

    pub(crate) async fn store(
        &self,
        entry: &Entry<'_>,
        from: &BinlogPosition,
    ) -> Result<(), MySqlError> {
        Ok(self.history.store(from, self.env.clock().wall_ms(), entry).await?)
    }
}

fn is_complete(table: &Definition) -> bool {
    table
        .columns
        .iter()
        .all(|it| it.kind().is_some() && (it.charset.is_some() || !it.has_charset()))
}

fn unknown_definition(table: &str, reason: &str, at: At<'_>) -> MySqlError {
    MySqlError::Wrong(format!(
        "cannot decode the rows of {table} at {}:{}: {reason}. To take a new snapshot, delete the \
         connector's offsets; to skip these rows, set inconsistent.schema.handling.mode=warn",
        at.position.file, at.end
    ))
}
