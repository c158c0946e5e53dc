//! Aggregates and table functions.

use sql_expr::{Aggregate, to_json};
use sql_syntax::parse_expression;
use sql_types::Value;

use super::{COMPILER, Columns, ROW};

/// Calls over column I, and their results for [`INPUT`].
const CALLS: &[(&str, &str)] = &[
    ("COUNT(*)", "5"),
    ("COUNT(I)", "4"),
    ("COUNT_DISTINCT(I)", "2"),
    ("COUNT(DISTINCT I)", "2"),
    ("COUNT_DISTINCT_EXACT(S)", "1"),
    ("SUM(I)", "20"),
    ("SUM(CAST(I AS DECIMAL(3, 1)))", "20.0"),
    ("SUM_LIST(ARRAY[I, 1])", "25"),
    ("AVG(I)", "5.0"),
    ("MIN(I)", "2"),
    ("MAX(CAST(I AS STRING))", "\"8\""),
    ("STDDEV_SAMP(I * 3)", "108.0"),
    ("STDDEV_SAMPLE(I % 2)", "0.0"),
    ("CORRELATION(I, 1 - I)", "-1.0"),
    ("ATTR(I)", "null"),
    ("ATTR(S)", "\"otter\""),
    ("COLLECT_LIST(I)", "[8,2,null,2,8]"),
    ("COLLECT_SET(I)", "[8,2,null]"),
    ("HISTOGRAM(CAST(I AS STRING))", r#"{"8":2,"2":2}"#),
    ("TOPK(I, 3)", "[8,8,2]"),
    ("TOPK(I, S, 1)", r#"[{"sort_col":8,"col0":"otter"}]"#),
    ("TOPKDISTINCT(I, 3)", "[8,2]"),
    ("EARLIEST_BY_OFFSET(I)", "8"),
    ("EARLIEST_BY_OFFSET(I, 3, false)", "[8,2,null]"),
    ("LATEST_BY_OFFSET(I, 3)", "[2,2,8]"),
];
const INPUT: &[Option<i32>] = &[Some(8), Some(2), None, Some(2), Some(8)];

fn aggregate(text: &str) -> Aggregate {
    COMPILER.aggregate(&parse_expression(text).unwrap(), &Columns).expect(text)
}

fn row(number: Option<i32>) -> Vec<Value> {
    let mut row = ROW.clone();
    row[0] = number.map(Value::Integer).unwrap_or_default();
    row
}

fn fold(aggregate: &Aggregate, first_offset: usize, numbers: &[Option<i32>]) -> Value {
    let mut state = aggregate.initial();
    for (offset, number) in (first_offset as i64..).zip(numbers) {
        aggregate.add(&mut state, &row(*number), offset, &mut Vec::new()).unwrap();
    }
    state
}

#[test]
fn adding_merging_and_undoing_agree() {
    for (text, expected) in CALLS {
        let aggregate = aggregate(text);
        let result = |state: &Value| to_json(&aggregate.result(state), aggregate.sql_type());
        for split in 0..=INPUT.len() {
            let mut state = fold(&aggregate, 0, &INPUT[..split]);
            aggregate.merge(&mut state, &fold(&aggregate, split, &INPUT[split..])).unwrap();
            assert_eq!(result(&state), *expected, "{text} merged at {split}");
            assert!(super::robustness::has_type(&state, aggregate.state_type()), "{text}");
        }
        let mut state = fold(&aggregate, 0, &[INPUT, &[Some(10)]].concat());
        assert_eq!(
            aggregate.undo(&mut state, &row(Some(10)), &mut Vec::new()).is_ok(),
            aggregate.can_undo()
        );
        if aggregate.can_undo() {
            assert_eq!(result(&state), *expected, "{text} undone");
        }
    }
}

#[test]
fn merged_sessions_keep_the_order_of_offsets() {
    let latest = aggregate("LATEST_BY_OFFSET(I)");
    let mut state = fold(&latest, 9, &[Some(1)]);
    latest.merge(&mut state, &fold(&latest, 3, &[Some(2)])).unwrap();
    assert_eq!(latest.result(&state), Value::Integer(1));
}

#[test]
fn an_aggregate_that_cannot_take_a_value_fails() {
    let sum = aggregate("SUM(I)");
    let mut state = fold(&sum, 0, &[Some(2_000_000_000)]);
    assert!(sum.add(&mut state, &row(Some(2_000_000_000)), 1, &mut Vec::new()).is_err());
    let values = Vec::from_iter((0..1_000).map(Some));
    for text in ["COLLECT_LIST(I)", "COLLECT_SET(I)", "HISTOGRAM(CAST(I AS STRING))"] {
        let function = aggregate(text);
        let mut state = fold(&function, 0, &values);
        let error = function.add(&mut state, &row(Some(-1)), 0, &mut Vec::new()).unwrap_err();
        assert!(error.to_string().contains("more than 1000"), "{text}: {error}");
    }
}

#[test]
fn a_decimal_sum_that_overflows_is_an_error() {
    let sum = aggregate("SUM(CAST(I AS DECIMAL(2, 1)))");
    let mut state = fold(&sum, 0, &[Some(9)]);
    let before = sum.result(&state);
    sum.add(&mut state, &row(Some(1)), 1, &mut Vec::new()).unwrap();
    assert!(sum.check(&state).is_err() && sum.result(&state).is_null());
    sum.undo(&mut state, &row(Some(1)), &mut Vec::new()).unwrap();
    assert_eq!(sum.result(&state), before);
}

#[test]
fn distinct_counts_are_exact_at_first_and_close_later() {
    let (distinct, mut row) = (aggregate("COUNT_DISTINCT(I)"), row(None));
    let mut state = distinct.initial();
    for count in 1..=30_000 {
        row[0] = Value::Integer(count);
        distinct.add(&mut state, &row, 0, &mut Vec::new()).unwrap();
        if count % 512 == 0 {
            let Value::Bigint(estimate) = distinct.result(&state) else { panic!("not a BIGINT") };
            let error = (estimate as f64 / f64::from(count) - 1.0).abs();
            assert!(error <= if count == 512 { 0.0 } else { 0.05 }, "{error} at {count}");
        }
    }
}

#[test]
fn sizes_must_be_positive_constants() {
    for text in ["TOPK(I, I)", "TOPK(I, 0)", "LATEST_BY_OFFSET(I, -1)", "SUM(S)", "SUM(MAX(I))"] {
        assert!(COMPILER.aggregate(&parse_expression(text).unwrap(), &Columns).is_err(), "{text}");
    }
}

#[test]
fn table_functions_make_rows() {
    for (text, expected) in [
        ("EXPLODE(A)", "3 null 1 3"),
        ("EXPLODE(SPLIT(NS, ','))", ""),
        (
            "CUBE_EXPLODE(ARRAY[4, NI, 5])",
            "[null,null,null] [null,null,5] [4,null,null] [4,null,5]",
        ),
        ("CUBE_EXPLODE(GENERATE_SERIES(1, 70))", ""),
    ] {
        let function = COMPILER.table_function(&parse_expression(text).unwrap(), &Columns).unwrap();
        let rows = function.eval(&ROW, &mut Vec::new());
        let rows: Vec<String> = rows.iter().map(|row| to_json(row, function.sql_type())).collect();
        assert_eq!(rows.join(" "), expected);
    }
}
