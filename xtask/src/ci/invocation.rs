//! The command of a step in one run, with that run's seeds and binary.

use std::fmt;
use std::path::Path;
use std::process::Command;

use super::long_tests::Selection;
use super::steps::{Action, RELEASE_BUILD, Step, Tier};
use crate::{interop, workspace};

pub(super) struct Invocation<'a> {
    step: &'a Step,
    variables: Vec<(String, String)>,
    arguments: Vec<String>,
}

impl<'a> Invocation<'a> {
    /// Round 0 has the step's usual seeds, and each later round as many new ones.
    pub(super) fn new(step: &'a Step, round: u64) -> Self {
        let mut arguments = Vec::from_iter(step.action.arguments().into_iter().map(str::to_owned));
        arguments
            .extend(step.selection.into_iter().flat_map(Selection::arguments).map(str::to_owned));
        let mut variables =
            Vec::from_iter(step.variable.map(|(name, value)| (name.into(), value.into())));
        let mut set_default = |name: &str, value: &str| {
            if std::env::var_os(name).is_none() {
                variables.push((name.to_owned(), value.to_owned()));
            }
        };
        if step.tests_release_binary() {
            let binary = interop::binary(true);
            let binary = binary.strip_prefix(workspace::root()).unwrap_or(&binary);
            set_default("OTTLA", &binary.to_string_lossy());
        }
        if step.tier == Tier::Gate && step.suite().is_some() {
            arguments.push("--no-skips".to_owned());
        }
        for word in step.seeds.iter().filter(|_| round > 0).flat_map(|it| it.words(round)) {
            match word.split_once('=').filter(|_| !word.starts_with('-')) {
                Some((name, value)) => set_default(name, value),
                None => arguments.push(word),
            }
        }
        Self { step, variables, arguments }
    }

    pub(super) fn command(&self, xtask: &Path) -> Command {
        let mut command = match self.step.action {
            Action::Cargo(_) => workspace::cargo(),
            Action::Xtask(_) | Action::Pytest(_) => Command::new(xtask),
        };
        if self.step.name == RELEASE_BUILD.name {
            // `.ci/run` compiles with Clippy, which turns off MIR optimizations.
            command.env_remove("RUSTC_WORKSPACE_WRAPPER");
        }
        command.envs(self.variables.clone()).args(&self.arguments).current_dir(workspace::root());
        command
    }
}

/// Shows the command as a shell takes it.
impl fmt::Display for Invocation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quoted = |word: &str| {
            if word.contains([' ', '[']) { format!("'{word}'") } else { word.to_owned() }
        };
        for (name, value) in &self.variables {
            write!(f, "{name}={} ", quoted(value))?;
        }
        let is_cargo = matches!(self.step.action, Action::Cargo(_));
        f.write_str(if is_cargo { "cargo" } else { "cargo xtask" })?;
        self.arguments.iter().try_for_each(|argument| write!(f, " {}", quoted(argument)))
    }
}

#[cfg(test)]
mod tests {
    use super::super::steps;
    use super::*;

    fn shown(name: &str, round: u64) -> String {
        Invocation::new(steps::all().find(|it| it.name == name).unwrap(), round).to_string()
    }

    #[test]
    fn later_rounds_have_new_seeds() {
        assert_eq!(shown("sim", 0), "cargo xtask sim");
        assert_eq!(shown("sim", 2), "cargo xtask sim --from 2000");
        assert!(shown("differential", 1).ends_with("-k 'not short' --seeds=100..200"));
        assert!(shown("sql-oracle", 3).starts_with("SEEDS=1000 FROM=3000 cargo test"));
    }

    #[test]
    fn only_the_gate_and_the_long_suites_get_the_release_binary() {
        let is_built = std::env::var_os("OTTLA").is_none();
        for (name, is_release) in [("shop", false), ("cdc", is_built), ("gate-cdc", is_built)] {
            assert_eq!(shown(name, 0).contains("release/ottla"), is_release, "{name}");
        }
    }
}
