//! Binds a statement again where the columns of its relations depend on how it uses them.

use sql_algebra::Query;
use sql_binder::Statement;
use sql_scalar::{Type, code};

use super::collate::{collate, has_collations};
use super::{Bound, Request, bind_once};
use crate::command::PLAN_VERSION;
use crate::error::{Error, Result};
use crate::planner::Context;
use crate::table::{self, Attribute, HEADERS, Shape};

/// The most topics of one statement that are tried with another member. Each takes one binding.
const TRIALS_MAX: usize = 16;

pub(super) fn bind(context: &Context<'_>, request: &Request<'_>) -> Result<Bound> {
    context.shapes.borrow_mut().clear();
    context.marks_collations.set(false);
    let bound = loop {
        let error = match bind_once(context, request) {
            Err(Error::Sql(error)) if error.code == code::UNDEFINED_COLUMN => error,
            other => break other?,
        };
        if error.message.to_lowercase().contains(HEADERS) && !context.reads_headers.replace(true) {
            context.uses_version(PLAN_VERSION);
        } else if context.reads_unframed.replace(true) {
            return Err(Error::Sql(error));
        }
    };
    if context.command.is_some() {
        return collated(context, request, bound);
    }
    let bound = without_unused_subjects(context, request, bound)?;
    collated(context, request, with_all_members(context, request, bound)?)
}

/// Returns the query that a statement runs.
fn query(statement: &mut Statement) -> Option<&mut Query> {
    Some(match statement {
        Statement::Explain(inner)
        | Statement::CopyTo(inner, _)
        | Statement::Declare { statement: inner, .. } => return query(inner),
        Statement::Query(query) | Statement::Subscribe(query, _) => query,
        Statement::CreateMaterializedView(create) => &mut create.query,
        Statement::CreateTableAs(create) => &mut create.query,
        Statement::Insert(insert) => &mut insert.rows,
        Statement::Update(modify) | Statement::Delete(modify) => &mut modify.rows,
        _ => return None,
    })
}

fn collated(context: &Context<'_>, request: &Request<'_>, mut bound: Bound) -> Result<Bound> {
    if query(&mut bound.statement).is_none()
        || !has_collations(bound.scope.sources()) && !names_letter_case(context, request, &bound)
    {
        return Ok(bound);
    }
    context.marks_collations.set(true);
    let mut bound = bind_once(context, request)?;
    if let Some(query) = query(&mut bound.statement) {
        bound.scope.resolved.collations = collate(query, bound.scope.sources())?;
    }
    Ok(bound)
}

/// Whether `COLLATE "C"` may change a result although all its texts compare by code point.
fn names_letter_case(context: &Context<'_>, request: &Request<'_>, bound: &Bound) -> bool {
    let text = text_with_views(context, request, bound);
    let functions = ["lower", "upper", "initcap", "ilike", "~*"];
    // A stored command has to get the plan that it had.
    context.command.is_none()
        && has_word(&text, "collate")
        && functions.iter().any(|it| text.contains(it))
}

/// A column that one topic has only by its subject must not change what `*` means for the others.
fn without_unused_subjects(
    context: &Context<'_>,
    request: &Request<'_>,
    bound: Bound,
) -> Result<Bound> {
    if !context.reads_unframed.get() {
        return Ok(bound);
    }
    let text = text_with_views(context, request, &bound);
    // Such a join uses columns without naming them.
    if has_word(&text, "natural") {
        return Ok(bound);
    }
    for source in bound.scope.sources() {
        let is_declared = context.catalog.sources().any(|it| it.name == source.name);
        let Some(shape) = source.shape.as_ref().filter(|_| !is_declared) else { continue };
        context.reads_unframed.set(false);
        let plain = table::topic(context, &source.topic);
        context.reads_unframed.set(true);
        let Ok(Some(plain)) = plain else { continue };
        let plain = Shape::clone(&Shape::of(&plain));
        // A binding alone cannot tell, since a subquery would take the name from its outer query.
        let needs_subject = shape.columns.iter().any(|column| {
            column.name != HEADERS
                && has_word(&text, &column.name.to_lowercase())
                && !plain.columns.iter().any(|it| it.name == column.name && it.ty == column.ty)
        });
        if !needs_subject {
            context.shapes.borrow_mut().insert(source.topic.clone(), plain);
            if bind_once(context, request).is_err() {
                context.shapes.borrow_mut().remove(&source.topic);
            }
        }
    }
    bind_once(context, request)
}

/// Returns the statement and the definitions that it uses, in lower case.
fn text_with_views(context: &Context<'_>, request: &Request<'_>, bound: &Bound) -> String {
    let mut text = request.parsed.text().to_lowercase();
    for name in bound.scope.declared() {
        text.push(' ');
        text.extend(context.catalog.declaration(name).map(|it| it.statement.to_lowercase()));
    }
    text
}

fn has_word(text: &str, word: &str) -> bool {
    let is_inner = |it: char| it.is_alphanumeric() || it == '_';
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(is_inner) && !text[at + word.len()..].starts_with(is_inner)
    })
}

/// Notes the topics of plain JSON of which the statement would read any further member, as `*` does.
fn with_all_members(
    context: &Context<'_>,
    request: &Request<'_>,
    mut bound: Bound,
) -> Result<Bound> {
    let guessed = bound
        .scope
        .sources()
        .iter()
        .filter(|it| it.shape.as_ref().and_then(|it| it.rest_column()).is_some());
    let topics: Vec<_> = guessed.map(|it| it.topic.clone()).collect();
    if topics.is_empty() || query(&mut bound.statement).is_none() {
        return Ok(bound);
    }
    for (count, topic) in topics.into_iter().enumerate() {
        let Some(source) = table::topic(context, &topic)? else { continue };
        let mut shape = Shape::clone(&Shape::of(&source));
        shape.observed.wants_all_members =
            count >= TRIALS_MAX || reads_further_member(context, request, &topic, shape.clone());
        context.shapes.borrow_mut().insert(topic, shape);
    }
    // A command stores the columns of the last binding.
    bind_once(context, request)
}

/// Whether the statement would read one more column of a topic with this shape.
pub(super) fn reads_further_member(
    context: &Context<'_>,
    request: &Request<'_>,
    topic: &str,
    mut shape: Shape,
) -> bool {
    // No statement can spell this name.
    const FURTHER: &str = "\0";
    shape.columns.push(Attribute::new(FURTHER, Type::Text));
    context.shapes.borrow_mut().insert(topic.to_owned(), shape);
    // With one more column, a `UNION` or an `INSERT` of `*` is invalid.
    let Ok(mut bound) = bind_once(context, request) else { return true };
    let Some(query) = query(&mut bound.statement) else { return false };
    // An error is the statement's own, which its planning reports.
    sql_algebra::optimize(query.clone(), request.env).is_ok_and(|query| {
        query
            .rel
            .scans()
            .into_iter()
            .any(|scan| scan.columns.iter().any(|at| scan.relation.column_names[*at] == FURTHER))
    })
}
