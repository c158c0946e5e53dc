//! Follows statements that change tables, so that old rows of the log can be read as they were.

mod column;
mod cursor;
mod tokens;

use std::collections::BTreeMap;

use self::column::{KeyWords, column};
use self::cursor::Cursor;
use super::definition::Definition;

/// Database and table.
pub(crate) type TableId = (String, String);

/// The tables that are known.
#[derive(Clone, Debug, Default)]
pub(crate) struct Schemas(pub(crate) BTreeMap<TableId, Definition>);

/// What a statement did to a table.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Change {
    Created(TableId),
    Altered(TableId),
    /// From and to.
    Renamed(TableId, TableId),
    Dropped(TableId),
    Truncated(TableId),
    /// A database came or went.
    Database(String),
}

/// The statement changes a table in a way that is not understood.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot parse the DDL statement: {0}")]
pub(crate) struct UnsupportedDdl(String);

impl Schemas {
    /// Applies a statement that ran while `database` was the default. Statements that change no
    /// table give nothing.
    pub(crate) fn apply(
        &mut self,
        sql: &str,
        database: &str,
    ) -> Result<Vec<Change>, UnsupportedDdl> {
        let wrong = || UnsupportedDdl(sql.chars().take(200).collect());
        let mut cursor = Cursor::new(tokens::read(sql).ok_or_else(wrong)?);
        // SET STATEMENT a=b FOR …
        if cursor.take_all(&["SET", "STATEMENT"]) {
            while cursor.peek().is_some() && !cursor.take("FOR") {
                cursor.next();
            }
        }
        let mut statement = Statement { schemas: self, database, changes: Vec::new() };
        let read = statement.read(&mut cursor);
        let changes = statement.changes;
        read.map(|()| changes).ok_or_else(wrong)
    }
}

struct Statement<'a> {
    schemas: &'a mut Schemas,
    database: &'a str,
    changes: Vec<Change>,
}

impl Statement<'_> {
    fn read(&mut self, cursor: &mut Cursor) -> Option<()> {
        if cursor.take("CREATE") {
            let replaces = cursor.take_all(&["OR", "REPLACE"]);
            if cursor.take("TEMPORARY") {
                // Such a table is in no log of rows.
                return Some(());
            }
            if cursor.take("TABLE") {
                return self.create(cursor, replaces);
            }
            return self.database(cursor, false);
        }
        if cursor.take("ALTER") {
            for word in ["ONLINE", "OFFLINE", "IGNORE"] {
                cursor.take(word);
            }
            return if cursor.take("TABLE") { self.alter(cursor) } else { Some(()) };
        }
        if cursor.take("DROP") {
            let temporary = cursor.take("TEMPORARY");
            return match cursor.take("TABLE") || cursor.take("TABLES") {
                true if temporary => Some(()),
                true => self.drop_tables(cursor),
                false => self.database(cursor, true),
            };
        }
        if cursor.take("RENAME") {
            return match cursor.take("TABLE") || cursor.take("TABLES") {
                true => self.rename(cursor),
                false => Some(()),
            };
        }
        if cursor.take("TRUNCATE") {
            cursor.take("TABLE");
            let table = self.table(cursor)?;
            self.changes.push(Change::Truncated(table));
        }
        Some(())
    }

    /// Reads the name of a table; the default database counts where none is said.
    fn table(&self, cursor: &mut Cursor) -> Option<TableId> {
        let (database, table) = cursor.table()?;
        Some((database.unwrap_or_else(|| self.database.to_owned()), table))
    }

    fn database(&mut self, cursor: &mut Cursor, drops: bool) -> Option<()> {
        if cursor.take("DATABASE") || cursor.take("SCHEMA") {
            cursor.take_all(&["IF", "NOT", "EXISTS"]);
            cursor.take_all(&["IF", "EXISTS"]);
            let name = cursor.name()?;
            if drops {
                self.schemas.0.retain(|(database, _), _| *database != name);
            }
            self.changes.push(Change::Database(name));
        }
        Some(())
    }

    fn create(&mut self, cursor: &mut Cursor, replaces: bool) -> Option<()> {
        let careful = cursor.take_all(&["IF", "NOT", "EXISTS"]);
        let id = self.table(cursor)?;
        if careful && !replaces && self.schemas.0.contains_key(&id) {
            return Some(());
        }
        let in_brackets = cursor.sign('(');
        let definition = match cursor.take("LIKE") {
            true => {
                let other = self.table(cursor)?;
                self.schemas.0.get(&other)?.clone()
            }
            false if in_brackets => definition(cursor)?,
            // CREATE TABLE … SELECT has its columns in the log of rows only.
            false => return None,
        };
        self.schemas.0.insert(id.clone(), definition);
        self.changes.push(Change::Created(id));
        Some(())
    }

    fn drop_tables(&mut self, cursor: &mut Cursor) -> Option<()> {
        cursor.take_all(&["IF", "EXISTS"]);
        loop {
            let id = self.table(cursor)?;
            if self.schemas.0.remove(&id).is_some() {
                self.changes.push(Change::Dropped(id));
            }
            if !cursor.sign(',') {
                return Some(());
            }
        }
    }

    fn rename(&mut self, cursor: &mut Cursor) -> Option<()> {
        cursor.take_all(&["IF", "EXISTS"]);
        loop {
            let from = self.table(cursor)?;
            // NOWAIT and WAIT n may come between.
            while !cursor.take("TO") {
                cursor.next()?;
            }
            let to = self.table(cursor)?;
            self.renamed(from, to);
            if !cursor.sign(',') {
                return Some(());
            }
        }
    }

    fn renamed(&mut self, from: TableId, to: TableId) {
        if let Some(definition) = self.schemas.0.remove(&from) {
            self.schemas.0.insert(to.clone(), definition);
            self.changes.push(Change::Renamed(from, to));
        }
    }

    fn alter(&mut self, cursor: &mut Cursor) -> Option<()> {
        cursor.take_all(&["IF", "EXISTS"]);
        let id = self.table(cursor)?;
        // A table that nobody follows.
        let Some(mut table) = self.schemas.0.get(&id).cloned() else { return Some(()) };
        let mut renamed = None;
        while cursor.peek().is_some() && !cursor.sign(';') {
            if cursor.take("RENAME") {
                if cursor.take("COLUMN") {
                    let from = cursor.name()?;
                    cursor.take("TO").then_some(())?;
                    rename_column(&mut table, &from, &cursor.name()?)?;
                } else if !cursor.take("INDEX") && !cursor.take("KEY") {
                    let _ = cursor.take("TO") || cursor.take("AS") || cursor.sign('=');
                    renamed = Some(self.table(cursor)?);
                }
            } else {
                alteration(cursor, &mut table)?;
            }
            cursor.skip_item();
            if !cursor.sign(',') && cursor.peek().is_some() {
                cursor.next();
            }
        }
        self.schemas.0.insert(id.clone(), table);
        match renamed {
            Some(to) => self.renamed(id, to),
            None => self.changes.push(Change::Altered(id)),
        }
        Some(())
    }
}

