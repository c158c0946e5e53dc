//! Aggregates that keep values: lists, sets, counts by value, and the greatest values.

use sql_types::{Field, SqlType, Value};

use super::{Accumulator, Definition, Step, field, size};
use crate::compile::Call;
use crate::values::{Content, array, structure};
use crate::{Error, EvalError, compare};

/// The most values of a list, a set or a histogram, unless a setting says how many to keep.
const VALUES_MAX: usize = 1000;

pub(super) fn list(call: &Call<'_>) -> Result<Definition, Error> {
    let limit = call.compiler.options.collect_list_limit;
    Ok(Definition::new(call, call.returns.clone(), Collect { limit, is_set: false }))
}

pub(super) fn set(call: &Call<'_>) -> Result<Definition, Error> {
    let limit = call.compiler.options.collect_set_limit;
    Ok(Definition::new(call, call.returns.clone(), Collect { limit, is_set: true }))
}

struct Collect {
    /// The user has asked to drop the values beyond it.
    limit: Option<usize>,
    is_set: bool,
}

impl Collect {
    fn extend(&self, state: &mut Value, values: &[Value]) -> Step {
        let items = state.items();
        let new = values.iter().filter(|value| !self.is_set || !items.contains(value));
        let room = self.limit.map_or(usize::MAX, |limit| limit.saturating_sub(items.len()));
        let new: Vec<&Value> = new.take(room).collect();
        if new.is_empty() {
            return Ok(());
        }
        if self.limit.is_none() && items.len() + new.len() > VALUES_MAX {
            let name = if self.is_set { "collect_set" } else { "collect_list" };
            return Err(EvalError::new(format!(
                "A group has more than {VALUES_MAX} values. Set ksql.functions.{name}.limit to the \
                 number of values to keep"
            )));
        }
        *state = array(items.iter().chain(new).cloned());
        Ok(())
    }
}

impl Accumulator for Collect {
    fn initial(&self) -> Value {
        array([])
    }

    fn add(&self, state: &mut Value, arguments: &[Value], _: i64) -> Step {
        self.extend(state, arguments)
    }

    fn merge(&self, state: &mut Value, other: &Value) -> Step {
        self.extend(state, other.items())
    }

    fn can_undo(&self) -> bool {
        !self.is_set
    }

    fn undo(&self, state: &mut Value, arguments: &[Value]) -> Step {
        let items = state.items();
        if let Some(at) = items.iter().rposition(|item| *item == arguments[0]) {
            *state = array(items[..at].iter().chain(&items[at + 1..]).cloned());
        }
        Ok(())
    }
}

pub(super) fn histogram(call: &Call<'_>) -> Result<Definition, Error> {
    Ok(Definition::new(call, call.returns.clone(), Counts { is_histogram: true }))
}

pub(super) fn attribute(call: &Call<'_>) -> Result<Definition, Error> {
    let state_type = SqlType::map(call.returns.clone(), SqlType::Bigint);
    Ok(Definition::new(call, state_type, Counts { is_histogram: false }))
}

/// Counts the rows of each value.
struct Counts {
    is_histogram: bool,
}

impl Counts {
    fn change(&self, state: &mut Value, changes: &[(Value, Value)]) -> Step {
        let mut counts = state.entries().to_vec();
        for (value, change) in changes {
            let is_ignored = self.is_histogram && value.is_null();
            match counts.iter_mut().find(|(known, _)| known == value) {
                Some((_, count)) => *count = Value::Bigint(count.long() + change.long()),
                None if is_ignored => {}
                None => counts.push((value.clone(), change.clone())),
            }
        }
        counts.retain(|(_, count)| count.long() > 0);
        if self.is_histogram && counts.len() > VALUES_MAX {
            return Err(EvalError::new(format!(
                "A group has more than {VALUES_MAX} distinct values. Add the value to GROUP BY"
            )));
        }
        *state = Value::Map(counts.into());
        Ok(())
    }
}

impl Accumulator for Counts {
    fn initial(&self) -> Value {
        Value::Map([].into())
    }

    fn add(&self, state: &mut Value, arguments: &[Value], _: i64) -> Step {
        self.change(state, &[(arguments[0].clone(), Value::Bigint(1))])
    }

