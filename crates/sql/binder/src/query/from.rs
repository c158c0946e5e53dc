//! The items of `FROM`, and their aliases.

use sql_algebra::{JoinKind, Rel, SetCall};
use sql_scalar::{FunctionKind, Result, Scalar, Type, code, function_kind};
use sqlparser::ast::{
    self, Expr, Ident, TableAlias, TableAliasColumnDef, TableFactor, TableFunctionArgs,
    TableVersion, TableWithJoins,
};

use super::time_windows::TIME_WINDOWS;
use crate::Call;
use crate::binder::{Binder, error, located, reject, unsupported};
use crate::expression::{Invocation, idents, start};
use crate::plan::Plan;
use crate::scope::{Clause, Item, Named, unqualified};
use crate::syntax::{among, position};

/// The forms of an item that PostgreSQL or Flink have.
pub(super) enum Factor<'a> {
    Relation(Vec<Ident>),
    /// With `FOR SYSTEM_TIME AS OF`.
    Versions(Vec<Ident>, &'a Expr),
    Subquery {
        query: &'a ast::Query,
        is_lateral: bool,
    },
    Function {
        call: Invocation<'a>,
        ordinality: bool,
    },
    Joined(&'a TableWithJoins),
}

pub(super) fn factor(factor: &TableFactor) -> Result<(Factor<'_>, Option<&TableAlias>)> {
    let function = |call, ordinality| Factor::Function { call, ordinality };
    let (factor, alias) = match factor {
        // No table inherits from another, so `ONLY` changes nothing.
        TableFactor::Table {
            name,
            alias,
            args,
            with_hints,
            version,
            with_ordinality,
            partitions,
            json_path: None,
            sample,
            index_directives,
            inheritance: _,
        } => {
            let path: Vec<_> = idents(name).cloned().collect();
            let at = path.first().map_or(0, |it| position(it.span));
            let hints = with_hints.len() + partitions.len() + index_directives.len();
            reject(at, &[(sample.is_some(), "TABLESAMPLE"), (hints > 0, "a table hint")])?;
            let factor = match (args, version, with_ordinality) {
                (None, None, false) => Factor::Relation(path),
                (None, Some(TableVersion::ForSystemTimeAsOf(time)), false) => {
                    Factor::Versions(path, time)
                }
                (Some(TableFunctionArgs { args, settings: None }), None, _) => {
                    function(Invocation::new(name, args)?, *with_ordinality)
                }
                _ => return Err(unsupported(at, "this item of FROM")),
            };
            (factor, alias)
        }
        TableFactor::Derived { lateral, subquery, alias, sample: None } => {
            (Factor::Subquery { query: subquery, is_lateral: *lateral }, alias)
        }
        TableFactor::Function { lateral: _, name, args, with_ordinality, alias } => {
            (function(Invocation::new(name, args)?, *with_ordinality), alias)
        }
        TableFactor::TableFunction { expr: Expr::Function(call), alias } => {
            (function(Invocation::of(call)?, false), alias)
        }
        TableFactor::NestedJoin { table_with_joins, alias } => {
            (Factor::Joined(table_with_joins), alias)
        }
        _ => return Err(unsupported(0, "this item of FROM")),
    };
    Ok((factor, alias.as_ref()))
}

impl Binder<'_> {
    /// The product of `plan` and a `FROM` list, whose items join the scope.
    pub(crate) fn sources(
        &mut self,
        mut plan: Option<Plan>,
        from: &[TableWithJoins],
    ) -> Result<Plan> {
        for item in from {
            let right = self.joined(item)?;
            plan = Some(match plan {
                Some(left) => self.connect(left, right, JoinKind::Inner, None)?,
                None => right,
            });
        }
        Ok(plan.unwrap_or_else(Plan::unit))
    }

    pub(super) fn source(
        &mut self,
        factor: &Factor<'_>,
        alias: Option<&TableAlias>,
    ) -> Result<Plan> {
        let source = match factor {
            Factor::Relation(path) => self.relation(path),
            Factor::Subquery { query, is_lateral } => self.derived(query, *is_lateral),
            Factor::Function { call, ordinality: false } if among(call.name, TIME_WINDOWS) => {
                self.time_window(call)
            }
            Factor::Function { call, ordinality } => self.table_function(call, *ordinality, alias),
            Factor::Joined(join) if alias.is_none() => return self.joined(join),
            Factor::Joined(join) => self.aliased_join(join),
            Factor::Versions(_, time) => {
                let what = "FOR SYSTEM_TIME AS OF other than on the right of an inner or left join";
                Err(unsupported(start(time), what))
            }
        };
        source.and_then(|(plan, item)| self.add_item(item, alias).map(|()| plan))
    }

    pub(super) fn add_item(&mut self, mut item: Item, alias: Option<&TableAlias>) -> Result<()> {
        if let Some(alias) = alias {
            (item.name, item.schema) = (self.name(&alias.name), None);
            let visible = item.columns.iter_mut().filter(|it| !it.is_hidden);
            self.rename(visible.map(|it| &mut it.name).collect(), alias, "table")?;
        }
        self.scopes.add(item)
    }

    pub(super) fn rename(
        &self,
        names: Vec<&mut String>,
        alias: &TableAlias,
        kind: &str,
    ) -> Result<()> {
        let TableAlias { explicit: _, name, columns, at: None } = alias else {
            return Err(unsupported(0, "AT after an alias"));
        };
        if columns.len() > names.len() {
            let (available, specified) = (names.len(), columns.len());
            let message = format!(
                "{kind} \"{}\" has {available} columns available but {specified} columns specified",
                self.name(name)
            );
            return Err(error(code::INVALID_COLUMN_REFERENCE, position(name.span), message));
        }
        for (old, TableAliasColumnDef { name, data_type }) in names.into_iter().zip(columns) {
            reject(position(name.span), &[(data_type.is_some(), "a column definition list")])?;
            *old = self.name(name);
        }
        Ok(())
    }

    pub(super) fn derived(&mut self, query: &ast::Query, is_lateral: bool) -> Result<(Plan, Item)> {
        let scope = self.scopes.top_mut();
        scope.first_visible = if is_lateral { 0 } else { scope.items.len() };
        let query = self.query(query);
        query.and_then(|it| self.open(it)).map(|(plan, columns)| {
            self.scopes.top_mut().first_visible = 0;
            (plan, Item::new("", columns))
        })
    }

    fn aliased_join(&mut self, join: &TableWithJoins) -> Result<(Plan, Item)> {
        let first = self.scopes.top().items.len();
        let plan = self.joined(join)?;
        let items = self.scopes.top_mut().items.split_off(first);
        Ok((plan, Item::new("", unqualified(&items).cloned().collect())))
    }

    fn table_function(
        &mut self,
        call: &Invocation<'_>,
        ordinality: bool,
        alias: Option<&TableAlias>,
    ) -> Result<(Plan, Item)> {
        self.scopes.enter(Clause::Row("functions in FROM"));
        if call.is_aggregate() {
            let message = "aggregate functions are not allowed in functions in FROM";
            return Err(error(code::GROUPING_ERROR, call.at, message));
        }
        let (mut plan, name) = (Plan::unit(), self.dialect.fold(call.name));
        // This goes before the resolver, since ksqlDB's `GENERATE_SERIES` returns one array.
        let is_set = matches!(function_kind(call.name), Some(FunctionKind::Set));
        let mut columns = if is_set && call.args.iter().all(|it| it.name.is_none()) {
            call.check_plain()?;
            let lists = match (call.name, self.arguments(call)?) {
                ("unnest", args) if args.len() > 1 => args.into_iter().map(|it| vec![it]).collect(),
                (_, args) => vec![args],
            };
            let calls = lists.into_iter().map(|it| sql_scalar::set_call(call.name, it));
            let calls = calls.collect::<Result<_>>().map_err(|it| located(it, call.at))?;
            self.flat_map(&mut plan, calls, ordinality)?
        } else {
            match self.plain_call(call)? {
                Call::Set(call) => self.flat_map(&mut plan, vec![call], ordinality)?,
                Call::Scalar(value) => {
                    let value = self.extend(&mut plan, value)?;
                    if ordinality {
                        plan.rel = plan.take().extend(vec![Scalar::int8(1)]);
                    }
                    vec![Named::new(name.clone(), value)]
                }
            }
        };
        let mut is_scalar = false;
        if let [column] = &mut columns[..] {
            is_scalar = column.value.ty.fields().is_empty();
            if !is_scalar {
                columns = self.fields(&column.value)?;
            } else if let Some(alias) = alias.filter(|_| column.name == name) {
                column.name = self.name(&alias.name);
            }
        }
        if ordinality {
            let number = self.new_column(&mut plan, Type::Int8)?;
            columns.push(Named::new(self.dialect.fold("ordinality"), number));
        }
        Ok((plan, Item { is_scalar: is_scalar && !ordinality, ..Item::new(&name, columns) }))
    }

    fn flat_map(
        &mut self,
        plan: &mut Plan,
        mut calls: Vec<sql_scalar::SetCall>,
        ordinality: bool,
    ) -> Result<Vec<Named>> {
        self.place(plan, calls.iter_mut().flat_map(|it| &mut it.args).collect())?;
        let mut columns = Vec::new();
        for field in calls.iter().flat_map(|it| &it.columns) {
            let value = self.new_column(plan, field.ty.clone())?;
            columns.push(Named::new(self.dialect.fold(&field.name), value));
        }
        let calls = calls.into_iter().map(SetCall::Function).collect();
        plan.rel = Rel::FlatMap { input: Box::new(plan.take()), calls, ordinality };
        Ok(columns)
    }
}
