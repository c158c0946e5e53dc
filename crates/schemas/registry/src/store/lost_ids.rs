//! Notices that a topic without IDs had some: it was deleted, or retention has emptied it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use client_core::Admin;
use system_topics::schema_ids::{MARGIN, range_start};
use wire::offset_spec::EARLIEST;

use super::Store;
use crate::error::Error;

impl Store {
    /// The highest ID that this store has seen.
    pub(crate) fn highest_id(&self) -> i32 {
        self.state().highest_id().max(self.state.dropped_id.load(Ordering::Relaxed))
    }

    /// Begins a new range if IDs are lost. `earlier` is the highest ID of the stores before this one.
    pub(crate) async fn skip_lost_ids(&self, earlier: i32) -> Result<(), Error> {
        if self.highest_id() == 0 && (earlier > 0 || self.is_trimmed().await?) {
            let start = range_start(self.env.clock().wall_ms()).max(earlier + MARGIN);
            self.state.state.write().skip_lost_ids(start);
        }
        Ok(())
    }

    /// Compaction does not move the start of a log.
    async fn is_trimmed(&self) -> Result<bool, Error> {
        let end = *self.applied.borrow();
        if end <= 1 {
            return Ok(false);
        }
        let failed = |source: client_core::Error| Error::Store {
            what: "cannot find the start of the schemas topic",
            source: Arc::new(source),
        };
        let admin = Admin::new(self.topic.cluster());
        let starts = admin.offsets(vec![(self.topic.name().clone(), 0)], EARLIEST, false).await;
        let start = starts.and_then(|it| it.into_values().next().transpose()).map_err(failed)?;
        Ok(start.is_some_and(|start| start > 0))
    }
}
