//! Recognizes the statuses of the releases whose nodes ran any connector in their topics.

use crate::store::{Status, WorkerKind};

/// They report their own version as that of every connector.
const RELEASES: [&str; 3] = ["0.1.0", "0.2.0", "0.3.0"];

/// Returns who wrote a status without [`Status::worker_kind`]; `None` for Apache Kafka's workers.
/// The standalone workers of these releases cannot be told from their nodes.
///
/// Apache Kafka's workers report the plugin's version, which is arbitrary for a company's own. So the
/// version counts only if the connector `is_built_in`.
pub(super) fn worker_kind(status: &Status, is_built_in: bool) -> Option<WorkerKind> {
    let has_release = status.version.as_deref().is_some_and(|it| RELEASES.contains(&it));
    (status.skipped.is_some() || (has_release && is_built_in)).then_some(WorkerKind::Node)
}
