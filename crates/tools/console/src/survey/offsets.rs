//! Looks up the start and end offsets of all partitions.

use std::collections::BTreeMap;

use client_core::{Admin, Cluster};
use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

use super::places;
use super::snapshot::ClusterSnapshot;
use crate::error::Error;

/// Partitions in one request.
const PARTITIONS_MAX: usize = 10_000;

/// Fills in the end offsets, and the start offsets that are unknown; all of those `with_starts`.
/// A broker that fails does not hide the offsets of the others.
pub(super) async fn survey(
    cluster: &Cluster,
    snapshot: &mut ClusterSnapshot,
    with_starts: bool,
) -> Result<(), Error> {
    let (admin, places) = (Admin::new(cluster), places(snapshot));
    let mut failures: BTreeMap<i32, client_core::Error> = BTreeMap::new();
    for spec in [LATEST, EARLIEST] {
        for (broker, led) in by_leader(snapshot, spec == LATEST || with_starts) {
            for some in led.chunks(PARTITIONS_MAX) {
                if failures.contains_key(&broker) {
                    break;
                }
                let requested = some.iter().map(|key| (key.clone(), spec)).collect();
                let listed = admin.list_offsets_at(broker, requested, false).await;
                let listed = listed.unwrap_or_else(|error| {
                    failures.insert(broker, error);
                    BTreeMap::new()
                });
                for ((name, index), found) in listed {
                    if let Some(topic) =
                        places.get(&name).and_then(|at| snapshot.topics.get_mut(*at))
                        && let Ok(at) = topic.partitions.binary_search_by_key(&index, |it| it.index)
                        && let Ok(found) = found
                    {
                        let known = &mut topic.partitions[at];
                        let offset = if spec == LATEST { &mut known.end } else { &mut known.start };
                        *offset = Some(found.offset);
                        known.is_end_current |= spec == LATEST;
                    }
                }
            }
        }
    }
    failures.into_values().next().map_or(Ok(()), |error| Err(error.into()))
}

/// Returns all partitions with a leader, or only those without a start offset.
fn by_leader(snapshot: &ClusterSnapshot, all: bool) -> BTreeMap<i32, Vec<(Str, i32)>> {
    let mut by_leader: BTreeMap<i32, Vec<_>> = BTreeMap::new();
    for topic in &snapshot.topics {
        for it in topic.partitions.iter().filter(|it| it.leader >= 0 && (all || it.start.is_none()))
        {
            by_leader.entry(it.leader).or_default().push((topic.name.clone(), it.index));
        }
    }
    by_leader
}
