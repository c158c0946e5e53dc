//! After a key rotation, the leader rewraps the data keys in the manifests of its remote segments.
//!
//! The metadata has each segment's key version, so every broker knows which versions are needed. A
//! version is recorded only after the manifest has it.

use std::collections::BTreeMap;
use std::sync::Arc;

use env::Instant;
use futures_util::future::join_all;
use tier::{Event, Manifest, ObjectKind, RemoteSegment, SegmentState};
use wire::Uuid;

use super::cipher::wrapped_key;
use super::{Failure, PARALLEL_REQUESTS, RETRY_PASSES, Tiering, id_of};
use crate::partition::Partition;

/// The progress through a partition's segments, so that those that fail do not block the others.
#[derive(Clone, Copy, Default)]
pub(super) struct Progress {
    last: Uuid,
    has_failed: bool,
    paused_until: Option<Instant>,
}

impl Tiering {
    /// Lowers the oldest version of each key to what the remote segments of these replicas need.
    pub(crate) fn count_remote_keys(
        &self,
        encrypted: &[Arc<Partition>],
        oldest: &mut BTreeMap<String, u32>,
    ) {
        for partition in encrypted.iter().filter(|it| it.is_tiered()) {
            let Some(key) = partition.lock().log.data_key() else { continue };
            let segments = self.metadata.segments(id_of(partition));
            let offsets = partition.log_start_offset()..partition.local_log_start_offset();
            let is_known = self.remote_log_of(partition, &segments).gaps(offsets).is_empty();
            let needed = if is_known { segments.oldest_key_version() } else { Some(0) };
            if let Some((needed, oldest)) = needed.zip(oldest.get_mut(&key.wrapped().name)) {
                *oldest = needed.min(*oldest);
            }
        }
    }

    /// Rewraps a few segments, between the rounds of other work. Returns whether there were any.
    pub(super) async fn rewrap(&self, partition: &Partition) -> Result<bool, Failure> {
        let key = partition.lock().log.data_key();
        let Some(version) = key.and_then(|key| key.newest().wrapped().version()) else {
            return Ok(false);
        };
        let (id, mut progress) = (id_of(partition), self.track(partition, |it| it.rewrap));
        if self.metadata.segments(id).oldest_key_version().is_none_or(|oldest| oldest >= version)
            || progress.paused_until.is_some_and(|until| self.env.now() < until)
            || !partition.is_leader()
            || self.ownership.is_disputed()
        {
            return Ok(false);
        }
        let Some(_permit) = self.transfer_permit().await else { return Ok(false) };
        self.confirm_ownership().await?;
        let segments = self.sync(id).await?;
        let outdated: Vec<_> = segments
            .after(progress.last)
            .filter(|it| it.is_finished() && it.key_version < Some(version))
            .take(PARALLEL_REQUESTS)
            .collect();
        let rewraps: Vec<_> = outdated.iter().map(|it| self.rewrap_segment(it, version)).collect();
        let mut events = Vec::new();
        for result in join_all(rewraps).await {
            match result {
                Ok(event) => events.push(event),
                Err(failure) if failure.is_transient() => return Err(failure),
                Err(_) if progress.has_failed => {}
                Err(failure) => {
                    failure.report(format_args!("rewrap a remote data key of {partition:?}"));
                    progress.has_failed = true;
                }
            }
        }
        if !events.is_empty()
            && self.append(id, &events).await?.oldest_key_version() >= Some(version)
        {
            tracing::info!("the remote segments of {partition:?} now have key version {version}");
        }
        match outdated.get(PARALLEL_REQUESTS - 1) {
            Some(last) => progress.last = last.id,
            None => {
                let until = self.env.now() + self.task_interval() * RETRY_PASSES;
                progress = Progress {
                    paused_until: progress.has_failed.then_some(until),
                    ..Progress::default()
                };
            }
        }
        self.track(partition, |it| it.rewrap = progress);
        Ok(outdated.len() == PARALLEL_REQUESTS)
    }

    /// Returns the event that records the manifest's key version.
    async fn rewrap_segment(
        &self,
        segment: &RemoteSegment,
        version: u32,
    ) -> Result<Event, Failure> {
        let invalid = |error| self.bucket.invalid(segment, ObjectKind::Manifest, error);
        let key = self.bucket.key(segment, ObjectKind::Manifest);
        let manifest = self.bucket.get_manifest(segment).await?;
        let encryption = Manifest::decode(&manifest).map_err(invalid)?.encryption;
        let encryption = encryption.ok_or_else(|| Failure::corrupt(&key, "it has no data key"))?;
        let mut wrapped = wrapped_key(&encryption);
        if wrapped.version() < Some(version) {
            wrapped = self.keyring.rewrap(wrapped, version).await?;
            let manifest = Manifest::with_data_key(&manifest, &wrapped.text).map_err(invalid)?;
            self.bucket.quick().put(&key, manifest).await?;
        }
        let segment = RemoteSegment { key_version: wrapped.version(), ..segment.clone() };
        Ok(Event::update(&segment, SegmentState::CopyFinished, self.node_id, self.now_ms()))
    }
}
