//! Notices the offsets that a deleted connector leaves to the next one of its name.
//!
//! They apply, as in Kafka Connect. The deletion stores a warning beside them, in a part of the record
//! that no task writes, and so a namesake has that warning from its start. Dismissing it adopts the
//! offsets; resetting or altering them ends it too.

use std::time::Duration;

use connector::{JobRecord, Plugin, Warning};

use super::Herder;
use crate::Properties;
use crate::error::ApiError;
use crate::store::TaskId;

const WARNING_KEY: &str = "inherited-offsets";
/// How long a creation or a deletion waits for the offsets of a sink's group.
const GROUP_TIMEOUT: Duration = Duration::from_secs(5);

fn part_id(name: &str) -> TaskId {
    TaskId { connector: name.to_owned(), task: u32::MAX }
}

impl Herder {
    /// Stores the warning if the connector that was just deleted has left offsets.
    pub(super) async fn mark_left_offsets(
        &self,
        name: &str,
        settings: &Properties,
    ) -> Result<(), ApiError> {
        if self.may_have_offsets(name, settings).await {
            self.store_mark(name).await
        } else {
            self.forget_origin(name).await
        }
    }

    /// Brings the warning up to date before a new connector is stored.
    pub(super) async fn check_left_offsets(
        &self,
        name: &str,
        settings: &Properties,
    ) -> Result<(), ApiError> {
        let store = self.worker().offsets();
        // A group stores its connectors, so it knows that these offsets have none, even if an earlier
        // release has deleted it. A standalone worker gets its connectors anew at each start.
        let is_orphaned = self.0.group.is_some() && store.has_any(name);
        if !is_orphaned && store.record_part(&part_id(name)).is_none() {
            return Ok(());
        }
        if self.may_have_offsets(name, settings).await {
            self.store_mark(name).await
        } else {
            self.forget_origin(name).await?;
            self.adopt_offsets(name).await
        }
    }

    /// Makes the offsets the connector's own.
    pub(crate) async fn adopt_offsets(&self, name: &str) -> Result<(), ApiError> {
        if self.worker().offsets().record_part(&part_id(name)).is_none() {
            return Ok(());
        }
        self.write_mark(name, None).await
    }

    /// The deleted source connectors whose offsets are still stored, as far as this worker has read.
    pub fn deleted_with_offsets(&self) -> Vec<String> {
        let mut names = self.worker().offsets().connectors();
        names.retain(|name| self.worker().configs().task_count(name).is_none());
        names.into_iter().collect()
    }

    /// Removes the offsets of a deleted source connector. Returns false if there is no such connector.
    pub(crate) async fn remove_left_offsets(&self, name: &str) -> Result<bool, ApiError> {
        if self.existing(name).is_ok() {
            return Ok(false);
        }
        let store = self.worker().offsets();
        let left = store.read(name).await?;
        let removals: Vec<_> =
            left.iter().map(|(partition, _)| (partition.clone(), None)).collect();
        if removals.is_empty() {
            return Ok(false);
        }
        store.write(name, removals).await?;
        self.forget_record(name).await?;
        Ok(true)
    }

    async fn store_mark(&self, name: &str) -> Result<(), ApiError> {
        let text = format!(
            "the connector has resumed at the offsets of a deleted connector of the same name, so it \
             may lack earlier records; dismiss this to keep them, or start over with \
             `ottla connector reset-offsets {name} --execute`"
        );
        let mut part = JobRecord::default();
        part.warnings.insert(WARNING_KEY.to_owned(), Warning { text, count: 0 });
        self.write_mark(name, Some(&part)).await
    }

    async fn write_mark(&self, name: &str, part: Option<&JobRecord>) -> Result<(), ApiError> {
        let store = self.worker().offsets();
        store.write_record_part(&part_id(name), part).await?;
        // Unlike `catch_up`, this does not wait for the open transactions of other sources.
        store.read(name).await.map(drop)
    }

    /// Offsets that cannot be read may exist.
    async fn may_have_offsets(&self, name: &str, settings: &Properties) -> bool {
        let reading = async {
            if !matches!(self.plugin(settings), Some(Plugin::Sink(_))) {
                return Ok(self.worker().offsets().read(name).await?.iter().next().is_some());
            }
            let (admin, group) = self.sink_group(name, settings)?;
            match tokio::time::timeout(GROUP_TIMEOUT, admin.group_offsets(&group, None)).await {
                Ok(offsets) => Ok(!offsets?.is_empty()),
                Err(_) => Err(ApiError::new(500, "the request timed out")),
            }
        };
        Box::pin(reading).await.unwrap_or_else(|error: ApiError| {
            tracing::warn!("cannot read the offsets of connector {name}: {error}");
            true
        })
    }
}
