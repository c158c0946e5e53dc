//! EARLIEST_BY_OFFSET and LATEST_BY_OFFSET.

use sql_types::{SqlType, Value};

use super::{Accumulator, Definition, Step, constant, field, size, struct_of};
use crate::Error;
use crate::compile::Call;
use crate::values::{Content, array, structure};

pub(super) fn define(call: &Call<'_>, is_latest: bool) -> Result<Definition, Error> {
    let count = (call.type_of(1) == SqlType::Integer).then(|| size(call, 1)).transpose()?;
    let flag = 1 + usize::from(count.is_some());
    let ignores_nulls = flag >= call.arguments.len() || constant(call, flag)?.is_true();
    let state_type =
        SqlType::array(struct_of([("SEQ", SqlType::Bigint), ("VAL", call.type_of(0))]));
    Ok(Definition::new(call, state_type, ByOffset { is_latest, count, ignores_nulls }))
}

/// Keeps values with their sequence numbers, in ascending order.
struct ByOffset {
    is_latest: bool,
    /// How many to return as an array; `None` for a single value.
    count: Option<usize>,
    ignores_nulls: bool,
}

fn sequence(entry: &Value) -> i64 {
    field(entry, 0).long()
}

impl ByOffset {
    fn trimmed<'a>(&self, entries: impl Iterator<Item = &'a Value>, length: usize) -> Value {
        let count = self.count.unwrap_or(1);
        let skipped = if self.is_latest { length.saturating_sub(count) } else { 0 };
        array(entries.skip(skipped).take(count).cloned())
    }
}

impl Accumulator for ByOffset {
    fn initial(&self) -> Value {
        array([])
    }

    fn add(&self, state: &mut Value, arguments: &[Value], offset: i64) -> Step {
        let entries = state.items();
        let is_full = !self.is_latest && entries.len() >= self.count.unwrap_or(1);
        if is_full || (self.ignores_nulls && arguments[0].is_null()) {
            return Ok(());
        }
        // After a join the offsets come from several topics, but a new row is always the latest.
        let offset = entries.last().map_or(offset, |last| sequence(last).max(offset));
        let new = structure([Value::Bigint(offset), arguments[0].clone()]);
        *state = self.trimmed(entries.iter().chain([&new]), entries.len() + 1);
        Ok(())
    }

    fn merge(&self, state: &mut Value, other: &Value) -> Step {
        let mut entries = [state.items(), other.items()].concat();
        entries.sort_by_key(sequence);
        *state = self.trimmed(entries.iter(), entries.len());
        Ok(())
    }

    fn result(&self, state: &Value) -> Value {
        let mut values = state.items().iter().map(|entry| field(entry, 1).clone());
        if self.count.is_some() { array(values) } else { values.next().unwrap_or_default() }
    }
}
