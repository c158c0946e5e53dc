//! Asks for the first and last offsets of all partitions.

use std::collections::{BTreeMap, HashMap};

use client_core::Cluster;
use wire::Str;
use wire::messages::ListOffsetsRequest;
use wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};

use super::picture::ClusterSnapshot;
use super::places;
use crate::error::Error;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
/// Partitions in one request.
const PARTITIONS_MAX: usize = 10_000;
/// How long a broker may take to find offsets.
const TIMEOUT_MS: i32 = 10_000;

/// The partitions that a broker leads, by topic.
type Led = Vec<(Str, Vec<i32>)>;

/// Fills in offsets; first ones only if asked for, or unknown.
pub(super) async fn survey(
    cluster: &Cluster,
    picture: &mut ClusterSnapshot,
    with_starts: bool,
) -> Result<(), Error> {
    let places = places(picture);
    for (broker, led) in by_leader(picture, |_| true) {
        ask(cluster, broker, LATEST, led, (picture, &places)).await?;
    }
    let lacks_start = |start: Option<i64>| with_starts || start.is_none();
    for (broker, led) in by_leader(picture, lacks_start) {
        ask(cluster, broker, EARLIEST, led, (picture, &places)).await?;
    }
    Ok(())
}

fn by_leader(
    picture: &ClusterSnapshot,
    is_wanted: impl Fn(Option<i64>) -> bool,
) -> BTreeMap<i32, Led> {
    let mut by_leader: BTreeMap<i32, Led> = BTreeMap::new();
    for topic in &picture.topics {
        for partition in topic.partitions.iter().filter(|p| p.leader >= 0 && is_wanted(p.start)) {
            let led = by_leader.entry(partition.leader).or_default();
            match led.last_mut() {
                Some((name, indexes)) if *name == topic.name => indexes.push(partition.index),
                _ => led.push((topic.name.clone(), vec![partition.index])),
            }
        }
    }
    by_leader
}

async fn ask(
    cluster: &Cluster,
    broker: i32,
    timestamp: i64,
    led: Led,
    (picture, places): (&mut ClusterSnapshot, &HashMap<Str, usize>),
) -> Result<(), Error> {
    let mut led = led.into_iter().peekable();
    while led.peek().is_some() {
        let mut count = 0;
        let mut topics = Vec::new();
        while count < PARTITIONS_MAX
            && let Some((name, indexes)) = led.next()
        {
            count += indexes.len();
            let partition = |partition_index| ListOffsetsPartition {
                partition_index,
                current_leader_epoch: -1,
                timestamp,
                ..ListOffsetsPartition::default()
            };
            let partitions = indexes.into_iter().map(partition).collect();
            topics.push(ListOffsetsTopic { name, partitions, ..ListOffsetsTopic::default() });
        }
        let request = ListOffsetsRequest {
            replica_id: -1,
            topics,
            timeout_ms: TIMEOUT_MS,
            ..ListOffsetsRequest::default()
        };
        let response = cluster.broker(broker).await?.call(&request).await?;
        for topic in response.topics {
            let at = places.get(&topic.name).copied();
            let Some(known) = at.and_then(|at| picture.topics.get_mut(at)) else { continue };
            for found in topic.partitions.iter().filter(|found| found.error_code == 0) {
                let at = known.partitions.binary_search_by_key(&found.partition_index, |p| p.index);
                if let Ok(at) = at {
                    let partition = &mut known.partitions[at];
                    let offset =
                        if timestamp == LATEST { &mut partition.end } else { &mut partition.start };
                    *offset = Some(found.offset);
                }
            }
        }
    }
    Ok(())
}
