//! Calls with `OVER`, and the `WINDOW` clause.

use sql_algebra::{Frame, FrameBound, Ranking, Rel, SortKey, WindowCall, WindowFunction};
use sql_scalar::{CastContext, Datum, Result, Scalar, Type, code, resolved};
use sqlparser::ast::{Ident, NamedWindowDefinition, NamedWindowExpr, WindowSpec, WindowType};

use super::{Invocation, aggregates, comparable, start};
use crate::binder::{Binder, error, reject, unsupported};
use crate::plan::{Deferred, Plan};
use crate::scope::Clause;
use crate::syntax::position;

pub(super) const WINDOW_FUNCTIONS: &str = "row_number rank dense_rank percent_rank cume_dist ntile \
    lag lead first_value last_value nth_value";

const NTILE_ARGUMENT: &str = code::INVALID_ARGUMENT_FOR_NTILE_FUNCTION;
const NTH_ARGUMENT: &str = code::INVALID_ARGUMENT_FOR_NTH_VALUE_FUNCTION;

#[derive(Clone, Default)]
pub(crate) struct WindowDefinition {
    partition: Vec<Scalar>,
    order: Vec<SortKey>,
    frame: Option<Frame>,
}

/// Whether a call depends on positions and not on peers, so that it can follow a subquery's order.
fn counts_rows(call: &WindowCall) -> bool {
    use WindowFunction as F;
    match call.function {
        F::Ranking(Ranking::RowNumber) | F::Ntile(_) | F::Shift(_) => true,
        F::Ranking(_) | F::PercentRank | F::CumeDist => false,
        _ => {
            [&call.frame.start, &call.frame.end].iter().any(|it| matches!(it, FrameBound::Rows(_)))
        }
    }
}

