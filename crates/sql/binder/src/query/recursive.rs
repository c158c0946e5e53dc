//! `WITH RECURSIVE` over the system catalogs, by which asyncpg finds the element of an array type.
//!
//! No operator iterates. The recursive term is applied once, and the query fails if applying it
//! again gives a row.

use std::sync::Arc;

use sql_algebra::{Query, Rel, TopN};
use sql_scalar::{Closure, Function, Result, Type, Volatility, call_overloads};
use sqlparser::ast::{self, SetExpr, SetOperator, SetQuantifier};

use super::{Cte, default_to_text, plain_body, unordered};
use crate::binder::{Binder, unsupported};

impl Binder<'_> {
    /// Returns `None` for any other kind of CTE.
    pub(super) fn catalog_recursion(&mut self, cte: &ast::Cte) -> Result<Option<Query>> {
        let Some(SetExpr::SetOperation {
            left,
            op: SetOperator::Union,
            set_quantifier: SetQuantifier::All,
            right,
        }) = plain_body(&cte.query)
        else {
            return Ok(None);
        };
        let mut first = self.body(left, &[])?;
        if !self.inputs.iter().any(|(name, _)| name.last() == "pg_type") {
            return Ok(None);
        }
        default_to_text(&mut first.rel)?;
        self.rename(first.names.iter_mut().collect(), &cte.alias, "WITH query")?;
        let Some(second) = self.step(cte, right, &first)? else { return Ok(None) };
        let Some(third) = self.step(cte, right, &second)? else { return Ok(None) };
        let names = first.names.clone();
        let rel = Rel::Union(vec![first.into_rel(), second.rel, must_be_empty(third.rel)?]);
        self.budget.admit(&rel)?;
        Ok(rel.scans().is_empty().then(|| unordered(rel, names)))
    }

    /// Binds the recursive term with the CTE's name standing for `previous`.
    fn step(&mut self, cte: &ast::Cte, term: &SetExpr, previous: &Query) -> Result<Option<Query>> {
        self.ctes.push(Cte {
            name: self.name(&cte.alias.name),
            query: Some(previous.clone()),
            is_used: false,
        });
        let next = self.body(term, &[])?;
        let is_recursive = self.ctes.pop().is_some_and(|it| it.is_used);
        Ok((is_recursive && next.types() == previous.types())
            .then(|| unordered(next.into_rel(), previous.names.clone())))
    }
}

/// The limits keep the optimizer from moving the failing filter down, and other filters below it.
fn must_be_empty(rel: Rel) -> Result<Rel> {
    let body: Closure =
        Arc::new(|_, _| Err(unsupported(0, "WITH RECURSIVE of more than one step")));
    let function =
        Function::typed("fail", rel.types(), Type::Bool, Volatility::Stable, false, body);
    let fail = call_overloads("fail", &[function], rel.columns())?;
    let first = TopN::rows(vec![], 0, Some(1));
    Ok(rel.top(first.clone()).filter(fail).top(first))
}
