//! Queries: `WITH`, the body, and `LIMIT`.

mod from;
mod grouping;
mod joins;
mod ordering;
mod recursive;
mod relations;
mod select;
mod sets;
mod time_windows;

use sql_algebra::{Query, Ranking, Rel, TopN};
use sql_scalar::{CastContext, Datum, Kind, Result, Scalar, Type, Value, code};
use sqlparser::ast::{self, Expr, Fetch, LimitClause, OrderBy, OrderByExpr, OrderByKind, SetExpr};

pub(crate) use self::relations::Cte;
pub(crate) use self::sets::rows_of;
pub(crate) use self::time_windows::DAY_MICROS;
use crate::binder::{Binder, error, reject, unsupported};
use crate::expression::start;
use crate::limits::QUERY_DEPTH;
use crate::plan::Plan;
use crate::scope::{Clause, Item, Named};
use crate::syntax::syntax_error;

pub(crate) fn unordered(rel: Rel, names: Vec<String>) -> Query {
    Query { rel, names, order: vec![], offset: 0, limit: None }
}

/// The body of a query that has no further clauses.
pub(crate) fn plain_body(query: &ast::Query) -> Option<&SetExpr> {
    let ast::Query {
        with: None,
        body,
        order_by: None,
        limit_clause: None,
        fetch: None,
        locks,
        for_clause: None,
        settings: None,
        format_clause: None,
        pipe_operators,
    } = query
    else {
        return None;
    };
    (locks.is_empty() && pipe_operators.is_empty()).then_some(body)
}

/// The rows within `OFFSET` and `LIMIT`, still with the columns that only the order reads.
pub(crate) fn limited(query: Query) -> Rel {
    let Query { rel, names: _, order, offset, limit } = query;
    if (offset, limit) == (0, None) {
        return rel;
    }
    let ranking = Ranking::RowNumber;
    rel.top(TopN { partition: vec![], order, offset, limit, ranking, with_rank: false })
}

/// Casts in place to a type that is known to fit.
pub(crate) fn convert(scalar: &mut Scalar, ty: &Type) -> Result<()> {
    if scalar.ty != *ty {
        let value = std::mem::replace(scalar, Scalar::null(Type::Unknown));
        *scalar = sql_scalar::cast(value, ty, CastContext::Assignment)?;
    }
    Ok(())
}

/// The literals in a select list that have no type yet, with their indexes.
pub(crate) fn untyped(rel: &mut Rel) -> impl Iterator<Item = (usize, &mut Scalar)> {
    let columns =
        if let Rel::Project { input: _, columns } = rel { &mut columns[..] } else { &mut [] };
    columns.iter_mut().enumerate().filter(|it| it.1.ty == Type::Unknown)
}

fn default_to_text(rel: &mut Rel) -> Result<()> {
    for (_, column) in untyped(rel) {
        // A later clause may have settled a parameter's type.
        let known = if let Kind::Parameter(it) = &column.kind { it.ty() } else { None };
        convert(column, &known.unwrap_or(Type::Text))?;
    }
    Ok(())
}

