//! Pauses the import of tiered topics, so that uploads and local retention can keep up.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{Admin, Cluster};
use env::Instant;
use parking_lot::Mutex;
use wire::Str;

use crate::Progress;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Outlasts the defaults of `log.retention.check.interval.ms` and `file.delete.delay.ms`.
const STALL: Duration = Duration::from_secs(420);

/// The state of each log directory, by broker and path.
#[derive(Default)]
pub(super) struct Pace(Mutex<BTreeMap<(i32, Str), Disk>>);

/// An import may take a quarter of the space that was free. If waiting frees nothing, the records
/// are meant to stay local, and it may take a quarter of the rest.
struct Disk {
    floor: i64,
    usable: i64,
    waiting_since: Option<Instant>,
}

impl Disk {
    fn new(usable: i64) -> Self {
        Disk { floor: usable - usable / 4, usable, waiting_since: None }
    }

    fn admits(&mut self, usable: i64, now: Instant) -> bool {
        if usable >= self.floor || usable > self.usable {
            self.waiting_since = None;
        }
        // While waiting, only a new maximum is progress: other topics also free and take space.
        if self.waiting_since.is_none() {
            self.usable = usable;
        }
        if usable < self.floor && now - *self.waiting_since.get_or_insert(now) >= STALL {
            *self = Disk::new(usable);
        }
        usable >= self.floor
    }
}

impl Pace {
    /// Returns when each of these replicas has room for more.
    pub(super) async fn admit(
        &self,
        cluster: &Cluster,
        partition: &(Str, i32),
        replicas: &[i32],
        progress: &Progress,
    ) {
        for &broker in replicas {
            while !self.has_room(cluster, partition, broker).await {
                progress.doing(format!(
                    "waiting for tiered storage to free disk space on broker {broker}"
                ));
                cluster.env().sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Without an answer, only the broker's own limit protects its disk.
    async fn has_room(&self, cluster: &Cluster, partition: &(Str, i32), broker: i32) -> bool {
        let dirs =
            Admin::new(cluster).describe_log_dirs(broker, Some(vec![partition.clone()])).await;
        let (mut disks, now) = (self.0.lock(), cluster.env().now());
        let dirs = dirs.into_iter().flatten();
        dirs.filter(|dir| !dir.topics.is_empty() && dir.usable_bytes >= 0).all(|dir| {
            let disk = disks.entry((broker, dir.log_dir));
            disk.or_insert_with(|| Disk::new(dir.usable_bytes)).admits(dir.usable_bytes, now)
        })
    }
}
