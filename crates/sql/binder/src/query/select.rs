//! The clauses of one `SELECT`, in the order in which they apply.

use sql_algebra::Query;
use sql_scalar::{Result, code};
use sqlparser::ast::{
    Expr, GroupByExpr, OrderByExpr, Select, SelectFlavor, SelectItem, WildcardAdditionalOptions,
};

use super::ordering::Output;
use crate::binder::{Binder, error, reject, unsupported};
use crate::limits::COLUMNS_MAX;
use crate::plan::Plan;
use crate::scope::{Clause, Named};
use crate::syntax::position;

pub(super) fn check_width(columns: usize) -> Result<()> {
    if columns > COLUMNS_MAX {
        let message = format!("target lists can have at most {COLUMNS_MAX} entries");
        return Err(error(code::TOO_MANY_COLUMNS, 0, message));
    }
    Ok(())
}

impl Binder<'_> {
    pub(super) fn select(&mut self, select: &Select, order: &[OrderByExpr]) -> Result<Query> {
        let Select {
            select_token,
            optimizer_hints: _,
            distinct,
            select_modifiers: None,
            top: None,
            top_before_distinct: _,
            projection,
            exclude: None,
            into,
            from,
            lateral_views,
            prewhere: None,
            selection,
            connect_by,
            group_by: GroupByExpr::Expressions(group_by, group_modifiers),
            cluster_by,
            distribute_by,
            sort_by,
            having,
            named_window,
            qualify: None,
            window_before_qualify: _,
            value_table_mode: None,
            flavor: SelectFlavor::Standard,
        } = select
        else {
            return Err(unsupported(0, "this clause of SELECT"));
        };
        let clauses = [
            (into.is_some(), "SELECT INTO"),
            (!lateral_views.is_empty(), "LATERAL VIEW"),
            (!connect_by.is_empty(), "CONNECT BY"),
            (!group_modifiers.is_empty(), "GROUP BY ... WITH"),
            (!cluster_by.is_empty(), "CLUSTER BY"),
            (!distribute_by.is_empty(), "DISTRIBUTE BY"),
            (!sort_by.is_empty(), "SORT BY"),
        ];
        reject(position(select_token.0.span), &clauses)?;
        self.scopes.push(Clause::Row("FROM"));
        let mut plan = self.sources(None, from)?;
        self.define_windows(named_window)?;
        self.scopes.enter(Clause::Output);
        let mut output = Output::new(self.select_list(projection)?);
        self.where_clause(&mut plan, selection.as_ref())?;
        self.scopes.enter(Clause::Grouped("HAVING"));
        let having = having.as_ref().map(|it| self.condition(it, "HAVING")).transpose()?;
        self.scopes.enter(Clause::Output);
        self.order_by(&mut output, order)?;
        self.distinct(&mut output, distinct.as_ref(), order)?;
        self.group(&mut plan, &mut output, group_by, having)?;
        self.finish(plan, output)
    }

    pub(crate) fn where_clause(&mut self, plan: &mut Plan, condition: Option<&Expr>) -> Result<()> {
        let Some(condition) = condition else { return Ok(()) };
        self.scopes.enter(Clause::Row("WHERE"));
        let predicate = self.condition(condition, "WHERE")?;
        self.filter(plan, predicate)
    }

    pub(crate) fn select_list(&mut self, items: &[SelectItem]) -> Result<Vec<Named>> {
        let mut columns = Vec::new();
        for item in items {
            columns.extend(self.select_item(item)?);
            check_width(columns.len())?;
        }
        Ok(columns)
    }

    fn select_item(&mut self, item: &SelectItem) -> Result<Vec<Named>> {
        let (expr, alias) = match item {
            SelectItem::UnnamedExpr(expr) => (expr, None),
            SelectItem::ExprWithAlias { expr, alias } => (expr, Some(self.name(alias))),
            SelectItem::Wildcard(WildcardAdditionalOptions {
                wildcard_token,
                opt_ilike: None,
                opt_exclude: None,
                opt_except: None,
                opt_replace: None,
                opt_rename: None,
                opt_alias: None,
            }) => return self.star(position(wildcard_token.0.span)),
            _ => return Err(unsupported(0, "this item of a select list")),
        };
        if let Some(columns) = self.expand(expr)? {
            return Ok(columns);
        }
        let value = self.expr(expr)?;
        Ok(vec![Named::new(alias.unwrap_or_else(|| self.label(expr)), value)])
    }
}
