//! Turns expressions over slots into expressions over the positions of a plan's columns.
//!
//! While a query is bound, `Column(n)` means slot `n`, a number that is unique in the statement.
//! Aggregates, window calls, set-returning calls and subqueries are slots too, so an expression can
//! be bound before its plan exists. [`Binder::place`] adds the operators that compute them. A slot
//! that the plan lacks becomes `Outer { depth: 0, index: slot }` until [`correlate`] finds it.

use sql_algebra::{AggregateCall, ApplyKind, Rel, SetCall, SortKey, WindowCall};
use sql_scalar::{Error, Kind, Result, Scalar, Type, Volatility, code};

use crate::binder::{Binder, error};
use crate::limits::{COLUMNS_MAX, too_many};
use crate::scope::Clause;

/// A column that no expression can read.
pub(crate) const NO_SLOT: usize = usize::MAX;
/// In the test of `ApplyKind::Any`, the slot of the subquery's first column.
pub(crate) const SUBQUERY_SLOTS: usize = usize::MAX / 2;

pub(crate) struct Plan {
    pub(crate) rel: Rel,
    /// The slot of each column.
    pub(crate) slots: Vec<usize>,
    /// After grouping: the grouped expressions other than columns, with their slots.
    pub(crate) grouped: Option<Vec<(Scalar, usize)>>,
    /// The `ORDER BY` of a subquery or view, which PostgreSQL's users rely on in the outer query.
    pub(crate) order: Vec<SortKey>,
}

impl Plan {
    pub(crate) fn new(rel: Rel, slots: Vec<usize>) -> Self {
        Self { rel, slots, grouped: None, order: vec![] }
    }

    pub(crate) fn unit() -> Self {
        Self::new(Rel::unit(), vec![])
    }

    pub(crate) fn take(&mut self) -> Rel {
        std::mem::replace(&mut self.rel, Rel::Union(vec![]))
    }

    fn use_groups(&self, scalar: &mut Scalar) {
        let Some(groups) = self.grouped.as_ref().filter(|it| !it.is_empty()) else { return };
        match groups.iter().find(|it| it.0 == *scalar) {
            Some((_, slot)) => scalar.kind = Kind::Column(*slot),
            None => scalar.children_mut().into_iter().for_each(|it| self.use_groups(it)),
        }
    }
}

#[derive(Clone, PartialEq)]
pub(crate) enum Deferred {
    Aggregate(AggregateCall),
    /// A call of `GROUPING`.
    Grouping(Vec<Scalar>),
    Window(Vec<Scalar>, Vec<SortKey>, Box<WindowCall>),
    Set(sql_scalar::SetCall),
    Subquery(Box<Rel>, ApplyKind),
}

impl Deferred {
    pub(crate) fn is_aggregate(&self) -> bool {
        matches!(self, Self::Aggregate(_) | Self::Grouping(_))
    }

    pub(crate) fn check_allowed(&self, clause: Clause, at: usize) -> Result<()> {
        let name = clause.name();
        let (code, what) = match (self, clause) {
            (Self::Subquery(..), Clause::Plain(_)) => {
                let message = format!("cannot use subquery in {name}");
                return Err(error(code::FEATURE_NOT_SUPPORTED, at, message));
            }
            (_, Clause::Output)
            | (Self::Subquery(..), _)
            | (Self::Aggregate(_) | Self::Grouping(_), Clause::Grouped(_))
            | (Self::Set(_), Clause::Expanding(_)) => return Ok(()),
            (Self::Aggregate(_), _) => (code::GROUPING_ERROR, "aggregate functions"),
            (Self::Grouping(_), _) => (code::GROUPING_ERROR, "grouping operations"),
            (Self::Window(..), _) => (code::WINDOWING_ERROR, "window functions"),
            (Self::Set(_), _) => (code::FEATURE_NOT_SUPPORTED, "set-returning functions"),
        };
        Err(error(code, at, format!("{what} are not allowed in {name}")))
    }
}

