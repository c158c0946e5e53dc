//! The evaluator. Columns and constants are borrowed, and arguments stay on the stack.

use std::borrow::Cow;

use smallvec::SmallVec;

use crate::{
    Call, Comparison, Datum, Env, Error, Function, Kind, Result, Scalar, Type, Value, ValueSet,
    check_size, compare, datum,
};

/// `None` is SQL's unknown.
type Truth = Result<Option<bool>>;

impl Scalar {
    #[inline]
    pub fn eval(&self, row: &[Value], env: &Env) -> Result<Value> {
        match self.leaf(row) {
            Some(value) => Ok(value.clone()),
            None => Input { row, env }.compute(self),
        }
    }

    #[inline]
    pub fn eval_ref<'a>(&'a self, row: &'a [Value], env: &Env) -> Result<Cow<'a, Value>> {
        match self.leaf(row) {
            Some(value) => Ok(Cow::Borrowed(value)),
            None => Input { row, env }.compute(self).map(Cow::Owned),
        }
    }

    /// Evaluates a condition as `WHERE` does: NULL is false, also in a term of `AND`.
    pub fn test(&self, row: &[Value], env: &Env) -> Result<bool> {
        if let Kind::Compare { op, left, right } = &self.kind
            && let (Some(a), Some(b)) = (left.leaf(row), right.leaf(row))
        {
            return Ok(compared(*op, a, b, &right.ty) == Some(true));
        }
        let truth = match &self.kind {
            Kind::And(terms) => connect(true, terms.iter().map(|it| it.test(row, env).map(Some))),
            _ => Input { row, env }.truth(self),
        };
        Ok(truth? == Some(true))
    }

    #[inline]
    fn leaf<'a>(&'a self, row: &'a [Value]) -> Option<&'a Value> {
        match &self.kind {
            Kind::Column(index) => row.get(*index),
            Kind::Constant(value) => Some(value),
            _ => None,
        }
    }
}

struct Input<'a> {
    row: &'a [Value],
    env: &'a Env,
}

