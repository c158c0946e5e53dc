//! The groups that have members while their offsets are restored.
//!
//! A consumer waits for its offset in a topic that was created closed. In any other it may have a
//! position already, which no commit would change.

use std::collections::BTreeSet;

use client_core::Admin;

use super::warnings::listed;
use super::{Plan, TargetState, TopicPlan};
use crate::Error;
use crate::brokers::retrying;
use crate::manifest::Group;

impl Plan {
    pub(super) async fn find_members(&mut self) -> Result<(), Error> {
        if self.groups.is_empty() {
            return Ok(());
        }
        let admin = &Admin::new(&self.cluster);
        let groups = retrying(self.cluster.env(), &|| {
            Box::pin(async move { Ok(admin.list_groups(&[], &[]).await?) })
        })
        .await?;
        let active =
            groups.iter().filter(|it| !matches!(it.group_state.as_str(), "" | "Empty" | "Dead"));
        self.active_groups = active.map(|it| it.group_id.to_string()).collect();
        Ok(())
    }

    /// The groups with members that get offsets in an unfinished topic for which `counts` holds.
    pub(super) fn groups_with_members(
        &self,
        counts: fn(&Group, &TopicPlan) -> bool,
    ) -> BTreeSet<String> {
        let (all, mut found) = (Vec::from_iter(0..self.topics.len()), BTreeSet::new());
        for group in self.groups.iter().filter(|it| self.active_groups.contains(&it.id)) {
            let read: BTreeSet<&str> = group.offsets.iter().map(|it| &*it.topic).collect();
            if self
                .pending(&all)
                .any(|(_, topic)| read.contains(&*topic.name) && counts(group, topic))
            {
                found.insert(group.id.clone());
            }
        }
        found
    }

    pub(super) fn check_members(&self) -> Result<(), Error> {
        // Without a gap, a position in the deleted topic may be out of range. With a temporary name,
        // the members have positions in the newer topic.
        let groups = self.groups_with_members(|group, topic| {
            group.is_share_group
                || topic.state != TargetState::Missing
                || !topic.has_gap
                || *topic.name != *topic.source
        });
        if groups.is_empty() {
            return Ok(());
        }
        Err(must_stop(&format!(
            "cannot restore the offsets of groups with active members: {}",
            listed(&groups)
        )))
    }
}

pub(super) fn must_stop(reason: &str) -> Error {
    Error::Rejected(format!(
        "{reason}; stop them first and run the same command again, or add --exclude-group if they may \
         read all records again"
    ))
}
