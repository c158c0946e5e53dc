//! `sim [--cluster] [--seeds N] [--from S] [--seed S] [--twice] [--log FILTER] [--events TEXT]
//! [--dev]`: runs N seeds of the simulation (1,000 by default) on all cores, starting with S; with
//! `--cluster` those of three nodes that replicate, with `--disks` those in which they start with
//! the wrong directories, with `--tiered` those with an object store, with `--queues` a queue,
//! with `--encrypted` those with encryption at rest.
//!
//! `sim --mirror [--seeds N] [--from S]`: runs the tests of mirror links, with N seeds of two clusters.
//!
//! `sim --size NODES,PARTITIONS,REPLICAS`: prints what a cluster of that size costs.
//!
//! `sim --canaries`: proves that the simulation can find bugs. Each patch in `crates/sim/canaries`
//! adds a bug to a copy of the source tree, and seeds run until one fails. Those whose names begin
//! with `cluster-`, `disks-`, `queues-` or `tiered-` are for runs with that flag,
//! as are those with `mirror-`.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::{Outcome, workspace};

/// The number of seeds within which a planted bug must be found.
const CANARY_SEEDS: u64 = 400;
const MIRROR_CANARY_SEEDS: u64 = 4;
const SEEDS: u64 = 1_000;

/// The folders that are not copied.
const LEFT_OUT: &[&str] = &["target", ".git", "node_modules", "corpus", "artifacts"];

#[derive(Debug, Default, PartialEq, Eq)]
struct Arguments {
    from: u64,
    seeds: u64,
    canaries: bool,
    mirror: bool,
    dev: bool,
    size: Option<String>,
    /// The arguments that go to the program unchanged.
    rest: Vec<String>,
}

impl Arguments {
    fn parse(arguments: &[String]) -> Result<Self, String> {
        let mut parsed = Self { seeds: SEEDS, ..Self::default() };
        let mut arguments = arguments.iter();
        while let Some(argument) = arguments.next() {
            let mut value = || arguments.next().ok_or_else(|| format!("{argument} needs a value"));
            let number =
                |text: &String| text.parse().map_err(|_| format!("{text} is not a valid number"));
            match argument.as_str() {
                "--seeds" => parsed.seeds = number(value()?)?,
                "--from" => parsed.from = number(value()?)?,
                "--seed" => (parsed.from, parsed.seeds) = (number(value()?)?, 1),
                "--size" => parsed.size = Some(value()?.clone()),
                "--canaries" => parsed.canaries = true,
                "--mirror" => parsed.mirror = true,
                "--dev" => parsed.dev = true,
                "--twice" | "--cluster" | "--disks" | "--queues" | "--tiered" | "--encrypted" => {
                    parsed.rest.push(argument.clone())
                }
                "--log" | "--events" => parsed.rest.extend([argument.clone(), value()?.clone()]),
                other => return Err(format!("unexpected argument {other}")),
            }
        }
        Ok(parsed)
    }
}

pub(crate) fn run(arguments: &[String]) -> Outcome {
    let arguments = Arguments::parse(arguments)?;
    let root = workspace::root();
    if arguments.canaries {
        return canaries(&root, arguments.dev);
    }
    if arguments.mirror {
        let seeds = (arguments.from, arguments.seeds);
        return match mirror_tests(&root, &target_dir(&root), arguments.dev, seeds)? {
            None => Ok(()),
            Some(output) => Err(output.into()),
        };
    }
    let program = build(&root, &target_dir(&root), arguments.dev)?;
    if let Some(size) = arguments.size {
        let status = Command::new(program).args(["--size", &size]).status()?;
        return if status.success() { Ok(()) } else { Err("the simulation failed".into()) };
    }
    let total = run_seeds(&program, &arguments)?;
    println!(
        "sim: {} seeds from {}, {} records, {} events, {} failed{}",
        total.seeds,
        arguments.from,
        total.records,
        total.events,
        total.failed.len(),
        total.failed.iter().map(|seed| format!(" {seed}")).collect::<String>(),
    );
    match total.failed.first() {
        None => Ok(()),
        Some(seed) => Err(format!("{} seeds failed, such as {seed}", total.failed.len()).into()),
    }
}

/// The sum of the results of all processes.
#[derive(Debug, Default, PartialEq, Eq)]
struct Total {
    seeds: u64,
    records: u64,
    events: u64,
    failed: Vec<u64>,
}

