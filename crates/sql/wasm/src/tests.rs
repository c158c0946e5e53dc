//! Loads modules in text form, and calls their functions from SQL.

use std::sync::Arc;

use sql_expr::{Compiler, FixedContext, Functions, Options, Slot, to_json};
use sql_syntax::{Expr, parse_expression};

use crate::{Limits, load};

const LIMITS: Limits = Limits { fuel: 20_000, memory_bytes: 2 << 16 };

fn compiler(module: &str) -> Compiler {
    let mut functions = Functions::builtin();
    for function in load("test.wat", module.as_bytes(), LIMITS).unwrap() {
        functions.add(function).unwrap();
    }
    Compiler::new(Arc::new(functions), Arc::new(FixedContext::new(0, 0)), Options::default())
}

/// Returns the result as JSON, or the error.
fn eval(compiler: &Compiler, text: &str) -> String {
    let scope = |_: &Expr| Ok::<Option<Slot>, sql_expr::Error>(None);
    let compiled = compiler.compile(&parse_expression(text).unwrap(), &scope).unwrap();
    let mut errors = Vec::new();
    let value = compiled.eval(&[], &mut errors);
    errors
        .first()
        .map_or_else(|| to_json(&value, compiled.sql_type().unwrap()), |it| it.to_string())
}

#[test]
fn the_example_works_and_outlives_its_memory() {
    let compiler = compiler(include_str!("../examples/cards.wat"));
    let cards = "ARRAY['79927398713', '79927398710', '7x', '', NULL]";
    assert_eq!(
        eval(&compiler, &format!("TRANSFORM({cards}, c => LUHN_VALID(c))")),
        "[true,false,false,false,null]"
    );
    assert_eq!(
        eval(&compiler, &format!("TRANSFORM({cards}, c => LAST_FOUR(c))")),
        r#"["8713","8710",null,null,null]"#
    );
    for _ in 0..5 {
        assert_eq!(eval(&compiler, "LAST_FOUR(LPAD('1', 30000, '0'))"), "\"0001\"");
    }
    let function = compiler.functions().get("luhn_valid").unwrap();
    assert_eq!(
        (function.description(), function.path()),
        ("Whether the check digit is right.", "test.wat")
    );
}

#[test]
fn numbers_are_passed_directly_and_nested_values_as_json() {
    let compiler = compiler(
        r#"(module (memory (export "memory") 1)
          (func (export "alloc") (param i32) (result i32) (i32.const 0))
          (func (export "scale(n BIGINT, factor DOUBLE) -> DOUBLE") (param i64 f64) (result f64)
            (f64.mul (f64.convert_i64_s (local.get 0)) (local.get 1)))
          (func (export "epoch() -> DATE") (result i32) (i32.const 0))
          (func (export "same(a ARRAY<DECIMAL(3, 1)>) -> ARRAY<DOUBLE>") (param i32 i32) (result i64)
            (i64.extend_i32_u (local.get 1))))"#,
    );
    assert_eq!(eval(&compiler, "SCALE(3, 0.5)"), "1.5");
    assert_eq!(eval(&compiler, "EPOCH()"), "\"1970-01-01\"");
    assert_eq!(eval(&compiler, "SAME(ARRAY[1.5, NULL])"), "[1.5,null]");
}

#[test]
fn a_call_that_goes_wrong_fails_alone() {
    let compiler = compiler(
        r#"(module (memory (export "memory") 1) (data (i32.const 0) "\ff")
          (func (export "spin() -> INT") (result i32) (loop (br 0)) (i32.const 0))
          (func (export "grow(pages INT) -> INT") (param i32) (result i32) (memory.grow (local.get 0)))
          (func $deep (export "deep() -> INT") (result i32) (call $deep))
          (func (export "text(span BIGINT) -> STRING") (param i64) (result i64) (local.get 0))
          (func (export "late() -> TIME") (result i32) (i32.const 86400000)))"#,
    );
    for (text, expected) in [
        ("SPIN()", "SPIN: it needs more than 20000 units of fuel"),
        ("GROW(2)", "GROW: it needs more than 131072 bytes of memory"),
        ("DEEP()", "DEEP: call stack exhausted"),
        ("TEXT(1)", "TEXT: its result is not valid UTF-8"),
        ("TEXT(-2)", "TEXT: its result lies outside its memory"),
        ("LATE()", "LATE: its result is not a valid TIME"),
    ] {
        assert_eq!(eval(&compiler, text), expected);
        assert_eq!(eval(&compiler, "GROW(0)"), "1");
    }
}

#[test]
fn a_module_that_cannot_work_is_rejected_when_it_is_loaded() {
    const ONE: &str = r#"(func (export "one() -> INT") (result i32) (i32.const 1))"#;
    for (body, expected) in [
        (format!(r#"(import "env" "clock" (func)) {ONE}"#), "it imports env.clock"),
        (format!("(memory 3) {ONE}"), "does not start within 131072 bytes"),
        (format!("(func $spin (loop (br 0))) (start $spin) {ONE}"), "units of fuel"),
        (ONE.replace("one() -> INT", "one"), "no export has a name such as"),
        (ONE.replace("INT", "BIGINT"), "expected (func (param) (result i64))"),
        (ONE.replace("one", "not"), "'not' is not a valid function name"),
        (ONE.replace(" -> INT", ""), "expected name(parameter TYPE, ...) -> TYPE"),
        (
            ONE.replace("()", "(s STRING)").replace("(result", "(param i32 i32) (result"),
            "\"alloc\"",
        ),
        ("(func".to_owned(), "cannot load the functions of bad.wat"),
    ] {
        let error = load("bad.wat", format!("(module {body})").as_bytes(), LIMITS).err().unwrap();
        assert!(error.to_string().contains(expected), "{error}");
    }
}
