//! Subqueries within expressions.

use std::cmp::Ordering;

use sql_algebra::{AggregateCall, ApplyKind, Query, Rel};
use sql_scalar::{CastContext, Result, Scalar, Type, code};
use sqlparser::ast::{self, Expr};

use super::row_items;
use crate::binder::{Binder, error};
use crate::plan::{Deferred, SUBQUERY_SLOTS};
use crate::query::limited;

fn only_type(query: &Query, at: usize) -> Result<Type> {
    match &query.types()[..] {
        [ty] => Ok(ty.clone()),
        _ => Err(error(code::SYNTAX_ERROR, at, "subquery must return only one column")),
    }
}

fn check_width(query: &Query, width: usize, at: usize) -> Result<()> {
    match query.names.len().cmp(&width) {
        Ordering::Less => Err(error(code::SYNTAX_ERROR, at, "subquery has too few columns")),
        Ordering::Equal => Ok(()),
        Ordering::Greater => Err(error(code::SYNTAX_ERROR, at, "subquery has too many columns")),
    }
}

impl Binder<'_> {
    fn subquery(&mut self, rel: Rel, kind: ApplyKind, ty: Type, at: usize) -> Result<Scalar> {
        self.defer(self.scopes.level(), Deferred::Subquery(Box::new(rel), kind), ty, at)
    }

    pub(super) fn scalar_subquery(&mut self, query: &ast::Query, at: usize) -> Result<Scalar> {
        let query = self.query(query)?;
        let ty = only_type(&query, at)?;
        self.subquery_label.clone_from(&query.names[0]);
        self.subquery(query.into_rel(), ApplyKind::Scalar, ty, at)
    }

    /// The right side of `(a, b) = (SELECT x, y)`.
    pub(super) fn row_subquery(
        &mut self,
        query: &ast::Query,
        width: usize,
        at: usize,
    ) -> Result<Scalar> {
        let query = self.query(query)?;
        check_width(&query, width, at)?;
        let rel = query.into_rel();
        let record = self.anonymous_record(rel.columns())?;
        let ty = record.ty.clone();
        let record = self.subquery(rel.project(vec![record]), ApplyKind::Scalar, ty, at)?;
        // Only two row constructors compare field by field, with unknown for a null.
        let fields = self.fields(&record)?;
        self.anonymous_record(fields.into_iter().map(|it| it.value).collect())
    }

    pub(super) fn exists(&mut self, query: &ast::Query, at: usize) -> Result<Scalar> {
        let rel = self.query(query)?.into_rel();
        self.subquery(rel, ApplyKind::Exists, Type::Bool, at)
    }

    pub(super) fn array_subquery(&mut self, query: &ast::Query, at: usize) -> Result<Scalar> {
        let query = self.query(query)?;
        let element = only_type(&query, at)?;
        let (function, args) =
            sql_scalar::aggregate("array_agg", vec![Scalar::column(0, element.clone())])?;
        let (ty, order) = (function.ty().clone(), query.order.clone());
        let call = AggregateCall { function, args, distinct: false, filter: None, order };
        let empty = sql_scalar::array(vec![], ty.element())?;
        let rel = limited(query).aggregate(vec![], vec![call]);
        let items = self.subquery(rel, ApplyKind::Scalar, ty, at)?;
        let array = sql_scalar::call("coalesce", vec![items, empty])?;
        sql_scalar::cast(array, &Type::array(element), CastContext::Implicit)
    }

    /// `left symbol ANY (query)` or `ALL`, where `value` is `left` after binding.
    pub(super) fn quantified(
        &mut self,
        left: &Expr,
        value: Scalar,
        symbol: &str,
        is_all: bool,
        query: &ast::Query,
        at: usize,
    ) -> Result<Scalar> {
        let (query, is_row) = (self.query(query)?, row_items(left).is_some());
        check_width(&query, if is_row { value.ty.fields().len() } else { 1 }, at)?;
        let columns = (SUBQUERY_SLOTS..).zip(query.types());
        let mut columns: Vec<_> = columns.map(|(slot, ty)| Scalar::column(slot, ty)).collect();
        let other = if is_row { self.anonymous_record(columns)? } else { columns.remove(0) };
        let test = self.without_sets(sql_scalar::operator(symbol, vec![value, other])?, "IN")?;
        if test.ty != Type::Bool {
            let message =
                format!("row comparison operator must yield type boolean, not type {}", test.ty);
            return Err(error(code::DATATYPE_MISMATCH, at, message));
        }
        let kind = ApplyKind::Any(if is_all { !test } else { test });
        let any = self.subquery(query.into_rel(), kind, Type::Bool, at)?;
        Ok(if is_all { !any } else { any })
    }
}
