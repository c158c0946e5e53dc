//! The aggregates' rows in the function table.

use std::cmp::Ordering;

use super::Method::{Count, Extreme, Holistic, OrderedSet, Summed};
use super::statistics::Estimate::{Population, Sample};
use super::statistics::{X, Y};
use super::sums::Terms::{Pairs, Squares, Values};
use crate::Body::Aggregate;
use crate::{Builtin, Datum, Value};

#[rustfmt::skip]
const SUM: &[&str] = &["(int2) -> int8", "(int4) -> int8", "(int8) -> numeric", "(numeric) -> numeric", "(float4) -> float4", "(float8) -> float8", "(interval) -> interval"];
#[rustfmt::skip]
const AVERAGE: &[&str] = &["(int2) -> numeric", "(int4) -> numeric", "(int8) -> numeric", "(numeric) -> numeric", "(float4) -> float8", "(float8) -> float8", "(interval) -> interval"];
const SPREAD: &[&str] = AVERAGE.split_at(6).0;
#[rustfmt::skip]
const ORDERED: &[&str] = &[
    "(int2) -> int2", "(int4) -> int4", "(int8) -> int8", "(numeric) -> numeric", "(float4) -> float4", "(float8) -> float8",
    "(text) -> text", "(bpchar) -> bpchar", "(date) -> date", "(time) -> time", "(timestamp) -> timestamp",
    "(timestamptz) -> timestamptz", "(interval) -> interval", "(oid) -> oid", "(anyarray) -> anyarray",
];
const INTEGER: &[&str] = ORDERED.split_at(3).0;
const PAIR: &[&str] = &["(y float8, x float8) -> float8"];

#[rustfmt::skip]
pub(crate) const TABLE: &[Builtin] = &[
    ("count", &["(any?) -> int8"], "The number of values that are not NULL. `count(*)` counts rows.", Aggregate(Count)),
    ("sum", SUM, "The sum.", Aggregate(Summed(Values, |s| s.sum()))),
    ("avg", AVERAGE, "The arithmetic mean.", Aggregate(Summed(Values, |s| s.average(0)))),
    ("min", ORDERED, "The least value.", Aggregate(Extreme(Ordering::Less))),
    ("max", ORDERED, "The greatest value.", Aggregate(Extreme(Ordering::Greater))),
    ("bool_and every", &["(bool) -> bool"], "Whether all values are true.", Aggregate(Summed(Values, |s| Ok(Value::Boolean(s.totals[0].int() == s.count))))),
    ("bool_or", &["(bool) -> bool"], "Whether any value is true.", Aggregate(Summed(Values, |s| Ok(Value::Boolean(s.totals[0].int() > 0))))),
    ("var_pop", SPREAD, "The population variance.", Aggregate(Summed(Squares, |s| s.covariance(0, Population)))),
    ("variance var_samp", SPREAD, "The sample variance.", Aggregate(Summed(Squares, |s| s.covariance(0, Sample)))),
    ("stddev_pop", SPREAD, "The population standard deviation.", Aggregate(Summed(Squares, |s| s.standard_deviation(Population)))),
    ("stddev stddev_samp", SPREAD, "The sample standard deviation.", Aggregate(Summed(Squares, |s| s.standard_deviation(Sample)))),
    ("covar_pop", PAIR, "The population covariance.", Aggregate(Summed(Pairs, |s| s.covariance(X, Population)))),
    ("covar_samp", PAIR, "The sample covariance.", Aggregate(Summed(Pairs, |s| s.covariance(X, Sample)))),
    ("corr", PAIR, "The correlation coefficient.", Aggregate(Summed(Pairs, |s| s.regression(&|xx, yy, xy| (yy != 0.0).then(|| xy / (xx * yy).sqrt()))))),
    ("regr_slope", PAIR, "The slope of the least-squares line.", Aggregate(Summed(Pairs, |s| s.regression(&|xx, _, xy| Some(xy / xx))))),
    ("regr_intercept", PAIR, "The y-intercept of the least-squares line.", Aggregate(Summed(Pairs, |s| s.intercept()))),
    ("regr_r2", PAIR, "The coefficient of determination.",
        Aggregate(Summed(Pairs, |s| s.regression(&|xx, yy, xy| Some(if yy == 0.0 { 1.0 } else { xy * xy / (xx * yy) }))))),
    ("regr_count", &["(y float8, x float8) -> int8"], "The number of pairs without a NULL.", Aggregate(Count)),
    ("regr_avgx", PAIR, "The mean of x.", Aggregate(Summed(Pairs, |s| s.average(X)))),
    ("regr_avgy", PAIR, "The mean of y.", Aggregate(Summed(Pairs, |s| s.average(Y)))),
    ("regr_sxx", PAIR, "The sum of the squared deviations of x.", Aggregate(Summed(Pairs, |s| s.deviations(X, X).map(Value::Double)))),
    ("regr_syy", PAIR, "The sum of the squared deviations of y.", Aggregate(Summed(Pairs, |s| s.deviations(Y, Y).map(Value::Double)))),
    ("regr_sxy", PAIR, "The sum of the products of the deviations.", Aggregate(Summed(Pairs, |s| s.deviations(X, Y).map(Value::Double)))),
    ("bit_and", INTEGER, "The bitwise AND.", Aggregate(Holistic(|g| g.bits(|a, b| a & b)))),
    ("bit_or", INTEGER, "The bitwise OR.", Aggregate(Holistic(|g| g.bits(|a, b| a | b)))),
    ("string_agg", &["(value text, delimiter text) -> text", "(value bytea, delimiter bytea) -> bytea"],
        "Concatenates the values that are not NULL.", Aggregate(Holistic(|g| g.concatenation()))),
    ("array_agg", &["(anyelement) -> anyarray"], "An array of the values, including NULLs.", Aggregate(Holistic(|g| g.array()))),
    ("json_agg", &["(anyelement) -> json"], "A JSON array of the values, including NULLs.", Aggregate(Holistic(|g| g.json_array()))),
    ("jsonb_agg", &["(anyelement) -> jsonb"], "A JSON array of the values, including NULLs.", Aggregate(Holistic(|g| g.json_array()))),
    ("json_object_agg", &["(key any, value any) -> json"], "A JSON object of the pairs.", Aggregate(Holistic(|g| g.json_object()))),
    ("jsonb_object_agg", &["(key any, value any) -> jsonb"], "A JSON object with the last value of each key.", Aggregate(Holistic(|g| g.json_object()))),
    ("mode", &["(anyelement) -> anyelement"], "The most frequent value; the first in the order if there are several.", Aggregate(OrderedSet(|g| Ok(g.mode())))),
    ("percentile_cont", &["(float8, fraction float8) -> float8", "(interval, fraction float8) -> interval",
            "(float8, fractions float8[]) -> float8[]", "(interval, fractions float8[]) -> interval[]"],
        "The percentile, interpolated between adjacent values.", Aggregate(OrderedSet(|g| g.percentiles(true)))),
    ("percentile_disc", &["(anyelement, fraction float8) -> anyelement", "(anyelement, fractions float8[]) -> anyarray"],
        "The first value whose position reaches the fraction.", Aggregate(OrderedSet(|g| g.percentiles(false)))),
];
