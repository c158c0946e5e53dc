//! Follows the renames that the stream does not read: those before its first position, and those that a
//! new snapshot skips.
//!
//! The record of a source that hides data has a position up to which the renames are known. Its start or
//! `ottla copy create` notes the first one, and the stream moves it with each binlog file. A snapshot reads
//! the DDL from there, and traces each table and column back through it.
//!
//! If the server no longer has that part of its binlog, each hidden column has to be where it was, and a
//! copy takes no new table on trust.

use std::collections::BTreeMap;

use connector::JsonObject;
use connector::rule::Note;
use mysql_async::Conn;

use super::config::Config;
use super::connection::MySqlError;
use super::continuity::file_origin;
use super::ddl::{Body, Schemas, Statement, TableId};
use super::definition::Definition;
use super::lookahead::Lookahead;
use super::position::BinlogPosition;
use super::rule::{add_former_name, name};
use super::server::{Server, binlog_files, end_of_log};
use crate::feed::SourcePosition as _;
use crate::hidden_columns::{
    check_renamed, check_settings, hide_as, lost_track, too_many, upgrade_table,
};
use crate::options::{Options, SnapshotMode};
use crate::rule::unremembered;

/// A table before a statement.
struct Earlier<'a> {
    table: &'a TableId,
    /// The old and new names of the columns that the statement renames.
    renames: Vec<(&'a str, &'a str)>,
    /// Whether it is another table, which has given its columns by `CREATE TABLE … LIKE`, or a partition.
    is_template: bool,
}

/// The value of [`Note::LogPosition`].
pub(super) fn position_text(at: &BinlogPosition) -> String {
    let position = BinlogPosition {
        file: at.file.clone(),
        file_origin: at.file_origin,
        position: at.position,
        ..BinlogPosition::default()
    };
    serde_json::json!(position.offset()).to_string()
}

/// Notes the first position, before the columns are read for [`start`].
pub(super) async fn begin(config: &Config, connection: &mut Conn) -> Result<(), MySqlError> {
    let record = config.options.log.status();
    // The user of a source that only takes a snapshot may not be allowed to read the binlog.
    if config.options.snapshot != SnapshotMode::InitialOnly
        && Note::LogPosition.get(&record, "").is_none()
    {
        let mut end = end_of_log(connection, config.flavor, 0).await?;
        end.file_origin = Some(Box::pin(file_origin(config, &end.file)).await?);
        Note::LogPosition.set(&record, "", &position_text(&end)).map_err(unremembered)?;
    }
    Ok(())
}

/// Binds the settings that hide columns to those of the captured tables, before the first record.
///
/// # Errors
/// One of them names no column.
pub(super) fn start(
    config: &Config,
    tables: &BTreeMap<String, Vec<String>>,
) -> Result<(), MySqlError> {
    let options = &config.options;
    for (table, columns) in tables {
        upgrade_table(options, table, table, columns)?;
        if Note::HiddenPositions.get(&options.log.status(), table).is_none() {
            set_positions(options, table, columns)?;
        }
    }
    Ok(check_settings(&options.log, &options.columns, tables, Vec::new())?)
}

/// Notes where the hidden columns of a table are. One that is gone has no `columns`.
pub(super) fn note_positions(
    config: &Config,
    id: &TableId,
    columns: &[String],
) -> Result<(), MySqlError> {
    let columns = if config.takes(&id.0, &id.1)? { columns } else { &[] };
    set_positions(&config.options, &name(id), columns)
}

fn set_positions(options: &Options, table: &str, columns: &[String]) -> Result<(), MySqlError> {
    let (rules, record) = (&options.columns, options.log.status());
    let mut positions = BTreeMap::new();
    for (position, column) in columns.iter().enumerate() {
        if rules.is_unlisted(table, column)? {
            positions.insert(column, position);
        }
        for origin in rules.origins(table, column)? {
            if !rules.hides_any_name(&origin)? {
                positions.insert(column, position);
            }
        }
    }
    if positions.is_empty() {
        Note::HiddenPositions.remove(&record, table);
    } else if Note::HiddenPositions
        .set(&record, table, &serde_json::json!(positions).to_string())
        .is_err()
    {
        too_many(options, table)?;
    }
    Ok(())
}

/// Checks a definition to which no statements have led. `None` is a table that is gone.
///
/// # Errors
/// A hidden column is not where it was, so it may have another name.
pub(super) fn check_positions(
    options: &Options,
    id: &TableId,
    now: Option<&Definition>,
) -> Result<(), MySqlError> {
    let table = name(id);
    let noted = Note::HiddenPositions.get(&options.log.status(), &table).unwrap_or_default();
    let noted: BTreeMap<String, usize> = serde_json::from_str(&noted).unwrap_or_default();
    for (column, position) in noted {
        let found = now.and_then(|it| it.columns.get(position));
        if let Some(found) = found {
            check_renamed(options, &table, &column, &found.name)?;
        }
        let is_hidden = match found {
            Some(found) => options.columns.hides(&table, &found.name)?,
            None => false,
        };
        if !is_hidden && options.columns.hides(&table, &column)? {
            let cause = format!(
                "DDL that the source could not read has moved, renamed or dropped the masked or \
                 excluded column {table}.{column}; make the setting that hides it name the column \
                 only as it is called now"
            );
            lost_track(options, &table, cause)?;
        }
    }
    Ok(())
}

/// Notes that the stream has followed the renames before this position.
pub(super) fn advance(options: &Options, at: &BinlogPosition) -> Result<(), MySqlError> {
    let record = options.log.status();
    if Note::LogPosition.get(&record, "").is_some() {
        Note::LogPosition.set(&record, "", &position_text(at)).map_err(unremembered)?;
    }
    Ok(())
}

