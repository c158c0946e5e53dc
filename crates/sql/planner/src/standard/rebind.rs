//! Binds a statement again where the columns of its relations depend on how it uses them.

use sql_algebra::Rel;
use sql_binder::Statement;
use sql_scalar::{Kind, Scalar, Type, code};

use super::{Bound, Request, bind_once};
use crate::command::PLAN_VERSION;
use crate::error::{Error, Result};
use crate::planner::Context;
use crate::table::{self, HEADERS, Shape};

/// The most columns of one statement that are tried as `numeric`. Each takes one binding.
const TRIALS_MAX: usize = 16;

pub(super) fn bind(context: &Context<'_>, request: &Request<'_>) -> Result<Bound> {
    context.shapes.borrow_mut().clear();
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
        return Ok(bound);
    }
    widened(context, request, without_unused_subjects(context, request, bound)?)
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

/// A member of JSON that is whole in a sample may have fractions elsewhere. So it is read as
/// `numeric`, unless that would change the result for whole numbers.
fn widened(context: &Context<'_>, request: &Request<'_>, bound: Bound) -> Result<Bound> {
    let columns = whole_columns(context, request, &bound);
    if columns.is_empty() {
        return Ok(bound);
    }
    let Some(expected) = typing(&bound.statement) else { return Ok(bound) };
    for (topic, at) in columns.into_iter().take(TRIALS_MAX) {
        let Some(source) = table::topic(context, &topic)? else { continue };
        let narrow = Shape::clone(&Shape::of(&source));
        let mut wide = narrow.clone();
        wide.columns[at].ty = Type::NUMERIC;
        context.shapes.borrow_mut().insert(topic.clone(), wide);
        let is_same = bind_once(context, request).is_ok_and(|it| {
            it.parameters == bound.parameters && typing(&it.statement).as_ref() == Some(&expected)
        });
        if !is_same {
            context.shapes.borrow_mut().insert(topic, narrow);
        }
    }
    // A command stores the columns of the last binding.
    bind_once(context, request)
}

/// Returns the guessed `bigint` columns that the statement or its views may name, with their topics.
fn whole_columns(
    context: &Context<'_>,
    request: &Request<'_>,
    bound: &Bound,
) -> Vec<(String, usize)> {
    let mut columns = Vec::new();
    for source in bound.scope.sources() {
        let Some(shape) = &source.shape else { continue };
        let Some(guessed) = shape.guessed_columns() else { continue };
        let text = text_with_views(context, request, bound);
        for at in guessed {
            let column = &shape.columns[at];
            if column.ty == Type::Int8 && text.contains(&column.name.to_lowercase()) {
                columns.push((source.topic.clone(), at));
            }
        }
    }
    columns
}

/// Lists the types that must stay: of the result, of calls such as `/`, and of keys, which are
/// faster as integers. Returns `None` for a statement without a query that runs.
fn typing(statement: &Statement) -> Option<Vec<String>> {
    let query = match statement {
        Statement::Explain(inner) => return typing(inner),
        Statement::Query(query) | Statement::Subscribe(query, _) => query,
        Statement::CreateMaterializedView(create) => &create.query,
        Statement::CreateTableAs(create) => &create.query,
        Statement::Insert(insert) => &insert.rows,
        _ => return None,
    };
    let mut types: Vec<_> = query.types().iter().map(Type::to_string).collect();
    for operator in query.rel.operators() {
        if let Rel::Aggregate { group, .. } = operator {
            types.extend(group.iter().map(|key| key.ty.to_string()));
        }
        for scalar in operator.scalars() {
            scalar.walk(&mut |node| types.extend(fixed_type(node)));
        }
    }
    Some(types)
}

fn fixed_type(node: &Scalar) -> Option<String> {
    match &node.kind {
        // It would round a fraction silently, as in an INSERT into a column of integers.
        Kind::Call { function, args } if function.name() == "::" && node.ty.is_integer() => {
            args.iter().find(|it| it.ty == Type::NUMERIC).map(|it| it.ty.to_string())
        }
        Kind::Call { function, .. } if matches!(function.name(), "::" | "+" | "-" | "*") => None,
        Kind::Call { .. } => Some(node.ty.to_string()),
        // The result of `pg_typeof`.
        Kind::Constant(value) if node.ty == Type::Regtype => Some(format!("{value:?}")),
        _ => node.as_equality().map(|(left, ..)| left.ty.to_string()),
    }
}
