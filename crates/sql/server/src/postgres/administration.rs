//! The statements that PostgreSQL has no grammar for: those about queries, topics and connectors.

use serde_json::Value as Json;
use sql_scalar::{Error, code};
use sql_syntax::tokenize;

use super::columns::Columns;
use super::entities::{self, Table};
use super::error::Result;
use super::execution::check_writable;
use super::portal::Portal;
use super::state::State;
use crate::session::Session;
use crate::standard::Severity;

/// A statement that returns rows changes nothing.
pub(super) fn returns_rows(text: &str) -> bool {
    let first = tokenize(text).next();
    first.is_some_and(|first| ["SHOW", "DESCRIBE", "EXPLAIN"].iter().any(|word| first.is(word)))
}

/// Returns the statement's entity, or null.
async fn execute(session: &mut Session, text: &str) -> Result<Json> {
    let entity = Box::pin(crate::statements::run_script(session, text)).await?.pop();
    let warnings = entity.iter().filter_map(|it| it["warnings"].as_array()).flatten();
    for message in warnings.filter_map(entities::message) {
        session.notices.push(Severity::Notice, message);
    }
    Ok(entity.unwrap_or_default())
}

/// Only running the statement tells its columns.
pub(super) async fn columns(session: &Session, text: &str) -> Result<Option<Columns>> {
    if !returns_rows(text) {
        return Ok(None);
    }
    Ok(Some(entities::table(&execute(&mut session.clone(), text).await?).columns))
}

/// Runs a statement, which may be empty.
pub(super) async fn start(state: &mut State, text: &str, portal: &mut Portal) -> Result<()> {
    let Some(tag) = tag_of(text) else { return Ok(()) };
    portal.tag = tag;
    if !returns_rows(text) {
        return change(state, text, &portal.tag).await;
    }
    let Table { columns, rows } = entities::table(&execute(&mut state.session, text).await?);
    portal.columns = Some(columns);
    portal.rows = rows;
    portal.tag = "SELECT ".into();
    Ok(())
}

/// The statement's first word, and for CREATE and DROP the kind of its object.
fn tag_of(text: &str) -> Option<String> {
    let words: Vec<_> = tokenize(text).take(3).map(|it| it.text.to_ascii_uppercase()).collect();
    Some(match &Vec::from_iter(words.iter().map(String::as_str))[..] {
        ["CREATE", _, "CONNECTOR"] => "CREATE CONNECTOR".to_owned(),
        [verb @ ("CREATE" | "DROP"), kind, ..] => format!("{verb} {kind}"),
        other => (*other.first()?).to_owned(),
    })
}

async fn change(state: &mut State, text: &str, tag: &str) -> Result<()> {
    check_writable(state, tag)?;
    // It acts on other systems or on running queries, which no rollback could undo.
    if state.session.pending.is_some() && tag != "ASSERT" {
        let message = format!("{tag} cannot run inside a transaction block");
        let error = Error::new(code::ACTIVE_SQL_TRANSACTION, message);
        return Err(error.with_hint("Send it in a message of its own, with autocommit.").into());
    }
    let entity = execute(&mut state.session, text).await?;
    if let Some(message) = entities::message(&entity) {
        state.session.notices.push(Severity::Notice, message);
    }
    Ok(())
}