/// Returns the DDL since the noted position, unless the server lacks that.
async fn read_log(config: &Config, connection: &mut Conn) -> Result<Option<Lookahead>, MySqlError> {
    let text = Note::LogPosition.get(&config.options.log.status(), "").unwrap_or_default();
    let from = serde_json::from_str::<JsonObject>(&text).ok();
    let Some(from) = from.as_ref().and_then(BinlogPosition::read) else { return Ok(None) };
    if !binlog_files(connection).await?.contains(&from.file)
        || from.file_origin != Some(file_origin(config, &from.file).await?)
    {
        return Ok(None);
    }
    let mut log = Lookahead::default();
    let mut server = Server::read(config, connection).await?;
    log.scan(config, &mut server, (&from.file, from.position)).await?;
    Ok(Some(log))
}

/// Precedes the description of a table that was just read from the server, and so is ahead of the stream.
pub(super) async fn follow_ahead(
    config: &Config,
    connection: &mut Conn,
    id: &TableId,
    table: &Definition,
) -> Result<(), MySqlError> {
    if !config.options.columns.hides_columns() {
        return Ok(());
    }
    let Some(log) = read_log(config, connection).await? else {
        return check_positions(&config.options, id, Some(table));
    };
    let statements = Vec::from_iter(log.until((u64::MAX, u64::MAX)).flatten());
    follow_table(config, id, table, &lineage(&statements, id))
}

/// Precedes each description of a table in `schemas`, which are those of the position `until`.
pub(super) async fn follow(
    config: &Config,
    connection: &mut Conn,
    schemas: &Schemas,
    until: &BinlogPosition,
) -> Result<(), MySqlError> {
    let record = config.options.log.status();
    let text = Note::LogPosition.get(&record, "");
    if text.is_none() && !config.options.columns.hides_columns() {
        return Ok(());
    }
    let log = read_log(config, connection).await?;
    let is_complete =
        log.as_ref().is_some_and(|it| it.until(until.coordinates()).all(|it| it.is_some()));
    let log = log.unwrap_or_default();
    let statements = Vec::from_iter(log.until(until.coordinates()).flatten());
    for (id, table) in &schemas.tables {
        follow_table(config, id, table, &lineage(&statements, id))?;
    }
    let is_unparsed = |it: &&Statement| matches!(it, Statement::Unparsed(_));
    let has_doubts = !is_complete || statements.iter().any(is_unparsed);
    for (table, _) in Note::HiddenPositions.all(&record.record()) {
        let (database, own) = table.split_once('.').unwrap_or_default();
        let id = (database.to_owned(), own.to_owned());
        if has_doubts && config.takes(database, own)? {
            check_positions(&config.options, &id, schemas.tables.get(&id))?;
        }
    }
    // Only once all have passed, or a restart would find fewer to check.
    for (table, _) in Note::HiddenPositions.all(&record.record()) {
        Note::HiddenPositions.remove(&record, table);
    }
    for (id, table) in &schemas.tables {
        note_positions(
            config,
            id,
            &Vec::from_iter(table.columns.iter().map(|it| it.name.clone())),
        )?;
    }
    if !is_complete && text.is_some() && config.options.is_copy {
        Note::LogGap.set(&record, "", "").map_err(unremembered)?;
    }
    Ok(())
}

/// Traces a table back to its creation, or to the first statement. The latest comes first.
fn lineage<'a>(statements: &[&'a Statement], id: &'a TableId) -> Vec<Earlier<'a>> {
    let mut lineage = Vec::new();
    let mut table = id;
    let mut is_template = false;
    for statement in statements.iter().rev().copied() {
        match statement {
            Statement::AlterTable(from, edit)
                if edit.new_name.as_ref().unwrap_or(from) == table =>
            {
                table = from;
                lineage.push(Earlier { table, renames: edit.renames(), is_template });
            }
            Statement::AlterTable(from, edit) if edit.exchanged.as_ref() == Some(table) => {
                table = from;
                is_template = true;
                lineage.push(Earlier { table, renames: Vec::new(), is_template });
            }
            Statement::RenameTables(pairs) => {
                for (from, to) in pairs.iter().rev() {
                    if to == table {
                        table = from;
                        lineage.push(Earlier { table, renames: Vec::new(), is_template });
                    }
                }
            }
            Statement::CreateTable { id, body: Body::Like(other), .. } if id == table => {
                table = other;
                is_template = true;
                lineage.push(Earlier { table, renames: Vec::new(), is_template });
            }
            Statement::CreateTable { id, if_not_exists: false, .. } if id == table => break,
            _ => {}
        }
    }
    lineage
}

fn follow_table(
    config: &Config,
    id: &TableId,
    table: &Definition,
    lineage: &[Earlier<'_>],
) -> Result<(), MySqlError> {
    let options = &config.options;
    for earlier in lineage.iter().filter(|it| !it.is_template && it.table != id) {
        add_former_name(config, earlier.table, id)?;
    }
    for column in &table.columns {
        let mut former = column.name.as_str();
        for earlier in lineage {
            let rename = earlier.renames.iter().find(|(_, new)| new.eq_ignore_ascii_case(former));
            former = rename.map_or(former, |(old, _)| *old);
            let origins = options.columns.origins(&name(earlier.table), former)?;
            hide_as(options, &name(id), &column.name, &origins)?;
            if rename.is_some() && config.takes(&id.0, &id.1)? {
                check_renamed(options, &name(id), former, &column.name)?;
            }
        }
    }
    Ok(())
}
