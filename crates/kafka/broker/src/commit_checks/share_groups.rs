//! The part of a commit check that concerns share groups, whose start offset stands in for a commit.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ::share::ShareKey;
use ::share::coordinator::ReadSummary;
use env::Instant;
use group::{CheckedOffset, CommitStatus};
use wire::Str;

use crate::share::{Attempts, ask_coordinators};
use crate::state::Broker;

impl Broker {
    /// Takes share groups, each with an index in `offsets`, and returns their statuses with that index.
    pub(super) async fn check_share_groups(
        self: &Arc<Self>,
        groups: Vec<(usize, Str)>,
        offsets: &[CheckedOffset],
        deadline: Instant,
    ) -> Vec<(usize, CommitStatus)> {
        if groups.is_empty() {
            return Vec::new();
        }
        let mut checks = Vec::new();
        for (place, group_id) in groups {
            let CheckedOffset { topic_id, partition, .. } = offsets[place];
            checks.push((place, ShareKey { group_id, topic_id, partition }));
        }
        // A search has several offsets in one partition.
        let keys = BTreeSet::from_iter(checks.iter().map(|(_, key)| key.clone()));
        let read = |key: &ShareKey| ReadSummary { key: key.clone(), exists: self.exists(key) };
        let summaries = tokio::select! {
            biased;
            all = ask_coordinators(self, Vec::from_iter(keys), read, Attempts::SHORT) => all,
            () = self.env.sleep_until(deadline) => Vec::new(),
        };
        let mut start_offsets = BTreeMap::new();
        for (key, summary) in summaries {
            start_offsets.extend(summary.ok().map(|it| (key, it.start_offset)));
        }
        // A group that has stored no progress has the start offset -1.
        let statuses = checks.into_iter().map(|(place, key)| match start_offsets.get(&key) {
            Some(start) if *start >= offsets[place].offset => (place, CommitStatus::Committed),
            Some(_) => (place, CommitStatus::Behind),
            None => (place, CommitStatus::Unknown),
        });
        statuses.collect()
    }
}
