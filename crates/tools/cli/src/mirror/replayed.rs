//! What `ottla mirror replay` has written: in the topic that it replays, or in a file beside the file.

use std::collections::BTreeMap;
use std::io;

use backup::SavedLine;
use client_core::Cluster;
use kafka_tools::error::Error;
use mirror::RemovedRecords;

use super::failed;
use super::saved_lines::SavedLines;

#[derive(Clone)]
pub(super) struct Replayed {
    cluster: Cluster,
    /// The topic or the file with the progress.
    place: String,
    /// Tells the file from an earlier one with its name.
    first_record: String,
    /// The last saved offset that was written, by [stream](Self::stream).
    offsets: BTreeMap<String, i64>,
}

impl Replayed {
    pub(super) async fn read(cluster: &Cluster, saved: &str) -> Result<Self, Error> {
        let first_line = SavedLines::open(cluster, saved).await?.next().await?;
        // The replay reports a line that is not valid.
        let first: SavedLine =
            first_line.and_then(|it| serde_json::from_str(&it).ok()).unwrap_or_default();
        let first_record = format!("{}@{}", first.offset, first.timestamp);
        let is_topic = RemovedRecords::is_topic(saved);
        let place = if is_topic { saved.to_owned() } else { format!("{saved}.replayed") };
        let unreadable = |error: io::Error| Error::Refused(format!("cannot read {place}: {error}"));
        let json = if is_topic {
            let records = RemovedRecords::open(cluster, saved).await.map_err(failed)?;
            records.into_progress().await.map_err(failed)?.map(|it| it.to_vec())
        } else {
            match cluster.env().files().read(&place) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => None,
                read => Some(read.map_err(unreadable)?),
            }
        };
        let offsets = json.map(|it| serde_json::from_slice(&it)).transpose();
        let offsets = offsets.map_err(|error| unreadable(error.into()))?.unwrap_or_default();
        Ok(Replayed { cluster: cluster.clone(), place, first_record, offsets })
    }

    /// Names records that are written in the order of their offsets. The topic's ID tells the clusters
    /// apart.
    pub(super) fn stream(&self, topic_id: &str, partition: i32, kind: &str) -> String {
        format!("{}/{topic_id}/{partition}{kind}", self.first_record)
    }

    pub(super) fn has(&self, stream: &str, offset: i64) -> bool {
        self.offsets.get(stream).is_some_and(|last| offset <= *last)
    }

    pub(super) fn add(&mut self, stream: String, offset: i64) {
        let last = self.offsets.entry(stream).or_insert(offset);
        *last = offset.max(*last);
    }

    pub(super) async fn store(&self) -> Result<(), Error> {
        let json = serde_json::json!(self.offsets).to_string();
        let place = &self.place;
        if RemovedRecords::is_topic(place) {
            return RemovedRecords::note_progress(&self.cluster, place, json).await.map_err(failed);
        }
        let written = self.cluster.env().files().write_atomically(place, json.as_bytes());
        written.map_err(|error| {
            Error::Refused(format!("cannot note the progress in {place}: {error}"))
        })
    }
}
