//! Constant SQL expressions, and with them the parsers of functions: patterns, JSON, paths and URLs.

#![cfg_attr(not(test), no_main)]

use std::sync::{Arc, LazyLock};

use libfuzzer_sys::fuzz_target;
use sql_expr::{Compiler, Error, FixedContext, Functions, Options, Slot, to_json};
use sql_syntax::{Expr, parse_expression};

static COMPILER: LazyLock<Compiler> = LazyLock::new(|| {
    let context = Arc::new(FixedContext::new(0, 0));
    Compiler::new(Arc::new(Functions::builtin()), context, Options::default())
});

fuzz_target!(|data: &[u8]| {
    let Ok(Ok(expr)) = std::str::from_utf8(data).map(parse_expression) else { return };
    let no_columns = |_: &Expr| Ok::<Option<Slot>, Error>(None);
    let Ok(compiled) = COMPILER.compile(&expr, &no_columns) else { return };
    let value = compiled.eval(&[], &mut Vec::new());
    if let Some(ty) = compiled.sql_type() {
        let json = to_json(&value, ty);
        assert!(serde_json::from_str::<&serde_json::value::RawValue>(&json).is_ok(), "{json}");
    }
});
