//! Parses the clauses of CREATE TABLE and ALTER TABLE.

use super::Session;
use super::column::{ColumnSpec, DefaultValue, charset_of, column, default, take_charset_keyword};
use super::cursor::Cursor;
use super::edit::{Edit, Key, Tweak};
use super::tokens::Token;

/// Words after ADD, DROP or ALTER that begin an index or a constraint. All are reserved.
const CONSTRAINTS: [&str; 9] =
    ["CONSTRAINT", "PRIMARY", "UNIQUE", "KEY", "INDEX", "FULLTEXT", "SPATIAL", "FOREIGN", "CHECK"];

/// Parses the list in the brackets of CREATE TABLE, and the options after it.
pub(super) fn create(cursor: &mut Cursor, session: &Session<'_>) -> Option<Edit> {
    let mut edit = Edit::default();
    elements(cursor, &mut edit, session, false)?;
    while cursor.peek().is_some() && !cursor.has(0, &["PARTITION", "SELECT"]) {
        option(cursor, &mut edit)?;
    }
    Some(edit)
}

/// Parses columns and constraints, up to and including the closing bracket.
fn elements(
    cursor: &mut Cursor,
    edit: &mut Edit,
    session: &Session<'_>,
    is_conditional: bool,
) -> Option<()> {
    loop {
        if !constraint(cursor, edit)? {
            edit.columns.push(ColumnSpec { is_conditional, ..column(cursor, session)? });
        }
        if !cursor.sign(',') {
            return cursor.sign(')').then_some(());
        }
    }
}

/// Takes an option of a table or a database, or skips a token.
pub(super) fn option(cursor: &mut Cursor, edit: &mut Edit) -> Option<()> {
    if take_charset_keyword(cursor) {
        edit.charset = Some(cursor.option_value()?);
    } else if cursor.take("COLLATE") {
        let collation = cursor.option_value()?;
        edit.charset = edit.charset.take().or_else(|| charset_of(&collation));
        edit.collation = super::column::case_sensitive(collation);
    } else if cursor.take_all(&["WITH", "SYSTEM", "VERSIONING"]) {
        edit.is_versioned = Some(true);
    } else {
        cursor.skip();
    }
    Some(())
}

/// Takes an index, a constraint or a period, if one comes next.
fn constraint(cursor: &mut Cursor, edit: &mut Edit) -> Option<bool> {
    // PERIOD and VECTOR are not reserved, so a column may have these names.
    let is_period = cursor.has(0, &["PERIOD"]) && cursor.has(1, &["FOR", "IF"]);
    let is_vector = cursor.has(0, &["VECTOR"]) && cursor.has(1, &["INDEX", "KEY"]);
    if !is_period && !is_vector && !cursor.has(0, &CONSTRAINTS) {
        return Some(false);
    }
    if cursor.take("CONSTRAINT") {
        cursor.take_all(&["IF", "NOT", "EXISTS"]);
        if !cursor.has(0, &CONSTRAINTS) {
            cursor.name()?;
        }
    }
    let is_primary = cursor.take("PRIMARY");
    if is_primary || cursor.take("UNIQUE") {
        edit.keys.push(key(cursor, is_primary)?);
    }
    cursor.skip_item();
    Some(true)
}

/// Parses the rest of a primary key or a unique index.
pub(super) fn key(cursor: &mut Cursor, is_primary: bool) -> Option<Key> {
    let mut key = Key { is_primary, ..Key::default() };
    while !cursor.sign('(') {
        key.is_hash |= cursor.next()?.is("HASH");
    }
    loop {
        match cursor.peek()? {
            Token::Sign('(') => key.has_expression = true,
            _ => key.columns.push(cursor.name()?),
        }
        // A prefix length, ASC or DESC.
        cursor.skip_item();
        if !cursor.sign(',') {
            break;
        }
    }
    cursor.sign(')').then_some(())?;
    while !cursor.is_item_end() {
        key.is_hash |= cursor.has(0, &["HASH"]);
        cursor.skip();
    }
    Some(key)
}

/// Parses what follows the table's name in ALTER TABLE.
pub(super) fn alter(cursor: &mut Cursor, session: &Session<'_>) -> Option<Edit> {
    let mut edit = Edit::default();
    if !cursor.take("NOWAIT") && cursor.take("WAIT") {
        cursor.number()?;
    }
    while cursor.peek().is_some() && !cursor.is_at(';') {
        // These come last, and have lists of their own.
        if cursor.has(1, &["PARTITION", "TABLESPACE"]) && !cursor.has(2, &["BY"]) {
            edit.removes_rows =
                cursor.has(0, &["DROP", "TRUNCATE", "EXCHANGE", "DISCARD", "IMPORT"]);
            if cursor.take_all(&["EXCHANGE", "PARTITION"]) {
                cursor.skip();
                if cursor.take_all(&["WITH", "TABLE"]) {
                    edit.exchanged = session.table(cursor);
                }
            }
            if cursor.take_all(&["CONVERT", "PARTITION"]) {
                cursor.skip();
                edit.removes_rows = cursor.take_all(&["TO", "TABLE"]);
                edit.exchanged = session.table(cursor);
            }
            if edit.removes_rows || cursor.has(1, &["PARTITION"]) {
                break;
            }
        }
        if cursor.has(0, &["ORDER", "PARTITION"]) {
            break;
        }
        alteration(cursor, &mut edit, session)?;
        cursor.sign(',');
    }
    Some(edit)
}

