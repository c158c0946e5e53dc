//! Constant folding.

use crate::{Env, Kind, Scalar, Value, Volatility, datum};

/// The bytes of large constants that folding one expression may add to a plan.
const BUDGET: usize = 1 << 20;
/// Folding cannot be cancelled, so it stops after computing this many bytes of large values.
const COMPUTED_BYTES_MAX: usize = 64 << 20;
const SMALL_BYTES_MAX: usize = 256;

impl Scalar {
    /// Replaces the parts that are constant, and at most as volatile as `up_to`, by their values.
    /// A part that fails stays, so its error is raised only if a row reaches it.
    pub fn fold(&mut self, env: &Env, up_to: Volatility) {
        self.fold_counting(env, up_to, &mut 0);
    }

    /// Folds one of the expressions of a plan, which share the count of `computed` bytes.
    pub fn fold_counting(&mut self, env: &Env, up_to: Volatility, computed: &mut usize) {
        let mut budget = BUDGET;
        self.walk_mut(&mut |node| {
            if *computed > COMPUTED_BYTES_MAX {
                return;
            }
            node.index_constants();
            if let Some(value) = node.constant_value(env, up_to) {
                let bytes = datum::size(&value).saturating_sub(SMALL_BYTES_MAX);
                if bytes <= budget {
                    node.kind = Kind::Constant(value);
                }
                budget = budget.saturating_sub(bytes);
                *computed += bytes;
            } else if let Kind::And(terms) = &mut node.kind {
                *node = Scalar::and(std::mem::take(terms));
            } else if let Kind::Or(terms) = &mut node.kind {
                *node = Scalar::or(std::mem::take(terms));
            }
        });
    }

    fn constant_value(&self, env: &Env, up_to: Volatility) -> Option<Value> {
        let children = self.children();
        let has = |value: Value| children.iter().any(|child| child.as_constant() == Some(&value));
        match self.kind {
            Kind::Column(_) | Kind::Outer { .. } | Kind::Constant(_) | Kind::Parameter(_) => None,
            Kind::And(_) if has(Value::Boolean(false)) => Some(Value::Boolean(false)),
            Kind::Or(_) if has(Value::Boolean(true)) => Some(Value::Boolean(true)),
            _ if children.iter().any(|child| child.as_constant().is_none()) => None,
            _ if self.own_volatility() > up_to => None,
            _ => self.eval(&[], env).ok(),
        }
    }
}
