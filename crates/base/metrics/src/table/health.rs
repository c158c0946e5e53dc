//! The list of problems.

use crate::metric::metrics;

metrics! {
    /// The cluster's problems that are firing or unknown. Every broker exports the same values.
    PROBLEMS: Gauge "ottla_problems" in "problems" ["type", "severity"];
    /// 1 for each of them. `kind` and `subject` are its identity, and `state` is `firing` or `unknown`.
    PROBLEM: Gauge "ottla_problem" in "problems" ["type", "severity", "kind", "subject", "tenant", "state"];
}
