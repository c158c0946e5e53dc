//! The broker's part of the report of storage. Scheduled backups add theirs.

use std::collections::BTreeMap;

use broker_reports::{
    DamagedRange, FailedShards, LocalDamage, Remote, StorageReport, Stray, Unenforced,
};
use config::{Origin, UnenforcedClass};
use metadata::ResourceType;
use system_topics::settings::RECOVERY_HOLD;

use crate::authorization::VisibleName;
use crate::state::Broker;

/// Returns the report, with only the visible topics.
pub(crate) fn report(broker: &Broker, visible: VisibleName<'_>) -> StorageReport {
    let mut report = StorageReport {
        version: Some(env!("CARGO_PKG_VERSION").to_owned()),
        tiering_error: broker.replicas.tiering().and_then(|tiering| tiering.refusal()),
        is_held: broker.image().configs.of_cluster(RECOVERY_HOLD).is_some(),
        mirrors: broker.mirror_hosts.list(),
        ..StorageReport::default()
    };
    for partition in broker.replicas.online() {
        for damage in partition.damage() {
            let Some(topic) = visible(partition.topic()) else { break };
            report.local_damage.push(LocalDamage {
                broker: broker.node_id,
                topic: topic.to_owned(),
                partition: partition.index(),
                start_offset: damage.offsets.start,
                end_offset: damage.offsets.end,
                reason: damage.reason,
            });
        }
        let Some(figures) = partition.remote_figures().filter(|_| partition.is_leader()) else {
            continue;
        };
        let Some(topic) = visible(partition.topic()) else { continue };
        report.remote.entry(topic.to_owned()).or_default().add(Remote {
            bytes: figures.size,
            lag_bytes: figures.copy_lag_bytes,
            lag_ms: figures.copy_lag_ms,
        });
        for range in partition.remote_damage() {
            report.damage.push(DamagedRange {
                topic: topic.to_owned(),
                partition: partition.index(),
                start_offset: range.start_offset,
                end_offset: range.end_offset,
                is_rebuildable: range.is_rebuildable,
                reason: range.reason.to_string(),
            });
        }
        if report.tiering_error.is_none() {
            report.tiering_error = partition.remote_refusal();
        }
    }
    for (topic, count) in broker.failed_shards() {
        if count > 0 {
            report.failed_shards.push(FailedShards {
                broker: broker.node_id,
                topic: topic.to_owned(),
                partitions: count as u64,
            });
        }
    }
    // One path for each topic is enough to find the others.
    let mut strays = BTreeMap::new();
    strays.extend(broker.replicas.unconfirmed_strays());
    for (topic, path) in strays {
        let Some(topic) = visible(&topic) else { continue };
        let path = path.display().to_string();
        report.strays.push(Stray { broker: broker.node_id, topic: topic.to_owned(), path });
    }
    for class in unenforced_classes(broker) {
        report.unenforced.push(Unenforced { broker: broker.node_id, reason: class.to_string() });
    }
    report
}

/// A class in the file stops the start. One that Apache Kafka has stored as a dynamic setting can only
/// be removed while the cluster runs.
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
