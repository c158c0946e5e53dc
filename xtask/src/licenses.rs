//! `check-licenses`: checks that everything that the binary can contain has a permissive license:
//! crates with all features, and the npm packages that are bundled into the console.

use std::fs;
use std::iter::Peekable;

use serde_json::Value;

use crate::{Outcome, workspace};

/// SPDX identifiers that allow distribution in a product under the Apache License 2.0.
const ALLOWED: &[&str] = &[
    "0BSD",
    "Apache-2.0",
    "BSD-2-Clause",
    "BSD-3-Clause",
    "BSL-1.0",
    "CC0-1.0",
    "CDLA-Permissive-2.0",
    "ISC",
    "MIT",
    "MIT-0",
    "Unicode-3.0",
    "Unlicense",
    "Zlib",
];

const NPM_LOCK: &str = "crates/tools/console/web/package-lock.json";

pub(crate) fn run(_arguments: &[String]) -> Outcome {
    let mut cargo = workspace::cargo();
    cargo.args(["metadata", "--quiet", "--format-version", "1", "--all-features"]);
    cargo.args(["--filter-platform", &workspace::host()?]);
    let metadata: Value = serde_json::from_str(&workspace::output(&mut cargo)?)?;
    let crates = metadata["packages"].as_array().ok_or("cargo metadata lists no packages")?;
    let crates = crates.iter().map(|it| (it["name"].as_str().unwrap_or_default(), it));

    let lock: Value = serde_json::from_slice(&fs::read(workspace::root().join(NPM_LOCK))?)?;
    let modules = lock["packages"].as_object().ok_or("package-lock.json lists no packages")?;
    let bundled = modules.iter().filter(|(_, module)| module["dev"] != true);

    let packages: Vec<_> = crates.chain(bundled.map(|(name, it)| (name.as_str(), it))).collect();
    let mut rejected = 0;
    for (name, package) in &packages {
        let license = package["license"].as_str().unwrap_or("none");
        if !is_allowed(license) {
            println!("{name} {}: license {license} is not allowed", package["version"]);
            rejected += 1;
        }
    }
    if rejected > 0 {
        return Err("replace these dependencies, or extend ALLOWED in xtask/src/licenses.rs".into());
    }
    println!("licenses: {} packages", packages.len());
    Ok(())
}

/// Evaluates an SPDX expression. One that does not parse is not allowed.
fn is_allowed(expression: &str) -> bool {
    // Older crates write `/` for `OR`.
    let spaced = expression.replace('/', " OR ").replace('(', " ( ").replace(')', " ) ");
    let mut tokens = spaced.split_whitespace().peekable();
    any_of(&mut tokens) == Some(true) && tokens.next().is_none()
}

type Tokens<'a> = Peekable<std::str::SplitWhitespace<'a>>;

fn any_of(tokens: &mut Tokens<'_>) -> Option<bool> {
    let mut allowed = all_of(tokens)?;
    while tokens.next_if_eq(&"OR").is_some() {
        allowed |= all_of(tokens)?;
    }
    Some(allowed)
}

fn all_of(tokens: &mut Tokens<'_>) -> Option<bool> {
    let mut allowed = operand(tokens)?;
    while tokens.next_if_eq(&"AND").is_some() {
        allowed &= operand(tokens)?;
    }
    Some(allowed)
}

fn operand(tokens: &mut Tokens<'_>) -> Option<bool> {
    let token = tokens.next()?;
    if token == "(" {
        let allowed = any_of(tokens)?;
        return tokens.next_if_eq(&")").map(|_| allowed);
    }
    // An exception only grants additional permissions.
    if tokens.next_if_eq(&"WITH").is_some() {
        tokens.next()?;
    }
    Some(ALLOWED.contains(&token))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_alternative_suffices_and_every_conjunct_counts() {
        for allowed in [
            "MIT",
            "GPL-3.0/MIT",
            "MIT OR GPL-3.0 AND MPL-2.0",
            "ISC AND (GPL-2.0 OR ISC)",
            "Apache-2.0 WITH LLVM-exception",
        ] {
            assert!(is_allowed(allowed), "{allowed}");
        }
        for rejected in
            ["", "none", "MIT AND GPL-3.0", "(MIT OR ISC) AND MPL-2.0", "(MIT", "MIT GPL-3.0"]
        {
            assert!(!is_allowed(rejected), "{rejected}");
        }
    }
}
