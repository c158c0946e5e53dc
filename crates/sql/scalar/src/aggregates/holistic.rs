//! Aggregates that need all rows of a group.

use std::iter::repeat_n;

use crate::datum::{self, interval, interval_parts};
use crate::{
    Datum, Env, Error, Result, Type, VALUE_BYTES_MAX, Value, check_size, code, compare, datetime,
    json, numbers,
};

/// The arguments of at least one row, in order and with their weights.
pub(crate) struct Group<'a> {
    pub(super) rows: Vec<(&'a [Value], i64)>,
    pub(super) inputs: &'a [Type],
    pub(super) ty: &'a Type,
    pub(super) env: &'a Env,
}

impl Group<'_> {
    /// Repeats each row by its weight. The size limit of the result bounds the caller's loop.
    fn each(&self) -> impl Iterator<Item = &[Value]> {
        self.rows.iter().flat_map(|(args, weight)| repeat_n(*args, (*weight).max(0) as usize))
    }

    fn present(&self) -> impl Iterator<Item = (&[Value], i64)> {
        self.rows.iter().copied().filter(|(args, _)| !args[0].is_null())
    }

    /// Fails if the memory pool has no room for a value that contains all rows.
    fn check_room(&self) -> Result<()> {
        let bytes = self.rows.iter().fold(0_usize, |sum, (args, weight)| {
            let row: usize = args.iter().map(datum::size).sum();
            sum.saturating_add(row.saturating_mul(*weight as usize))
        });
        self.env.check_value(bytes.min(VALUE_BYTES_MAX))
    }

    pub(super) fn array(&self) -> Result<Value> {
        self.check_room()?;
        datum::collect(&mut self.each().map(|args| Ok(args[0].clone()))).map(Value::Array)
    }

    pub(super) fn concatenation(&self) -> Result<Value> {
        fn bytes(value: &Value) -> &[u8] {
            value.as_str().map_or_else(|| value.bytes(), str::as_bytes)
        }
        let Some((first, _)) = self.present().next() else { return Ok(Value::Null) };
        self.check_room()?;
        let mut all = Vec::new();
        for (args, weight) in self.present() {
            let (start, delimiter, value) = (all.len(), bytes(&args[1]), bytes(&args[0]));
            let end = (delimiter.len() + value.len())
                .saturating_mul(weight as usize)
                .saturating_add(start);
            check_size(end)?;
            while all.len() < end {
                all.extend_from_slice(delimiter);
                all.extend_from_slice(value);
            }
        }
        let all = all.get(bytes(&first[1]).len()..).unwrap_or_default();
        Ok(if *self.ty == Type::Bytea {
            Value::Bytes(all.into())
        } else {
            Value::string(String::from_utf8_lossy(all))
        })
    }

    pub(super) fn bits(&self, combine: fn(i64, i64) -> i64) -> Result<Value> {
        let bits = self.present().map(|(args, _)| args[0].int()).reduce(combine);
        if bits.is_none() { Ok(Value::Null) } else { numbers::integer(bits, self.ty) }
    }

    pub(super) fn json_array(&self) -> Result<Value> {
        self.check_room()?;
        let is_nested = matches!(self.inputs[0], Type::Array(_) | Type::Record(_));
        let mut text = "[".to_owned();
        for (index, args) in self.each().enumerate() {
            if index > 0 {
                text.push_str(if is_nested && !args[0].is_null() { ", \n " } else { ", " });
            }
            json::write_value(&args[0], &self.inputs[0], self.env, &mut text);
            check_size(text.len())?;
        }
        json::parse(&(text + "]"), self.ty)
    }

    pub(super) fn json_object(&self) -> Result<Value> {
        self.check_room()?;
        let mut text = String::new();
        for args in self.each() {
            if args[0].is_null() {
                return Err(Error::invalid_parameter("field name must not be null"));
            }
            text.push_str(if text.is_empty() { "{ " } else { ", " });
            json::write_key(&args[0], &self.inputs[0], self.env, &mut text)?;
            text.push_str(" : ");
            json::write_value(&args[1], &self.inputs[1], self.env, &mut text);
            check_size(text.len())?;
        }
        json::parse(&(text + " }"), self.ty)
    }

    pub(super) fn mode(&self) -> Value {
        let runs = self.rows.chunk_by(|a, b| compare(&a.0[0], &b.0[0], self.ty).is_eq());
        let longest =
            runs.rev().max_by_key(|run| run.iter().map(|row| i128::from(row.1)).sum::<i128>());
        longest.map(|run| run[0].0[0].clone()).unwrap_or_default()
    }

    pub(super) fn percentiles(&self, is_continuous: bool) -> Result<Value> {
        check_fractions(&self.rows[0].0[1])?;
        let (mut count, mut ends) = (0.0, Vec::new());
        for (_, weight) in &self.rows {
            count += *weight as f64;
            ends.push(count);
        }
        ends.pop();
        let at = |position: f64| &self.rows[ends.partition_point(|end| *end <= position)].0[0];
        let percentile = |fraction: &Value| match *fraction {
            Value::Double(fraction) if is_continuous => {
                let position = fraction * (count - 1.0);
                interpolate(at(position.floor()), at(position.ceil()), position.fract())
            }
            Value::Double(fraction) => Ok(at((fraction * count).ceil() - 1.0).clone()),
            _ => Ok(Value::Null),
        };
        match &self.rows[0].0[1] {
            Value::Array(fractions) => {
                datum::collect(&mut fractions.iter().map(percentile)).map(Value::Array)
            }
            fraction => percentile(fraction),
        }
    }
}

pub(super) fn check_fractions(fractions: &Value) -> Result<()> {
    if !(0.0..=1.0).contains(&fractions.float()) {
        let message = format!("percentile value {} is not between 0 and 1", fractions.float());
        return Err(Error::new(code::NUMERIC_VALUE_OUT_OF_RANGE, message));
    }
    fractions.items().iter().try_for_each(check_fractions)
}

fn interpolate(low: &Value, high: &Value, share: f64) -> Result<Value> {
    let plus_low = |other: &Value, sign: i128| {
        let (other, low) = (interval_parts(other), interval_parts(low));
        interval([0, 1, 2].map(|at| i128::from(other[at]) + sign * i128::from(low[at])))
    };
    match low {
        _ if share == 0.0 => Ok(low.clone()),
        Value::Double(low) => Ok(Value::Double(low + share * (high.float() - low))),
        _ => plus_low(&datetime::multiply_interval(&plus_low(high, -1)?, share)?, 1),
    }
}