/// Reads what is in the brackets of CREATE TABLE, and the character set after them.
fn definition(cursor: &mut Cursor) -> Option<Definition> {
    let mut table = Definition::default();
    while !cursor.sign(')') {
        if !index(cursor, &mut table)? {
            let name = cursor.name()?;
            let (column, keys) = column(cursor, name)?;
            note_keys(&mut table, &column.name, keys);
            table.columns.push(column);
        }
        cursor.skip_item();
        cursor.sign(',');
        cursor.peek()?;
    }
    while cursor.peek().is_some() {
        if cursor.take("CHARSET") || cursor.take_all(&["CHARACTER", "SET"]) {
            table.charset = cursor.any_text();
        } else {
            cursor.next();
        }
    }
    finish(&mut table);
    Some(table)
}

/// Columns of the primary key are never null; the table's character set counts for its texts.
fn finish(table: &mut Definition) {
    let charset = table.charset.clone();
    for column in &mut table.columns {
        if table.primary_key.iter().any(|name| name.eq_ignore_ascii_case(&column.name)) {
            column.optional = false;
        }
        let is_text =
            ["CHAR", "VARCHAR", "TINYTEXT", "TEXT", "MEDIUMTEXT", "LONGTEXT", "ENUM", "SET"]
                .contains(&column.type_name.as_str());
        if is_text && column.charset.is_none() {
            column.charset.clone_from(&charset);
        }
    }
}

fn note_keys(table: &mut Definition, name: &str, keys: KeyWords) {
    if keys.primary {
        table.primary_key = vec![name.to_owned()];
    } else if keys.unique && table.unique.is_empty() {
        table.unique = vec![name.to_owned()];
    }
}

/// Reads an index or a constraint, if one comes next.
fn index(cursor: &mut Cursor, table: &mut Definition) -> Option<bool> {
    let named = cursor.take("CONSTRAINT");
    if named && !["PRIMARY", "UNIQUE", "FOREIGN", "CHECK"].iter().any(|word| is_next(cursor, word))
    {
        cursor.name()?;
    }
    if cursor.take_all(&["PRIMARY", "KEY"]) {
        skip_to_names(cursor)?;
        table.primary_key = cursor.names()?;
    } else if cursor.take("UNIQUE") {
        skip_to_names(cursor)?;
        // An index of an expression has no columns.
        let names = cursor.names();
        if let Some(names) = names.filter(|_| table.unique.is_empty()) {
            table.unique = names;
        }
    } else {
        let others = ["KEY", "INDEX", "FULLTEXT", "SPATIAL", "FOREIGN", "CHECK", "PERIOD"];
        if !named && !others.iter().any(|word| is_next(cursor, word)) {
            return Some(false);
        }
    }
    cursor.skip_item();
    Some(true)
}

