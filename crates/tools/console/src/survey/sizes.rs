//! Asks for the disks of the brokers, and the sizes of their logs.

use client_core::{Admin, Cluster};

use super::places;
use super::snapshot::{ClusterSnapshot, Dir};
use crate::api::authorization::may_describe;
use crate::error::Error;

/// Kafka's code for a log directory that failed.
const NO_ERROR: i16 = 0;

pub(super) async fn survey(cluster: &Cluster, snapshot: &mut ClusterSnapshot) -> Result<(), Error> {
    if !may_describe(cluster).await {
        return Err(Error::new(403, "they require the 'describe' permission on the cluster"));
    }
    let places = places(snapshot);
    let admin = Admin::new(cluster);
    let mut sizes: Vec<Option<i64>> = vec![None; snapshot.topics.len()];
    let mut failure = None;
    for broker in &mut snapshot.brokers {
        // One broker that does not answer hides no other.
        let dirs = match admin.describe_log_dirs(broker.id, None).await {
            Ok(dirs) => dirs,
            Err(error) => {
                failure = Some(Error::from(error));
                continue;
            }
        };
        broker.dirs.clear();
        for dir in dirs {
            let trash_bytes = client_core::trash_bytes(&dir);
            let mut log_bytes = 0;
            for topic in dir.topics {
                let at = places.get(&topic.name).copied();
                for log in topic.partitions {
                    log_bytes += log.partition_size;
                    let Some(at) = at.filter(|_| !log.is_future_key) else { continue };
                    let known = &mut snapshot.topics[at].partitions;
                    let place = known.binary_search_by_key(&log.partition_index, |p| p.index);
                    let Some(known) = place.ok().and_then(|place| known.get_mut(place)) else {
                        continue;
                    };
                    if known.leader == broker.id {
                        known.bytes = Some(log.partition_size);
                        *sizes[at].get_or_insert(0) += log.partition_size;
                    }
                }
            }
            broker.dirs.push(Dir {
                path: dir.log_dir.detach(),
                total_bytes: dir.total_bytes,
                usable_bytes: dir.usable_bytes,
                log_bytes,
                trash_bytes,
                is_offline: dir.error_code != NO_ERROR,
            });
        }
    }
    for (topic, size) in snapshot.topics.iter_mut().zip(sizes) {
        topic.bytes = size.or(topic.bytes);
    }
    failure.map_or(Ok(()), Err)
}
