//! Finds the tables that a DML statement writes, for sessions that log statements instead of rows.

use super::cursor::Cursor;
use super::{Session, Statement, TableId};

const MODIFIERS: [&str; 7] =
    ["LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED", "QUICK", "IGNORE", "HISTORY", "INTO"];

/// Parses a statement that is not DDL.
pub(super) fn statement(cursor: &mut Cursor, session: &Session<'_>) -> Option<Statement> {
    if cursor.take_any(&["WITH", "ANALYZE"]) {
        while cursor.peek().is_some() && !cursor.has(0, &["UPDATE", "DELETE"]) {
            cursor.skip();
        }
    }
    if cursor.take("LOAD") {
        while !cursor.take_all(&["INTO", "TABLE"]) {
            cursor.next()?;
        }
        return Some(Statement::Write(vec![session.table(cursor)?]));
    }
    // The server logs a call as SELECT `database`.`function`(…).
    if cursor.take_any(&["SELECT", "DO"]) {
        return Some(Statement::Call(session.table(cursor)?.0));
    }
    if !cursor.has(0, &["INSERT", "REPLACE", "UPDATE", "DELETE"]) {
        return Some(Statement::Other);
    }
    let verb = cursor.next()?;
    while cursor.take_any(&MODIFIERS) {}
    if verb.is("INSERT") || verb.is("REPLACE") {
        return Some(Statement::Write(vec![session.table(cursor)?]));
    }
    while verb.is("DELETE") && !cursor.take("FROM") {
        cursor.next()?;
    }
    references(cursor, session).map(Statement::Write)
}

/// Lists the tables of UPDATE or DELETE. In a join, any of them may be written.
fn references(cursor: &mut Cursor, session: &Session<'_>) -> Option<Vec<TableId>> {
    const END: [&str; 5] = ["SET", "WHERE", "ORDER", "LIMIT", "RETURNING"];
    let mut tables = Vec::new();
    loop {
        while cursor.sign('(') {}
        if cursor.take("SELECT") {
            // A derived table cannot be written.
            while cursor.peek().is_some() && !cursor.sign(')') {
                cursor.skip();
            }
        } else {
            tables.push(session.table(cursor)?);
        }
        // Skips an alias and a join condition, which may be USING (columns).
        while !(cursor.sign(',')
            || cursor.take_any(&["JOIN", "STRAIGHT_JOIN"])
            || cursor.take("USING") && !cursor.is_at('('))
        {
            if cursor.peek().is_none() || cursor.has(0, &END) {
                return Some(tables);
            }
            cursor.skip();
        }
    }
}
