//! Layouts for tests.

use env::Random;

use crate::layout::{Broker, Layout, Partition};

pub(crate) fn broker(id: i32, rack: &str) -> Broker {
    let rack = Some(rack.to_owned()).filter(|rack| !rack.is_empty());
    Broker { id, rack, is_up: true, is_cordoned: false }
}

pub(crate) fn partition(index: i32, replicas: &[i32], megabytes: u64) -> Partition {
    let replicas = replicas.to_vec();
    Partition { topic: "t".into(), index, replicas, bytes: megabytes << 20 }
}

/// Returns a cluster of 1 to 12 brokers, in up to 4 racks or none, some of them down or new and
/// empty, with partitions of very different sizes.
pub(crate) fn random_layout(seed: u64) -> Layout {
    let random = Random::seeded(seed);
    let below = |bound: u64| random.below(bound);
    let broker_count = 1 + below(12) as i32;
    let racks = below(5);
    let of_rack = |id: i32| match racks {
        0 => String::new(),
        racks => format!("rack-{}", id as u64 % racks),
    };
    let brokers: Vec<Broker> = (1..=broker_count)
        .map(|id| Broker { is_up: below(10) > 0, ..broker(id, &of_rack(id)) })
        .collect();
    // Those above have joined just now.
    let used = 1 + below(broker_count as u64);
    let partitions = (0..below(300) as i32).map(|index| {
        let count = (1 + below(3)).min(used);
        let mut replicas: Vec<i32> = Vec::new();
        while (replicas.len() as u64) < count {
            // Low ids are crowded.
            let id = 1 + below(1 + below(used)) as i32;
            if !replicas.contains(&id) {
                replicas.push(id);
            }
        }
        partition(index, &replicas, below(1 << below(12)))
    });
    Layout::new(brokers, partitions.collect())
}
