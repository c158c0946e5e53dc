//! Aggregate functions.

mod exact;
mod holistic;
mod running;
mod statistics;
mod sums;
mod table;

use std::cmp::Ordering;

use holistic::Group;
pub use running::Running;
use sums::{Sums, Terms};
pub(crate) use table::TABLE;

use crate::resolve::calls::choose_function;
use crate::{Body, Datum, Env, Error, Function, Result, Scalar, Type, Value, code, compare};

/// What an operator must keep to maintain an aggregate under retractions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AggregateClass {
    /// Only the state of [`Aggregate::add`].
    Invertible,
    /// The group's values in order. The result is the least that is not NULL.
    Min,
    Max,
    /// The group's rows, for [`Aggregate::fold`].
    Holistic,
}

#[derive(Clone, Copy)]
pub(crate) enum Method {
    Count,
    /// Keeps sums of these terms. The function gets those of at least one row.
    Summed(Terms, fn(&Sums<'_>) -> Result<Value>),
    /// Keeps the value that compares like this with the others.
    Extreme(Ordering),
    /// The function gets at least one row.
    Holistic(fn(&Group<'_>) -> Result<Value>),
    /// The arguments are the sorted value and then the direct ones. NULL values are left out.
    OrderedSet(fn(&Group<'_>) -> Result<Value>),
}

/// An aggregate function for arguments of given types.
#[derive(Clone, Debug, PartialEq)]
pub struct Aggregate {
    function: Function,
    inputs: Vec<Type>,
    ty: Type,
}

crate::stored_struct!(Aggregate { function, inputs, ty });

/// Resolves an aggregate and casts its arguments. `count(*)` has none.
pub fn aggregate(name: &str, args: Vec<Scalar>) -> Result<(Aggregate, Vec<Scalar>)> {
    let mut choice = choose_function(name, &args)?;
    let args = match (choice.function.body(), &args[..]) {
        // The overload for text serves an enum too, in the enum's order.
        (Body::Aggregate(Method::Extreme(_)), [only]) if only.ty.labels().is_some() => {
            choice.results[0].ty = only.ty.clone();
            args
        }
        _ => choice.arguments(args)?,
    };
    match choice.function.body() {
        Body::Aggregate(Method::Extreme(_) | Method::OrderedSet(_))
            if !args[0].ty.is_comparable() =>
        {
            let message =
                format!("could not identify an ordering operator for type {}", args[0].ty);
            Err(Error::new(code::UNDEFINED_FUNCTION, message))
        }
        Body::Aggregate(method) => {
            // A view would otherwise be created, and then fail for every group.
            if let (Method::OrderedSet(_), [_, fractions]) = (method, args.as_slice()) {
                fractions.as_constant().map_or(Ok(()), holistic::check_fractions)?;
            }
            let inputs = args.iter().map(|arg| arg.ty.clone()).collect();
            Ok((
                Aggregate { function: choice.function, inputs, ty: choice.results.remove(0).ty },
                args,
            ))
        }
        _ => {
            Err(Error::new(code::WRONG_OBJECT_TYPE, format!("{name} is not an aggregate function")))
        }
    }
}

impl Aggregate {
    pub fn name(&self) -> &str {
        self.function.name()
    }

    pub fn ty(&self) -> &Type {
        &self.ty
    }

    pub fn class(&self) -> AggregateClass {
        match self.method() {
            Method::Count | Method::Summed(..) => AggregateClass::Invertible,
            Method::Extreme(Ordering::Less) => AggregateClass::Min,
            Method::Extreme(_) => AggregateClass::Max,
            Method::Holistic(_) | Method::OrderedSet(_) => AggregateClass::Holistic,
        }
    }

    /// Returns the result for no rows.
    pub fn empty(&self) -> Value {
        if matches!(self.method(), Method::Count) { Value::Bigint(0) } else { Value::Null }
    }

    /// Whether it only counts the rows without a NULL argument. It then takes no arguments as such a row.
    pub fn is_count(&self) -> bool {
        matches!(self.method(), Method::Count)
    }

    /// Does what [`Self::add`] does, without allocating for sums of ordinary numbers.
    #[inline]
    pub fn accumulate(&self, running: &mut Running, args: &[Value], weight: i64) {
        match (self.method(), args) {
            (Method::Summed(Terms::Values, _), [value]) if !value.is_null() => {
                running.add_to_sum(value, weight)
            }
            _ => self.add(&mut running.state, args, weight),
        }
    }

    /// Adds `weight` copies of a row to a state, which starts as NULL. Only an invertible
    /// aggregate takes negative weights, and a holistic one has no state.
    #[inline]
    pub fn add(&self, state: &mut Value, args: &[Value], weight: i64) {
        match self.method() {
            _ if args.iter().any(Value::is_null) => {}
            Method::Count => *state = Value::Bigint(state.int().wrapping_add(weight)),
            Method::Summed(terms, _) => sums::add(state, terms, args, weight),
            _ => self.merge(state, &args[0]),
        }
    }

    /// Adds the rows of another state.
    pub fn merge(&self, state: &mut Value, other: &Value) {
        match self.method() {
            _ if other.is_null() => {}
            _ if state.is_null() => *state = other.clone(),
            Method::Count => self.add(state, &[], other.int()),
            Method::Summed(..) => sums::merge(state, other, &self.inputs[0]),
            Method::Extreme(order) if compare(state, other, &self.ty) != order => {
                *state = other.clone()
            }
            _ => {}
        }
    }

    pub fn finish(&self, state: &Value) -> Result<Value> {
        match self.method() {
            Method::Count => Ok(Value::Bigint(state.int())),
            Method::Summed(_, finish) => Sums::new(state, &self.inputs[0], &self.ty)
                .map_or(Ok(Value::Null), |it| finish(&it)),
            Method::Extreme(_) => Ok(state.clone()),
            _ => Err(Error::internal(format!("{} has no state", self.name()))),
        }
    }

    /// Computes an aggregate of any class from arguments and positive weights, in the call's order.
    pub fn fold(
        &self,
        rows: &mut dyn Iterator<Item = (&[Value], i64)>,
        env: &Env,
    ) -> Result<Value> {
        let (rows, fold): (Vec<_>, _) = match self.method() {
            Method::Holistic(fold) => (rows.collect(), fold),
            Method::OrderedSet(fold) => {
                (rows.filter(|(args, _)| !args[0].is_null()).collect(), fold)
            }
            _ => {
                let mut state = Value::Null;
                rows.for_each(|(args, weight)| self.add(&mut state, args, weight));
                return self.finish(&state);
            }
        };
        if rows.is_empty() {
            Ok(Value::Null)
        } else {
            fold(&Group { rows, inputs: &self.inputs, ty: &self.ty, env })
        }
    }

    #[inline]
    fn method(&self) -> Method {
        let Body::Aggregate(method) = self.function.body() else {
            unreachable!("`aggregate` checked the body")
        };
        *method
    }
}
