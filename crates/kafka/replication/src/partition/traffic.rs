//! Partition traffic metrics (Kafka's `BrokerTopicMetrics`).
//!
//! Each partition has its own counters. Totals per topic are computed on demand.

use std::collections::{BTreeMap, HashMap};
use std::ops::AddAssign;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};

use metrics::Counter;
use wire::Str;

use super::Partition;
use crate::replicas::{Replicas, Slot};

/// Client IDs share this many slots, so a client may be taken for another.
const CLIENT_SLOTS: usize = 17;

fn client_slot(client_id: &[u8]) -> usize {
    let mix = |hash: usize, byte: &u8| hash.wrapping_mul(31).wrapping_add(usize::from(*byte));
    client_id.iter().fold(0, mix) % CLIENT_SLOTS
}

/// The counters of one partition, allocated on first use.
#[derive(Debug, Default)]
pub(crate) struct Traffic(OnceLock<Box<Counters>>);

#[derive(Debug, Default)]
struct Counters {
    /// Written under the partition's lock only, like the next three.
    records_in: Counter,
    bytes_in: Counter,
    replication_bytes_in: Counter,
    produced: Counter,
    bytes_out: Counter,
    replication_bytes_out: Counter,
    fetched: Counter,
    failed_produces: Counter,
    failed_fetches: Counter,
    bytes_rejected: Counter,
    /// When consumers last got records, in seconds since the Unix epoch; 0 means never.
    served: [AtomicU32; CLIENT_SLOTS],
}

macro_rules! counts {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// Traffic totals since startup.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct TrafficCounts {
            $($(#[$doc])* pub $name: u64,)*
        }

        impl Traffic {
            fn counts(&self) -> TrafficCounts {
                let Some(counters) = self.0.get() else { return TrafficCounts::default() };
                TrafficCounts { $($name: counters.$name.get(),)* }
            }
        }

        impl AddAssign for TrafficCounts {
            fn add_assign(&mut self, other: Self) {
                $(self.$name += other.$name;)*
            }
        }
    };
}

counts! {
    /// Records appended.
    records_in,
    /// Bytes appended.
    bytes_in,
    /// Bytes fetched from leaders.
    replication_bytes_in,
    /// Appends, including failed ones.
    produced,
    /// Bytes sent to consumers.
    bytes_out,
    /// Bytes sent to followers.
    replication_bytes_out,
    /// Reads, including failed ones.
    fetched,
    /// Appends that failed with a server-side error.
    failed_produces,
    /// Reads that failed with a server-side error.
    failed_fetches,
    /// Bytes of batches that were rejected as too large.
    bytes_rejected,
}

impl Traffic {
    fn counters(&self) -> &Counters {
        self.0.get_or_init(Box::default)
    }

    /// Counts an attempted append. Call under the partition's lock.
    pub(crate) fn count_attempt(&self) {
        self.counters().produced.add(1);
    }

    /// Counts an appended batch. Call under the partition's lock.
    pub(crate) fn count_append(&self, records: u64, bytes: u64) {
        let counters = self.counters();
        counters.records_in.add(records);
        counters.bytes_in.add(bytes);
    }

    /// Counts bytes replicated from the leader. Call under the partition's lock.
    pub(super) fn count_replicated(&self, bytes: u64) {
        self.counters().replication_bytes_in.add(bytes);
    }

    pub(super) fn count_fetch(&self, bytes: u64, is_follower: bool) {
        let counters = self.counters();
        counters.fetched.add(1);
        match is_follower {
            _ if bytes == 0 => {}
            true => counters.replication_bytes_out.add(bytes),
            false => counters.bytes_out.add(bytes),
        }
    }

    pub(super) fn count_failed_fetch(&self) {
        let counters = self.counters();
        counters.fetched.add(1);
        counters.failed_fetches.add(1);
    }

    pub(super) fn count_failed_produce(&self) {
        self.counters().failed_produces.add(1);
    }

    pub(super) fn count_rejected(&self, bytes: u64) {
        self.counters().bytes_rejected.add(bytes);
    }
}

impl Partition {
    /// Notes that a consumer has got records.
    pub fn note_served(&self, client_id: &[u8], now_ms: i64) {
        let slot = &self.traffic.counters().served[client_slot(client_id)];
        slot.store(u32::try_from(now_ms / 1_000).unwrap_or(0), Ordering::Relaxed);
    }

    /// `None` if the client has got no records since this replica was opened.
    pub fn seconds_since_served(&self, client_id: &[u8], now_ms: i64) -> Option<u32> {
        let served = self.traffic.0.get()?.served[client_slot(client_id)].load(Ordering::Relaxed);
        (served > 0).then(|| u32::try_from(now_ms / 1_000 - i64::from(served)).unwrap_or(0))
    }

    /// This replica's traffic since it was opened.
    pub fn traffic_counts(&self) -> TrafficCounts {
        self.traffic.counts()
    }
}

/// The counts of removed replicas, kept so that totals never decrease.
#[derive(Debug, Default)]
pub(crate) struct Retired {
    by_topic: HashMap<Str, TrafficCounts>,
    /// The counts of topics that no longer have a replica on this broker.
    others: TrafficCounts,
}

impl Retired {
    /// Keeps a removed replica's counts. `is_last` if it was its topic's last on this broker.
    pub(crate) fn add(&mut self, replica: &Partition, is_last: bool) {
        let counts = replica.traffic.counts();
        if !is_last {
            *self.by_topic.entry(replica.topic().detach()).or_default() += counts;
            return;
        }
        self.others += self.by_topic.remove(replica.topic()).unwrap_or_default();
        self.others += counts;
    }
}

#[derive(Debug, Default)]
pub struct TrafficSums {
    /// The totals of each topic that has replicas on this broker.
    pub by_topic: BTreeMap<Str, TrafficCounts>,
    /// The total of all replicas, including removed ones.
    pub all: TrafficCounts,
}

impl Replicas {
    /// This broker's traffic totals since startup.
    pub fn traffic(&self) -> TrafficSums {
        let topics = self.read();
        let retired = self.retired();
        let mut sums = TrafficSums { by_topic: BTreeMap::new(), all: retired.others };
        for (name, slots) in topics.iter() {
            let mut sum = retired.by_topic.get(name).copied().unwrap_or_default();
            for slot in slots {
                if let Slot::Online(replica) = slot {
                    sum += replica.traffic.counts();
                }
            }
            sums.all += sum;
            sums.by_topic.insert(name.clone(), sum);
        }
        sums
    }
}
