//! `check-features`: checks that `crates/testing/workspace-features` names the union of the features that
//! the workspace enables, so that a build of one package reuses the build of the whole workspace.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;

use crate::{Outcome, workspace};

/// The packages of a build, each with its features. A package appears twice if procedural macros or
/// build scripts use it with other features.
type Units = BTreeSet<(String, BTreeSet<String>)>;

pub(crate) fn run(_arguments: &[String]) -> Outcome {
    let all = units(&tree(&["--workspace", "--edges", "normal,build,dev"])?);
    // `cargo xtask`, `cargo build`, and `cargo test -p` of each crate.
    let mut builds = vec![
        ("xtask", vec!["--package", "xtask", "--edges", "normal,build"]),
        ("ottla", vec!["--package", "ottla", "--edges", "normal,build"]),
    ];
    let crates = workspace::crates()?;
    let packages = crates.iter().map(|krate| krate.package.as_str());
    for package in packages.filter(|package| !is_connector(package)) {
        builds.push((package, vec!["--package", package, "--edges", "normal,build,dev"]));
    }
    let mut lacking: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for (name, arguments) in &builds {
        for difference in differences(&units(&tree(arguments)?), &all) {
            lacking.entry(difference).or_default().insert(*name);
        }
    }
    // A variant for build scripts must not pass for the one that is linked.
    let linked = |part| tree(&[part, "--edges", "normal,dev,no-proc-macro"]).map(|it| units(&it));
    for difference in differences(&linked("--package=xtask")?, &linked("--workspace")?) {
        lacking.entry(difference).or_default().insert("xtask");
    }
    // CI builds the workspace with the operator, and tests it without.
    let feature = "--features=ottla-operator/kubernetes";
    let with_operator = units(&tree(&["--workspace", feature, "--edges", "normal,build,dev"])?);
    let others = all.into_iter().filter(|(it, _)| !it.starts_with("ottla-operator ")).collect();
    for difference in differences(&others, &with_operator) {
        lacking.entry(difference).or_default().insert("the default workspace");
    }
    for (difference, names) in &lacking {
        let first = names.first().copied().unwrap_or_default();
        println!("{difference} when {first} is built alone ({} packages in all)", names.len());
    }
    if !lacking.is_empty() {
        return Err("add these features to crates/testing/workspace-features/Cargo.toml".into());
    }
    println!("features: {} builds share the features of the workspace", builds.len());
    Ok(())
}

/// Connectors are left out: their drivers differ in features, and naming those in the union would
/// make the tests of every crate wait for the drivers.
fn is_connector(package: &str) -> bool {
    package.starts_with("ottla-connector-") || package == "ottla-connectors"
}

fn tree(arguments: &[&str]) -> Result<String, Box<dyn Error>> {
    let options = ["tree", "--quiet", "--prefix", "none", "--format", "{p}|{f}"];
    workspace::output(workspace::cargo().args(options).args(arguments))
}

fn units(tree: &str) -> Units {
    let lines = tree.lines().filter_map(|line| line.trim_end_matches(" (*)").split_once('|'));
    let features = |list: &str| list.split_terminator(',').map(str::to_owned).collect();
    lines.map(|(package, list)| (package.to_owned(), features(list))).collect()
}

/// Describes each package that `part` builds with fewer features than `all`.
fn differences(part: &Units, all: &Units) -> Vec<String> {
    let describe = |(package, features): &(String, BTreeSet<String>)| {
        let variants = all.iter().filter(|(it, more)| it == package && more.is_superset(features));
        let missing = variants.map(|(_, more)| more.difference(features).cloned().collect());
        let missing: Vec<String> = missing.min_by_key(Vec::len).unwrap_or_default();
        format!("{package} lacks {}", missing.join(", "))
    };
    part.difference(all).map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn features_that_only_the_workspace_enables_are_named() {
        let all = units("a v1|\nb v1|net,rt,std\nb v1|net,rt,std (*)\n\nc v2|std\nc v2|\n");
        assert!(differences(&units("a v1| (*)\nc v2|\n"), &all).is_empty());
        assert_eq!(differences(&units("a v1|\nb v1|std\n"), &all), ["b v1 lacks net, rt"]);
    }
}
