//! What the syntax alone says about an expression: its form, its position and its column name.

use sqlparser::ast::{AccessExpr, Expr, Query, SelectItem, SetExpr};

use super::idents;
use crate::binder::Binder;
use crate::syntax::{among, position, types};

/// Without the parentheses around it.
pub(crate) fn bare(mut expr: &Expr) -> &Expr {
    while let Expr::Nested(inner) = expr {
        expr = inner;
    }
    expr
}

pub(crate) fn prefixed(expr: &Expr) -> Option<(&str, &Expr)> {
    let Expr::Prefixed { prefix, value } = bare(expr) else { return None };
    Some((&prefix.value, value))
}

/// The items of `(a, b)` or `ROW(a, b)`.
pub(crate) fn row_items(expr: &Expr) -> Option<&[Expr]> {
    match (bare(expr), prefixed(expr)) {
        (Expr::Tuple(items), _) | (_, Some(("row", Expr::Tuple(items)))) => Some(items),
        _ => None,
    }
}

/// The position of its first token, or 0.
pub(crate) fn start(mut node: &Expr) -> usize {
    loop {
        node = match node {
            Expr::Identifier(name) | Expr::Prefixed { prefix: name, .. } => {
                return position(name.span);
            }
            Expr::CompoundIdentifier(path) => {
                return path.first().map_or(0, |it| position(it.span));
            }
            Expr::Function(call) => {
                return idents(&call.name).next().map_or(0, |it| position(it.span));
            }
            Expr::Value(literal) => return position(literal.span),
            Expr::Case { case_token, .. } => return position(case_token.0.span),
            Expr::Subquery(query) => return query_start(query).saturating_sub(1),
            Expr::Tuple(items) if !items.is_empty() => &items[0],
            Expr::Cast { expr, data_type, .. } => match (types::parts(data_type), &**expr) {
                (Some((name, _)), Expr::Value(it)) => {
                    return position(name.span).min(position(it.span));
                }
                _ => expr,
            },
            Expr::Nested(expr)
            | Expr::BinaryOp { left: expr, .. }
            | Expr::CompoundFieldAccess { root: expr, .. }
            | Expr::AtTimeZone { timestamp: expr, .. }
            | Expr::Collate { expr, .. }
            | Expr::In { expr, .. }
            | Expr::Between { expr, .. }
            | Expr::Like { expr, .. }
            | Expr::ILike { expr, .. }
            | Expr::SimilarTo { expr, .. }
            | Expr::IsDistinctFrom(expr, _)
            | Expr::IsNotDistinctFrom(expr, _)
            | Expr::IsNull(expr)
            | Expr::IsNotNull(expr) => expr,
            _ => return 0,
        };
    }
}

pub(super) fn query_start(query: &Query) -> usize {
    match (&query.with, leftmost(&query.body)) {
        (Some(with), _) => position(with.with_token.0.span),
        (None, SetExpr::Select(select)) => position(select.select_token.0.span),
        _ => 0,
    }
}

fn leftmost(mut body: &SetExpr) -> &SetExpr {
    loop {
        body = match body {
            SetExpr::Query(query) => &query.body,
            SetExpr::SetOperation { left, .. } => left,
            _ => return body,
        };
    }
}

/// The position of a query's first column, or 0.
pub(crate) fn first_column(body: &SetExpr) -> usize {
    let SetExpr::Select(select) = leftmost(body) else { return 0 };
    match select.projection.first() {
        Some(SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) => start(expr),
        _ => 0,
    }
}

impl Binder<'_> {
    /// The name of a column without an alias, for the expression that was just bound.
    pub(crate) fn label(&self, mut node: &Expr) -> String {
        // A cast or a `CASE` names the column only if nothing within it does.
        let mut fallback = None;
        let name = loop {
            node = match node {
                Expr::Identifier(name) => break Some(self.name(name)),
                Expr::CompoundIdentifier(path) => {
                    break path.iter().rfind(|it| it.value != "*").map(|it| self.name(it));
                }
                Expr::Function(call) => break idents(&call.name).last().map(|it| self.name(it)),
                Expr::Prefixed { prefix, .. } if among(&prefix.value, "array exists row") => {
                    break Some(self.name(prefix));
                }
                Expr::Tuple(_) => break Some(self.dialect.fold("row")),
                Expr::AtTimeZone { .. } => break Some(self.dialect.fold("timezone")),
                Expr::BinaryOp { op: sqlparser::ast::BinaryOperator::Overlaps, .. } => {
                    break Some(self.dialect.fold("overlaps"));
                }
                Expr::Subquery(_) => break Some(self.subquery_label.clone()),
                Expr::Prefixed { prefix, value } if prefix.value == "cast" => value,
                Expr::Nested(expr) | Expr::Collate { expr, .. } => expr,
                Expr::CompoundFieldAccess { root, access_chain } => {
                    match access_chain.iter().rfind(|it| matches!(it, AccessExpr::Dot(_))) {
                        Some(AccessExpr::Dot(field)) => field,
                        _ => root,
                    }
                }
                Expr::Cast { expr, data_type, .. } => {
                    fallback.get_or_insert_with(|| match types::resolve(data_type, self.dialect) {
                        Ok(sql_scalar::Type::Array(element)) => element.name(),
                        Ok(ty) => ty.name(),
                        Err(_) => "interval".into(),
                    });
                    expr
                }
                Expr::Case { else_result, .. } => {
                    fallback.get_or_insert_with(|| "case".into());
                    let Some(otherwise) = else_result else { break None };
                    otherwise
                }
                _ => break None,
            };
        };
        name.unwrap_or_else(|| self.dialect.fold(fallback.as_deref().unwrap_or("?column?")))
    }
}
