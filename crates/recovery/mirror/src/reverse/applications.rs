//! Finds the records that an exactly-once application has derived from others.
//!
//! Such an application commits its input offsets in the transaction that has its results. A link copies
//! offsets only after all earlier records, so a failover that has lost the results has lost those offsets
//! too. The application then writes the results again, and a replay must not.

use std::collections::BTreeSet;
use std::ops::Range;

use client_core::Cluster;
use system_topics::CONSUMER_OFFSETS;
use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

use crate::rewind::tail;
use crate::{Error, layout};

/// The producer IDs that have committed group offsets in a transaction. They are read when needed.
#[derive(Default)]
pub(super) struct Applications(Option<BTreeSet<i64>>);

impl Applications {
    /// Returns those of the offsets that such an application has written, in ascending order.
    pub(super) async fn results(
        &mut self,
        cluster: &Cluster,
        topic: &Str,
        partition: i32,
        offsets: Range<i64>,
    ) -> Result<Vec<Range<i64>>, Error> {
        let start = offsets.start;
        let mut runs = tail::read(cluster, topic, partition, offsets, start).await?;
        runs.retain(|run| run.is_transactional);
        if !runs.is_empty() && self.0.is_none() {
            self.0 = Some(Box::pin(committers(cluster)).await?);
        }
        runs.retain(|run| self.0.as_ref().is_some_and(|ids| ids.contains(&run.producer_id)));
        Ok(runs.into_iter().map(|run| run.offsets).collect())
    }
}

/// Compaction keeps the last commit of each partition, and with it the ID of its producer.
async fn committers(cluster: &Cluster) -> Result<BTreeSet<i64>, Error> {
    let topic = Str::from_static(CONSUMER_OFFSETS);
    let layout = layout::of(cluster, None, "the old source").await?;
    let mut ids = BTreeSet::new();
    let Some(count) = layout.topics.get(&topic).map(|it| it.count()) else { return Ok(ids) };
    let starts = layout::offsets_of(cluster, (topic.clone(), count), (EARLIEST, false)).await?;
    let ends = layout::offsets_of(cluster, (topic.clone(), count), (LATEST, false)).await?;
    for (partition, (start, end)) in (0..).zip(starts.into_iter().zip(ends)) {
        let runs = tail::read(cluster, &topic, partition, start..end, start).await?;
        ids.extend(runs.iter().filter(|run| run.is_transactional).map(|run| run.producer_id));
    }
    Ok(ids)
}
