//! Compiles and evaluates expressions from their text.

#![allow(clippy::unwrap_used, reason = "a test")]

mod aggregates;
mod robustness;

use std::sync::{Arc, LazyLock};

use sql_expr::{
    Compiled, Compiler, Error, FixedContext, Functions, Options, Scope, Slot, from_json, to_json,
};
use sql_syntax::{Expr, ExprKind, parse_expression, parse_type};
use sql_types::{SqlType, Value};

/// The row that expressions see: name, type and JSON.
const COLUMNS: &[(&str, &str, &str)] = &[
    ("I", "INT", "7"),
    ("L", "BIGINT", "5000000000"),
    ("D", "DOUBLE", "2.5"),
    ("PRICE", "DECIMAL(5, 2)", "19.99"),
    ("S", "STRING", "\"otter\""),
    ("B", "BYTES", "\"AQID\""),
    ("TS", "TIMESTAMP", "\"2024-03-31T00:59:58.123\""),
    ("A", "ARRAY<INT>", "[3, null, 1, 3]"),
    ("M", "MAP<STRING, INT>", r#"{"y": 2, "x": 1}"#),
    ("R", "STRUCT<NAME STRING, AGE INT>", r#"{"name": "Ada"}"#),
    ("NI", "INT", "null"),
    ("NS", "STRING", "null"),
    ("ROWTIME", "BIGINT", "86400000"),
];

static COMPILER: LazyLock<Compiler> = LazyLock::new(|| {
    let context = Arc::new(FixedContext::new(1_700_000_000_000, 1));
    Compiler::new(Arc::new(Functions::builtin()), context, Options::default())
});

static ROW: LazyLock<Vec<Value>> = LazyLock::new(|| {
    COLUMNS.iter().map(|(_, name, json)| from_json(json, &ty(name)).unwrap()).collect()
});

fn ty(text: &str) -> SqlType {
    parse_type(text).unwrap()
}

struct Columns;

impl Scope for Columns {
    fn resolve(&self, expr: &Expr) -> Result<Option<Slot>, Error> {
        let ExprKind::Column { name, .. } = &expr.kind else { return Ok(None) };
        let index = COLUMNS.iter().position(|column| name == column.0);
        Ok(index.map(|index| Slot { index, sql_type: ty(COLUMNS[index].1) }))
    }

    fn names(&self) -> Vec<String> {
        COLUMNS.iter().map(|column| column.0.to_owned()).collect()
    }
}

fn compile(text: &str) -> Result<Compiled, Error> {
    COMPILER.compile(&parse_expression(text).expect(text), &Columns)
}

/// Returns `JSON TYPE`, `fails: why` or `rejected: why`.
fn outcome(text: &str) -> String {
    let compiled = match compile(text) {
        Ok(compiled) => compiled,
        Err(error) => return format!("rejected: {error}"),
    };
    let mut errors = Vec::new();
    let (value, ty) = (compiled.eval(&ROW, &mut errors), compiled.sql_type().unwrap());
    match errors.first() {
        Some(error) if value.is_null() => format!("fails: {error}"),
        _ => format!("{} {ty:#}", to_json(&value, ty)),
    }
}

/// Each line is `expression ==> the start of its outcome`.
fn check(transcript: &str) {
    let lines = transcript.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let wrong = lines.filter_map(|line| {
        let (text, expected) = line.split_once(" ==> ").expect(line);
        let actual = outcome(text);
        (!format!("{actual} ").starts_with(&format!("{expected} "))
            && !actual.starts_with(&format!("{expected}\n")))
        .then(|| format!("{line}\n    but is {actual}\n"))
    });
    let wrong: String = wrong.collect();
    assert!(wrong.is_empty(), "\n{wrong}");
}

#[test]
fn operators_casts_and_constructors() {
    check(include_str!("operators.txt"));
}

#[test]
fn functions() {
    check(include_str!("functions.txt"));
}

#[test]
fn every_function_has_signatures_and_an_example() {
    let examples = [include_str!("functions.txt"), include_str!("aggregates.rs")].concat();
    for function in COMPILER.functions().iter() {
        let name = function.name();
        assert!(!function.variants().is_empty(), "{name}");
        assert!(examples.contains(&format!("{name}(")), "{name} has no example");
        assert!(Functions::reference().contains(&format!("`{name}(")));
    }
}

#[test]
fn an_expression_tells_what_it_reads_and_where_it_is_wrong() {
    assert_eq!(compile("TRANSFORM(A, x => x + I + LEN(S))").unwrap().columns(), [0, 4, 7]);
    assert_eq!(compile("(D)").unwrap().as_column(), Some(2));
    assert_eq!(compile("2 * 3 + 1").unwrap().as_constant(), Some(&Value::Integer(7)));
    assert_eq!(compile("RANDOM() + 1").unwrap().as_constant(), None);
    let error = compile("1 +\n  ABS(PRIZE)").unwrap_err();
    assert_eq!(error.message, "Column 'PRIZE' cannot be resolved. Did you mean 'PRICE'?");
    assert_eq!(error.position.map(|at| (at.line, at.column)), Some((2, 7)));
}

#[test]
fn the_deepest_expression_fits_the_stack() {
    let depth = sql_syntax::DEPTH_MAX as usize - 2;
    assert_eq!(outcome(&format!("{}I{}", "ABS(".repeat(depth), ")".repeat(depth))), "7 INTEGER");
}

#[test]
fn inserted_values_are_converted_without_loss() {
    let constant = |text: &str, name: &str| {
        let value = COMPILER.constant(&parse_expression(text).unwrap(), &ty(name));
        value.map(|value| to_json(&value, &ty(name))).ok()
    };
    let json = |text: &str, name: &str| Some(to_json(&from_json(text, &ty(name)).ok()?, &ty(name)));
    for (sql, text, name, expected) in [
        ("3", "3", "DECIMAL(3, 2)", Some("3.00")),
        ("1.500", "1.500", "DECIMAL(3, 2)", Some("1.50")),
        ("1.505", "1.505", "DECIMAL(3, 2)", None),
        ("30", "30", "DECIMAL(3, 2)", None),
        ("1.5", "1.5", "INT", None),
        ("3000000000", "3000000000", "INT", None),
        ("'1'", "\"1\"", "INT", None),
        ("1", "1", "STRING", None),
        ("'2021-02'", "\"2021-02\"", "DATE", Some("\"2021-02-01\"")),
        ("ARRAY[NULL, 2]", "[null, 2]", "ARRAY<DOUBLE>", Some("[null,2.0]")),
        ("STRUCT(y := 1)", r#"{"y": 1}"#, "STRUCT<X INT, Y BIGINT>", Some(r#"{"X":null,"Y":1}"#)),
        ("I", "I", "INT", None),
    ] {
        assert_eq!(constant(sql, name).as_deref(), expected, "{sql}");
        assert_eq!(json(text, name).as_deref(), expected, "{text}");
    }
}

#[test]
fn an_unknown_field_is_ignored_in_values_but_not_in_json() {
    let (expr, ty) = (parse_expression("STRUCT(x := 1, z := 2)").unwrap(), ty("STRUCT<X INT>"));
    assert_eq!(to_json(&COMPILER.constant(&expr, &ty).unwrap(), &ty), r#"{"X":1}"#);
    assert!(from_json(r#"{"z": 1}"#, &ty).is_err());
}
