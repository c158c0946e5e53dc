//! User-defined SQL functions in WebAssembly.
//!
//! A module defines a scalar function by exporting it under its SQL signature, such as
//! `twice(n INT) -> INT`. It may import nothing, so all it can do is compute, within [`Limits`].

mod instance;
mod signature;

use std::sync::Arc;

use instance::Pool;
use signature::Signature;
use sql_expr::Function;
use wasmi::{CompilationMode, Config, Engine, Module};

/// The size limit of a module's file.
pub const FILE_BYTES_MAX: usize = 16 << 20;

/// What one call may use.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// About one for each instruction.
    pub fuel: u64,
    pub memory_bytes: usize,
}

/// Why a module cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("cannot load the functions of {path}: {reason}")]
pub struct Error {
    path: String,
    reason: String,
}

/// Returns the functions of a module in binary or text form. `path` names it in messages.
///
/// # Errors
/// The module is invalid, has imports, exceeds the limits, or defines no function; or a function's
/// type differs from its signature.
pub fn load(path: &str, module: &[u8], limits: Limits) -> Result<Vec<Function>, Error> {
    functions(path, module, limits).map_err(|reason| Error { path: path.to_owned(), reason })
}

fn functions(path: &str, module: &[u8], limits: Limits) -> Result<Vec<Function>, String> {
    if module.len() > FILE_BYTES_MAX {
        return Err(format!("it is larger than {FILE_BYTES_MAX} bytes"));
    }
    let mut config = Config::default();
    // Lazy compilation would be charged to the first call.
    config.consume_fuel(true).compilation_mode(CompilationMode::Eager);
    let module = Module::new(&Engine::new(&config), module).map_err(|error| error.to_string())?;
    if let Some(import) = module.imports().next() {
        return Err(format!(
            "it imports {}.{}, but may import nothing",
            import.module(),
            import.name()
        ));
    }
    let exports = module.exports().filter(|export| export.name().contains('('));
    let signatures = exports.map(|export| {
        let signature = Signature::new(export.name(), export.ty(), &module);
        signature.map_err(|reason| format!("export \"{}\": {reason}", export.name()))
    });
    let signatures = signatures.collect::<Result<Vec<_>, _>>()?;
    if signatures.is_empty() {
        return Err("no export has a name such as \"twice(n INT) -> INT\"".to_owned());
    }
    let pool = Arc::new(Pool::new(module, limits)?);
    let define = |signature: Signature| {
        let (pool, Signature { name, description, parameters, returns, .. }) =
            (Arc::clone(&pool), signature.clone());
        let body = Arc::new(move |arguments: &[_]| pool.call(&signature, arguments));
        Function::external(&name, &description, path, &parameters, returns, body)
    };
    Ok(signatures.into_iter().map(define).collect())
}

#[cfg(test)]
mod tests;