pub(crate) struct Slot {
    pub(crate) level: usize,
    pub(crate) position: usize,
    pub(crate) deferred: Option<Box<Deferred>>,
}

#[derive(Default)]
pub(crate) struct Slots(pub(crate) Vec<Slot>);

impl Slots {
    pub(crate) fn deferred(&self, slot: usize) -> Option<&Deferred> {
        self.0.get(slot)?.deferred.as_deref()
    }

    /// How deeply the set-returning calls nest that the plan has yet to compute for an expression.
    pub(crate) fn set_depth(&self, scalar: &Scalar, plan: &Plan) -> usize {
        let depth = |slot| match self.deferred(slot) {
            Some(Deferred::Set(call)) if !plan.slots.contains(&slot) => {
                1 + call.args.iter().map(|it| self.set_depth(it, plan)).max().unwrap_or(0)
            }
            _ => 0,
        };
        slots_of(scalar).into_iter().map(depth).max().unwrap_or(0)
    }

    /// The slots that an expression reads, also through its subqueries and set-returning calls.
    pub(crate) fn read_by(&self, scalar: &Scalar) -> Vec<usize> {
        let mut slots = slots_of(scalar);
        for slot in slots.clone() {
            match self.deferred(slot) {
                Some(Deferred::Subquery(rel, kind)) => {
                    slots.extend(outer_slots(rel));
                    if let ApplyKind::Any(test) = kind {
                        slots.extend(self.read_by(test));
                    }
                }
                Some(Deferred::Set(call)) => {
                    slots.extend(call.args.iter().flat_map(|it| self.read_by(it)))
                }
                _ => {}
            }
        }
        slots
    }
}

/// Distinct, in the order in which they were made.
pub(crate) fn slots_of(scalar: &Scalar) -> Vec<usize> {
    let mut slots = Vec::new();
    scalar.walk(&mut |it| slots.extend(it.as_column().filter(|it| *it < SUBQUERY_SLOTS)));
    slots.sort_unstable();
    slots.dedup();
    slots
}

fn visit(rel: &Rel, visitor: &mut dyn FnMut(&Scalar)) {
    rel.scalars().into_iter().for_each(&mut *visitor);
    rel.inputs().into_iter().for_each(|it| visit(it, visitor));
}

/// The slots of other plans that this one reads.
pub(crate) fn outer_slots(rel: &Rel) -> Vec<usize> {
    let mut slots = Vec::new();
    visit(rel, &mut |scalar| {
        scalar.walk(&mut |it| {
            if let Kind::Outer { depth: 0, index } = it.kind {
                slots.push(index);
            }
        });
    });
    slots
}

pub(crate) fn is_volatile(rel: &Rel) -> bool {
    let mut found = false;
    visit(rel, &mut |it| found |= it.volatility() == Volatility::Volatile);
    found
}

/// Points a subquery at the columns of the input of an `Apply` that is `depth` levels up.
pub(crate) fn correlate(rel: &mut Rel, slots: &[usize], depth: usize) {
    for scalar in rel.scalars_mut() {
        scalar.walk_mut(&mut |it| {
            if let Kind::Outer { depth: 0, index: slot } = it.kind
                && let Some(index) = slots.iter().position(|it| *it == slot)
            {
                it.kind = Kind::Outer { depth, index };
            }
        });
    }
    if let Rel::Apply { input, subquery, kind: _ } = rel {
        correlate(input, slots, depth);
        correlate(subquery, slots, depth + 1);
    } else {
        rel.inputs_mut().into_iter().for_each(|it| correlate(it, slots, depth));
    }
}

/// Replaces slots with their positions in a row.
pub(crate) fn locate(scalar: &mut Scalar, slots: &[usize]) {
    scalar.walk_mut(&mut |it| {
        if let Kind::Column(slot) = it.kind {
            it.kind = match slots.iter().position(|it| *it == slot) {
                Some(index) => Kind::Column(index),
                None if slot >= SUBQUERY_SLOTS => Kind::Column(slot - SUBQUERY_SLOTS + slots.len()),
                None => Kind::Outer { depth: 0, index: slot },
            };
        }
    });
}

