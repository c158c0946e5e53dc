//! The consumer group that shows a table's lag. Until the table exists, it also remembers where
//! `iceberg.start=latest` began.

use std::time::Duration;

use checkpoint::Position;
use client_core::{
    CommittedOffset, CommittedOffsets, GroupMetadata, Str, commit_offsets, committed_offsets,
};

use super::{Gaps, Log};
use crate::error::Error;
use crate::progress::Progress;

/// A coordinator that is down must not hold the table up.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
pub(crate) struct Group<'a>(pub(crate) Log<'a>);

impl Group<'_> {
    fn id(self) -> Str {
        Str::copy_from(&format!("{}{}", system_topics::ICEBERG_GROUP_PREFIX, self.0.settings.topic))
    }

    /// The metadata of offsets that a future table starts at.
    fn start_marker(self) -> Str {
        let settings = self.0.settings;
        Str::copy_from(&format!(
            "{} start of {}.{}",
            settings.config.start, settings.namespace, settings.name
        ))
    }

    pub(crate) async fn commit(self, progress: &Progress, has_table: bool) -> Result<(), Error> {
        let metadata = if has_table { Str::default() } else { self.start_marker() };
        let offset = |position: &Position| CommittedOffset {
            metadata: metadata.clone(),
            ..CommittedOffset::new(position.next)
        };
        let offsets =
            self.0.partitions().into_iter().zip(progress.positions.iter().map(offset)).collect();
        let member = GroupMetadata::without_member(self.id());
        let result = tokio::select! {
            biased;
            result = commit_offsets(self.0.cluster, &member, &offsets) => result.map_err(|error| error.to_string()),
            () = self.0.cluster.env().sleep(COMMIT_TIMEOUT) => Err("timed out".to_owned()),
        };
        result.map_err(|reason| {
            Error::Retry(format!(
                "cannot commit the offsets of group {}: {reason}",
                member.group_id
            ))
        })
    }

    async fn committed(self) -> Result<CommittedOffsets, Error> {
        Ok(committed_offsets(self.0.cluster, &self.id(), &self.0.partitions()).await?)
    }

    fn by_partition(self, committed: &CommittedOffsets) -> Vec<i64> {
        self.0
            .partitions()
            .iter()
            .map(|at| committed.get(at).map_or(0, |it| it.offset.max(0)))
            .collect()
    }

    /// The offsets that an earlier writer chose for a table that does not exist yet.
    pub(crate) async fn start(self) -> Result<Option<Vec<i64>>, Error> {
        let (committed, marker) = (self.committed().await?, self.start_marker());
        Ok(committed
            .values()
            .any(|it| it.metadata == marker)
            .then(|| self.by_partition(&committed)))
    }

    pub(crate) async fn lag(self) -> Result<i64, Error> {
        let (committed, ends) = (self.committed().await?, self.0.ends().await?);
        let positions = Vec::from_iter(self.by_partition(&committed).into_iter().map(Position::at));
        Ok(Gaps::find(self.0, &positions, &ends).await.lag(&positions, &ends))
    }
}
