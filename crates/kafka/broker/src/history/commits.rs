//! Finds the few offset commits that belong in the history: resets, and skips of removed records.
//!
//! A reset is the same request as the commit of a consumer that assigns itself partitions. A tool
//! sends it once and without a leader epoch, and often to a group whose consumers were members. A
//! consumer usually reads its offsets first, on the same connection.

use std::time::Duration;

use coordinator::{Call, Error};
use group::{CommitOffsets, OffsetChange, TrackedOffsets};

use super::connections::Fact;
use super::offsets::offset_change;
use super::skips;
use crate::request::Request;

/// How long a commit waits for the end offsets that tell whether it is a reset.
const END_OFFSET_TIMEOUT: Duration = Duration::from_millis(250);
/// The log grows after a tool has read its end. A reset leaves at most 1 in this many records unread.
const LAG_SHARE: i64 = 100;

/// Why the offsets that a commit replaces are needed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CommitTracking {
    /// It is among the first of its client, and is recorded whatever it turns out to be.
    is_recorded: bool,
    may_be_of_tool: bool,
    may_skip: bool,
}

impl CommitTracking {
    /// `None` for nearly all commits, which then cost nothing more.
    pub(crate) fn of(request: &Request, commit: &CommitOffsets) -> Option<Self> {
        let history = &request.broker.identity.history;
        let is_from_outside = commit.generation_id < 0;
        let tracking = Self {
            is_recorded: is_from_outside && history.may_be_reset(request, &commit.group_id),
            may_be_of_tool: is_from_outside && history.may_be_of_tool(request, &commit.group_id),
            may_skip: skips::is_possible(request, commit),
        };
        (tracking != Self::default()).then_some(tracking)
    }

    /// For a commit in a transaction, which is never a reset.
    pub(crate) fn of_skips(request: &Request, commit: &CommitOffsets) -> Option<Self> {
        skips::is_possible(request, commit).then(|| Self { may_skip: true, ..Self::default() })
    }

    /// Records what a commit in a [`group::TrackOffsets`] has changed, and returns its own answer.
    pub(crate) async fn record<C: Call<Shard = group::Shard>>(
        self,
        request: &Request,
        answer: Result<TrackedOffsets, Error>,
    ) -> Result<C::Answer, Error> {
        let TrackedOffsets { response, changes } = answer?;
        let history = &request.broker.identity.history;
        if self.may_skip {
            skips::record(request, &changes);
        }
        let described = || changes.iter().filter_map(|it| offset_change(request, it)).collect();
        if self.may_be_of_tool
            && let Some(first) = changes.first()
            && is_reset(request, &changes).await
            && history.admits_reset(request, &first.group_id)
        {
            history.record_reset(request, described()).await;
        } else if self.is_recorded {
            history.record(request, described()).await;
        }
        C::answer(*response).ok_or(Error::UnknownServerError)
    }
}

async fn is_reset(request: &Request, changes: &[OffsetChange]) -> bool {
    let broker = &request.broker;
    let facts = &broker.history.connections;
    let mut is_reset = false;
    let mut jumps = Vec::new();
    for OffsetChange { group_id, topic, partition, old, new, has_had_members } in changes {
        let Some(new) = new else { continue };
        if old.as_ref().is_some_and(|old| old.offset == new.offset) {
            continue;
        }
        let is_of_consumer =
            new.leader_epoch >= 0 || facts.has(request, group_id, Fact::ReadStable);
        let Some(old) = old else {
            is_reset |= *has_had_members && !is_of_consumer;
            continue;
        };
        let is_first = facts.add(request, group_id, Fact::Moved(topic.as_str(), *partition));
        if new.offset < old.offset {
            is_reset |= is_first || *has_had_members;
        } else if is_of_consumer {
            continue;
        } else if *has_had_members || (is_first && old.leader_epoch >= 0) {
            is_reset = true;
        } else if is_first && !facts.has(request, group_id, Fact::Read) {
            // Some consumers never send a leader epoch either, so only the target tells.
            jumps.push((old.offset..new.offset, broker.end_offset(topic, *partition)));
        }
    }
    if is_reset || jumps.is_empty() {
        return is_reset;
    }
    let reaches_end = async {
        for (jump, end) in jumps {
            let tolerated = jump.end.saturating_sub(jump.start) / LAG_SHARE;
            if end.await.is_ok_and(|end| (0..=tolerated).contains(&end.saturating_sub(jump.end))) {
                return true;
            }
        }
        false
    };
    tokio::select! {
        biased;
        reaches_end = reaches_end => reaches_end,
        () = broker.env.sleep(END_OFFSET_TIMEOUT) => false,
    }
}