fn is_next(cursor: &Cursor, word: &str) -> bool {
    cursor.peek().is_some_and(|token| token.is(word))
}

/// Passes over INDEX, a name and USING BTREE before the columns of an index.
fn skip_to_names(cursor: &mut Cursor) -> Option<()> {
    while cursor.peek()? != &tokens::Token::Sign('(') {
        cursor.next();
    }
    Some(())
}

fn rename_column(table: &mut Definition, from: &str, to: &str) -> Option<()> {
    let place = table.column(from)?;
    table.columns[place].name = to.to_owned();
    for name in table.primary_key.iter_mut().chain(&mut table.unique) {
        if name.eq_ignore_ascii_case(from) {
            *name = to.to_owned();
        }
    }
    Some(())
}

/// Applies one part of ALTER TABLE.
fn alteration(cursor: &mut Cursor, table: &mut Definition) -> Option<()> {
    if cursor.take("ADD") {
        if index(cursor, table)? {
            finish(table);
            return Some(());
        }
        cursor.take("COLUMN");
        cursor.take_all(&["IF", "NOT", "EXISTS"]);
        if cursor.sign('(') {
            while !cursor.sign(')') {
                let name = cursor.name()?;
                put(cursor, table, name, None)?;
                cursor.sign(',');
            }
            return Some(());
        }
        let name = cursor.name()?;
        if table.column(&name).is_some() {
            return Some(());
        }
        return put(cursor, table, name, None);
    }
    if cursor.take("MODIFY") {
        cursor.take("COLUMN");
        cursor.take_all(&["IF", "EXISTS"]);
        let name = cursor.name()?;
        return put(cursor, table, name.clone(), Some(name));
    }
    if cursor.take("CHANGE") {
        cursor.take("COLUMN");
        cursor.take_all(&["IF", "EXISTS"]);
        let (from, to) = (cursor.name()?, cursor.name()?);
        rename_column(table, &from, &to)?;
        return put(cursor, table, to.clone(), Some(to));
    }
    if cursor.take("DROP") {
        return drop_part(cursor, table);
    }
    if cursor.take("ALTER") && !is_next(cursor, "INDEX") && !is_next(cursor, "CHECK") {
        cursor.take("COLUMN");
        let place = table.column(&cursor.name()?)?;
        if cursor.take_all(&["DROP", "DEFAULT"]) {
            table.columns[place].default = None;
        } else if cursor.take_all(&["SET", "DEFAULT"]) {
            table.columns[place].default = cursor.next().and_then(|token| match token {
                tokens::Token::Text(text) | tokens::Token::Number(text) => Some(text),
                _ => None,
            });
        }
    } else if cursor.take_all(&["CONVERT", "TO", "CHARACTER", "SET"]) {
        let charset = cursor.any_text();
        table.columns.iter_mut().filter(|column| column.charset.is_some()).for_each(|column| {
            column.charset.clone_from(&charset);
        });
    }
    Some(())
}

fn drop_part(cursor: &mut Cursor, table: &mut Definition) -> Option<()> {
    if cursor.take_all(&["PRIMARY", "KEY"]) {
        table.primary_key.clear();
        return Some(());
    }
    let others =
        ["INDEX", "KEY", "FOREIGN", "CHECK", "CONSTRAINT", "PARTITION", "PERIOD", "SYSTEM"];
    if others.iter().any(|word| is_next(cursor, word)) {
        return Some(());
    }
    cursor.take("COLUMN");
    cursor.take_all(&["IF", "EXISTS"]);
    let name = cursor.name()?;
    if let Some(place) = table.column(&name) {
        table.columns.remove(place);
        table.primary_key.retain(|column| !column.eq_ignore_ascii_case(&name));
        table.unique.retain(|column| !column.eq_ignore_ascii_case(&name));
    }
    Some(())
}

/// Puts a column where the statement says: `FIRST`, `AFTER name`, where it was, or at the end.
fn put(
    cursor: &mut Cursor,
    table: &mut Definition,
    name: String,
    replaces: Option<String>,
) -> Option<()> {
    let (column, keys) = column(cursor, name)?;
    let was = match &replaces {
        Some(name) => {
            let place = table.column(name)?;
            table.columns.remove(place);
            Some(place)
        }
        None => None,
    };
    let place = if cursor.take("FIRST") {
        0
    } else if cursor.take("AFTER") {
        table.column(&cursor.name()?)? + 1
    } else {
        was.unwrap_or(table.columns.len())
    };
    note_keys(table, &column.name, keys);
    table.columns.insert(place, column);
    finish(table);
    Some(())
}

#[cfg(test)]
mod tests;
