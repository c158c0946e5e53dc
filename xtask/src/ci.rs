//! `ci [--quick | --full] [--only NAME,...] [--list]`: runs every check that a change must pass, the
//! fastest first. `--quick` leaves out everything that needs other software; `--full` adds fuzzing,
//! long simulations and every interop suite that this host can run.
//! `check` runs only the steps that compile nothing.
//!
//! The last line is `N passed, N failed`. It counts each test, and each other step.

mod requirements;
mod steps;

use std::error::Error;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use self::steps::{Action, PREVIOUS_KAFKA, STEPS, Step, Tier};
use crate::{Outcome, workspace};

/// The numbers of tests and steps that passed and failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Count {
    passed: usize,
    failed: usize,
}

#[derive(Debug, PartialEq, Eq)]
struct Options {
    tier: Tier,
    only: Vec<String>,
    list: bool,
}

impl Options {
    fn parse(arguments: &[String]) -> Result<Self, String> {
        let mut options = Self { tier: Tier::Default, only: Vec::new(), list: false };
        let mut arguments = arguments.iter();
        while let Some(argument) = arguments.next() {
            match argument.as_str() {
                "--quick" => options.tier = Tier::Quick,
                "--full" => options.tier = Tier::Full,
                "--list" => options.list = true,
                "--only" => {
                    let names = arguments.next().ok_or("--only needs the name of a step")?;
                    options.only.extend(names.split(',').map(str::to_owned));
                }
                other => return Err(format!("unexpected argument {other}")),
            }
        }
        match options.only.iter().find(|name| STEPS.iter().all(|step| step.name != *name)) {
            Some(name) => Err(format!("unknown step {name}: see `cargo xtask ci --full --list`")),
            None => Ok(options),
        }
    }

    fn selects(&self, step: &Step) -> bool {
        if self.only.is_empty() {
            step.tier <= self.tier
        } else {
            self.only.iter().any(|name| name == step.name)
        }
    }
}

pub(crate) fn run(arguments: &[String]) -> Outcome {
    let options = Options::parse(arguments)?;
    if options.list {
        list(&options);
        return Ok(());
    }
    run_steps(&options)
}

pub(crate) fn check(arguments: &[String]) -> Outcome {
    if let Some(argument) = arguments.first() {
        return Err(format!("unexpected argument {argument}").into());
    }
    run_steps(&Options { tier: Tier::Check, only: Vec::new(), list: false })
}

fn list(options: &Options) {
    for step in STEPS.iter().filter(|step| options.selects(step)) {
        let reason = step.obstacle().map(|reason| format!("  (cannot run: {reason})"));
        println!("{:<20} {}{}", step.name, step.action, reason.unwrap_or_default());
    }
}

fn run_steps(options: &Options) -> Outcome {
    let xtask = std::env::current_exe()?;
    let started = Instant::now();
    let mut total = Count::default();
    let (mut failed, mut skipped) = (Vec::new(), Vec::new());
    for step in STEPS.iter().filter(|step| options.selects(step)) {
        let name = step.name;
        println!("\n== {name}");
        let begun = Instant::now();
        let count = match step.obstacle() {
            None => run_step(command(&step.action, &xtask))?,
            // Only the optional suites may be skipped, and only if they were not requested by name.
            Some(reason) if step.tier == Tier::Full && options.only.is_empty() => {
                println!("== {name}: not run: {reason}");
                skipped.push((name, reason));
                continue;
            }
            Some(reason) => {
                println!("cannot run: {reason}");
                Count { passed: 0, failed: 1 }
            }
        };
        let outcome = if count.failed == 0 { "ok" } else { "FAILED" };
        println!("== {name}: {outcome} ({} s)", begun.elapsed().as_secs());
        total.passed += count.passed;
        total.failed += count.failed;
        if count.failed > 0 {
            failed.push(name);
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

fn command(action: &Action, xtask: &Path) -> Command {
    let (mut command, arguments) = match action {
        Action::Cargo(arguments) => (workspace::cargo(), arguments),
        Action::Xtask(arguments) | Action::XtaskWithPreviousKafka(arguments) => {
            (Command::new(xtask), arguments)
        }
    };
    if matches!(action, Action::XtaskWithPreviousKafka(_)) {
        command.env("KAFKA_VERSION", PREVIOUS_KAFKA);
    }
    command.args(arguments.split(' ')).current_dir(workspace::root());
    command
}

/// Runs one step and shows its output. A step without tests counts as one.
fn run_step(mut command: Command) -> Result<Count, Box<dyn Error>> {
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
    let mut tests = Count::default();
    if let Some(output) = child.stdout.take() {
        for line in BufReader::new(output).split(b'\n') {
            let line = line?;
            let line = String::from_utf8_lossy(&line);
            let count = test_result(&line).unwrap_or_default();
            tests.passed += count.passed;
            tests.failed += count.failed;
            if !is_noise(&line) {
                println!("{line}");
            }
        }
    }
    let succeeded = child.wait()?.success();
    Ok(match (tests == Count::default(), succeeded) {
        (true, true) => Count { passed: 1, failed: 0 },
        (true, false) => Count { passed: 0, failed: 1 },
        // The tests did not compile, or a process died while it ran.
        (false, false) => Count { failed: tests.failed.max(1), ..tests },
        (false, true) => tests,
    })
}

/// Recognises the lines that tests print when nothing is wrong.
fn is_noise(line: &str) -> bool {
    line.is_empty()
        || line.starts_with("test ") && line.ends_with("... ok")
        || line.starts_with("running ")
        || line.trim_start().starts_with("Doc-tests ")
        || line.starts_with("test result: ok. 0 passed")
}

/// Reads `test result: ok. 3 passed; 0 failed; ...`.
fn test_result(line: &str) -> Option<Count> {
    let (_, counts) = line.strip_prefix("test result: ")?.split_once(". ")?;
    let number = |word: &str| {
        let part = counts.split("; ").find(|part| part.ends_with(word))?;
        part.split(' ').next()?.parse().ok()
    };
    Some(Count { passed: number(" passed")?, failed: number(" failed")? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_of_tests_are_counted() {
        let line = "test result: FAILED. 3 passed; 1 failed; 0 ignored; 0 measured; 7 filtered out";
        assert_eq!(test_result(line), Some(Count { passed: 3, failed: 1 }));
        assert_eq!(test_result("test a ... ok"), None);
    }

    fn selected(arguments: &str) -> Result<Vec<&'static str>, String> {
        let arguments: Vec<String> = arguments.split_whitespace().map(str::to_owned).collect();
        let options = Options::parse(&arguments)?;
        Ok(STEPS.iter().filter(|step| options.selects(step)).map(|step| step.name).collect())
    }

    #[test]
    fn options_select_steps() {
        let has = |arguments, name| selected(arguments).unwrap().contains(&name);
        assert!(has("--quick", "tests") && !has("--quick", "postgres"));
        assert!(has("", "postgres") && !has("", "cdc"));
        assert_eq!(selected("--full").unwrap().len(), STEPS.len());
        assert_eq!(selected("--only cdc,tidy").unwrap(), ["tidy", "cdc"]);
        assert!(selected("--only cdx").unwrap_err().contains("cdx"));
    }
}
