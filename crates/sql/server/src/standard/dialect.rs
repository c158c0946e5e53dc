//! The statements of ksqlDB's parser that standard SQL takes, and what they ask of the binder.

use std::sync::Arc;

use client_core::BoxFuture;
use sql::Source;
use sql::table::Shape;
use sql_binder::Dialect;
use sql_syntax::{Listing, Position, SourceKind, Statement as S, parse_statement, tokenize};

use super::http::check_available;
use super::{Columns, Planned, columns};
use crate::error::{ApiError, Result};
use crate::session::{Session, statements};

/// Whether a request is one statement that PostgreSQL has no grammar for, such as those about queries,
/// topics and connectors. ksqlDB's parser reads those.
pub(crate) fn is_administration(script: &str) -> bool {
    let mut tokens = tokenize(script);
    let Some(first) = tokens.next() else { return false };
    let mut words =
        "ASSERT CREATE DESCRIBE DISMISS DROP EXPLAIN PAUSE RESUME SET SHOW TERMINATE UNSET"
            .split(' ');
    if !words.any(|word| first.is(word)) || !statements(script).is_ok_and(|all| all.len() == 1) {
        return false;
    }
    // Also with a syntax error, which only that parser can explain.
    if first.is("DESCRIBE") || tokens.next().is_some_and(|it| it.is("SINK")) {
        return true;
    }
    parse_statement(script, Position::START, &|_| None).is_ok_and(|it| match it {
        S::Show { listing, .. } => listing != Listing::Tables,
        S::DropSource { kind, .. } => kind == SourceKind::Stream,
        S::CreateConnector { .. }
        | S::DropConnector { .. }
        | S::ShowSinks
        | S::ShowCreate(_)
        | S::ExplainQuery(_)
        | S::Control { .. }
        | S::Set { .. }
        | S::Unset { .. }
        | S::AssertTopic { .. }
        | S::AssertSchema { .. } => true,
        _ => false,
    })
}

/// What a name stands for in a query of the session.
pub(crate) struct Relation {
    pub(crate) columns: Columns,
    /// Positions in `columns`.
    pub(crate) key: Vec<usize>,
    /// `None` for a plain view.
    pub(crate) source: Option<Arc<Source>>,
    /// `None` for an undeclared topic.
    pub(crate) statement: Option<String>,
}

impl Session {
    /// Takes one statement only: clients, and the console's read-only check, split a script by
    /// ksqlDB's lexical rules, and no second statement may hide from them.
    pub(super) fn bind_text<'a>(&'a self, text: &'a str) -> BoxFuture<'a, Result<Box<Planned>>> {
        Box::pin(async move {
            let text =
                if self.variables.is_empty() { text.to_owned() } else { self.substitute(text)? };
            let parsed = sql_binder::parse(&text, Dialect::Postgres)?;
            let parsed = parsed.ok_or_else(|| ApiError::statement("The statement is empty"))?;
            let planned = self.bind(self.call_without_connection(parsed, "UTC").await?).await?;
            check_available(&planned.bound.statement)?;
            Ok(planned)
        })
    }

    /// Resolves a name as it was written, with the checks of a query.
    pub(crate) async fn relation(&self, name: &str) -> Result<Relation> {
        let planned =
            self.bind_text(&format!("SELECT * FROM {name}")).await.map_err(|mut error| {
                // The user has not written this query.
                if let Some(error) = &mut error.sql {
                    error.position = None;
                }
                error
            })?;
        let (catalog, scope) = (&planned.snapshot.catalog, &planned.bound.scope);
        let declared = scope.first_named();
        let source = declared.map_or_else(|| scope.sources().first(), |it| catalog.source(it));
        let statement = declared.and_then(|name| match catalog.declaration(name) {
            Some(declaration) => Some(catalog.create_statement(declaration)),
            None => source.map(|it| it.statement.clone()),
        });
        Ok(Relation {
            columns: columns(&planned.bound.statement).unwrap_or_default(),
            key: source.and_then(|it| Shape::of(it).key.clone()).unwrap_or_default(),
            source: source.cloned(),
            statement,
        })
    }
}
