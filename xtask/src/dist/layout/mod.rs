//! `layout`: builds the release binary with its functions in a better order. The code is the same.
//!
//! A node calls less than a tenth of the code, but that is spread over the whole binary, and Linux
//! maps 64 KiB to 2 MiB at a time. This needs LLD, which Rust uses by default only on Linux x86-64.

mod trace;

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use super::platform::Platform;
use super::{Result, target_directory};
use crate::{Outcome, workspace};

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Function<'a> {
    address: u64,
    symbol: &'a str,
}

impl Function<'_> {
    /// The symbol without its hash, which all instances of a generic function share.
    fn path(&self) -> &str {
        self.symbol.rsplit_once("17h").map_or(self.symbol, |(path, _)| path)
    }
}

pub(crate) fn run(arguments: &[String]) -> Outcome {
    if !arguments.is_empty() || !is_supported(Platform::LINUX_X64) {
        return Err("this task takes no arguments, and needs Linux on x86-64".into());
    }
    println!("{}", build()?.display());
    Ok(())
}

pub(super) fn is_supported(platform: Platform) -> bool {
    platform == Platform::LINUX_X64 && platform.is_host()
}

/// Links the binary, traces it, and links it again. Returns its path.
pub(super) fn build() -> Result<PathBuf> {
    let binary = target_directory().join("release/ottla");
    let directory = target_directory().join("layout");
    if directory.exists() {
        fs::remove_dir_all(&directory)?;
    }
    link(&["-Cstrip=debuginfo"])?;
    let symbols =
        workspace::output(Command::new("readelf").args(["--syms", "--wide"]).arg(&binary))?;
    let functions = functions(&symbols);
    println!("tracing a node for a minute");
    let called = trace::called(&binary, &functions, &directory)?;
    println!("it called {} of {} functions", called.len(), functions.len());
    let file = directory.join("order");
    fs::write(&file, order(&functions, &called).join("\n"))?;
    link(&[
        &format!("-Clink-arg=-Wl,--symbol-ordering-file={}", file.display()),
        "-Clink-arg=-Wl,--no-warn-symbol-ordering,--bp-compression-sort=both",
    ])?;
    Ok(binary)
}

/// Only the binary's own crate gets the flags, so all others are shared with the release build.
fn link(flags: &[&str]) -> Outcome {
    let mut cargo = workspace::cargo();
    cargo.args(["rustc", "--locked", "--release", "--package", "ottla", "--bin", "ottla", "--"]);
    if cargo.args(flags).status()?.success() { Ok(()) } else { Err("ottla does not build".into()) }
}

/// Returns the functions in readelf's symbol table, by address.
fn functions(symbols: &str) -> Vec<Function<'_>> {
    let mut functions = Vec::new();
    for line in symbols.lines() {
        if let [_, address, _, "FUNC", .., symbol] = line.split_whitespace().collect::<Vec<_>>()[..]
            && let Ok(address @ 1..) = u64::from_str_radix(address, 16)
        {
            functions.push(Function { address, symbol });
        }
    }
    functions.sort();
    functions
}

/// Returns the called functions, and then the others in their old order, which keeps each crate's
/// code together. Instances of generic functions are left to the linker, which sorts them by
/// similarity, so that packages compress better.
fn order<'a>(functions: &[Function<'a>], called: &BTreeSet<u64>) -> Vec<&'a str> {
    let mut instances = HashMap::<&str, usize>::new();
    for function in functions {
        *instances.entry(function.path()).or_default() += 1;
    }
    let (first, others): (Vec<_>, Vec<_>) =
        functions.iter().partition(|it| called.contains(&it.address));
    let unique = others.into_iter().filter(|it| instances[it.path()] == 1);
    first.into_iter().chain(unique).map(|it| it.symbol).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn called_functions_come_first_and_other_instances_are_left_out() {
        let symbols = "\
            1: 0000 0 FUNC GLOBAL DEFAULT UND write@GLIBC_2.2.5 (2)
            2: 0040 9 FUNC LOCAL DEFAULT 15 _ZN4sort17h01E
            3: 0030 9 FUNC LOCAL DEFAULT 15 _ZN4sort17h02E
            4: 0020 9 FUNC LOCAL HIDDEN 15 _ZN4stop17h03E
            5: 0010 9 FUNC GLOBAL DEFAULT 15 mi_free
            6: 0050 9 OBJECT LOCAL DEFAULT 12 TABLE";
        let order = order(&functions(symbols), &[0x40].into());
        assert_eq!(order, ["_ZN4sort17h01E", "mi_free", "_ZN4stop17h03E"]);
    }
}
