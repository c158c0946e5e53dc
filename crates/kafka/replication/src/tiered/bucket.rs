//! The objects of segments in a store, in either layout.

use std::time::Duration;

use bytes::Bytes;
use object_storage::{ErrorKind, Store};
use tier::{CompressedChunks, Indexes, Layout, Manifest, ObjectKind, RemoteSegment};

use super::Failure;

const QUICK_TIMEOUT: Duration = Duration::from_secs(10);

/// Where remote segments are.
#[derive(Debug, Clone)]
pub struct Bucket {
    pub store: Store,
    pub layout: Layout,
    /// About this many bytes are downloaded and cached together.
    pub chunk_bytes: u32,
    /// The operator's permission to take over a store that is not provably this cluster's.
    pub adoption_code: Option<String>,
}

impl Bucket {
    /// The URL that the keys of all segments begin with.
    pub(super) fn location(&self) -> String {
        format!("{}/{}", self.store, self.layout.prefix()).trim_end_matches('/').to_owned()
    }

    /// The store with a short timeout, for small requests that other work waits for.
    pub(super) fn quick(&self) -> Store {
        self.store.clone().with_timeout(QUICK_TIMEOUT).with_attempts(2)
    }

    pub(super) fn key(&self, segment: &RemoteSegment, kind: ObjectKind) -> String {
        self.layout.key(segment, kind)
    }

    pub(super) fn invalid(
        &self,
        segment: &RemoteSegment,
        kind: ObjectKind,
        error: tier::Error,
    ) -> Failure {
        Failure::Invalid { name: format!("{}/{}", self.store, self.key(segment, kind)), error }
    }

    /// Writes all objects but the log.
    pub(super) async fn put_indexes(
        &self,
        segment: &RemoteSegment,
        indexes: Indexes,
    ) -> Result<(), Failure> {
        let objects = match self.layout {
            Layout::Aiven { .. } => {
                let (manifest, indexes) = Manifest::encode(segment, &indexes, self.chunk_bytes);
                vec![(ObjectKind::Indexes, indexes), (ObjectKind::Manifest, manifest)]
            }
            Layout::Apache => vec![
                (ObjectKind::OffsetIndex, indexes.offsets),
                (ObjectKind::TimeIndex, indexes.times),
                (ObjectKind::TxnIndex, indexes.transactions),
                (ObjectKind::ProducerSnapshot, indexes.producer_snapshot),
                (ObjectKind::LeaderEpochs, indexes.leader_epochs),
            ],
        };
        for (kind, body) in objects {
            if kind != ObjectKind::TxnIndex || !body.is_empty() {
                self.store.put(&self.key(segment, kind), body).await?;
            }
        }
        Ok(())
    }

    /// Reads the indexes, and how the log object is compressed if it is.
    pub(super) async fn get_indexes(
        &self,
        segment: &RemoteSegment,
    ) -> Result<(Indexes, Option<CompressedChunks>), Failure> {
        let get = async |kind| self.store.get(&self.key(segment, kind)).await;
        if self.layout != Layout::Apache {
            let (manifest, object) =
                tokio::try_join!(get(ObjectKind::Manifest), get(ObjectKind::Indexes))?;
            let manifest = Manifest::decode(&manifest)
                .map_err(|error| self.invalid(segment, ObjectKind::Manifest, error))?;
            let indexes = manifest.indexes(&object);
            let indexes =
                indexes.map_err(|error| self.invalid(segment, ObjectKind::Indexes, error))?;
            return Ok((indexes, manifest.compressed));
        }
        let transactions = match get(ObjectKind::TxnIndex).await {
            // Unlike Ottla, Kafka before 4.0 does not record whether a transaction index exists.
            Err(error)
                if error.is_not_found()
                    && (segment.txn_index_empty || segment.image_offset.is_none()) =>
            {
                Bytes::new()
            }
            transactions => transactions?,
        };
        let indexes = Indexes {
            offsets: get(ObjectKind::OffsetIndex).await?,
            times: get(ObjectKind::TimeIndex).await?,
            producer_snapshot: get(ObjectKind::ProducerSnapshot).await?,
            leader_epochs: get(ObjectKind::LeaderEpochs).await?,
            transactions,
            checksums: None,
            encryption: None,
        };
        Ok((indexes, None))
    }

    /// Reads a manifest whose content will be stored again. It has no checksum, so it is read twice.
    pub(super) async fn get_manifest(&self, segment: &RemoteSegment) -> Result<Bytes, Failure> {
        let (store, key) = (self.quick(), self.key(segment, ObjectKind::Manifest));
        let manifest = store.get(&key).await?;
        if store.get(&key).await? != manifest {
            let message = format!("two reads of {store}/{key} differ");
            return Err(object_storage::Error::new(ErrorKind::Unavailable, message).into());
        }
        Ok(manifest)
    }

    /// Fails with `NotFound` if an object of the segment is missing.
    pub(super) async fn check_present(&self, segment: &RemoteSegment) -> Result<(), Failure> {
        for kind in self.layout.kinds().iter().filter(|kind| **kind != ObjectKind::TxnIndex) {
            self.quick().size(&self.key(segment, *kind)).await?;
        }
        Ok(())
    }

    pub(super) async fn delete(&self, segment: &RemoteSegment) -> Result<(), Failure> {
        for kind in self.layout.kinds() {
            self.store.delete(&self.key(segment, *kind)).await?;
        }
        Ok(())
    }
}