impl Input<'_> {
    #[inline]
    fn value(&self, scalar: &Scalar) -> Result<Value> {
        scalar.eval(self.row, self.env)
    }

    fn compute(&self, scalar: &Scalar) -> Result<Value> {
        match &scalar.kind {
            Kind::Call { function, args } => {
                self.call(function, &Call { env: self.env, args, ty: &scalar.ty })
            }
            Kind::Constant(value) => Ok(value.clone()),
            Kind::Cast(inner) => self.value(inner),
            Kind::Case { operand, branches, otherwise } => {
                self.value(self.branch(operand.as_deref(), branches)?.unwrap_or(otherwise))
            }
            Kind::Coalesce(args) => {
                let mut values = args.iter().map(|arg| self.value(arg));
                values.find(|value| !matches!(value, Ok(Value::Null))).unwrap_or(Ok(Value::Null))
            }
            Kind::MapArray { array, element } => self.map(array, element),
            Kind::Field { record, index } => {
                let record = record.eval_ref(self.row, self.env)?;
                Ok(record.items().get(*index).cloned().unwrap_or_default())
            }
            Kind::Column(_) | Kind::Outer { .. } | Kind::Parameter(_) => {
                Err(Error::internal(format!("{scalar} has no value")))
            }
            Kind::Compare { .. }
            | Kind::And(_)
            | Kind::Or(_)
            | Kind::Not(_)
            | Kind::IsNull(_)
            | Kind::InList { .. }
            | Kind::Quantified { .. } => {
                Ok(self.truth(scalar)?.map_or(Value::Null, Value::Boolean))
            }
        }
    }

    fn truth(&self, scalar: &Scalar) -> Truth {
        match &scalar.kind {
            Kind::Compare { op, left, right } => {
                self.compare(*op, &*left.eval_ref(self.row, self.env)?, right)
            }
            Kind::And(terms) => connect(true, terms.iter().map(|term| self.truth(term))),
            Kind::Or(terms) => connect(false, terms.iter().map(|term| self.truth(term))),
            Kind::Not(inner) => Ok(self.truth(inner)?.map(|holds| !holds)),
            Kind::IsNull(inner) => Ok(Some(inner.eval_ref(self.row, self.env)?.is_null())),
            Kind::InList { value, set: Some(set), .. } => self.search(value, set, false),
            Kind::Quantified { value, set: Some(set), all, .. } => self.search(value, set, *all),
            Kind::InList { value, list, set: None } => {
                let value = value.eval_ref(self.row, self.env)?;
                connect(false, list.iter().map(|item| self.compare(Comparison::Eq, &value, item)))
            }
            Kind::Quantified { value, array, test, all, set: None } => {
                self.quantify(value, array, test, *all)
            }
            _ => self.value(scalar).map(|value| (!value.is_null()).then(|| value.bool())),
        }
    }

    fn search(&self, value: &Scalar, set: &ValueSet, is_negated: bool) -> Truth {
        Ok(set.contains(&*value.eval_ref(self.row, self.env)?).map(|found| found != is_negated))
    }

    fn compare(&self, op: Comparison, left: &Value, right: &Scalar) -> Truth {
        Ok(compared(op, left, &*right.eval_ref(self.row, self.env)?, &right.ty))
    }

    fn call(&self, function: &Function, call: &Call<'_>) -> Result<Value> {
        match call.args {
            [a] => function.apply(std::slice::from_ref(&*a.eval_ref(self.row, self.env)?), call),
            [a, b] => function.apply(&[self.value(a)?, self.value(b)?], call),
            args => {
                let (mut values, mut bytes) = (SmallVec::<Value, 4>::new(), 0);
                for arg in args {
                    let value = self.value(arg)?;
                    bytes += datum::size(&value);
                    check_size(bytes)?;
                    values.push(value);
                }
                function.apply(&values, call)
            }
        }
    }

    fn branch<'s>(
        &self,
        operand: Option<&Scalar>,
        branches: &'s [(Scalar, Scalar)],
    ) -> Result<Option<&'s Scalar>> {
        let operand = operand.map(|operand| self.value(operand)).transpose()?;
        for (when, then) in branches {
            let truth = match &operand {
                Some(operand) => self.compare(Comparison::Eq, operand, when),
                None => self.truth(when),
            };
            if truth? == Some(true) {
                return Ok(Some(then));
            }
        }
        Ok(None)
    }

    fn quantify(&self, value: &Scalar, array: &Scalar, test: &Scalar, all: bool) -> Truth {
        let mut pair = [self.value(value)?, Value::Null];
        let Value::Array(items) = self.value(array)? else { return Ok(None) };
        let truths = items.iter().map(|item| {
            pair[1] = item.clone();
            Input { row: &pair, env: self.env }.truth(test)
        });
        connect(all, truths)
    }

    fn map(&self, array: &Scalar, element: &Scalar) -> Result<Value> {
        let Value::Array(items) = self.value(array)? else { return Ok(Value::Null) };
        datum::collect(&mut items.chunks(1).map(|item| element.eval(item, self.env)))
            .map(Value::Array)
    }
}

#[inline]
fn compared(op: Comparison, left: &Value, right: &Value, ty: &Type) -> Option<bool> {
    let is_known = op == Comparison::NotDistinct || !(left.is_null() || right.is_null());
    is_known.then(|| op.holds(compare(left, right, ty)))
}

/// Three-valued AND or OR. A term that decides the result hides the errors of the others, so the
/// optimizer may reorder terms.
fn connect(is_and: bool, terms: impl Iterator<Item = Truth>) -> Truth {
    let mut result = Ok(Some(is_and));
    for term in terms {
        match term {
            Ok(Some(holds)) if holds != is_and => return term,
            Ok(None) | Err(_) if result.is_ok() => result = term,
            _ => {}
        }
    }
    result
}
