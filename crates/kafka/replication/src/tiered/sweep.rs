//! Deletes orphaned objects: those that an upload wrote after its segment had been deleted.
//!
//! Every upload is recorded before its first object is written. So an orphan is proven by the
//! record of its segment's deletion, and an object of which the metadata says nothing is left
//! alone: it is another cluster's, or its metadata was lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tier::{Event, PartitionId, SegmentState};
use wire::Uuid;

use super::owner::CLAIMS;
use super::{Failure, Tiering, milliseconds};

/// The number of orphan candidates collected per scan of the metadata topic.
const CANDIDATES_MAX: usize = 100_000;

/// An object's partition, segment and key.
type Candidate = (PartitionId, Uuid, String);

impl Tiering {
    /// One broker of the cluster sweeps. The first time is random, so that frequent restarts do not
    /// prevent it.
    pub(super) async fn sweep_periodically(self: Arc<Self>) {
        let Ok(interval_ms @ 1..) = u64::try_from(self.config.load().remote_log.sweep_interval_ms)
        else {
            return;
        };
        self.env.sleep(milliseconds(self.env.random().below(interval_ms) as i64)).await;
        loop {
            if self.source_of(CLAIMS).is_ok_and(|source| source.leader == self.node_id)
                && let Err(failure) = Box::pin(self.sweep()).await
            {
                failure.report(format_args!("sweep {}", self.bucket.store));
            }
            self.env.sleep(milliseconds(interval_ms as i64)).await;
        }
    }

    async fn sweep(&self) -> Result<(), Failure> {
        let (mut next, mut candidates) = (None, Vec::new());
        let newest_ms = self.now_ms().saturating_sub(self.config.load().remote_log.sweep_grace_ms);
        loop {
            let page = self.bucket.store.list_page(self.bucket.layout.directory(), next).await?;
            for object in page.objects.into_iter().filter(|it| it.modified_ms <= newest_ms) {
                let named = self.bucket.layout.parse(&object.key);
                let unknown = named.filter(|(partition, id)| !self.is_live(*partition, *id));
                candidates.extend(unknown.map(|(partition, id)| (partition, id, object.key)));
            }
            next = page.next;
            if next.is_none() || candidates.len() >= CANDIDATES_MAX {
                self.delete_orphans(std::mem::take(&mut candidates)).await?;
            }
            if next.is_none() {
                return Ok(());
            }
        }
    }

    fn is_live(&self, partition: PartitionId, id: Uuid) -> bool {
        self.metadata.segments(partition).get(id).is_some()
    }

    async fn delete_orphans(&self, candidates: Vec<Candidate>) -> Result<(), Failure> {
        let mut by_source = BTreeMap::new();
        for candidate in candidates {
            let source = self.source_of(candidate.0)?;
            by_source.entry(source.index).or_insert((source, Vec::new())).1.push(candidate);
        }
        for (source, candidates) in by_source.into_values() {
            let mut unproven: BTreeSet<Uuid> = candidates.iter().map(|(_, id, _)| *id).collect();
            let mut prove = |event: Event| match event {
                Event::Update(it) if it.state == SegmentState::DeleteFinished => {
                    unproven.remove(&it.id);
                }
                _ => {}
            };
            self.read_events(source, 0..i64::MAX, &mut prove).await?;
            for (partition, id, key) in candidates {
                if unproven.contains(&id) || self.sync(partition).await?.get(id).is_some() {
                    continue;
                }
                self.confirm_ownership().await?;
                self.bucket.store.delete(&key).await?;
                self.counters.swept_objects.add(1);
                tracing::info!("deleted the orphaned object {}/{key}", self.bucket.store);
            }
        }
        Ok(())
    }
}
