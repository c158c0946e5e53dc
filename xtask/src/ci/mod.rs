//! `ci [OPTIONS]`: runs every check that a change must pass, the fastest first. `check` runs only the
//! steps that compile nothing.
//!
//! [`HELP`] lists the options.

mod budget;
pub(crate) mod changed_tests;
mod gate;
mod history;
mod invocation;
mod long_tests;
mod options;
mod process;
mod requirements;
mod results;
mod runner;
mod schedule;
mod selection;
mod source;
mod steps;
mod test_times;

use std::ops::AddAssign;
use std::path::PathBuf;

use self::options::{HELP, Options};
use self::results::Results;
use self::runner::Runner;
use self::source::Source;
use crate::{Outcome, workspace};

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

pub(crate) fn run(arguments: &[String]) -> Outcome {
    if arguments.iter().any(|argument| matches!(argument.as_str(), "--help" | "-h")) {
        println!("{HELP}");
        return Ok(());
    }
    let options = Options::parse(arguments)?;
    // Without Git there is nothing to resume from, which matters only to those who ask for it.
    let results = match Source::read() {
        Ok(source) => Some(Results::new(source.tree)?),
        Err(error) if options.resumes => return Err(error),
        Err(_) => None,
    };
    let runner = Runner::new(&options, results)?;
    if options.list {
        runner.list();
    } else {
        runner.run();
    }
    Ok(())
}

pub(crate) fn check(arguments: &[String]) -> Outcome {
    if let Some(argument) = arguments.first() {
        return Err(format!("unexpected argument {argument}").into());
    }
    Runner::new(&Options::check(), None)?.run();
    Ok(())
}

/// Returns the directory for the files of CI.
fn directory() -> std::io::Result<PathBuf> {
    let directory = workspace::root().join("target/ci");
    std::fs::create_dir_all(&directory).map(|()| directory)
}
