//! The requests of a fetcher to its own broker.

use std::time::Duration;

use client_core::{Admin, Cluster, raw_fetch};
use records::BatchView;
use wire::extensions::ImportRequest;
use wire::offset_spec::LATEST;
use wire::{ErrorCode, Str};

use super::Assigned;
use super::cursor::{Append, Cursor, Fingerprint};

/// For the replicas; less than the client waits for a response.
const TIMEOUT: Duration = Duration::from_secs(15);
/// For a batch that has to be loaded from tiered storage.
const READ_WAIT_MS: i32 = 2_000;

pub(super) struct Target {
    /// With connections of its own, since responses wait for each other.
    pub(super) cluster: Cluster,
    pub(super) broker: i32,
    pub(super) link: Str,
}

impl Target {
    fn request(&self, at: &Assigned) -> ImportRequest {
        ImportRequest {
            topic: at.topic.clone(),
            topic_id: at.local_id,
            partition: at.index,
            link: self.link.clone(),
            timeout_ms: TIMEOUT.as_millis() as i32,
            ..ImportRequest::default()
        }
    }

    /// Returns a cursor at the end of the log, once all in-sync replicas have it.
    pub(super) async fn open(&self, at: &Assigned) -> Result<Cursor, client_core::Error> {
        let end = self.cluster.import(self.broker, &self.request(at)).await?;
        let last = if end == 0 { None } else { self.batch_at(at, end - 1).await? };
        Ok(Cursor::new(end, last))
    }

    pub(super) async fn append(
        &self,
        at: &Assigned,
        append: Append,
    ) -> Result<(), client_core::Error> {
        let Append { expected_end: expected_end_offset, records, log_start_offset } = append;
        let request =
            ImportRequest { expected_end_offset, records, log_start_offset, ..self.request(at) };
        self.cluster.import(self.broker, &request).await.map(drop)
    }

    /// Aborts the open transactions, whose markers the source has deleted.
    pub(super) async fn abort_transactions(
        &self,
        at: &Assigned,
    ) -> Result<Cursor, client_core::Error> {
        let end = self.cluster.import(self.broker, &self.request(at)).await?;
        let partition = vec![(at.topic.clone(), at.index)];
        let stable = Admin::new(&self.cluster).offsets(partition, LATEST, true).await?;
        // After a failback, every earlier producer would get markers too, and those take offsets.
        let end_producers = stable.into_values().next().transpose()? != Some(end);
        let request = ImportRequest { end_producers, ..self.request(at) };
        Ok(Cursor::new(self.cluster.import(self.broker, &request).await?, None))
    }

    /// `None` if retention has deleted it.
    async fn batch_at(
        &self,
        at: &Assigned,
        offset: i64,
    ) -> Result<Option<Fingerprint>, client_core::Error> {
        let mut request = raw_fetch::request(READ_WAIT_MS);
        let position = raw_fetch::position(at.index, offset, 1);
        raw_fetch::add(&mut request, Str::new(), at.local_id, position);
        let bytes = match raw_fetch::fetch_one(&self.cluster, self.broker, request).await {
            Err(client_core::Error::Refused { code: ErrorCode::OffsetOutOfRange, .. }) => {
                return Ok(None);
            }
            fetched => fetched?,
        };
        let bytes = records::in_current_format(&bytes).unwrap_or_default();
        match BatchView::first(&bytes) {
            Ok(Some(batch)) => Ok(Some(Fingerprint::of_mirror(&batch))),
            _ => Err(client_core::Error::refused(
                ErrorCode::OffsetNotAvailable.code(),
                Some("the mirror's last batch cannot be read yet"),
            )),
        }
    }
}