impl Binder<'_> {
    pub(crate) fn query(&mut self, query: &ast::Query) -> Result<Query> {
        let mut query = self.untyped_query(query)?;
        default_to_text(&mut query.rel).map(|()| query)
    }

    /// Leaves the types of literal columns for a set operation or an `INSERT` to choose.
    pub(crate) fn untyped_query(&mut self, query: &ast::Query) -> Result<Query> {
        let ast::Query {
            with,
            body,
            order_by,
            limit_clause,
            fetch,
            locks,
            for_clause: None,
            settings: None,
            format_clause: None,
            pipe_operators,
        } = query
        else {
            return Err(unsupported(0, "this clause of a query"));
        };
        reject(0, &[(!locks.is_empty(), "row locking"), (!pipe_operators.is_empty(), "|>")])?;
        let order: &[_] = match order_by {
            None => &[],
            Some(OrderBy { kind: OrderByKind::Expressions(keys), interpolate: None }) => keys,
            Some(_) => return Err(unsupported(0, "this form of ORDER BY")),
        };
        self.budget.descend(QUERY_DEPTH)?;
        let outer_ctes = self.ctes.len();
        let may_share = !self.budget.expands_ctes && !self.scopes.has_outer_rows();
        let shared = self.define_ctes(with.as_ref(), may_share)?;
        let query = self
            .body(body, order)
            .and_then(|it| self.limit(it, limit_clause.as_ref(), fetch.as_ref()));
        self.ctes.truncate(outer_ctes);
        self.budget.ascend(QUERY_DEPTH);
        query.map(|it| Query { rel: relations::with_shared(it.rel, shared), ..it })
    }

    fn body(&mut self, body: &SetExpr, order: &[OrderByExpr]) -> Result<Query> {
        let query = match body {
            SetExpr::Select(select) => return self.select(select, order),
            SetExpr::Query(query) => self.untyped_query(query),
            SetExpr::SetOperation { left: _, op: _, set_quantifier: _, right: _ } => {
                self.set_operation(body)
            }
            SetExpr::Values(values) => self.values(values),
            SetExpr::Table(table) => {
                let ast::Table { schema_name, table_name } = &**table;
                let path: Vec<_> = schema_name.iter().chain(table_name).cloned().collect();
                self.whole_relation(&path, &[])
            }
            _ => Err(unsupported(0, "a data-modifying statement in a query")),
        };
        if order.is_empty() { query } else { query.and_then(|it| self.sorted(it, body, order)) }
    }

    /// `ORDER BY` after anything but a `SELECT`.
    fn sorted(&mut self, query: Query, body: &SetExpr, order: &[OrderByExpr]) -> Result<Query> {
        self.scopes.push(Clause::Row("ORDER BY"));
        let (plan, columns) = self.open(query)?;
        self.scopes.add(Item::new("", columns.clone()))?;
        let mut output = ordering::Output::new(columns);
        self.order_by(&mut output, order)?;
        if let (SetExpr::SetOperation { .. }, Some(index)) = (body, output.first_unselected_key()) {
            let message = "invalid UNION/INTERSECT/EXCEPT ORDER BY clause";
            return Err(error(code::FEATURE_NOT_SUPPORTED, start(&order[index].expr), message));
        }
        self.finish(plan, output)
    }

    /// Gives slots to the columns of a query, for another query to read.
    pub(crate) fn open(&mut self, mut query: Query) -> Result<(Plan, Vec<Named>)> {
        default_to_text(&mut query.rel)?;
        let (names, order) = (std::mem::take(&mut query.names), query.order.clone());
        let mut plan = Plan { order, ..Plan::new(limited(query), vec![]) };
        let mut values = Vec::new();
        for ty in plan.rel.types() {
            values.push(self.new_column(&mut plan, ty)?);
        }
        for key in &mut plan.order {
            if let Kind::Column(index) = &mut key.value.kind {
                *index = plan.slots[*index];
            }
        }
        Ok((plan, names.into_iter().zip(values).map(|(name, it)| Named::new(name, it)).collect()))
    }

    fn limit(
        &mut self,
        mut query: Query,
        clause: Option<&LimitClause>,
        fetch: Option<&Fetch>,
    ) -> Result<Query> {
        let (limit, offset) = match clause {
            None => (None, None),
            Some(LimitClause::LimitOffset { limit, offset, limit_by }) if limit_by.is_empty() => {
                (limit.as_ref(), offset.as_ref().map(|it| &it.value))
            }
            Some(_) => return Err(unsupported(0, "this form of LIMIT")),
        };
        let (limit, with_ties) = match fetch {
            None => (self.row_count(limit, "LIMIT")?, false),
            Some(_) if limit.is_some() => {
                return Err(syntax_error("multiple LIMIT clauses not allowed"));
            }
            Some(Fetch { with_ties, percent: false, quantity: None }) => (Some(1), *with_ties),
            Some(Fetch { with_ties, percent: false, quantity }) => {
                (self.row_count(quantity.as_ref(), "LIMIT")?, *with_ties)
            }
            Some(_) => return Err(unsupported(0, "FETCH ... PERCENT")),
        };
        let offset = self.row_count(offset, "OFFSET")?.unwrap_or(0);
        if limit.is_some() && query.limit.is_some() || offset > 0 && query.offset > 0 {
            return Err(syntax_error("multiple LIMIT clauses not allowed"));
        }
        (query.offset, query.limit) = (offset + query.offset, limit.or(query.limit));
        if with_ties {
            if query.order.is_empty() {
                return Err(syntax_error("WITH TIES cannot be specified without ORDER BY clause"));
            }
            default_to_text(&mut query.rel)?;
            let limit = query.limit.take().map(|it| if it == 0 { 0 } else { it + query.offset });
            let (partition, order, ranking) = (vec![], query.order.clone(), Ranking::Rank);
            query.rel = query.rel.top(TopN {
                partition,
                order,
                offset: 0,
                limit,
                ranking,
                with_rank: false,
            });
        }
        Ok(query)
    }

    fn row_count(&mut self, expr: Option<&Expr>, clause: &'static str) -> Result<Option<u64>> {
        let Some(expr) = expr else { return Ok(None) };
        self.scopes.push(Clause::Plain(clause));
        let count = self.expr(expr)?;
        self.scopes.pop();
        let count = self.constant(count, &Type::Int8, clause, start(expr))?;
        let code = match clause {
            "LIMIT" => code::INVALID_ROW_COUNT_IN_LIMIT_CLAUSE,
            _ => code::INVALID_ROW_COUNT_IN_RESULT_OFFSET_CLAUSE,
        };
        let count = count.filter(|it| *it != Value::Null).map(|it| u64::try_from(it.int()));
        count.transpose().map_err(|_| error(code, 0, format!("{clause} must not be negative")))
    }
}
