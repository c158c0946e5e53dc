//! Functions that apply a lambda to the members of an array or map.

use sql_types::Value;

use crate::EvalError;
use crate::code::{Code, Frame};
use crate::compile::Call;
use crate::registry::Body::Build;
use crate::registry::Builtin;
use crate::values::{Content, Outcome, array, map};

#[rustfmt::skip]
pub(crate) const FUNCTIONS: &[Builtin] = &[
    ("filter", &["(array ARRAY<T>, test (T) => BOOLEAN) -> ARRAY<T>", "(map MAP<K, V>, test (K, V) => BOOLEAN) -> MAP<K, V>"],
        "The members for which the lambda is true.", Build(|call| over(call, filter))),
    ("reduce", &["(array ARRAY<T>, state S, step (S, T) => S) -> S", "(map MAP<K, V>, state S, step (S, K, V) => S) -> S"],
        "Folds the members into the state, which is the result for a NULL collection.", Build(|call| over(call, reduce))),
    ("transform", &["(array ARRAY<T>, element (T) => R) -> ARRAY<R>", "(map MAP<K, V>, key (K, V) => Q, value (K, V) => R) -> MAP<Q, R>"],
        "Replaces each member with the lambda's result. The new keys of a map must be distinct.", Build(|call| over(call, transform))),
];

/// Calls `run` with the collection and the code of the other arguments.
fn over(call: Call<'_>, run: fn(&Value, &[Code], &mut Frame<'_>) -> Outcome) -> Code {
    let codes = call.codes();
    Code::new(move |frame| run(&*codes[0].get(frame)?, &codes[1..], frame))
}

fn filter(collection: &Value, codes: &[Code], frame: &mut Frame<'_>) -> Outcome {
    let (mut items, mut entries) = (Vec::new(), Vec::new());
    for item in collection.items() {
        items.extend(codes[0].apply(frame, &[item])?.is_true().then(|| item.clone()));
    }
    for entry in collection.entries() {
        entries
            .extend(codes[0].apply(frame, &[&entry.0, &entry.1])?.is_true().then(|| entry.clone()));
    }
    Ok(match collection {
        Value::Array(_) => array(items),
        Value::Map(_) => Value::Map(entries.into()),
        _ => Value::Null,
    })
}

fn reduce(collection: &Value, codes: &[Code], frame: &mut Frame<'_>) -> Outcome {
    let mut state = codes[0].eval(frame)?;
    if state.is_null() {
        return Ok(state);
    }
    for item in collection.items() {
        state = codes[1].apply(frame, &[&state, item])?;
    }
    for (key, value) in collection.entries() {
        state = codes[1].apply(frame, &[&state, key, value])?;
    }
    frame.charge(state.deep_size())?;
    Ok(state)
}

fn transform(collection: &Value, codes: &[Code], frame: &mut Frame<'_>) -> Outcome {
    // A result that is shared costs little here, but its full size when it is written.
    let mut apply = |code: &Code, arguments: &[&Value]| {
        let value = code.apply(frame, arguments)?;
        frame.charge(value.deep_size()).map(|()| value)
    };
    match collection {
        Value::Array(items) => Ok(Value::Array(
            items.iter().map(|item| apply(&codes[0], &[item])).collect::<Result<_, _>>()?,
        )),
        Value::Map(entries) => {
            let pairs = entries
                .iter()
                .map(|(k, v)| Ok((apply(&codes[0], &[k, v])?, apply(&codes[1], &[k, v])?)));
            let result = map(pairs.collect::<Result<Vec<_>, EvalError>>()?);
            if result.entries().len() < entries.len() {
                return Err(EvalError::new("TRANSFORM: Two entries have the same new key"));
            }
            Ok(result)
        }
        _ => Ok(Value::Null),
    }
}