    fn merge(&self, state: &mut Value, other: &Value) -> Step {
        self.change(state, other.entries())
    }

    fn result(&self, state: &Value) -> Value {
        match state.entries() {
            _ if self.is_histogram => state.clone(),
            [(only, _)] => only.clone(),
            _ => Value::Null,
        }
    }

    fn can_undo(&self) -> bool {
        true
    }

    fn undo(&self, state: &mut Value, arguments: &[Value]) -> Step {
        self.change(state, &[(arguments[0].clone(), Value::Bigint(-1))])
    }
}

pub(super) fn distinct(call: &Call<'_>) -> Result<Definition, Error> {
    Ok(Definition::new(call, SqlType::map(call.type_of(0), SqlType::Bigint), Distinct))
}

/// Counts the rows of each value, in the order of the values.
struct Distinct;

impl Distinct {
    fn change(state: &mut Value, changes: &[(Value, Value)]) -> Step {
        let mut counts = state.entries().to_vec();
        for (value, change) in changes.iter().filter(|(value, _)| !value.is_null()) {
            match counts.binary_search_by(|(known, _)| compare(known, value)) {
                Ok(at) => counts[at].1 = Value::Bigint(counts[at].1.long() + change.long()),
                Err(at) => counts.insert(at, (value.clone(), change.clone())),
            }
        }
        counts.retain(|(_, count)| count.long() > 0);
        *state = Value::Map(counts.into());
        Ok(())
    }
}

impl Accumulator for Distinct {
    fn initial(&self) -> Value {
        Value::Map([].into())
    }

    fn add(&self, state: &mut Value, arguments: &[Value], _: i64) -> Step {
        Self::change(state, &[(arguments[0].clone(), Value::Bigint(1))])
    }

    fn merge(&self, state: &mut Value, other: &Value) -> Step {
        Self::change(state, other.entries())
    }

    fn result(&self, state: &Value) -> Value {
        Value::Bigint(state.entries().len() as i64)
    }

    fn can_undo(&self) -> bool {
        true
    }

    fn undo(&self, state: &mut Value, arguments: &[Value]) -> Step {
        Self::change(state, &[(arguments[0].clone(), Value::Bigint(-1))])
    }
}

pub(super) fn top(call: &Call<'_>, is_distinct: bool) -> Result<Definition, Error> {
    let values = call.arguments.len() - 1;
    let others =
        (1..values).map(|index| Field::new(format!("col{}", index - 1), call.type_of(index)));
    let fields = [Field::new("sort_col", call.type_of(0))].into_iter().chain(others);
    let ty =
        if values == 1 { call.returns.clone() } else { SqlType::array(SqlType::structure(fields)) };
    let top = Top { k: size(call, values)?, is_distinct };
    Ok(Definition { sql_type: ty.clone(), ..Definition::new(call, ty, top) })
}

/// Keeps the greatest values in descending order; of equal ones the earlier comes first.
struct Top {
    k: usize,
    is_distinct: bool,
}

impl Top {
    fn insert(&self, state: &mut Value, new: &Value) {
        fn key(item: &Value) -> &Value {
            if matches!(item, Value::Struct(_)) { field(item, 0) } else { item }
        }
        let items = state.items();
        let at = items.partition_point(|item| compare(key(item), key(new)).is_ge());
        let is_repeated = self.is_distinct && items[..at].last() == Some(new);
        if at < self.k && !is_repeated && !key(new).is_null() {
            *state =
                array(items[..at].iter().chain([new]).chain(&items[at..]).take(self.k).cloned());
        }
    }
}

impl Accumulator for Top {
    fn initial(&self) -> Value {
        array([])
    }

    fn add(&self, state: &mut Value, arguments: &[Value], _: i64) -> Step {
        match &arguments[..arguments.len() - 1] {
            [value] => self.insert(state, value),
            values => self.insert(state, &structure(values.iter().cloned())),
        }
        Ok(())
    }

    fn merge(&self, state: &mut Value, other: &Value) -> Step {
        other.items().iter().for_each(|item| self.insert(state, item));
        Ok(())
    }
}
