//! The user-defined functions, as `pg_proc` shows them.

use sql_expr::{Function, Functions};
use sql_system::Routine;

use crate::table::standard_type;

pub fn routines(functions: &Functions) -> Vec<Routine> {
    functions.iter().filter(|function| function.is_external()).filter_map(routine).collect()
}

/// A user-defined function has one variant, whose types are exact.
fn routine(function: &Function) -> Option<Routine> {
    let ty = |name: &str| sql_syntax::parse_type(name).ok().map(|ty| standard_type(&ty));
    let variant = function.variants().first()?;
    Some(Routine {
        name: function.name().to_lowercase(),
        arguments: variant.parameters.iter().map(|it| ty(&it.type_name)).collect::<Option<_>>()?,
        result: ty(&variant.returns)?,
    })
}