impl Total {
    /// Adds the result if the line is one, like `sim: 3 seeds, 4 records, 5 events, failed: 6 7`.
    fn add(&mut self, line: &str) -> bool {
        let Some((counts, failed)) =
            line.strip_prefix("sim: ").and_then(|line| line.split_once(", failed:"))
        else {
            return false;
        };
        let mut numbers = counts.split(", ").map(|part| part.split(' ').next()?.parse().ok());
        let mut next = || numbers.next().flatten().unwrap_or(0);
        self.seeds += next();
        self.records += next();
        self.events += next();
        self.failed.extend(failed.split_whitespace().filter_map(|seed| seed.parse::<u64>().ok()));
        self.failed.sort_unstable();
        true
    }
}

/// Runs one process per core, each with its own part of the seeds.
fn run_seeds(program: &Path, arguments: &Arguments) -> Result<Total, Box<dyn std::error::Error>> {
    let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
    let processes = cores.min(arguments.seeds.max(1));
    let mut children: Vec<Child> = Vec::new();
    for nth in 0..processes {
        let share = (arguments.seeds + processes - 1 - nth) / processes;
        let numbers = [("--from", arguments.from + nth), ("--seeds", share), ("--step", processes)];
        let mut command = Command::new(program);
        for (name, number) in numbers {
            command.args([name, &number.to_string()]);
        }
        children.push(command.args(&arguments.rest).stdout(Stdio::piped()).spawn()?);
    }
    let mut total = Total::default();
    let mut ended = 0;
    for mut child in children {
        if let Some(output) = child.stdout.take() {
            for line in BufReader::new(output).lines() {
                let line = line?;
                if total.add(&line) {
                    ended += 1;
                } else {
                    println!("{line}");
                }
            }
        }
        child.wait()?;
    }
    if ended < processes {
        return Err("a process exited without reporting its result".into());
    }
    Ok(total)
}

fn target_dir(root: &Path) -> PathBuf {
    let target = std::env::var_os("CARGO_TARGET_DIR").map(PathBuf::from);
    target.unwrap_or_else(|| root.join("target"))
}

/// Builds the program and returns its path.
fn build(root: &Path, target: &Path, dev: bool) -> Result<PathBuf, Box<dyn std::error::Error>> {
    let profile = if dev { "dev" } else { "sim" };
    let status = workspace::cargo()
        .args(["build", "--quiet", "--package", "ottla-sim", "--profile", profile])
        .env("CARGO_TARGET_DIR", target)
        .current_dir(root)
        .status()?;
    if !status.success() {
        return Err("the simulation does not build".into());
    }
    Ok(target.join(if dev { "debug" } else { "sim" }).join("sim"))
}

/// Returns the output of the tests, if one has failed.
fn mirror_tests(
    root: &Path,
    target: &Path,
    dev: bool,
    (from, seeds): (u64, u64),
) -> Result<Option<String>, Box<dyn std::error::Error>> {
    let test = || {
        let mut cargo = workspace::cargo();
        cargo.args(["test", "--quiet", "--package", "ottla-mirror", "--test", "clusters"]);
        cargo.args(["--profile", if dev { "dev" } else { "sim" }]).current_dir(root);
        cargo
            .env("CARGO_TARGET_DIR", target)
            .env("FROM", from.to_string())
            .env("SEEDS", seeds.to_string());
        cargo
    };
    if !test().arg("--no-run").status()?.success() {
        return Err("the tests of mirror links do not build".into());
    }
    let output = test().output()?;
    Ok((!output.status.success()).then(|| String::from_utf8_lossy(&output.stdout).into_owned()))
}

