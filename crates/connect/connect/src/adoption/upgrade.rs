//! Recognizes the statuses and the settings of the releases whose nodes ran any connector in their
//! topics.

use connector::{Plugin, SettingError, Settings};

use crate::original_defaults;
use crate::settings::WorkerSettings;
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

/// Whether the worker still has `connector.defaults=original`, which gave every connector the defaults
/// of its original.
pub(super) fn had_original_defaults(worker: &WorkerSettings) -> bool {
    worker
        .all
        .given("connector.defaults")
        .is_some_and(|it| it.trim().eq_ignore_ascii_case("original"))
}

/// # Errors
/// The config relies on `connector.defaults=original`, so it would now write other data.
pub(crate) fn check_defaults(
    worker: &WorkerSettings,
    plugin: &Plugin,
    settings: &Settings,
) -> Result<(), SettingError> {
    if !had_original_defaults(worker) {
        return Ok(());
    }
    let Some((name, value)) = original_defaults::unset(plugin, settings).into_iter().next() else {
        return Ok(());
    };
    let reason = format!(
        "is not set, and the worker's connector.defaults=original no longer sets it; add \
         {name}={value} to the connector, or remove connector.defaults from the worker"
    );
    Err(SettingError::new(&name, reason))
}
