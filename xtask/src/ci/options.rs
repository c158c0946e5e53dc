//! The options of `ci`, and the steps that they select.

use std::cmp::Reverse;
use std::error::Error;
use std::num::{NonZeroU64, NonZeroUsize};

use super::gate;
use super::selection::{Change, Shard};
use super::source::Source;
use super::steps::{self, STEPS, Step, Tier};
use crate::workspace;

pub(super) const HELP: &str = "\
cargo xtask ci [OPTIONS]

  --quick           Leave out everything that needs other software
  --full            Add fuzzing, long simulations and every interop suite that this host can run
  --changed         Add those of them that the changes since main touch
  --since REVISION  Like --changed, from another revision
  --budget MINUTES  Run those long steps that fit, oldest result first, with new seeds. The oldest
                    always runs. With --changed or --full, the default steps run before them
  --release         Run the release gate instead: strict, and three steps at a time
  --only NAME,...   Run only these steps
  --skip NAME,...   Leave out these steps
  --jobs N          Run up to N steps at a time, and start each line with its step's name
  --shard K/N       Run one of N parts of about equal length
  --strict          Fail a step that this host cannot run
  --resume          Skip the steps that have passed on the same source
  --list            Print the steps instead of running them

The gate and the long suites test the release build, or the binary in the variable OTTLA.
The last line is `N passed, N failed`. It counts each test, and each other step.";

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Options {
    tier: Tier,
    is_release: bool,
    /// The minutes for the long steps.
    pub(super) budget: Option<NonZeroU64>,
    only: Vec<String>,
    skip: Vec<String>,
    jobs: Option<NonZeroUsize>,
    /// The revision that `--changed` compares with.
    since: Option<String>,
    shard: Option<Shard>,
    is_strict: bool,
    pub(super) resumes: bool,
    pub(super) list: bool,
}

impl Options {
    /// The options of `cargo xtask check`.
    pub(super) fn check() -> Self {
        Self { tier: Tier::Check, ..Self::default() }
    }

    pub(super) fn parse(arguments: &[String]) -> Result<Self, String> {
        let mut options = Self::default();
        let mut arguments = arguments.iter();
        while let Some(argument) = arguments.next() {
            let mut value = || arguments.next().ok_or_else(|| format!("{argument} needs a value"));
            match argument.as_str() {
                "--quick" => options.tier = Tier::Quick,
                "--full" => options.tier = Tier::Full,
                "--release" => options.is_release = true,
                "--budget" => {
                    let minutes = value()?.parse().ok();
                    options.budget =
                        Some(minutes.ok_or("--budget needs a positive number of minutes")?);
                }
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
        options.validate().map(|()| options)
    }

    fn validate(&self) -> Result<(), String> {
        let selects_others = self.tier != Tier::Default || self.since.is_some();
        if self.is_release && (selects_others || self.budget.is_some()) {
            return Err(
                "--release excludes --quick, --full, --changed, --since and --budget".into()
            );
        }
        let is_known = |name: &str| {
            steps::all().any(|it| it.name == name && (it.tier == Tier::Gate || !self.is_release))
        };
        let tier = if self.is_release { "--release" } else { "--full" };
        match self.only.iter().chain(&self.skip).find(|name| !is_known(name)) {
            Some(name) => Err(format!("unknown step {name}: see `cargo xtask ci {tier} --list`")),
            None => Ok(()),
        }
    }

    pub(super) fn jobs(&self) -> NonZeroUsize {
        self.jobs.unwrap_or(if self.is_release { gate::JOBS } else { NonZeroUsize::MIN })
    }

    fn selects(&self, step: &Step, change: Option<&Change>) -> bool {
        if !self.only.is_empty() {
            self.only.iter().any(|name| name == step.name)
        } else if self.is_release || step.tier == Tier::Gate {
            self.is_release && step.tier == Tier::Gate
        } else if let Some(change) = change {
            step.tier <= self.tier || change.touches(step, STEPS)
        } else if self.budget.is_some() {
            step.tier == Tier::Full || self.tier != Tier::Default && step.tier <= self.tier
        } else {
            step.tier <= self.tier
        }
    }

    pub(super) fn steps(&self) -> Result<Vec<&'static Step>, Box<dyn Error>> {
        let change = match &self.since {
            Some(base) => {
                Some(Change::new(&Source::read()?.changed_files(base)?, &workspace::crates()?))
            }
            None => None,
        };
        let mut steps = Vec::from_iter(steps::all().filter(|it| self.selects(it, change.as_ref())));
        steps.sort_by_key(|it| (it.tier == Tier::Gate).then_some((it.phase, Reverse(it.minutes))));
        if let Some(shard) = self.shard {
            shard.retain(&mut steps);
        }
        steps.retain(|step| self.skip.iter().all(|name| name != step.name));
        if steps.is_empty() {
            return Err("no step is left: use fewer shards, or skip fewer steps".into());
        }
        Ok(steps)
    }

    /// Only the optional suites may be skipped, and only if they were not requested by name.
    pub(super) fn may_skip(&self, step: &Step) -> bool {
        step.tier == Tier::Full && self.only.is_empty() && !self.is_strict
    }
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
    fn the_gate_is_strict_and_its_steps_can_be_repeated_alone() {
        assert_eq!(selected("--release").len(), gate::GATE.len());
        assert_eq!(
            selected("--release --only gate-sql,gate-kubernetes"),
            ["gate-kubernetes", "gate-sql"]
        );
        assert!(gate::GATE.iter().all(|step| !options("--release").unwrap().may_skip(step)));
        for other in ["--only cdc", "--budget 5", "--full", "--changed"] {
            assert!(options(&format!("--release {other}")).is_err(), "{other}");
        }
    }

    #[test]
    fn a_budget_alone_selects_the_long_steps() {
        assert_eq!([selected(""), selected("--budget 5")].concat(), selected("--full"));
        assert_eq!(selected("--full --budget 5"), selected("--full"));
        assert!(options("--budget 0").unwrap_err().contains("--budget"));
        let change = Change::new(&["docs/guide/ksqldb/README.md".to_owned()], &[]);
        let options = options("--changed --budget 5").unwrap();
        let changed = steps::all().filter(|it| options.selects(it, Some(&change)));
        assert!(changed.map(|it| it.name).eq(selected("").into_iter().chain(["sql"])));
    }

    #[test]
    fn a_strict_run_skips_nothing() {
        let optional = STEPS.iter().find(|step| step.tier == Tier::Full).unwrap();
        assert!(options("--full").unwrap().may_skip(optional));
        assert!(!options("--full --strict").unwrap().may_skip(optional));
        assert!(!options("--full").unwrap().may_skip(&STEPS[0]));
    }
}
