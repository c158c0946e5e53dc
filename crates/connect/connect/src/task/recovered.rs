//! The settings of a CDC task whose offsets come from a backup or a standby.
//!
//! The database may have discarded the changes after them. Whoever activated the recovery has decided
//! that the task then takes a new snapshot. The connector's stored config does not change.

use connector::{Settings, Source};

const SNAPSHOT_MODE: &str = "snapshot.mode";

pub(super) fn settings(connector: &str, source: &dyn Source, given: &Settings) -> Option<Settings> {
    let has = |name: &str| source.settings().iter().any(|it| it.name == name);
    let is_cdc = source.description().class.starts_with("io.debezium.") && has(SNAPSHOT_MODE);
    let changed = with_snapshot(given).filter(|_| is_cdc)?;
    tracing::info!("connector {connector}: using {SNAPSHOT_MODE}=when_needed after a recovery");
    Some(changed)
}

/// A connector that was told to take no snapshots, or takes another anyway, keeps its mode.
fn with_snapshot(given: &Settings) -> Option<Settings> {
    let mode = given.given(SNAPSHOT_MODE).unwrap_or_default().trim();
    if !mode.is_empty() && !mode.eq_ignore_ascii_case("initial") {
        return None;
    }
    let mut values = given.values().clone();
    values.insert(SNAPSHOT_MODE.to_owned(), "when_needed".to_owned());
    Some(Settings::from(values))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_connector_that_takes_snapshots_takes_another() {
        let of = |name: &str, value: &str| with_snapshot(&Settings::from_iter([(name, value)]));
        let changed = of(SNAPSHOT_MODE, "Initial").unwrap();
        assert_eq!(changed.given(SNAPSHOT_MODE), Some("when_needed"));
        assert!(of(SNAPSHOT_MODE, "no_data").is_none());
    }
}
