//! The workspace's tests that take too long for each change. `cargo test --workspace` runs them with
//! the others, but CI leaves them to the release gate.

/// Which of the tests a step runs.
#[derive(Clone, Copy, Debug)]
pub(super) enum Selection {
    Short,
    Long,
}

/// Each takes half a minute of CPU or more in the development build.
const LONG_TESTS: &[&str] = &[
    // Simulations of which a long step also runs hundreds of seeds.
    "no_seed_with_the_wrong_directories_breaks_an_invariant",
    "no_seed_with_damage_breaks_an_invariant",
    "no_seed_with_undone_mistakes_breaks_an_invariant",
    "no_seed_with_tiered_storage_breaks_an_invariant",
    "no_seed_with_a_queue_breaks_an_invariant",
    "no_seed_with_encryption_breaks_an_invariant",
    "no_seed_that_once_failed_breaks_an_invariant",
    "the_mirror_is_always_a_prefix_of_its_source",
    // Costs in large clusters.
    "four_times_the_nodes_at_most_double_the_bytes_of_each",
    "ten_times_the_idle_topics_and_groups_add_little_traffic",
    "four_times_the_nodes_at_most_double_the_consoles_traffic_for_each",
    "ten_times_the_idle_topics_and_lagging_groups_add_little_traffic",
    "a_statement_whose_effect_exceeds_a_record_is_stored_without_it",
    // An operation that fails at each of its steps in turn, or hours of simulated time.
    "a_repartition_resumes_wherever_it_was_killed",
    "all_replicas_truncate_despite_a_crash_or_an_absence",
    "no_console_route_changes_something_by_a_partial_result",
    "another_node_continues_the_charts_and_problems_of_a_lost_observer",
];

impl Selection {
    /// Returns the arguments that follow those of `cargo test`.
    pub(super) fn arguments(self) -> impl Iterator<Item = &'static str> {
        let option = matches!(self, Self::Short).then_some("--skip");
        let filters = LONG_TESTS.iter().flat_map(move |name| option.into_iter().chain([*name]));
        std::iter::once("--").chain(filters)
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::workspace;

    /// A filter that matches nothing is no error, and a renamed test would be back in every run.
    #[test]
    fn each_long_test_exists() {
        let mut grep = Command::new("git");
        grep.args(["grep", "--no-index", "-h", "-F"]).current_dir(workspace::root().join("crates"));
        grep.args(LONG_TESTS.iter().map(|name| format!("-efn {name}(")));
        let found = String::from_utf8(grep.output().unwrap().stdout).unwrap();
        for name in LONG_TESTS {
            assert_eq!(found.matches(&format!("fn {name}(")).count(), 1, "{name}");
        }
    }
}
