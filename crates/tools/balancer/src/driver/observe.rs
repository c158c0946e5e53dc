//! Turns the cluster's metadata and the brokers' reports into an observation.

use std::collections::BTreeMap;

use config::ServerConfig;
use metadata::{Image, ResourceType};
use reassignment::{Broker, MIN_IN_SYNC, Voter};
use sorting::SharedSort as _;
use system_topics::settings::BALANCER_JOURNAL;

use super::{Error, cluster_setting};
use crate::Settings;
use crate::machine::{BrokerState, Journal, Observation, PartitionState, Report};

pub(super) fn observation(
    image: &Image,
    config: &ServerConfig,
    reports: BTreeMap<i32, Report>,
    voters: &[Voter],
    now_ms: i64,
) -> Result<Observation, Error> {
    let journal =
        Journal::decode(cluster_setting(image, BALANCER_JOURNAL)).ok_or(Error::Journal)?;
    let mut brokers = registered_brokers(image, reports);
    let mut partitions = Vec::with_capacity(image.topics.partition_count());
    for topic in image.topics.iter() {
        let min_isr = image.configs.value(ResourceType::Topic, &topic.name, MIN_IN_SYNC);
        let min_isr = min_isr.and_then(|it| it.trim().parse().ok());
        let min_isr = min_isr.unwrap_or_else(|| config.number_of(MIN_IN_SYNC) as usize);
        for (index, it) in topic.partitions() {
            for &id in &it.replicas {
                let broker = Broker { id, rack: None, is_up: false, is_cordoned: false };
                brokers.entry(id).or_insert(BrokerState {
                    broker,
                    epoch: None,
                    report: None,
                    is_demoted: false,
                    is_degraded: false,
                });
            }
            partitions.push(PartitionState {
                key: (topic.id, index),
                topic: topic.name.clone(),
                epoch: it.partition_epoch,
                leader: it.leader,
                target: it
                    .replicas
                    .iter()
                    .copied()
                    .filter(|id| !it.removing_replicas.contains(id))
                    .collect(),
                adding: it.adding_replicas.to_vec(),
                removing: it.removing_replicas.to_vec(),
                isr: it.isr.to_vec(),
                min_isr: image.min_isr(&topic.name, it, min_isr),
            });
        }
    }
    partitions.shared_sort_by_key(|it| it.key);
    let lagging_voters = voters.iter().filter(|it| !it.is_caught_up).map(|it| it.id).collect();
    Ok(Observation {
        now_ms,
        settings: Settings::of(config),
        journal,
        brokers,
        partitions,
        lagging_voters,
    })
}

fn registered_brokers(
    image: &Image,
    mut reports: BTreeMap<i32, Report>,
) -> BTreeMap<i32, BrokerState> {
    let mut brokers = BTreeMap::new();
    for (&id, it) in &image.cluster.brokers {
        let (rack, is_up) = (it.rack.as_ref().map(ToString::to_string), it.is_active());
        // The setting shows before the broker has confirmed it, and also at older metadata versions.
        let cordon =
            image.configs.value(ResourceType::Broker, &id.to_string(), "cordoned.log.dirs");
        let is_cordoned = !it.has_uncordoned_directory()
            || cordon.is_some_and(|it| it.trim() == "*")
            || image.lacks(id, config::cluster::need::SOME_REPLICAS);
        let (broker, report) = (Broker { id, rack, is_up, is_cordoned }, reports.remove(&id));
        brokers.insert(
            id,
            BrokerState {
                broker,
                epoch: Some(it.epoch),
                report: report.filter(|_| is_up),
                is_demoted: image.cluster.is_demoted(id),
                is_degraded: image.cluster.degraded.contains_key(&id),
            },
        );
    }
    brokers
}
