//! Series and random values.

use std::iter::successors;

use super::integer;
use crate::Body::{Set, Strict};
use crate::{Builtin, Call, Datum, Decimal, Error, Result, Rows, Value, numeric, wire};

#[rustfmt::skip]
pub(super) const TABLE: &[Builtin] = &[
    ("generate_series", &["(start int4, stop int4, step int4=1) -> int4", "(start int8, stop int8, step int8=1) -> int8", "(start numeric, stop numeric, step numeric=1) -> numeric"],
        "The numbers from start to stop, inclusive.", Set(series)),
    ("random", &["() -> float8 volatile total"], "A pseudorandom number that is at least 0 and less than 1.",
        Strict(|_, c| Ok(Value::Double((c.env.random() >> 11) as f64 / (1_u64 << 53) as f64)))),
    ("gen_random_uuid", &["() -> uuid volatile"], "A version 4 UUID from the operating system's random source.", Strict(|_, _| random_uuid())),
];

fn series(args: &[Value], call: &Call<'_>) -> Result<Rows> {
    match args {
        [Value::Decimal(start), Value::Decimal(stop), Value::Decimal(step)]
            if step.signum() != 0 =>
        {
            let (stop, step, beyond) = (stop.clone(), step.clone(), step.signum().cmp(&0));
            let numbers =
                successors(Some(Decimal::clone(start)), move |x| Some(numeric::add(x, &step)));
            let numbers = numbers.take_while(move |x| numeric::compare(x, &stop) != beyond);
            Ok(Box::new(numbers.map(|x| Ok(vec![Value::decimal(x)]))))
        }
        [start, stop, step] if step.int() != 0 => {
            let (stop, step, ty) = (stop.int(), step.int(), call.ty.clone());
            let numbers = successors(Some(start.int()), move |x| x.checked_add(step));
            let numbers = numbers.take_while(move |x| x.cmp(&stop) != step.cmp(&0));
            Ok(Box::new(numbers.map(move |x| Ok(vec![integer(Some(x), &ty)?]))))
        }
        _ => Err(Error::invalid_parameter("step size cannot equal zero")),
    }
}

/// Applications use these as tokens, so they do not come from the predictable [`crate::Env`].
fn random_uuid() -> Result<Value> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes)
        .map_err(|error| Error::internal(format!("no random source: {error}")))?;
    bytes[6] = (bytes[6] & 0x0f) | 0x40;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    Ok(wire::uuid(bytes))
}
