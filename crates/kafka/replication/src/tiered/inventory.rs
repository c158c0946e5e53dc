//! What the store has of a partition, and which of that the metadata has lost.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use tier::recovery::{self, Deletions};
use tier::{Event, Layout, Manifest, ObjectKind, RemoteSegment, SegmentState, Segments};
use wire::Uuid;

use super::{EVENTS_PER_BATCH, Failure, PARALLEL_REQUESTS, Tiering, id_of};
use crate::partition::Partition;

/// The listing of a partition's directory, by segment ID.
pub(super) struct Inventory(pub(super) BTreeMap<Uuid, Stored>);

/// The objects of one segment.
#[derive(Default)]
pub(super) struct Stored {
    pub(super) start_offset: i64,
    pub(super) log_size: u64,
    /// Whether it has all objects that a segment needs.
    pub(super) is_complete: bool,
    count: usize,
}

impl Inventory {
    /// The IDs and start offsets of complete segments that are recorded neither as finished nor as
    /// deleted. The metadata must have been read after the listing.
    pub(super) fn unrecorded(
        &self,
        segments: &Segments,
        deletions: &Deletions,
    ) -> Vec<(Uuid, i64)> {
        let unrecorded = self.0.iter().filter(|(id, stored)| {
            stored.is_complete
                && !deletions.contains(**id)
                && segments.get(**id).is_none_or(|it| it.state == SegmentState::CopyStarted)
        });
        unrecorded.map(|(id, stored)| (*id, stored.start_offset)).collect()
    }
}

/// The unrecorded segments of a partition.
#[derive(Default)]
pub(super) struct Found {
    pub(super) segments: Vec<RemoteSegment>,
    /// The start offsets of those without a usable manifest.
    pub(super) unusable: Vec<(i64, Failure)>,
}

impl Tiering {
    pub(super) async fn inventory(&self, partition: &Partition) -> Result<Inventory, Failure> {
        let layout = &self.bucket.layout;
        let directory = layout.partition_directory(partition.topic(), id_of(partition));
        let required = layout.kinds().iter().filter(|kind| **kind != ObjectKind::TxnIndex).count();
        let (mut all, mut next) = (BTreeMap::<Uuid, Stored>::new(), None);
        loop {
            let page = self.bucket.quick().list_page(&directory, next).await?;
            for object in page.objects {
                let named = layout.parse(&object.key).zip(Layout::start_offset(&object.key));
                let Some(((_, id), start_offset)) = named else { continue };
                let stored = all.entry(id).or_default();
                stored.start_offset = start_offset;
                stored.count += usize::from(!object.key.ends_with(".txnindex"));
                stored.is_complete = stored.count >= required;
                if object.key.ends_with(".log") {
                    stored.log_size = object.size;
                }
            }
            next = page.next;
            if next.is_none() {
                return Ok(Inventory(all));
            }
        }
    }

    /// Reads the whole metadata partition again, since the catalog forgets deleted segments.
    pub(super) async fn deletions(&self, partition: &Partition) -> Result<Deletions, Failure> {
        let _permit = self.replays.acquire().await;
        let mut deletions = Deletions::new(id_of(partition));
        let source = self.source_of(id_of(partition))?;
        self.read_events(source, 0..i64::MAX, &mut |event| deletions.apply(event)).await?;
        Ok(deletions)
    }

    /// Reads the manifests of [`Inventory::unrecorded`].
    pub(super) async fn read_manifests(
        &self,
        partition: &Partition,
        unrecorded: Vec<(Uuid, i64)>,
    ) -> Result<Found, Failure> {
        let mut found = Found::default();
        for some in unrecorded.chunks(PARALLEL_REQUESTS) {
            let reads: Vec<_> = some.iter().map(|it| self.read_manifest(partition, *it)).collect();
            for (result, (_, start_offset)) in join_all(reads).await.into_iter().zip(some) {
                match result {
                    Ok(segment) => found.segments.push(segment),
                    Err(failure) if failure.is_damage() => {
                        found.unusable.push((*start_offset, failure))
                    }
                    Err(failure) => return Err(failure),
                }
            }
        }
        // Recording a segment below the log start would get its objects deleted.
        found.segments.retain(|segment| segment.next_offset > partition.log_start_offset());
        Ok(Found { segments: recovery::without_replaced(found.segments), ..found })
    }

    async fn read_manifest(
        &self,
        partition: &Partition,
        (id, start_offset): (Uuid, i64),
    ) -> Result<RemoteSegment, Failure> {
        let named = RemoteSegment {
            id,
            topic: partition.topic().clone(),
            partition: id_of(partition),
            start_offset,
            image_offset: Some(self.image.load().provenance.last_contained_offset),
            ..RemoteSegment::default()
        };
        if self.bucket.layout == Layout::Apache {
            let what = "rebuilding the metadata of LocalTieredStorage".to_owned();
            return Err(self.bucket.invalid(
                &named,
                ObjectKind::Log,
                tier::Error::Unsupported(what),
            ));
        }
        Manifest::segment(&self.bucket.get_manifest(&named).await?, named.clone())
            .map_err(|error| self.bucket.invalid(&named, ObjectKind::Manifest, error))
    }

    /// Records segments as an upload would. The two events of each are in one batch, so that no
    /// leader takes it for an abandoned upload.
    pub(super) async fn record(
        &self,
        partition: &Partition,
        segments: &[RemoteSegment],
    ) -> Result<(), Failure> {
        for some in segments.chunks(EVENTS_PER_BATCH / 2) {
            let mut events = Vec::new();
            for segment in some {
                events.extend([
                    Event::Add(RemoteSegment {
                        state: SegmentState::CopyStarted,
                        ..segment.clone()
                    }),
                    Event::update(segment, SegmentState::CopyFinished, self.node_id, self.now_ms()),
                ]);
            }
            self.append(id_of(partition), &events).await?;
            tracing::info!(
                "rebuilt the metadata of {} remote segments of {partition:?}",
                some.len()
            );
        }
        Ok(())
    }
}
