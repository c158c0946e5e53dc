//! The report of tiered storage. Scheduled backups add their entries to these:
//!
//! - [`STORAGE`]: Ottla's version.
//! - `remote.NAME`, for each tiered topic with partitions led here: `BYTES LAG_BYTES LAG_MS`.
//! - `damaged.NAME:PARTITION:START`, for each range known to be unreadable: `END IS_REBUILDABLE REASON`.
//! - `tiering.error`, while this broker does not use its store, for all partitions or for one.
//! - `recovery.hold`, while all jobs are held.
//! - `coordinator.NAME`, for each internal topic with partitions that are led here but whose state
//!   is not loaded or loading: `BROKER PARTITIONS`.
//! - `stray.NAME`, for each topic with a stray log whose records the leader may lack: `BROKER PATH`.
//! - `unenforced.NUMBER`, for each Java class that this broker runs without: `BROKER REASON`.

use config::{Origin, UnenforcedClass};
use metadata::ResourceType;
use system_topics::settings::RECOVERY_HOLD;
use wire::Str;
use wire::extension::report::STORAGE;

use crate::authorization::VisibleName;
use crate::state::Broker;

/// Returns the entries, with only the visible topics.
pub(crate) fn report(broker: &Broker, visible: VisibleName<'_>) -> Vec<(String, String)> {
    let mut entries = vec![(STORAGE.to_owned(), env!("CARGO_PKG_VERSION").to_owned())];
    let mut remote = std::collections::BTreeMap::<Str, [u64; 3]>::new();
    let mut refusal = broker.replicas.tiering().and_then(|tiering| tiering.refusal());
    for partition in broker.replicas.online() {
        if let Some(it) = partition.remote_figures().filter(|_| partition.is_leader()) {
            let sum = remote.entry(partition.topic().clone()).or_default();
            *sum = [sum[0] + it.size, sum[1] + it.copy_lag_bytes, sum[2].max(it.copy_lag_ms)];
            let Some(topic) = visible(partition.topic()) else { continue };
            for it in partition.remote_damage() {
                let name = format!("damaged.{topic}:{}:{}", partition.index(), it.start_offset);
                entries
                    .push((name, format!("{} {} {}", it.end_offset, it.is_rebuildable, it.reason)));
            }
            refusal = refusal.or_else(|| partition.remote_refusal());
        }
    }
    for (topic, [bytes, lag_bytes, lag_ms]) in remote {
        let Some(topic) = visible(&topic) else { continue };
        entries.push((format!("remote.{topic}"), format!("{bytes} {lag_bytes} {lag_ms}")));
    }
    entries.extend(refusal.map(|refusal| ("tiering.error".to_owned(), refusal)));
    if broker.image().configs.of_cluster(RECOVERY_HOLD).is_some() {
        entries.push((RECOVERY_HOLD.to_owned(), true.to_string()));
    }
    for (topic, count) in broker.failed_shards().into_iter().filter(|it| it.1 > 0) {
        entries.push((format!("coordinator.{topic}"), format!("{} {count}", broker.node_id)));
    }
    let mut strays = std::collections::BTreeMap::new();
    strays.extend(broker.replicas.unconfirmed_strays());
    for (topic, path) in strays {
        let Some(topic) = visible(&topic) else { continue };
        entries.push((format!("stray.{topic}"), format!("{} {}", broker.node_id, path.display())));
    }
    for (index, class) in unenforced_classes(broker).iter().enumerate() {
        entries.push((format!("unenforced.{index}"), format!("{} {class}", broker.node_id)));
    }
    entries
}

/// Includes the dynamic settings that Apache Kafka or an earlier release has stored.
fn unenforced_classes(broker: &Broker) -> Vec<UnenforcedClass> {
    let (mut settings, image) = (broker.config().static_config().clone(), broker.image());
    for resource in ["", &broker.node_id.to_string()] {
        let Some(dynamic) = image.configs.of(ResourceType::Broker, resource) else { continue };
        for (name, value) in dynamic.iter() {
            settings.set(name.as_str(), value.as_str(), Origin::CommandLine);
        }
    }
    settings.unenforced_classes()
}
