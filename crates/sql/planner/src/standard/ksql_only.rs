//! What only ksqlDB's language has.

use sql_syntax::{
    Expr, ExprKind, Property, Query, Relation, SelectItem, SourceKind, Statement, Token, tokenize,
};
use sql_types::SqlType;

use crate::names::read_names;
use crate::{Catalog, Source};

/// Why a statement is one of ksqlDB's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KsqlOnly {
    /// Standard SQL has no such statement.
    Plainly,
    /// It starts a persistent query on ksqlDB's streams or tables. Standard SQL would copy their rows.
    ByItsSources,
}

/// `statement` is `None` if ksqlDB's parser has rejected the text.
pub fn ksql_only(text: &str, statement: Option<&Statement>, catalog: &Catalog) -> Option<KsqlOnly> {
    let Some(statement) = statement else {
        return has_ksql_words(text).then_some(KsqlOnly::Plainly);
    };
    let is_ksql =
        |name: &str| catalog.source(name).is_some() && catalog.declaration(name).is_none();
    let is_plain = match statement {
        Statement::ExplainStatement(inner) => {
            return ksql_only(text, Some(inner), catalog).map(|_| KsqlOnly::Plainly);
        }
        Statement::Query(query) => is_streaming(query),
        Statement::CreateSource(create) => {
            create.kind == SourceKind::Stream || has_ksql_property(&create.properties)
        }
        Statement::CreateAs(create) => {
            let is_plain = create.kind == SourceKind::Stream
                || has_ksql_property(&create.properties)
                || is_streaming(&create.query);
            if !is_plain && read_names(statement).into_iter().all(|name| is_ksql(name)) {
                return Some(KsqlOnly::ByItsSources);
            }
            is_plain
        }
        Statement::InsertInto { target, query, .. } => {
            let reads_ksql = read_names(statement).into_iter().all(|name| is_ksql(name));
            if !is_streaming(query) && is_ksql(&target.name) && reads_ksql {
                return Some(KsqlOnly::ByItsSources);
            }
            is_streaming(query)
        }
        Statement::DropSource { delete_topic, .. } => *delete_topic,
        // Standard SQL always reads from the beginning.
        Statement::Set { name, .. } => name.ends_with("auto.offset.reset"),
        Statement::Print { .. }
        | Statement::CreateType { .. }
        | Statement::DropType { .. }
        | Statement::AlterSystem { .. } => true,
        Statement::Show { .. } => tokenize(text).next().is_some_and(|it| it.is("LIST")),
        _ => false,
    };
    is_plain.then_some(KsqlOnly::Plainly)
}

/// For a statement with a mistake, or with a type that its script has yet to create.
fn has_ksql_words(text: &str) -> bool {
    let tokens: Vec<_> = tokenize(text).collect();
    let has = |tokens: &[Token<'_>], first: &str, second: &str| {
        tokens.windows(2).any(|two| two[0].is(first) && two[1].is(second))
    };
    // In a query, these words are the names of columns.
    let head = &tokens[..tokens.iter().position(|it| it.is("SELECT")).unwrap_or(tokens.len())];
    let is_create = head.first().is_some_and(|it| it.is("CREATE"));
    let is_stream = ["CREATE", "REPLACE", "SOURCE"].iter().any(|word| has(head, word, "STREAM"));
    (is_create && (is_stream || has(head, "KAFKA_TOPIC", "=")))
        || has(&tokens, "EMIT", "CHANGES")
        || has(&tokens, "EMIT", "FINAL")
}

fn has_ksql_property(properties: &[Property]) -> bool {
    properties.iter().any(|it| matches!(it.name.as_str(), "KAFKA_TOPIC" | "VALUE_FORMAT"))
}

/// Whether a query has a clause that only ksqlDB's language has.
fn is_streaming(query: &Query) -> bool {
    let mut from = std::iter::once(&query.from).chain(query.joins.iter().map(|join| &join.source));
    query.emit.is_some()
        || query.window.is_some()
        || !query.partition_by.is_empty()
        || query.joins.iter().any(|join| join.within.is_some())
        || from.any(|it| matches!(&it.relation, Relation::Subquery(inner) if is_streaming(inner)))
}

/// For a view that was stored as ksqlDB's CREATE STREAM AS or CREATE TABLE AS, returns which.
pub(super) fn created_kind(text: &str) -> Option<SourceKind> {
    let token = tokenize(text).nth(1)?;
    [SourceKind::Stream, SourceKind::Table]
        .into_iter()
        .find(|it| token.is(crate::source::noun(*it)))
}

/// Returns whether standard SQL lacks something of a table, or of a query of ksqlDB's on it.
pub(crate) fn lacks(table: &Source, query: &Query) -> bool {
    let is_map = |ty: &SqlType| matches!(ty, SqlType::Map(..));
    table.ttl_ms.is_some()
        || table.columns.iter().any(|column| column.sql_type.contains(&is_map))
        || query.select.iter().any(|item| matches!(item, SelectItem::StructAll(_)))
        || has(query, &|it| {
            matches!(
                it,
                ExprKind::Lambda { .. }
                    | ExprKind::Unit(_)
                    | ExprKind::Map(_)
                    | ExprKind::Struct(_)
            )
        })
}

fn has(query: &Query, test: &dyn Fn(&ExprKind) -> bool) -> bool {
    let selected = query.select.iter().filter_map(|item| match item {
        SelectItem::Single { expression, .. } => Some(expression),
        _ => None,
    });
    let mut is_found = false;
    for expr in selected.chain(&query.filter).chain(&query.having) {
        expr.walk(&mut |expr: &Expr| is_found |= test(&expr.kind));
    }
    is_found
}
