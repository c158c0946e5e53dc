//! How one aggregate call is maintained: a value in its group's entry, and perhaps further entries.

use sql_algebra::AggregateCall;
use sql_scalar::{AggregateClass, Datum, Error, Result, sort_key};
use sql_types::Value;

use super::Context;
use crate::key_table::Key;
use crate::state::{Cursor, add_copies, pop_number};
use crate::{Change, Row, keys, row_bytes};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Method {
    /// The function's own state is enough.
    Running,
    /// An entry counts each value, and the function's state has those that occur.
    Distinct,
    /// The entries are the values, best first. The state is the first of them with its key, so that
    /// a search for the next one does not pass the tombstones of earlier ones.
    Extreme,
    /// The entries are the arguments in the call's order. The state is the result in a struct, or
    /// the message of its error.
    Recomputed,
}

#[derive(Clone)]
pub(crate) struct Accumulator {
    pub(crate) call: AggregateCall,
    pub(crate) method: Method,
}

/// The changes of a call's entries in one group, in the order of their keys. None has the weight 0.
pub(super) type Entries = Vec<(Key, Change)>;

/// What one row contributes to a call.
#[derive(Clone, Default)]
pub(super) struct Contribution {
    pub(super) counts: bool,
    /// See [`Accumulator::args`].
    args: Row,
    pub(super) key: Vec<u8>,
}

impl Accumulator {
    pub(crate) fn new(call: &AggregateCall, is_append_only: bool) -> Self {
        let method = match call.function.class() {
            AggregateClass::Invertible if call.distinct => Method::Distinct,
            AggregateClass::Min | AggregateClass::Max if !is_append_only => Method::Extreme,
            AggregateClass::Holistic => Method::Recomputed,
            _ => Method::Running,
        };
        Self { call: call.clone(), method }
    }

    /// Returns the only argument if it is a column, which then needs no copy.
    #[inline]
    fn column<'a>(&self, row: &'a [Value]) -> Option<&'a [Value]> {
        let [only] = &self.call.args[..] else { return None };
        row.get(only.as_column()?).map(std::slice::from_ref)
    }

    /// Returns the arguments of a row that was [evaluated](Self::evaluate).
    #[inline]
    pub(super) fn args<'a>(&self, row: &'a [Value], given: &'a Contribution) -> &'a [Value] {
        self.column(row).unwrap_or(&given.args)
    }

    /// Whether its entries need no arguments, since they are only counted.
    #[inline]
    pub(super) fn counts_entries(&self, is_once: bool) -> bool {
        is_once && self.method == Method::Distinct && self.call.function.is_count()
    }

    #[inline]
    pub(super) fn evaluate(
        &self,
        row: &[Value],
        out: &mut Contribution,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        let (call, Contribution { counts, args, key }) = (&self.call, out);
        *counts = call.filter.as_ref().map_or(Ok(true), |filter| filter.test(row, cx.env))?;
        if !*counts {
            return Ok(());
        }
        let column = self.column(row);
        if column.is_none() {
            args.clear();
            for arg in &call.args {
                args.push(arg.eval(row, cx.env)?);
            }
        }
        let args = column.unwrap_or(args);
        key.clear();
        match self.method {
            Method::Running => return Ok(()),
            Method::Extreme => {
                *counts = !args[0].is_null();
                let descending = matches!(call.function.class(), AggregateClass::Max);
                sort_key(&args[0], &call.args[0].ty, descending, false, key);
                key.extend(cx.state.identity(args));
            }
            Method::Recomputed if !call.distinct => *key = cx.position(&call.order, row)?,
            Method::Distinct | Method::Recomputed => {
                *counts = !(self.counts_entries(cx.is_once) && args.iter().any(Value::is_null));
                keys::append_order(&call.order, row, cx.env, key)?;
                keys::append_values(args.iter().zip(call.args.iter().map(|arg| &arg.ty)), key);
            }
        }
        cx.check_sort_key(key)
    }

    /// Applies changes to the entries under `prefix`, and to the state. Returns the error of a
    /// recomputed result. In a query that runs once, only such a call has any entries left.
    pub(super) fn apply(
        &self,
        prefix: &[u8],
        changes: Entries,
        state: &mut Value,
        cx: &mut Context<'_>,
    ) -> Result<Option<Error>> {
        cx.work += changes.len();
        if cx.is_once {
            return Ok(self.fold(&Vec::from_iter(changes.into_iter().map(|it| it.1)), state, cx));
        }
        let mut is_best_deleted = false;
        for (suffix, (args, weight)) in changes {
            let key = [prefix, &suffix[..]].concat();
            // The stored spelling of a distinct value is the one that the state has.
            let (old, args) =
                cx.state.get(&key)?.map_or((0, args), |mut it| (pop_number(&mut it), it));
            let new = add_copies(old, weight)?;
            cx.state.put_copies(&key, &args, new)?;
            if self.method == Method::Distinct && (old == 0 || new == 0) {
                self.call.function.add(state, &args, weight.signum());
            } else if self.method == Method::Extreme {
                let best = state.items().first().map(Datum::bytes);
                is_best_deleted |= new == 0 && best == Some(&suffix[..]);
                if best.is_none_or(|best| &suffix[..] < best) {
                    *state = extreme(&suffix, &args);
                }
            }
        }
        if is_best_deleted {
            let next = Cursor::starting(prefix, state.items()[0].bytes()).next(&mut cx.state)?;
            *state = next.map_or(Value::Null, |(key, args)| extreme(&key[prefix.len()..], &args));
        }
        if self.method != Method::Recomputed {
            return Ok(None);
        }
        let (mut cursor, mut all, mut bytes) = (Cursor::all(prefix.to_vec()), Vec::new(), 0);
        while let Some((_, mut args)) = cursor.next(&mut cx.state)? {
            bytes += row_bytes(&args);
            cx.load(bytes)?;
            let copies = pop_number(&mut args);
            all.push((args, copies));
        }
        cx.work += all.len();
        Ok(self.fold(&all, state, cx))
    }

    /// Computes the state from all entries.
    fn fold(&self, all: &[(Row, i64)], state: &mut Value, cx: &Context<'_>) -> Option<Error> {
        let AggregateCall { function, distinct, .. } = &self.call;
        let mut rows =
            all.iter().map(|(args, copies)| (&args[..], if *distinct { 1 } else { *copies }));
        let result = function.fold(&mut rows, cx.env);
        *state = match &result {
            Ok(value) => Value::Struct([value.clone()].into()),
            Err(error) => Value::string(&error.message),
        };
        result.err()
    }

    pub(super) fn result(&self, state: &Value) -> Result<Value> {
        match (self.method, state) {
            (Method::Running | Method::Distinct, _) => self.call.function.finish(state),
            (_, Value::String(message)) => Err(Error::new("22000", message.as_str())),
            _ => Ok(state.items().last().cloned().unwrap_or_else(|| self.call.function.empty())),
        }
    }
}

fn extreme(key: &[u8], args: &[Value]) -> Value {
    Value::Struct([Value::Bytes(key.into()), args[0].clone()].into())
}