impl Binder<'_> {
    pub(crate) fn define_windows(&mut self, windows: &[NamedWindowDefinition]) -> Result<()> {
        for NamedWindowDefinition(ident, window) in windows {
            self.budget.spend(windows.len())?;
            let name = self.name(ident);
            if self.scopes.top().windows.iter().any(|it| it.0 == name) {
                let message = format!("window \"{name}\" is already defined");
                return Err(error(code::WINDOWING_ERROR, position(ident.span), message));
            }
            let definition = match window {
                NamedWindowExpr::WindowSpec(spec) => self.window(spec),
                NamedWindowExpr::NamedWindow(other) => self.named_window(other),
            }?;
            self.scopes.top_mut().windows.push((name, definition));
        }
        Ok(())
    }

    fn named_window(&mut self, ident: &Ident) -> Result<WindowDefinition> {
        let name = self.name(ident);
        let Some((_, window)) = self.scopes.top().windows.iter().find(|it| it.0 == name) else {
            let message = format!("window \"{name}\" does not exist");
            return Err(error(code::UNDEFINED_OBJECT, position(ident.span), message));
        };
        let mut keys = window.partition.iter().chain(window.order.iter().map(|it| &it.value));
        keys.try_for_each(|it| self.budget.spend_on(it))?;
        Ok(window.clone())
    }

    fn window(&mut self, spec: &WindowSpec) -> Result<WindowDefinition> {
        let WindowSpec { window_name, partition_by, order_by, window_frame } = spec;
        let mut window = WindowDefinition::default();
        if let Some(base) = window_name {
            window = self.named_window(base)?;
            let problems = [
                (!partition_by.is_empty(), "override PARTITION BY clause of window %"),
                (
                    !order_by.is_empty() && !window.order.is_empty(),
                    "override ORDER BY clause of window %",
                ),
                (window.frame.is_some(), "copy window % because it has a frame clause"),
            ];
            if let Some((_, problem)) = problems.iter().find(|it| it.0) {
                let problem = problem.replace('%', &format!("\"{}\"", base.value));
                return Err(error(
                    code::WINDOWING_ERROR,
                    position(base.span),
                    format!("cannot {problem}"),
                ));
            }
        }
        let clause = self.scopes.enter(Clause::Grouped("window definitions"));
        for expr in partition_by {
            let key = resolved(self.expr(expr)?)?;
            comparable(&key.ty, "equality", start(expr))?;
            window.partition.push(key);
        }
        window.order.extend(self.sort_keys(order_by)?);
        if let Some(frame) = window_frame {
            window.frame = Some(self.frame(frame, &mut window.order)?);
        }
        self.scopes.enter(clause);
        Ok(window)
    }

    pub(super) fn window_call(
        &mut self,
        call: &Invocation<'_>,
        over: &WindowType,
    ) -> Result<Scalar> {
        let clauses = [
            (call.is_distinct, "DISTINCT in a window function"),
            (!call.order.is_empty(), "ORDER BY in the arguments of a window function"),
            (!call.within_group.is_empty(), "OVER for an ordered-set aggregate"),
            (call.filter.is_some() && !call.is_aggregate(), "FILTER for this window function"),
        ];
        reject(call.at, &clauses)?;
        let clause = self.scopes.enter(Clause::Grouped("the arguments of a window function"));
        let mut args = self.arguments(call)?;
        let filter = call.filter.map(|it| self.condition(it, "FILTER")).transpose()?;
        self.scopes.enter(clause);
        let (function, ty) = self.window_function(call, &mut args)?;
        let WindowDefinition { partition, order, frame } = match over {
            WindowType::WindowSpec(spec) => self.window(spec),
            WindowType::NamedWindow(name) => self.named_window(name),
        }?;
        let frame = frame.unwrap_or_default();
        let bound = Box::new(WindowCall { function, args, filter, frame, ty: ty.clone() });
        self.defer(self.scopes.level(), Deferred::Window(partition, order, bound), ty, call.at)
    }

    fn window_function(
        &self,
        call: &Invocation<'_>,
        args: &mut Vec<Scalar>,
    ) -> Result<(WindowFunction, Type)> {
        if call.is_aggregate() {
            let function;
            (function, *args) = aggregates::resolve(call, std::mem::take(args))?;
            return Ok((WindowFunction::Aggregate(function.clone()), function.ty().clone()));
        }
        let types: Vec<_> = args.iter().map(|it| it.ty.to_string()).collect();
        let undefined = || {
            let message = format!("function {}({}) does not exist", call.name, types.join(", "));
            error(code::UNDEFINED_FUNCTION, call.at, message)
        };
        let number = |arg: Scalar| {
            if !sql_scalar::can_cast(&arg.ty, &Type::Int4, CastContext::Implicit) {
                return Err(undefined());
            }
            match self.constant(arg, &Type::Int4, call.name, call.at)? {
                Some(value) if value.is_null() => {
                    Err(unsupported(call.at, "a null count or offset"))
                }
                value => Ok(value.map_or(1, |it| it.int())),
            }
        };
        let positive = |arg, code| match number(arg)? {
            count @ 1.. => Ok(count.unsigned_abs()),
            _ => {
                Err(error(code, 0, format!("argument of {} must be greater than zero", call.name)))
            }
        };
        let function = match (call.name, args.len()) {
            ("row_number", 0) => WindowFunction::Ranking(Ranking::RowNumber),
            ("rank", 0) => WindowFunction::Ranking(Ranking::Rank),
            ("dense_rank", 0) => WindowFunction::Ranking(Ranking::DenseRank),
            ("percent_rank", 0) => WindowFunction::PercentRank,
            ("cume_dist", 0) => WindowFunction::CumeDist,
            ("first_value", 1) => WindowFunction::FirstValue,
            ("last_value", 1) => WindowFunction::LastValue,
            ("ntile", 1) => WindowFunction::Ntile(positive(args.remove(0), NTILE_ARGUMENT)?),
            ("nth_value", 2) => WindowFunction::NthValue(positive(args.remove(1), NTH_ARGUMENT)?),
            ("lag" | "lead", count @ 1..=3) => {
                let distance = if count == 1 { 1 } else { number(args.remove(1))? };
                WindowFunction::Shift(if call.name == "lag" { -distance } else { distance })
            }
            _ => return Err(undefined()),
        };
        let ty = match function {
            WindowFunction::Ranking(_) => Type::Int8,
            WindowFunction::Ntile(_) => Type::Int4,
            WindowFunction::PercentRank | WindowFunction::CumeDist => Type::Float8,
            _ => {
                let types: Vec<_> = args.iter().map(|it| it.ty.base()).collect();
                sql_scalar::common_type(&types, call.name).map_err(|_| undefined())?
            }
        };
        args.iter_mut().try_for_each(|it| crate::query::convert(it, &ty))?;
        Ok((function, ty))
    }

    /// Adds one operator for the calls that share their partitioning and order.
    pub(crate) fn add_windows(&mut self, plan: &mut Plan, slots: &[usize]) -> Result<()> {
        for first in slots {
            let Some(Deferred::Window(partition, order, call)) = self.slots.deferred(*first) else {
                continue;
            };
            if plan.slots.contains(first) {
                continue;
            }
            let inherits = |call: &WindowCall| {
                self.revision >= 1
                    && partition.is_empty()
                    && order.is_empty()
                    && !plan.order.is_empty()
                    && counts_rows(call)
            };
            let is_inherited = inherits(call);
            let (mut added, mut calls) = (Vec::new(), Vec::new());
            for slot in slots {
                if let Some(Deferred::Window(keys, sort, call)) = self.slots.deferred(*slot)
                    && (keys, sort) == (partition, order)
                    && inherits(call) == is_inherited
                {
                    added.push(*slot);
                    calls.push(WindowCall::clone(call));
                }
            }
            let order = if is_inherited { &plan.order } else { order };
            let (mut partition, mut order) = (partition.clone(), order.clone());
            let mut scalars: Vec<_> = partition.iter_mut().collect();
            scalars.extend(order.iter_mut().map(|it| &mut it.value));
            for call in &mut calls {
                scalars.extend(call.args.iter_mut().chain(&mut call.filter));
                for bound in [&mut call.frame.start, &mut call.frame.end] {
                    if let FrameBound::Value(value) = bound {
                        scalars.push(value);
                    }
                }
            }
            self.place(plan, scalars)?;
            plan.rel = Rel::Window { input: Box::new(plan.take()), partition, order, calls };
            plan.slots.extend(added);
            self.budget.admit(&plan.rel)?;
        }
        Ok(())
    }
}