fn alteration(cursor: &mut Cursor, edit: &mut Edit, session: &Session<'_>) -> Option<()> {
    if cursor.take_all(&["ADD", "SYSTEM", "VERSIONING"]) {
        edit.is_versioned = Some(true);
    } else if cursor.take_all(&["DROP", "SYSTEM", "VERSIONING"]) {
        edit.is_versioned = Some(false);
    } else if cursor.take("ADD") {
        add(cursor, edit, session)?;
    } else if cursor.has(0, &["MODIFY", "CHANGE"]) {
        let renames = cursor.next()?.is("CHANGE");
        let is_conditional = column_keywords(cursor);
        let old = if renames { Some(cursor.name()?) } else { None };
        let spec = column(cursor, session)?;
        let replaces = old.or_else(|| Some(spec.column.name.clone()));
        edit.columns.push(ColumnSpec { replaces, is_conditional, ..spec });
    } else if cursor.take("DROP") {
        drop_clause(cursor, edit)?;
    } else if cursor.take("ALTER") {
        alter_column(cursor, edit)?;
    } else if cursor.take("RENAME") {
        rename(cursor, edit, session)?;
    } else if cursor.take_all(&["CONVERT", "TO"]) {
        take_charset_keyword(cursor).then_some(())?;
        edit.convert_to = Some(cursor.option_value()?);
        cursor.skip_item();
    } else {
        option(cursor, edit)?;
    }
    Some(())
}

/// Takes `[COLUMN] [IF [NOT] EXISTS]`, and returns whether there was a condition.
fn column_keywords(cursor: &mut Cursor) -> bool {
    cursor.take("COLUMN");
    cursor.take_all(&["IF", "EXISTS"]) || cursor.take_all(&["IF", "NOT", "EXISTS"])
}

fn add(cursor: &mut Cursor, edit: &mut Edit, session: &Session<'_>) -> Option<()> {
    if constraint(cursor, edit)? {
        return Some(());
    }
    let is_conditional = column_keywords(cursor);
    if cursor.sign('(') {
        return elements(cursor, edit, session, is_conditional);
    }
    edit.columns.push(ColumnSpec { is_conditional, ..column(cursor, session)? });
    Some(())
}

fn drop_clause(cursor: &mut Cursor, edit: &mut Edit) -> Option<()> {
    if cursor.take_all(&["PRIMARY", "KEY"]) {
        edit.drops_primary_key = true;
    } else if cursor.take_any(&CONSTRAINTS) {
        cursor.take_all(&["IF", "EXISTS"]);
        edit.drops_primary_key |= cursor.name()?.eq_ignore_ascii_case("PRIMARY");
    } else if !(cursor.has(0, &["PERIOD"]) && cursor.has(1, &["FOR", "IF"])) {
        let is_conditional = column_keywords(cursor);
        edit.drops.push((cursor.name()?, is_conditional));
    }
    cursor.skip_item();
    Some(())
}

fn alter_column(cursor: &mut Cursor, edit: &mut Edit) -> Option<()> {
    if !cursor.has(0, &CONSTRAINTS) {
        let is_conditional = column_keywords(cursor);
        let name = cursor.name()?;
        if cursor.take_all(&["DROP", "DEFAULT"]) {
            edit.tweaks.push((name, Tweak::Default(DefaultValue::None), is_conditional));
        } else if cursor.take_all(&["SET", "DEFAULT"]) {
            edit.tweaks.push((name, Tweak::Default(default(cursor)), is_conditional));
        }
    }
    cursor.skip_item();
    Some(())
}

fn rename(cursor: &mut Cursor, edit: &mut Edit, session: &Session<'_>) -> Option<()> {
    if cursor.has(0, &["COLUMN"]) {
        let is_conditional = column_keywords(cursor);
        let old = cursor.name()?;
        cursor.take("TO").then_some(())?;
        edit.tweaks.push((old, Tweak::Rename(cursor.name()?), is_conditional));
    } else if cursor.take_any(&["INDEX", "KEY"]) {
        cursor.skip_item();
    } else {
        let _ = cursor.take_any(&["TO", "AS"]) || cursor.sign('=');
        edit.new_name = Some(session.table(cursor)?);
    }
    Some(())
}
