//! `ci [OPTIONS]`: runs every check that a change must pass, the fastest first. `check` runs only the
//! steps that compile nothing.
//!
//! [`HELP`] lists the options.

mod process;
mod requirements;
mod results;
mod schedule;
mod selection;
mod source;
mod steps;

use std::collections::BTreeMap;
use std::error::Error;
use std::num::NonZeroUsize;
use std::ops::AddAssign;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use self::process::Ending;
use self::results::Results;
use self::selection::{Change, Shard};
use self::source::Source;
use self::steps::{Action, STEPS, Step, Tier};
use crate::{Outcome, workspace};

const HELP: &str = "\
cargo xtask ci [OPTIONS]

  --quick           Leave out everything that needs other software
  --full            Add fuzzing, long simulations and every interop suite that this host can run
  --changed         Add those of them that the changes since main touch
  --since REVISION  Like --changed, from another revision
  --only NAME,...   Run only these steps
  --skip NAME,...   Leave out these steps
  --jobs N          Run up to N steps at a time, and start each line with its step's name
  --shard K/N       Run one of N parts of about equal length
  --strict          Fail a step that this host cannot run
  --resume          Skip the steps that have passed on the same source
  --list            Print the steps instead of running them

The last line is `N passed, N failed`. It counts each test, and each other step.";

/// The numbers of tests and steps that passed and failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Count {
    passed: usize,
    failed: usize,
}

