//! `--budget`: the order of the long steps, and which of them start.

use std::sync::OnceLock;
use std::time::Instant;

use super::history::History;
use super::steps::{Step, Tier};

/// Sorts the long steps by their last result, oldest first. The others stay before them.
pub(super) fn sort(steps: &mut [&Step], history: &History) {
    steps.sort_by_key(|step| (step.tier == Tier::Full).then(|| history.of(step.name).time));
}

pub(super) struct Budget {
    pub(super) minutes: u64,
    /// This step starts however long it is. Each step becomes the oldest in turn, so none starves.
    oldest: Option<&'static str>,
    /// When the first long step started.
    started: OnceLock<Instant>,
}

impl Budget {
    /// `steps` are those that are left to run, sorted.
    pub(super) fn new(minutes: u64, steps: &[&Step]) -> Self {
        let oldest = steps.iter().find(|step| step.tier == Tier::Full).map(|step| step.name);
        Self { minutes, oldest, started: OnceLock::new() }
    }

    /// Tells whether a step may start once `spent` minutes of the budget have passed.
    pub(super) fn admits(&self, step: &Step, spent: u64) -> bool {
        self.oldest == Some(step.name) || spent + step.minutes <= self.minutes
    }

    /// Returns the whole minutes since the first call.
    pub(super) fn spent(&self) -> u64 {
        self.started.get_or_init(Instant::now).elapsed().as_secs() / 60
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::steps::STEPS;
    use super::*;

    #[test]
    fn steps_that_never_ran_precede_the_oldest_result() {
        let expected = ["tidy", "shop", "sql", "cdc", "fuzz"];
        let mut steps = Vec::from_iter(STEPS.iter().filter(|it| expected.contains(&it.name)));
        sort(
            &mut steps,
            &History::parse("1\tfuzz\t0\tpassed\n2\tcdc\t0\tfailed\n3\tfuzz\t1\tpassed"),
        );
        assert_eq!(Vec::from_iter(steps.iter().map(|it| it.name)), expected);
    }

    #[test]
    fn repeated_runs_reach_every_step_and_only_the_oldest_exceeds_the_budget() {
        let mut steps = Vec::from_iter(STEPS.iter().filter(|it| it.tier == Tier::Full));
        let (mut lines, mut reached) = (String::new(), BTreeSet::new());
        for time in 1..=steps.len() {
            sort(&mut steps, &History::parse(&lines));
            let (budget, mut spent) = (Budget::new(5, &steps), 0);
            for step in &steps {
                if budget.admits(step, spent) {
                    spent += step.minutes;
                    reached.insert(step.name);
                    lines.push_str(&format!("{time}\t{}\t0\tpassed\n", step.name));
                }
            }
            assert!(spent <= steps[0].minutes.max(5));
        }
        assert_eq!(reached.len(), steps.len());
    }
}
