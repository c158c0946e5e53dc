//! Calls user-defined functions from standard SQL, and in ksqlDB's dialect also ksqlDB's.

use std::sync::Arc;

use sql_binder::Dialect;
use sql_expr::{Compiled, Compiler, Kind, Slot};
use sql_scalar::stored::Recipe;
use sql_scalar::{Closure, Error, Function, Result, Scalar, Type, Volatility, code};
use sql_syntax::{Expr, ExprKind, Position};
use sql_types::Value;

use crate::error::list;
use crate::table::{ksql_type, standard_type, to_ksql, to_standard};

/// These mean the same in both dialects, and the standard ones take every type.
const SHARED: [&str; 6] = ["ABS", "COALESCE", "CONCAT", "GREATEST", "LEAST", "NULLIF"];

/// Marks a stored call that is null if it fails.
const KSQL_FLAVOR: &str = "ksql";

/// Returns `None` if the call is left to the standard functions.
pub(super) fn call(
    compiler: &Compiler,
    name: &str,
    args: &[Scalar],
    dialect: Dialect,
) -> Result<Option<Scalar>> {
    if dialect == Dialect::Ksql && compiler.functions().is_missing(name) {
        return Err(Error::new(
            code::UNDEFINED_FUNCTION,
            compiler.functions().unknown(name).message,
        ));
    }
    let Some(function) = compiler.functions().get(name) else { return Ok(None) };
    let has_standard = sql_scalar::function_kind(&name.to_lowercase()).is_some();
    let is_used = match dialect {
        Dialect::Postgres => function.is_external() && !has_standard,
        Dialect::Ksql => !function.is_standard() && !SHARED.contains(&function.name()),
    };
    // ksqlDB has no decimal without a fixed scale.
    let would_round = args.iter().any(|it| it.ty == Type::NUMERIC && literal(it).is_none());
    if !is_used || (has_standard && (function.kind() != Kind::Scalar || would_round)) {
        return Ok(None);
    }
    let name = function.name();
    if function.kind() != Kind::Scalar {
        return Err(Error::unsupported(format_args!("ksqlDB's function {name} in standard SQL")));
    }
    let typed: Vec<_> = args.iter().cloned().map(sql_scalar::resolved).collect::<Result<_>>()?;
    let compiled = compile(compiler, name, &typed);
    let (result, compiled) = match compiled.and_then(|it| Ok((it.require_type()?.clone(), it))) {
        Ok(found) => found,
        Err(_) if has_standard => return Ok(None),
        Err(error) => return Err(Error::new(code::UNDEFINED_FUNCTION, error.message)),
    };
    let is_volatile =
        args.is_empty() && matches!(name, "RANDOM" | "UUID" | "UNIX_DATE" | "UNIX_TIMESTAMP");
    let volatility = if is_volatile { Volatility::Volatile } else { Volatility::Immutable };
    let (parameters, ty) = (typed.iter().map(|it| it.ty.clone()).collect(), standard_type(&result));
    let body: Closure = Arc::new(move |values, call| {
        let row = values.iter().zip(call.args).map(|(value, arg)| to_ksql(value.clone(), &arg.ty));
        let mut errors = Vec::new();
        let value = compiled.eval(&row.collect::<Result<Vec<_>>>()?, &mut errors);
        // In ksqlDB a call that fails is null, which statements rely on to try several formats.
        match errors.pop().filter(|_| dialect == Dialect::Postgres) {
            Some(error) => Err(Error::new(code::EXTERNAL_ROUTINE_EXCEPTION, error.to_string())),
            None => to_standard(value, &result),
        }
    });
    let function = Function::typed(name, parameters, ty.clone(), volatility, false, body);
    let function = function.with_recipe(recipe(args, dialect));
    Ok(Some(Scalar { ty, kind: sql_scalar::Kind::Call { function, args: typed } }))
}

fn recipe(args: &[Scalar], dialect: Dialect) -> Recipe {
    let kept = |arg: &Scalar| match arg.as_constant() {
        Some(_) => arg.clone(),
        None => Scalar::column(0, arg.ty.clone()),
    };
    let flavor = if dialect == Dialect::Ksql { KSQL_FLAVOR } else { "postgres" };
    Recipe { flavor: flavor.to_owned(), args: args.iter().map(kept).collect() }
}

/// Makes the function of a stored plan again.
pub(super) fn remake(
    compiler: &Compiler,
    name: &str,
    result: &Type,
    recipe: &Recipe,
) -> Result<Function> {
    let dialect = if recipe.flavor == KSQL_FLAVOR { Dialect::Ksql } else { Dialect::Postgres };
    match call(compiler, name, &recipe.args, dialect)? {
        Some(Scalar { ty, kind: sql_scalar::Kind::Call { function, .. } }) if ty == *result => {
            Ok(function)
        }
        _ => {
            let (name, types) = (name.to_lowercase(), list(recipe.args.iter().map(|it| &it.ty)));
            let message =
                format!("function {name}({types}) does not exist with the result {result}");
            Err(Error::new(code::UNDEFINED_FUNCTION, message))
        }
    }
}

/// Returns a constant that is the same value in ksqlDB's language.
fn literal(arg: &Scalar) -> Option<&Value> {
    arg.as_constant().filter(|_| arg.ty.is_string() || arg.ty.is_number())
}

/// Rejects a constant, such as an invalid pattern, that would make a call null for every row.
pub(super) fn check_constants(compiler: &Compiler, name: &str, args: &[Scalar]) -> Result<()> {
    let Some(name) = compiler.functions().get(name).map(|it| it.name()) else { return Ok(()) };
    let typed: Vec<_> = args.iter().cloned().map(sql_scalar::resolved).collect::<Result<_>>()?;
    match compiler.check_constants(&expression(name, &typed), &|it: &Expr| Ok(slot(it, &typed))) {
        // If it does not compile at all, the call is of another function with that name.
        Err(error) if compile(compiler, name, &typed).is_ok() => {
            Err(Error::new(code::INVALID_PARAMETER_VALUE, error.message))
        }
        _ => Ok(()),
    }
}

fn compile(compiler: &Compiler, name: &str, args: &[Scalar]) -> Result<Compiled, sql_expr::Error> {
    compiler.compile(&expression(name, args), &|it: &Expr| Ok(slot(it, args)))
}

/// Returns a call over the row of its arguments. Constants stay, so patterns are prepared once.
fn expression(name: &str, args: &[Scalar]) -> Expr {
    let arguments = args.iter().enumerate().map(|(index, arg)| {
        let column = || ExprKind::Column { source: None, name: index.to_string().into() };
        Expr::new(literal(arg).cloned().map_or_else(column, ExprKind::Literal), Position::START)
    });
    let call = ExprKind::Call { name: name.into(), arguments: arguments.collect() };
    Expr::new(call, Position::START)
}

fn slot(expr: &Expr, args: &[Scalar]) -> Option<Slot> {
    let ExprKind::Column { name, .. } = &expr.kind else { return None };
    let index: usize = name.parse().ok()?;
    Some(Slot { index, sql_type: ksql_type(&args[index].ty) })
}
