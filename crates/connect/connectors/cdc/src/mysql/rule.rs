//! Follows the binlog's DDL for what must stay out of the topics: notes the later names of
//! [hidden columns](crate::hidden_columns), and of the tables that a copy's rule excludes. It also takes up
//! the tables that were added to a copy.

use std::collections::BTreeSet;

use connector::rule::Note;

use super::catalog::Catalog;
use super::config::Config;
use super::connection::MySqlError;
use super::ddl::{Body, Schemas, Statement, TableId};
use super::output::Output;
use super::renames::note_positions;
use crate::hidden_columns::{BY_NAME, follow_renames, hide_as};
use crate::options::Options;
use crate::rule::{take_added, unremembered};

pub(super) fn name(id: &TableId) -> String {
    format!("{}.{}", id.0, id.1)
}

impl Output<'_> {
    /// Runs between two transactions.
    pub(super) fn follow_rule(&mut self, catalog: &mut Catalog<'_>) -> Result<(), MySqlError> {
        let options = &self.config.options;
        let added =
            if options.converge.take_rule_request() { take_added(options) } else { Vec::new() };
        if added.is_empty() {
            return Ok(());
        }
        catalog.forget_decoders();
        let tables = catalog.schemas.tables.keys().filter(|id| added.contains(&name(id)));
        let tables = Vec::from_iter(tables.cloned());
        self.store_definitions(&catalog.schemas, &tables)?;
        let ids = added.iter().filter_map(|it| it.split_once('.'));
        self.tables_changed(ids.map(|it| (it.0.to_owned(), it.1.to_owned())).collect())
    }
}

/// Precedes everything else that is done for a statement.
pub(super) fn follow_statement(
    config: &Config,
    statement: &Statement,
    schemas: &Schemas,
) -> Result<(), MySqlError> {
    let options = &config.options;
    if !options.is_copy && !options.columns.hides_columns() {
        return Ok(());
    }
    let columns = |id: &TableId| column_names(options, schemas, id);
    match statement {
        Statement::AlterTable(id, edit) => {
            let renames = edit.renames();
            // One statement can swap names, so all origins are looked up first.
            let mut hidden = Vec::new();
            for (old, new) in &renames {
                hidden.push(((*new).to_owned(), options.columns.origins(&name(id), old)?));
            }
            for column in columns(id) {
                if renames.iter().all(|(old, _)| !old.eq_ignore_ascii_case(&column)) {
                    let origins = options.columns.origins(&name(id), &column)?;
                    hidden.push((column, origins));
                }
            }
            let to = edit.new_name.as_ref().unwrap_or(id);
            follow_unlisted(config, id, to, &renames)?;
            for (column, origins) in hidden {
                hide_as(options, &name(to), &column, &origins)?;
            }
            if to != id {
                note_rename(config, id, to)?;
            }
            if let Some(other) = &edit.exchanged {
                inherit(options, id, other, &columns(id))?;
                inherit(options, other, id, &columns(other))?;
            }
        }
        Statement::RenameTables(pairs) => {
            // A pair may name a table as an earlier pair has.
            let mut moved: Vec<(&TableId, Vec<String>)> = Vec::new();
            for (from, to) in pairs {
                let earlier = moved.iter().rfind(|it| it.0 == from).map(|it| it.1.clone());
                let names = earlier.unwrap_or_else(|| columns(from));
                inherit(options, from, to, &names)?;
                follow_unlisted(config, from, to, &[])?;
                note_rename(config, from, to)?;
                moved.push((to, names));
            }
        }
        // Tools for online migrations fill such a table with the rows of the other.
        Statement::CreateTable { id, body: Body::Like(other), .. } => {
            inherit(options, other, id, &columns(other))?;
        }
        Statement::DropTables(ids) => {
            for id in ids {
                Note::FormerTable.remove(&options.log.status(), &name(id));
                Note::UnlistedColumns.remove(&options.log.status(), &name(id));
            }
        }
        _ => {}
    }
    Ok(())
}

fn follow_unlisted(
    config: &Config,
    from: &TableId,
    to: &TableId,
    renames: &[(&str, &str)],
) -> Result<(), MySqlError> {
    let is_captured = config.takes(&to.0, &to.1)?;
    Ok(follow_renames(&config.options, [&name(from), &name(to)], renames, is_captured)?)
}

/// The schema history may lack a table that is not captured. Its noted names are known all the same.
fn column_names(options: &Options, schemas: &Schemas, id: &TableId) -> Vec<String> {
    if let Some(table) = schemas.tables.get(id) {
        return table.columns.iter().map(|it| it.name.clone()).collect();
    }
    let prefix = format!("{}.", name(id)).to_ascii_lowercase();
    let noted = options.columns.subjects(BY_NAME);
    noted.iter().filter_map(|it| it.strip_prefix(&prefix)).map(str::to_owned).collect()
}

/// Follows a statement that was applied. Returns the tables whose chunks have to be read again: one that
/// was read ahead of the stream may have a hidden column under its new name.
pub(super) fn accept_statement(
    config: &Config,
    statement: &Statement,
    schemas: &Schemas,
) -> Result<Vec<[String; 2]>, MySqlError> {
    if !config.options.columns.hides_columns() {
        return Ok(Vec::new());
    }
    let tables = match statement {
        Statement::CreateTable { id, .. } => vec![id],
        Statement::AlterTable(id, edit) => {
            edit.new_name.iter().chain(&edit.exchanged).chain([id]).collect()
        }
        Statement::RenameTables(pairs) => pairs.iter().flat_map(|(from, to)| [from, to]).collect(),
        Statement::DropTables(ids) => ids.iter().collect(),
        _ => Vec::new(),
    };
    for id in tables.iter().copied() {
        let table = schemas.tables.get(id);
        let names = table.iter().flat_map(|it| &it.columns).map(|it| it.name.clone());
        note_positions(config, id, &Vec::from_iter(names))?;
    }
    Ok(tables.into_iter().cloned().map(<[String; 2]>::from).collect())
}

fn inherit(
    options: &Options,
    from: &TableId,
    to: &TableId,
    columns: &[String],
) -> Result<(), MySqlError> {
    for column in columns {
        hide_as(options, &name(to), column, &options.columns.origins(&name(from), column)?)?;
    }
    Ok(())
}

fn note_rename(config: &Config, from: &TableId, to: &TableId) -> Result<(), MySqlError> {
    add_former_name(config, from, to)?;
    Note::FormerTable.remove(&config.options.log.status(), &name(from));
    Ok(())
}

/// Tells the runtime which names a table has had, in case the rule excludes one of them.
pub(super) fn add_former_name(
    config: &Config,
    from: &TableId,
    to: &TableId,
) -> Result<(), MySqlError> {
    let record = config.options.log.status();
    // A table may leave the database and come back.
    let matters = config.takes_database(&from.0)?
        || config.takes_database(&to.0)?
        || Note::FormerTable.get(&record, &name(from)).is_some();
    if !config.options.is_copy || !matters || config.takes(&from.0, &from.1)? {
        return Ok(());
    }
    let mut names = BTreeSet::from([name(from)]);
    for noted in [from, to].into_iter().filter_map(|it| Note::FormerTable.get(&record, &name(it))) {
        names.extend(noted.lines().map(str::to_owned));
    }
    let names = Vec::from_iter(names).join("\n");
    Ok(Note::FormerTable.set(&record, &name(to), &names).map_err(unremembered)?)
}
