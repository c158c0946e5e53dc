//! The report of tiered storage. Scheduled backups add their entries to these:
//!
//! - [`STORAGE`]: Ottla's version.
//! - `remote.NAME`, for each tiered topic with partitions led here: `BYTES LAG_BYTES LAG_MS`.
//! - `tiering.error`, while this broker does not use its store.

use wire::Str;
use wire::extension::report::STORAGE;

use crate::authorization::VisibleName;
use crate::state::Broker;

/// Returns the entries, with only the visible topics.
pub(crate) fn report(broker: &Broker, visible: VisibleName<'_>) -> Vec<(String, String)> {
    let mut entries = vec![(STORAGE.to_owned(), env!("CARGO_PKG_VERSION").to_owned())];
    let mut remote = std::collections::BTreeMap::<Str, [u64; 3]>::new();
    for partition in broker.replicas.online() {
        if let Some(it) = partition.remote_figures().filter(|_| partition.is_leader()) {
            let sum = remote.entry(partition.topic().clone()).or_default();
            *sum = [sum[0] + it.size, sum[1] + it.copy_lag_bytes, sum[2].max(it.copy_lag_ms)];
        }
    }
    for (topic, [bytes, lag_bytes, lag_ms]) in remote {
        let Some(topic) = visible(&topic) else { continue };
        entries.push((format!("remote.{topic}"), format!("{bytes} {lag_bytes} {lag_ms}")));
    }
    let refusal = broker.replicas.tiering().and_then(|tiering| tiering.refusal());
    entries.extend(refusal.map(|refusal| ("tiering.error".to_owned(), refusal)));
    entries
}