fn canaries(root: &Path, dev: bool) -> Outcome {
    // The copy needs its own target directory. Cargo identifies crates by their path within the
    // workspace, so in a shared directory it would confuse the crates of the two trees.
    let canaries = target_dir(root).join("canaries");
    let (tree, target) = (canaries.join("tree"), canaries.join("target"));
    let patches = patches(root)?;
    let mut missed = Vec::new();
    for patch in &patches {
        let name = patch.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        copy(root, &tree)?;
        let applied = Command::new("patch")
            .args(["--strip=1", "--silent", "--no-backup-if-mismatch", "--input"])
            .arg(patch)
            .current_dir(&tree)
            .status()?;
        if !applied.success() {
            return Err(format!("{name} no longer applies; update the patch").into());
        }
        let found = match name.starts_with("mirror-") {
            true => mirror_tests(&tree, &target, dev, (0, MIRROR_CANARY_SEEDS))?
                .map(|_| "found".to_owned()),
            false => find(&build(&tree, &target, dev)?, &name)?
                .map(|seed| format!("found by seed {seed}")),
        };
        println!("canary {name}: {}", found.as_deref().unwrap_or("not found"));
        if found.is_none() {
            missed.push(name);
        }
    }
    if patches.is_empty() || !missed.is_empty() {
        let missed = missed.join(", ");
        return Err(format!("of {} planted bugs not found: {missed}", patches.len()).into());
    }
    println!("canaries: {} of {} found", patches.len(), patches.len());
    Ok(())
}

/// Returns the patches with the planted bugs, sorted by name.
fn patches(root: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut patches: Vec<PathBuf> = fs::read_dir(root.join("crates/sim/canaries"))?
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<Result<_, _>>()?;
    patches.retain(|path| path.extension().is_some_and(|extension| extension == "patch"));
    patches.sort();
    Ok(patches)
}

/// Returns the first seed that fails, if there is one among the first [`CANARY_SEEDS`].
fn find(program: &Path, canary: &str) -> Result<Option<u64>, Box<dyn std::error::Error>> {
    let seeds = CANARY_SEEDS.to_string();
    let output = Command::new(program)
        .args(["--seeds", &seeds, "--until-failed"])
        .args(
            ["--cluster", "--disks", "--encrypted", "--queues", "--tiered"]
                .iter()
                .filter(|flag| canary.starts_with(&flag[2..])),
        )
        .stderr(Stdio::inherit())
        .output()?;
    let mut total = Total::default();
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        total.add(line);
    }
    Ok(total.failed.first().copied())
}

/// Makes the content of `to` equal to `from`. Does not touch files that are equal already, so that
/// only changed files are built again.
fn copy(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(to)? {
        let entry = entry?;
        if !from.join(entry.file_name()).exists() {
            match entry.file_type()?.is_dir() {
                true => fs::remove_dir_all(entry.path())?,
                false => fs::remove_file(entry.path())?,
            }
        }
    }
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let name = entry.file_name();
        let (source, target) = (entry.path(), to.join(&name));
        if LEFT_OUT.iter().any(|left_out| name == *left_out) {
            continue;
        }
        if entry.file_type()?.is_dir() {
            copy(&source, &target)?;
        } else if fs::read(&target).ok() != Some(fs::read(&source)?) {
            fs::copy(&source, &target)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_of_processes_are_added_up() {
        let mut total = Total::default();
        assert!(total.add("sim: 3 seeds, 40 records, 500 events, failed: 7 2"));
        assert!(total.add("sim: 2 seeds, 1 records, 1 events, failed:"));
        assert!(!total.add("sim: 100 of 200 seeds"));
        let failed = vec![2, 7];
        assert_eq!(total, Total { seeds: 5, records: 41, events: 501, failed });
    }

    /// If this fails, a change has touched the code that a planted bug patches: adapt the patch.
    #[test]
    fn planted_bugs_fit_the_tree() {
        let root = workspace::root();
        let patches = patches(&root).unwrap();
        assert!(!patches.is_empty());
        for patch in patches {
            let text = fs::read_to_string(&patch).unwrap();
            for part in text.split("--- a/").skip(1) {
                let (file, _) = part.split_once('\n').unwrap();
                let source = fs::read_to_string(root.join(file)).unwrap();
                for hunk in part.split("\n@@").skip(1) {
                    let lines = hunk.lines().skip(1).filter(|line| !line.starts_with('+'));
                    let before: String = lines
                        .map(|line| format!("{}\n", line.get(1..).unwrap_or_default()))
                        .collect();
                    assert!(source.contains(&before), "{} does not fit {file}", patch.display());
                }
            }
        }
    }

    #[test]
    fn a_seed_alone_is_one_seed() {
        let parsed = Arguments::parse(&["--seed".to_owned(), "9".to_owned()]).unwrap();
        assert_eq!(parsed, Arguments { from: 9, seeds: 1, ..Arguments::default() });
        assert!(Arguments::parse(&["--seeds".to_owned()]).is_err());
    }
}
