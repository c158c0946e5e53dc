//! Joins.

use sql_algebra::{ApplyKind, Join, JoinKind, Rel};
use sql_scalar::{Result, Scalar, code};
use sqlparser::ast::{self, Expr, JoinConstraint, JoinOperator as Operator, TableWithJoins};

use super::convert;
use super::from::{Factor, factor};
use crate::binder::{Binder, error, unsupported};
use crate::expression::{idents, start};
use crate::limits::{JOIN_COLUMNS_MAX, too_many};
use crate::plan::{Deferred, NO_SLOT, Plan, correlate, locate, outer_slots, slots_of};
use crate::scope::{Clause, Item, Named, only, unqualified};
use crate::syntax::{repeated, syntax_error};

fn kind_of(join: &ast::Join) -> Result<(JoinKind, &JoinConstraint)> {
    let ast::Join { relation: _, global, join_operator } = join;
    let (kind, constraint) = match join_operator {
        _ if *global => return Err(unsupported(0, "GLOBAL JOIN")),
        Operator::CrossJoin(it) => return Ok((JoinKind::Inner, it)),
        Operator::Join(it) | Operator::Inner(it) => (JoinKind::Inner, it),
        Operator::Left(it) | Operator::LeftOuter(it) => (JoinKind::Left, it),
        Operator::Right(it) | Operator::RightOuter(it) => (JoinKind::Right, it),
        Operator::FullOuter(it) => (JoinKind::Full, it),
        _ => return Err(unsupported(0, "this kind of join")),
    };
    if matches!(constraint, JoinConstraint::None) {
        return Err(syntax_error("syntax error: JOIN needs ON or USING"));
    }
    Ok((kind, constraint))
}

fn using_column(items: &[Item], name: &str, side: &str) -> Result<Scalar> {
    match only(&mut unqualified(items), name, 0) {
        Ok(Some(column)) => Ok(column.value.clone()),
        Ok(None) => {
            let message = format!(
                "column \"{name}\" specified in USING clause does not exist in {side} table"
            );
            Err(error(code::UNDEFINED_COLUMN, 0, message))
        }
        Err(_) => {
            let message =
                format!("common column name \"{name}\" appears more than once in {side} table");
            Err(error(code::AMBIGUOUS_COLUMN, 0, message))
        }
    }
}

/// Where the items of a join's two sides start in the scope.
#[derive(Clone, Copy)]
struct Sides {
    left: usize,
    right: usize,
}