impl Binder<'_> {
    pub(crate) fn new_slot(&mut self) -> Result<usize> {
        self.budget.spend(2)?;
        self.slots.0.push(Slot { level: self.scopes.level(), position: 0, deferred: None });
        Ok(self.slots.0.len() - 1)
    }

    /// Gives a slot to the next column of a plan.
    pub(crate) fn new_column(&mut self, plan: &mut Plan, ty: Type) -> Result<Scalar> {
        let slot = self.new_slot()?;
        plan.slots.push(slot);
        Ok(Scalar::column(slot, ty))
    }

    /// Equal calls share a slot, so that `GROUP BY` and `ORDER BY` can match the select list.
    pub(crate) fn defer(
        &mut self,
        level: usize,
        what: Deferred,
        ty: Type,
        at: usize,
    ) -> Result<Scalar> {
        let scope = &mut self.scopes.0[level];
        what.check_allowed(scope.clause, at)?;
        let known = scope.deferred.iter().find(|it| self.slots.deferred(**it) == Some(&what));
        if let Some(slot) = known
            && !matches!(&what, Deferred::Subquery(rel, _) if is_volatile(rel))
        {
            return Ok(Scalar::column(*slot, ty));
        }
        if scope.deferred.len() >= COLUMNS_MAX {
            return Err(too_many(COLUMNS_MAX, "aggregates and subqueries in one query"));
        }
        let slot = self.slots.0.len();
        scope.deferred.push(slot);
        self.slots.0.push(Slot { level, position: at, deferred: Some(Box::new(what)) });
        Ok(Scalar::column(slot, ty))
    }

    /// Makes expressions read the plan's columns, after adding the columns that they need.
    pub(crate) fn place(&mut self, plan: &mut Plan, mut scalars: Vec<&mut Scalar>) -> Result<()> {
        self.budget.descend(1)?;
        let mut missing = Vec::new();
        for scalar in &mut scalars {
            plan.use_groups(scalar);
            missing.extend(slots_of(scalar).into_iter().filter(|it| self.lacks(plan, *it)));
        }
        let ungrouped = missing.iter().find(|it| self.slots.deferred(**it).is_none());
        if let (Some(slot), Some(_)) = (ungrouped, &plan.grouped) {
            return Err(self.scopes.ungrouped(*slot, false));
        }
        missing.sort_unstable();
        missing.dedup();
        self.add_windows(plan, &missing)?;
        self.add_set_calls(plan, &missing)?;
        let width = plan.slots.len();
        // The optimizer guards a subquery for its one reader, so the test of `IN` needs its own copy.
        let shares_subquery = |slot: &usize| match self.slots.deferred(*slot) {
            Some(Deferred::Subquery(_, ApplyKind::Any(test))) => self
                .slots
                .read_by(test)
                .iter()
                .any(|it| missing.contains(it) && !plan.slots.contains(it)),
            _ => false,
        };
        if self.revision >= 1 && missing.iter().any(shares_subquery) {
            missing.reverse();
        }

        missing.into_iter().try_for_each(|slot| self.add_subquery(plan, slot))?;
        scalars.into_iter().for_each(|it| locate(it, &plan.slots));
        // The optimizer expects that only the next operator reads the result of a subquery.
        plan.slots[width..].fill(NO_SLOT);
        self.budget.ascend(1);
        Ok(())
    }

    fn lacks(&self, plan: &Plan, slot: usize) -> bool {
        self.slots.0[slot].level == self.scopes.level() && !plan.slots.contains(&slot)
    }

    /// Conditions without subqueries go first, so that the others see fewer rows.
    pub(crate) fn filter(&mut self, plan: &mut Plan, mut predicate: Scalar) -> Result<()> {
        plan.use_groups(&mut predicate);
        let conditions = if let Kind::And(all) = predicate.kind { all } else { vec![predicate] };
        let (later, first): (Vec<_>, Vec<_>) = conditions.into_iter().partition(|it| {
            slots_of(it)
                .iter()
                .any(|it| matches!(self.slots.deferred(*it), Some(Deferred::Subquery(..))))
        });
        let first = (!first.is_empty()).then(|| Scalar::and(first));
        for mut condition in first.into_iter().chain(later) {
            self.place(plan, vec![&mut condition])?;
            plan.rel = plan.take().filter(condition);
        }
        Ok(())
    }

    pub(crate) fn project(&mut self, mut plan: Plan, mut columns: Vec<Scalar>) -> Result<Rel> {
        self.place(&mut plan, columns.iter_mut().collect())?;
        let rel = Rel::Project { input: Box::new(plan.rel), columns };
        self.budget.admit(&rel).map(|()| rel)
    }

    /// Appends a column, and returns its slot as an expression.
    pub(crate) fn extend(&mut self, plan: &mut Plan, mut value: Scalar) -> Result<Scalar> {
        self.place(plan, vec![&mut value])?;
        self.budget.spend(plan.slots.len())?;
        let ty = value.ty.clone();
        plan.rel = plan.take().extend(vec![value]);
        self.new_column(plan, ty)
    }

    pub(crate) fn add_subquery(&mut self, plan: &mut Plan, slot: usize) -> Result<()> {
        let Some(Deferred::Subquery(rel, kind)) = self.slots.deferred(slot) else { return Ok(()) };
        if plan.slots.contains(&slot) {
            return Ok(());
        }
        self.budget.spend_on_copy(rel)?;
        let (mut rel, mut kind) = (rel.clone(), kind.clone());
        if let ApplyKind::Any(test) = &mut kind {
            self.place(plan, vec![test])?;
        }
        if plan.grouped.is_some()
            && let Some(slot) = outer_slots(&rel).into_iter().find(|it| self.lacks(plan, *it))
        {
            return Err(self.scopes.ungrouped(slot, true));
        }
        correlate(&mut rel, &plan.slots, 1);
        plan.rel = plan.take().apply(*rel, kind);
        plan.slots.push(slot);
        self.budget.admit(&plan.rel)
    }

    /// The calls of one select list advance together.
    fn add_set_calls(&mut self, plan: &mut Plan, slots: &[usize]) -> Result<()> {
        let mut calls = Vec::new();
        for &slot in slots {
            if let Some(Deferred::Set(call)) = self.slots.deferred(slot) {
                calls.push((slot, call.clone()));
            }
        }
        if calls.is_empty() {
            return Ok(());
        }
        let depth = |slot: usize| self.slots.set_depth(&Scalar::column(slot, Type::Unknown), plan);
        if self.revision >= 1 && calls.iter().any(|it| depth(it.0) != depth(calls[0].0)) {
            return Err(Error::unsupported(
                "a set-returning call beside one that is nested more deeply",
            ));
        }
        self.place(plan, calls.iter_mut().flat_map(|it| &mut it.1.args).collect())?;
        if calls.iter().any(|it| plan.slots.contains(&it.0)) {
            return Err(Error::unsupported("a set-returning call both inside and beside another"));
        }
        let (mut record_slots, mut records) = (Vec::new(), Vec::new());
        for (slot, call) in &calls {
            if call.columns.len() == 1 {
                plan.slots.push(*slot);
                continue;
            }
            let fields = (plan.slots.len()..).zip(&call.columns);
            let fields =
                fields.map(|(at, it)| (it.name.clone(), Scalar::column(at, it.ty.clone())));
            records.push(sql_scalar::row(fields.collect())?);
            record_slots.push(*slot);
            plan.slots.extend(call.columns.iter().map(|_| NO_SLOT));
        }
        let calls = calls.into_iter().map(|it| SetCall::Function(it.1)).collect();
        let rel = Rel::FlatMap { input: Box::new(plan.take()), calls, ordinality: false };
        plan.rel = if records.is_empty() { rel } else { rel.extend(records) };
        plan.slots.extend(record_slots);
        self.budget.admit(&plan.rel)
    }
}
