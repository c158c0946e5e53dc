//! Calls of aggregates and of `GROUPING`.

use sql_algebra::{AggregateCall, SortKey};
use sql_scalar::{Aggregate, AggregateClass, FunctionKind, Result, Scalar, Type, code};

use super::{Invocation, comparable, start};
use crate::binder::{Binder, error, unsupported};
use crate::plan::{Deferred, slots_of};
use crate::scope::Clause;

/// Resolves an aggregate whose `args` start with those of `WITHIN GROUP`.
pub(super) fn resolve(
    call: &Invocation<'_>,
    args: Vec<Scalar>,
) -> Result<(Aggregate, Vec<Scalar>)> {
    let is_ordered_set =
        matches!(sql_scalar::function_kind(call.name), Some(FunctionKind::OrderedSet));
    match call.within_group {
        [] if is_ordered_set => {
            call.wrong_kind("WITHIN GROUP is required for ordered-set aggregate %")
        }
        [] if call.name == "count" && args.is_empty() && !call.is_star => {
            call.wrong_kind("%(*) must be used to call a parameterless aggregate function")
        }
        [_, ..] if !is_ordered_set => {
            call.wrong_kind("% is not an ordered-set aggregate, so it cannot have WITHIN GROUP")
        }
        [_, rest @ ..] if call.is_distinct || !call.order.is_empty() || !rest.is_empty() => {
            let message = "cannot use DISTINCT or several sort keys with WITHIN GROUP";
            Err(error(code::SYNTAX_ERROR, call.at, message))
        }
        _ => sql_scalar::aggregate(call.name, args),
    }
}

impl Binder<'_> {
    pub(super) fn aggregate_call(&mut self, call: &Invocation<'_>) -> Result<Scalar> {
        let uses: Vec<_> = self.scopes.0.iter().map(|it| it.uses.len()).collect();
        let mut args = self.arguments(call)?;
        let is_ordered_set = !call.within_group.is_empty();
        let mut order =
            self.sort_keys(if is_ordered_set { call.within_group } else { call.order })?;
        if is_ordered_set {
            if args.iter().any(|it| !slots_of(it).is_empty()) {
                return Err(unsupported(call.at, "a direct argument that is not constant"));
            }
            args.insert(0, order[0].value.clone());
        }
        let filter = self.aggregate_filter(call)?;
        let keys = order.iter().map(|it| &it.value);
        let level = self.aggregate_level(&mut args.iter().chain(&filter).chain(keys))?;
        self.scopes.0[level].uses.truncate(uses[level]);
        let written = if call.is_distinct { args.clone() } else { vec![] };
        let (function, args) = resolve(call, args)?;
        if is_ordered_set {
            order[0].value = args[0].clone();
        }
        if call.is_distinct {
            args.iter().try_for_each(|it| comparable(&it.ty, "equality", call.at))?;
            if let Some(index) = order.iter().position(|it| !written.contains(&it.value)) {
                let message = "in an aggregate with DISTINCT, ORDER BY expressions must appear in \
                               argument list";
                return Err(error(
                    code::INVALID_COLUMN_REFERENCE,
                    start(&call.order[index].expr),
                    message,
                ));
            }
            // PostgreSQL finds the distinct values by sorting them.
            if order.is_empty() {
                let key = |value| SortKey { value, descending: false, nulls_first: false };
                order.extend(args.iter().cloned().map(key));
            }
        }
        if !matches!(function.class(), AggregateClass::Holistic) {
            order.clear();
        }
        let ty = function.ty().clone();
        let aggregate = AggregateCall { function, args, distinct: call.is_distinct, filter, order };
        self.defer(level, Deferred::Aggregate(aggregate), ty, call.at)
    }

    fn aggregate_filter(&mut self, call: &Invocation<'_>) -> Result<Option<Scalar>> {
        let clause = self.scopes.enter(Clause::Row("FILTER"));
        let filter = call.filter.map(|it| self.condition(it, "FILTER")).transpose();
        self.scopes.enter(clause);
        filter
    }

    /// An aggregate belongs to the innermost query whose columns it reads.
    fn aggregate_level(&self, inputs: &mut dyn Iterator<Item = &Scalar>) -> Result<usize> {
        let slots: Vec<_> =
            inputs.flat_map(|it| self.slots.read_by(it)).map(|it| &self.slots.0[it]).collect();
        let level = slots.iter().map(|it| it.level).max().unwrap_or_else(|| self.scopes.level());
        for slot in slots.iter().filter(|it| it.level == level) {
            let (code, problem) = match slot.deferred.as_deref() {
                None | Some(Deferred::Subquery(..)) => continue,
                Some(Deferred::Window(..)) => {
                    (code::GROUPING_ERROR, "contain window function calls")
                }
                Some(Deferred::Set(_)) => {
                    (code::FEATURE_NOT_SUPPORTED, "contain set-returning function calls")
                }
                Some(_) => (code::GROUPING_ERROR, "be nested"),
            };
            return Err(error(
                code,
                slot.position,
                format!("aggregate function calls cannot {problem}"),
            ));
        }
        Ok(level)
    }

    pub(super) fn grouping_call(&mut self, call: &Invocation<'_>) -> Result<Scalar> {
        call.check_plain()?;
        let args = self.arguments(call)?;
        if !(1..32).contains(&args.len()) {
            return Err(error(
                code::TOO_MANY_ARGUMENTS,
                call.at,
                "GROUPING must have 1 to 31 arguments",
            ));
        }
        let level = self.aggregate_level(&mut args.iter())?;
        self.defer(level, Deferred::Grouping(args), Type::Int4, call.at)
    }
}
