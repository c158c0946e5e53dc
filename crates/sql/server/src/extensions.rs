//! Loads user-defined functions from `ksql.extension.dir`.

use std::path::Path;

use env::Files;
use sorting::SharedSort as _;
use sql_expr::Functions;

use crate::config::{Config, EXTENSION_DIR};
use crate::error::StartError;

/// Returns the built-in functions, and those of the directory's `.wasm` and `.wat` files.
pub(crate) fn functions(files: &Files, config: &Config) -> Result<Functions, StartError> {
    let (mut functions, directory) = (Functions::builtin(), config.text(EXTENSION_DIR));
    if directory.is_empty() {
        return Ok(functions);
    }
    let invalid = |reason: String| StartError::Setting {
        name: EXTENSION_DIR.name.to_owned(),
        value: directory.to_owned(),
        reason,
    };
    let mut entries = files.read_dir(directory).map_err(|error| invalid(error.to_string()))?;
    entries.shared_sort();
    for entry in entries.iter().filter(|entry| !entry.is_dir) {
        let path = Path::new(directory).join(&entry.name);
        let name = path.display().to_string();
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("wasm" | "wat") => {
                let module = files.read(&path).map_err(|error| invalid(error.to_string()))?;
                let loaded = sql_wasm::load(&name, &module, config.function_limits);
                for function in loaded.map_err(|error| invalid(error.to_string()))? {
                    functions.add(function).map_err(|error| invalid(format!("{name}: {error}")))?;
                }
            }
            Some("jar") => {
                tracing::warn!("{name} is not loaded: functions must be WebAssembly modules")
            }
            _ => {}
        }
    }
    Ok(functions)
}
