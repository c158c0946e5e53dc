//! Removes waiting messages from a queue in a topic, for a purge or a length limit.

use std::sync::Arc;

use amqp_core::dead_letter::Reason;
use amqp_core::queue::{Item, Verdict};

use super::stored::{Depth, Stored};
use crate::account::Account;
use crate::error::{OrException, Result};
use crate::statistics::Loss;

impl Depth {
    /// Whether a message can be among the first `count` that were waiting. Consumers and other nodes
    /// take from the head at the same time, so removing by number alone would remove too many.
    fn has_in_head(&self, count: u64, levels: u8, item: &Item) -> bool {
        let Some([(ready, offsets), higher @ ..]) =
            self.levels.get(usize::from(item.position.level.0)..)
        else {
            return false;
        };
        // An adopted topic can have several partitions that are no priorities.
        let before = higher.iter().take(usize::from(levels) - 1).map(|(ready, _)| ready).sum();
        let count = count.saturating_sub(before);
        let spared = if item.urgency > 0 { 0 } else { ready.saturating_sub(count) };
        count > 0 && item.position.offset < offsets.end.saturating_sub_unsigned(spared)
    }
}

impl Stored {
    /// Deleted records go to the trash. A log deletes only from its start, which would take held
    /// messages too, so beside those the waiting ones are accepted instead.
    pub(super) async fn purge(&self, account: &Arc<Account>) -> Result<u64> {
        self.flush().await;
        let depth = Box::pin(self.depth()).await?;
        if depth.ready == 0 || depth.held > 0 {
            return self.remove(account, &depth, depth.ready, None).await;
        }
        // The node deletes with its own permissions, so the user proves to be a possible consumer.
        let reader = self.reader(account)?;
        reader.take(1).await?.iter().for_each(|item| reader.give_back(item));
        reader.advance();
        reader.flush().await;
        let ends =
            (0..).zip(depth.levels).map(|(index, (_, it))| ((self.topic.clone(), index), it.end));
        let deleted = self.node.system.admin.delete_records(ends.collect()).await.or_exception()?;
        deleted.into_values().try_for_each(|result| result.map(drop)).or_exception()?;
        self.node.statistics.dropped(Loss::Purged, depth.ready);
        Ok(depth.ready)
    }

    /// Removes up to `count` messages from the head, and returns their number. With a `reason` they
    /// become dead letters, but only those that were among the first `count` at the time of `depth`.
    pub(super) async fn remove(
        &self,
        account: &Arc<Account>,
        depth: &Depth,
        count: u64,
        reason: Option<Reason>,
    ) -> Result<u64> {
        let (mut removed, mut is_done, levels) = (0, false, self.queue.get().settings.levels());
        while removed < count && !is_done {
            let reader = self.reader(account)?;
            let items = reader.take(usize::try_from(count - removed).unwrap_or(usize::MAX)).await?;
            is_done = items.is_empty();
            for item in items {
                match reason {
                    Some(reason) if depth.has_in_head(count, levels, &item) => {
                        reader.dead_letter(item, reason)
                    }
                    Some(_) => {
                        reader.give_back(&item);
                        is_done = true;
                        continue;
                    }
                    None => {
                        self.node.statistics.dropped(Loss::Purged, 1);
                        reader.settle(None, item, Verdict::Accept);
                    }
                }
                removed += 1;
            }
            reader.advance();
            reader.flush().await;
        }
        Ok(removed)
    }
}