impl Binder<'_> {
    pub(super) fn joined(&mut self, from: &TableWithJoins) -> Result<Plan> {
        let TableWithJoins { relation, joins } = from;
        let (left, (first, alias)) = (self.scopes.top().items.len(), factor(relation)?);
        let mut plan = self.source(&first, alias)?;
        self.budget.descend(2)?;
        for join in joins {
            plan = self.join(plan, join, Sides { left, right: self.scopes.top().items.len() })?;
        }
        self.budget.ascend(2);
        Ok(plan)
    }

    fn join(&mut self, mut left: Plan, join: &ast::Join, sides: Sides) -> Result<Plan> {
        let ((kind, constraint), (factor, alias)) = (kind_of(join)?, factor(&join.relation)?);
        if let (Factor::Versions(path, time), JoinKind::Inner | JoinKind::Left) = (&factor, kind) {
            let time = self.join_time(time, sides)?;
            let (right, item) = self.versions(path)?;
            self.add_item(item, alias)?;
            let clause = Clause::Plain("the condition of a temporal join");
            let condition = self.join_condition(constraint, kind, sides, clause)?;
            return self.temporal(left, right, kind, condition, time);
        }
        if matches!(kind, JoinKind::Right | JoinKind::Full) {
            self.mark_presence(&mut left, sides.left)?;
        }
        let mut right = self.source(&factor, alias)?;
        if matches!(kind, JoinKind::Left | JoinKind::Full) {
            self.mark_presence(&mut right, sides.right)?;
        }
        let condition =
            self.join_condition(constraint, kind, sides, Clause::Row("JOIN conditions"))?;
        self.connect(left, right, kind, condition)
    }

    /// Lets `count(t)` tell a missing row from a row of nulls. Unless it is read, it is pruned.
    fn mark_presence(&mut self, plan: &mut Plan, first_item: usize) -> Result<()> {
        let marker = self.extend(plan, Scalar::boolean(true))?;
        for item in &mut self.scopes.top_mut().items[first_item..] {
            item.presence.get_or_insert_with(|| marker.clone());
        }
        Ok(())
    }

    fn join_condition(
        &mut self,
        constraint: &JoinConstraint,
        kind: JoinKind,
        sides: Sides,
        clause: Clause,
    ) -> Result<Option<Scalar>> {
        let names: Vec<_> = match constraint {
            JoinConstraint::None => return Ok(None),
            JoinConstraint::On(condition) => {
                self.scopes.enter(clause);
                self.scopes.top_mut().first_visible = sides.left;
                let condition = self.condition(condition, "JOIN/ON")?;
                self.scopes.top_mut().first_visible = 0;
                return Ok(Some(condition));
            }
            JoinConstraint::Using(names) | JoinConstraint::UsingAlias(names, _) => {
                if names.iter().any(|it| it.0.len() > 1) {
                    return Err(syntax_error("syntax error at or near \".\""));
                }
                names.iter().flat_map(idents).map(|it| self.name(it)).collect()
            }
            JoinConstraint::Natural => {
                let (left, right) = self.scopes.top().items.split_at(sides.right);
                let names =
                    |items| unqualified(items).filter(|it| !it.is_hidden).map(|it| &it.name);
                names(&left[sides.left..])
                    .filter(|name| names(right).any(|it| it == *name))
                    .cloned()
                    .collect()
            }
        };
        let (condition, mut columns) = self.merge(&names, kind, sides)?;
        if let JoinConstraint::UsingAlias(_, alias) = constraint {
            self.scopes.add(Item::new(&self.name(alias), columns.clone()))?;
        }
        let items = &mut self.scopes.top_mut().items[sides.left..];
        columns.extend(unqualified(items).filter(|it| !names.contains(&it.name)).cloned());
        items.iter_mut().for_each(|it| it.is_merged = true);
        self.budget.spend(columns.len())?;
        self.scopes.add(Item::new("", columns))?;
        Ok(Some(condition))
    }

    /// The condition of `USING`, and the columns that replace each pair.
    fn merge(
        &self,
        names: &[String],
        kind: JoinKind,
        sides: Sides,
    ) -> Result<(Scalar, Vec<Named>)> {
        if let Some(index) = repeated(names.iter()) {
            let message =
                format!("column name \"{}\" appears more than once in USING clause", names[index]);
            return Err(error(code::DUPLICATE_COLUMN, 0, message));
        }
        let (items, mut tests, mut columns) = (&self.scopes.top().items, Vec::new(), Vec::new());
        for name in names {
            let left = using_column(&items[sides.left..sides.right], name, "left")?;
            let right = using_column(&items[sides.right..], name, "right")?;
            let ty = sql_scalar::common_type(&[left.ty.clone(), right.ty.clone()], "JOIN/USING")?;
            tests.push(sql_scalar::operator("=", vec![left.clone(), right.clone()])?);
            let mut value = match kind {
                JoinKind::Full => sql_scalar::call("coalesce", vec![left, right])?,
                JoinKind::Right => right,
                JoinKind::Inner if left.ty != ty && right.ty == ty => right,
                _ => left,
            };
            convert(&mut value, &ty)?;
            columns.push(Named::new(name.clone(), value));
        }
        Ok((Scalar::and(tests), columns))
    }

    /// The right side is lateral if it reads the left one.
    pub(super) fn connect(
        &mut self,
        mut left: Plan,
        mut right: Plan,
        kind: JoinKind,
        mut condition: Option<Scalar>,
    ) -> Result<Plan> {
        let mut is_lateral = outer_slots(&right.rel).iter().any(|it| left.slots.contains(it));
        if is_lateral && matches!(kind, JoinKind::Right | JoinKind::Full) {
            let message = "the combining JOIN type must be INNER or LEFT for a LATERAL reference";
            return Err(error(code::INVALID_COLUMN_REFERENCE, 0, message));
        }
        let filter = condition.take_if(|_| kind == JoinKind::Inner);
        if let (Some(condition), false) = (&condition, is_lateral) {
            is_lateral = !self.add_subqueries_to_sides(condition, &mut left, &mut right)?;
            if is_lateral && kind != JoinKind::Left {
                return Err(unsupported(
                    0,
                    "a subquery that reads both sides of a RIGHT or FULL JOIN",
                ));
            }
        }
        if let Some(condition) = condition.take_if(|_| is_lateral) {
            self.filter(&mut right, condition)?;
        }
        let slots = [&left.slots[..], &right.slots].concat();
        let rel = if is_lateral {
            correlate(&mut right.rel, &left.slots, 1);
            let is_left = kind == JoinKind::Left;
            left.rel
                .apply(right.rel, if is_left { ApplyKind::LeftLateral } else { ApplyKind::Lateral })
        } else {
            condition.iter_mut().for_each(|it| locate(it, &slots));
            left.rel.join(kind, right.rel, condition)
        };
        let mut plan = self.join_plan(rel, slots)?;
        filter.map_or(Ok(()), |it| self.filter(&mut plan, it))?;
        Ok(plan)
    }

    /// Computes each subquery of `ON` on the side that it reads. False if one reads both.
    fn add_subqueries_to_sides(
        &mut self,
        condition: &Scalar,
        left: &mut Plan,
        right: &mut Plan,
    ) -> Result<bool> {
        for slot in slots_of(condition) {
            if let Some(Deferred::Subquery(..)) = self.slots.deferred(slot) {
                let read = self.slots.read_by(&Scalar::column(slot, sql_scalar::Type::Unknown));
                let reads = |side: &Plan| read.iter().any(|it| side.slots.contains(it));
                match (reads(left), reads(right)) {
                    (true, true) => return Ok(false),
                    (true, false) => self.add_subquery(left, slot)?,
                    (false, _) => self.add_subquery(right, slot)?,
                }
            }
        }
        Ok(true)
    }

    fn join_plan(&mut self, rel: Rel, mut slots: Vec<usize>) -> Result<Plan> {
        if slots.len() > JOIN_COLUMNS_MAX {
            return Err(too_many(JOIN_COLUMNS_MAX, "columns in a join"));
        }
        self.budget.admit(&rel)?;
        // An outer join makes the results of subqueries null, so a later use computes them again.
        slots
            .iter_mut()
            .filter(|it| self.slots.deferred(**it).is_some())
            .for_each(|it| *it = NO_SLOT);
        Ok(Plan::new(rel, slots))
    }

    fn join_time(&mut self, expr: &Expr, sides: Sides) -> Result<Scalar> {
        const CLAUSE: &str = "FOR SYSTEM_TIME AS OF";
        if matches!(expr, Expr::Function(it) if idents(&it.name).any(|it| it.value == "proctime")) {
            let error = unsupported(start(expr), "processing time");
            return Err(error.with_hint("Name a timestamp column of the left side."));
        }
        self.scopes.enter(Clause::Plain(CLAUSE));
        self.scopes.top_mut().first_visible = sides.left;
        let time = self.event_time(expr, CLAUSE)?;
        self.scopes.top_mut().first_visible = 0;
        Ok(time)
    }

    fn temporal(
        &mut self,
        left: Plan,
        right: Plan,
        kind: JoinKind,
        mut residual: Option<Scalar>,
        mut time: Scalar,
    ) -> Result<Plan> {
        let slots = [left.slots, right.slots].concat();
        residual.iter_mut().chain([&mut time]).for_each(|it| locate(it, &slots));
        let join =
            Box::new(Join { kind, left: left.rel, right: right.rel, keys: vec![], residual });
        self.join_plan(Rel::TemporalJoin { join, time }, slots)
    }
}
