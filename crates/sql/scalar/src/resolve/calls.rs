//! Calls of functions by name.

use super::overloads::{Choice, choose, no_match, types_of};
use crate::table::{is_function_name, overloads};
use crate::{
    Body, Call, CastContext, Env, Error, Field, Function, FunctionKind, Result, Rows, Scalar, Type,
    Value, can_cast, cast, code,
};

/// Calls a built-in scalar function.
pub fn call(name: &str, args: Vec<Scalar>) -> Result<Scalar> {
    let overloads = functions(name);
    if let [only] = overloads
        && let Body::Special(build) = only.body()
    {
        let (count, is_variadic) =
            (only.signature().parameters.len(), only.signature().is_variadic);
        if args.len() < count || (args.len() > count && !is_variadic) {
            return Err(no_match(name, &types_of(&args), false));
        }
        return build(args)?.checked();
    }
    // A type's name is also a cast, as in `date(created_at)`.
    if let ([], [arg]) = (overloads, args.as_slice())
        && let Some(ty) = Type::all().find(|ty| ty.name() == name)
        && can_cast(&arg.ty, &ty, CastContext::Explicit)
    {
        return cast(arg.clone(), &ty, CastContext::Explicit);
    }
    call_overloads(name, overloads, args)
}

/// Calls a built-in scalar function, with names for its last arguments.
pub fn call_named(name: &str, args: Vec<(Option<String>, Scalar)>) -> Result<Scalar> {
    let (names, args): (Vec<_>, Vec<_>) = args.into_iter().unzip();
    match names.into_iter().skip_while(Option::is_none).collect::<Option<Vec<_>>>() {
        None => {
            Err(Error::new(code::SYNTAX_ERROR, "positional argument cannot follow named argument"))
        }
        Some(names) if names.is_empty() => call(name, args),
        Some(names) => scalar_call(&choose(name, functions(name), &types_of(&args), &names)?, args),
    }
}

/// Calls the best of the given overloads.
pub fn call_overloads(name: &str, overloads: &[Function], args: Vec<Scalar>) -> Result<Scalar> {
    scalar_call(&choose(name, overloads, &types_of(&args), &[])?, args)
}

pub(super) fn scalar_call(choice: &Choice, args: Vec<Scalar>) -> Result<Scalar> {
    let function = &choice.function;
    if function.kind() != FunctionKind::Scalar || matches!(function.body(), Body::Special(_)) {
        return Err(Error::unsupported(format!("this use of {}", function.name())));
    }
    function.of(choice.arguments(args)?, choice.results[0].ty.clone()).checked()
}

fn functions(name: &str) -> &'static [Function] {
    if is_function_name(name) { overloads(name) } else { &[] }
}

pub(crate) fn choose_function(name: &str, args: &[Scalar]) -> Result<Choice> {
    choose(name, functions(name), &types_of(args), &[])
}

/// A call that returns rows.
#[derive(Clone, Debug, PartialEq)]
pub struct SetCall {
    pub function: Function,
    pub args: Vec<Scalar>,
    /// A column without a name of its own has the function's.
    pub columns: Vec<Field>,
}

/// Calls a built-in set-returning function.
pub fn set_call(name: &str, args: Vec<Scalar>) -> Result<SetCall> {
    let choice = choose_function(name, &args)?;
    Ok(SetCall {
        args: choice.arguments(args)?,
        function: choice.function,
        columns: choice.results,
    })
}

impl SetCall {
    pub fn eval(&self, row: &[Value], env: &Env) -> Result<Rows> {
        let (Body::Set(body), Some(first)) = (self.function.body(), self.columns.first()) else {
            return Err(Error::internal("not a set-returning function"));
        };
        let values = self.args.iter().map(|arg| arg.eval(row, env)).collect::<Result<Vec<_>>>()?;
        if values.iter().any(Value::is_null) {
            return Ok(Box::new(std::iter::empty()));
        }
        body(&values, &Call { env, args: &self.args, ty: &first.ty })
    }
}
