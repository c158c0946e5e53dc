//! Plants the bugs of `crates/testing/sim/canaries` in a copy of the tree, and checks that each is found.
//!
//! In a patch, the word `PLANTED` is a condition that holds while the variable `CANARY` names that
//! patch, so one build has all bugs. A patch whose name begins with `cluster-`, `mirror-` or another
//! flag of `sim` is for runs with that flag.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::{Build, Total};
use crate::Outcome;

/// The number of seeds within which a planted bug must be found.
const SEEDS: u64 = 400;
const MIRROR_SEEDS: u64 = 4;
const KINDS: &[&str] =
    &["--cluster", "--damage", "--disks", "--encrypted", "--queues", "--tiered", "--undo"];
/// The directories that are not copied.
const LEFT_OUT: &[&str] = &["target", ".git", "node_modules", "corpus", "artifacts"];

pub(super) fn run(original: &Build) -> Outcome {
    let directory = original.target.join("canaries");
    let (root, wrapper) = (directory.join("tree"), directory.join("wrapper"));
    let planted = Planted::read(&original.root)?;
    planted.copy(&original.root, &root)?;
    fs::write(&wrapper, "#!/bin/sh\nexec \"$@\"\n")?;
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755))?;
    let target = directory.join("target");
    let build = Build { root, target, wrapper: Some(wrapper), is_dev: original.is_dev };
    let program = build.program()?;
    if !build.mirror_tests(0..MIRROR_SEEDS).status()?.success() {
        return Err("the tests of mirror links fail without a planted bug".into());
    }
    let mut missed = Vec::new();
    for name in &planted.names {
        let found = if name.starts_with("mirror-") {
            let output = build.mirror_tests(0..MIRROR_SEEDS).env("CANARY", name).output()?;
            (!output.status.success()).then(|| "found".to_owned())
        } else {
            find(&program, name)?.map(|seed| format!("found by seed {seed}"))
        };
        println!("canary {name}: {}", found.as_deref().unwrap_or("not found"));
        missed.extend(found.is_none().then_some(name.as_str()));
    }
    let count = planted.names.len();
    if !missed.is_empty() {
        return Err(format!("of {count} planted bugs not found: {}", missed.join(", ")).into());
    }
    println!("canaries: {count} of {count} found");
    Ok(())
}

/// Returns the first seed that fails with the bug. That seed has to pass without it.
fn find(program: &Path, name: &str) -> Result<Option<u64>, Box<dyn Error>> {
    let simulation = || {
        let mut command = Command::new(program);
        command.args(KINDS.iter().filter(|flag| name.starts_with(&flag[2..])));
        command.stderr(Stdio::inherit());
        command
    };
    let search = ["--seeds", &SEEDS.to_string(), "--until-failed"];
    let output = simulation().args(search).env("CANARY", name).output()?;
    let mut total = Total::default();
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        total.add(line);
    }
    let Some(seed) = total.failed.first().copied() else { return Ok(None) };
    if !simulation().args(["--seed", &seed.to_string()]).output()?.status.success() {
        return Err(format!("{name}: seed {seed} also fails without the planted bug").into());
    }
    Ok(Some(seed))
}

#[derive(Default)]
struct Planted {
    /// The bugs, sorted.
    names: Vec<String>,
    /// The text of each patched file, by its path in the original tree.
    files: BTreeMap<PathBuf, String>,
}

impl Planted {
    fn read(root: &Path) -> Result<Self, Box<dyn Error>> {
        let mut planted = Self::default();
        for entry in fs::read_dir(root.join("crates/testing/sim/canaries"))? {
            let path = entry?.path();
            let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
            let condition = format!(
                "::std::convert::identity({{ \
                 static IS_ON: ::std::sync::OnceLock<bool> = ::std::sync::OnceLock::new(); \
                 *IS_ON.get_or_init(|| ::std::env::var(\"CANARY\").is_ok_and(|it| it == {name:?})) }})"
            );
            let patch = fs::read_to_string(&path)?;
            if !patch.contains("PLANTED") {
                return Err(format!("{name} lacks the condition PLANTED").into());
            }
            let applied = planted.apply(root, &patch.replace("PLANTED", &condition));
            applied.map_err(|error| format!("update the patch {name}: {error}"))?;
            planted.names.push(name);
        }
        planted.names.sort();
        Ok(planted)
    }

    /// Applies a unified diff by its context, whatever its line numbers are.
    fn apply(&mut self, root: &Path, patch: &str) -> Outcome {
        for part in patch.split("--- a/").skip(1) {
            let file = part.lines().next().unwrap_or_default();
            let original = fs::read_to_string(root.join(file))?;
            let text = self.files.entry(root.join(file)).or_insert(original);
            for hunk in part.split("\n@@").skip(1) {
                let without = |mark: char| -> String {
                    let lines = hunk.lines().skip(1).filter(|line| !line.starts_with(mark));
                    lines.flat_map(|line| [line.get(1..).unwrap_or_default(), "\n"]).collect()
                };
                let before = without('+');
                if text.matches(&before).count() != 1 {
                    return Err(format!("a hunk does not match exactly once in {file}").into());
                }
                *text = text.replace(&before, &without('-'));
            }
        }
        Ok(())
    }

    /// Makes `to` a copy of `from` with the bugs. A file that is up to date is not written, so it is
    /// not compiled again.
    fn copy(&self, from: &Path, to: &Path) -> std::io::Result<()> {
        fs::create_dir_all(to)?;
        for entry in fs::read_dir(to)? {
            let entry = entry?;
            if from.join(entry.file_name()).exists() {
                continue;
            }
            if entry.file_type()?.is_dir() {
                fs::remove_dir_all(entry.path())?;
            } else {
                fs::remove_file(entry.path())?;
            }
        }
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            let (source, target) = (entry.path(), to.join(entry.file_name()));
            if LEFT_OUT.iter().any(|name| entry.file_name() == *name) {
                continue;
            }
            if entry.file_type()?.is_dir() {
                self.copy(&source, &target)?;
                continue;
            }
            let patched = self.files.get(&source).map(|text| text.clone().into_bytes());
            let content = patched.map_or_else(|| fs::read(&source), Ok)?;
            if !fs::read(&target).is_ok_and(|old| old == content) {
                fs::write(&target, content)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a change has touched the code that a planted bug patches: adapt the patch.
    #[test]
    fn all_planted_bugs_fit_one_tree() {
        let planted = Planted::read(&crate::workspace::root()).unwrap();
        assert!(!planted.names.is_empty());
        for name in &planted.names {
            assert!(planted.files.values().any(|text| text.contains(&format!("{name:?}"))));
        }
    }
}