impl AddAssign for Count {
    fn add_assign(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed += other.failed;
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Options {
    tier: Tier,
    only: Vec<String>,
    skip: Vec<String>,
    jobs: Option<NonZeroUsize>,
    /// The revision that `--changed` compares with.
    since: Option<String>,
    shard: Option<Shard>,
    is_strict: bool,
    resumes: bool,
    list: bool,
}

impl Options {
    fn parse(arguments: &[String]) -> Result<Self, String> {
        let mut options = Self::default();
        let mut arguments = arguments.iter();
        while let Some(argument) = arguments.next() {
            let mut value = || arguments.next().ok_or_else(|| format!("{argument} needs a value"));
            match argument.as_str() {
                "--quick" => options.tier = Tier::Quick,
                "--full" => options.tier = Tier::Full,
                "--changed" => _ = options.since.get_or_insert_with(|| "main".to_owned()),
                "--since" => options.since = Some(value()?.clone()),
                "--only" => options.only.extend(value()?.split(',').map(str::to_owned)),
                "--skip" => options.skip.extend(value()?.split(',').map(str::to_owned)),
                "--jobs" => {
                    let jobs = value()?.parse().map_err(|_| "--jobs needs a positive number")?;
                    options.jobs = Some(jobs);
                }
                "--shard" => options.shard = Some(value()?.parse()?),
                "--strict" => options.is_strict = true,
                "--resume" => options.resumes = true,
                "--list" => options.list = true,
                other => {
                    return Err(format!(
                        "unexpected argument {other}: see `cargo xtask ci --help`"
                    ));
                }
            }
        }
        let mut names = options.only.iter().chain(&options.skip);
        match names.find(|name| STEPS.iter().all(|step| step.name != *name)) {
            Some(name) => Err(format!("unknown step {name}: see `cargo xtask ci --full --list`")),
            None => Ok(options),
        }
    }

    fn steps(&self) -> Result<Vec<&'static Step>, Box<dyn Error>> {
        let change = match &self.since {
            Some(base) => {
                Some(Change::new(&Source::read()?.changed_files(base)?, &workspace::crates()?))
            }
            None => None,
        };
        let is_selected = |step: &&Step| {
            if self.only.is_empty() {
                step.tier <= self.tier || change.as_ref().is_some_and(|it| it.touches(step, STEPS))
            } else {
                self.only.iter().any(|name| name == step.name)
            }
        };
        let mut steps: Vec<_> = STEPS.iter().filter(is_selected).collect();
        if let Some(shard) = self.shard {
            shard.retain(&mut steps);
        }
        steps.retain(|step| self.skip.iter().all(|name| name != step.name));
        if steps.is_empty() {
            return Err("no step is left: use fewer shards, or skip fewer steps".into());
        }
        Ok(steps)
    }

    /// Returns the steps that `--resume` skips, with their counts.
    fn resumed(&self, results: Option<&Results>) -> BTreeMap<String, Count> {
        results.filter(|_| self.resumes).map(Results::passed).unwrap_or_default()
    }

    /// Only the optional suites may be skipped, and only if they were not requested by name.
    fn may_skip(&self, step: &Step) -> bool {
        step.tier == Tier::Full && self.only.is_empty() && !self.is_strict
    }
}

pub(crate) fn run(arguments: &[String]) -> Outcome {
    if arguments.iter().any(|argument| matches!(argument.as_str(), "--help" | "-h")) {
        println!("{HELP}");
        return Ok(());
    }
    let options = Options::parse(arguments)?;
    let steps = options.steps()?;
    // Without Git there is nothing to resume from, which matters only to those who ask for it.
    let results = match Source::read() {
        Ok(source) => Some(Results::new(source.tree)?),
        Err(error) if options.resumes => return Err(error),
        Err(_) => None,
    };
    if options.list {
        let passed = options.resumed(results.as_ref());
        for step in steps.iter().filter(|step| !passed.contains_key(step.name)) {
            let reason = step.obstacle().map(|reason| format!("  (cannot run: {reason})"));
            let Step { name, minutes, .. } = step;
            println!("{name:<22} {minutes:>2} min  {step}{}", reason.unwrap_or_default());
        }
        return Ok(());
    }
    run_steps(&options, &steps, results.as_ref())
}

pub(crate) fn check(arguments: &[String]) -> Outcome {
    if let Some(argument) = arguments.first() {
        return Err(format!("unexpected argument {argument}").into());
    }
    let options = Options { tier: Tier::Check, ..Options::default() };
    run_steps(&options, &options.steps()?, None)
}

/// Returns the directory for the files of CI.
fn directory() -> std::io::Result<PathBuf> {
    let directory = workspace::root().join("target/ci");
    std::fs::create_dir_all(&directory).map(|()| directory)
}

fn run_steps(options: &Options, steps: &[&Step], results: Option<&Results>) -> Outcome {
    let xtask = std::env::current_exe()?;
    let passed = options.resumed(results);
    let started = Instant::now();
    let mut total = Count::default();
    let (mut failed, mut skipped) = (Vec::new(), Vec::new());
    let jobs = options.jobs.unwrap_or(NonZeroUsize::MIN);
    let run_or_resume = |step: &&Step| match passed.get(step.name) {
        Some(count) => {
            println!("\n== {}: has passed before", step.name);
            Ok(*count)
        }
        None => run_step(options, step, &xtask, results),
    };
    for phase in steps.chunk_by(|a, b| a.phase == b.phase) {
        // Each later step would compile the same crates again, and fail.
        if failed.contains(&"build") {
            skipped.extend(phase.iter().map(|step| (step.name, "the build failed".to_owned())));
            continue;
        }
        for (step, verdict) in phase.iter().zip(schedule::run(phase, jobs, run_or_resume)) {
            match verdict {
                Ok(count) => {
                    total += count;
                    failed.extend((count.failed > 0).then_some(step.name));
                }
                Err(reason) => skipped.push((step.name, reason)),
            }
        }
    }
    println!("\n== total: {} s", started.elapsed().as_secs());
    for (name, reason) in skipped {
        println!("== not run: {name}: {reason}");
    }
    if !failed.is_empty() {
        println!("== failed: {}", failed.join(", "));
    }
    println!("{} passed, {} failed", total.passed, total.failed);
    if total.failed > 0 {
        // The process exits here because the count must be the last line.
        std::process::exit(1);
    }
    Ok(())
}

/// Runs a step, prints its output and records its result. Returns its counts, or why it was skipped.
fn run_step(
    options: &Options,
    step: &Step,
    xtask: &Path,
    results: Option<&Results>,
) -> Result<Count, String> {
    let name = step.name;
    let is_alone = options.jobs.is_none_or(|jobs| jobs.get() == 1);
    let show = |line: &str| if is_alone { println!("{line}") } else { println!("{name} | {line}") };
    println!("\n== {name}");
    let begun = Instant::now();
    let count = match attempt(step, xtask, show) {
        Ok(count) => count,
        Err(reason) if options.may_skip(step) => {
            println!("== {name}: not run: {reason}");
            return Err(reason);
        }
        Err(reason) => {
            show(&format!("cannot run: {reason}"));
            Count { passed: 0, failed: 1 }
        }
    };
    let seconds = begun.elapsed().as_secs();
    let verdict = if count.failed == 0 { "ok" } else { "FAILED" };
    println!("== {name}: {verdict} ({seconds} s)");
    if let Some(Err(error)) = results.map(|results| results.add(name, seconds, count)) {
        println!("cannot record the result for --resume: {error}");
    }
    Ok(count)
}

/// Returns the counts of a step, or why this host cannot run all of it.
fn attempt(step: &Step, xtask: &Path, mut show: impl FnMut(&str)) -> Result<Count, String> {
    if let Some(reason) = step.obstacle() {
        return Err(reason);
    }
    let failure = match process::run(command(step, xtask), step.limit(), &mut show) {
        Ok(Ending::Counted(count)) => return Ok(count),
        Ok(Ending::Incomplete) => return Err("the host lacks what the skipped tests need".into()),
        Ok(Ending::TimedOut) => format!("killed after {} minutes", step.limit().as_secs() / 60),
        Err(error) => format!("cannot run: {error}"),
    };
    show(&failure);
    Ok(Count { passed: 0, failed: 1 })
}

fn command(step: &Step, xtask: &Path) -> Command {
    let mut command = match step.action {
        Action::Cargo(_) => workspace::cargo(),
        Action::Xtask(_) | Action::Pytest(_) => Command::new(xtask),
    };
    command.envs(step.variable);
    command.args(step.action.arguments()).current_dir(workspace::root());
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(arguments: &str) -> Result<Options, String> {
        Options::parse(&arguments.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    fn selected(arguments: &str) -> Vec<&'static str> {
        options(arguments).unwrap().steps().unwrap().iter().map(|step| step.name).collect()
    }

    #[test]
    fn options_select_steps() {
        let has = |arguments, name| selected(arguments).contains(&name);
        assert!(has("--quick", "tests") && !has("--quick", "shop"));
        assert!(has("", "shop") && !has("", "cdc"));
        assert_eq!(selected("--full").len(), STEPS.len());
        assert_eq!(selected("--only cdc,tidy"), ["tidy", "cdc"]);
        assert_eq!(selected("--only cdc,tidy --shard 2/2"), ["tidy"]);
        assert!(options("--only cdc --shard 2/2").unwrap().steps().is_err());
        assert_eq!(selected("--only cdc,tidy --skip cdc"), ["tidy"]);
        assert!(options("--skip cdx").unwrap_err().contains("cdx"));
        assert!(options("--jobs 0").unwrap_err().contains("--jobs"));
        assert!(options("--only cdx").unwrap_err().contains("cdx"));
    }

    #[test]
    fn a_strict_run_skips_nothing() {
        let optional = STEPS.iter().find(|step| step.tier == Tier::Full).unwrap();
        assert!(options("--full").unwrap().may_skip(optional));
        assert!(!options("--full --strict").unwrap().may_skip(optional));
        assert!(!options("--full").unwrap().may_skip(&STEPS[0]));
    }
}
