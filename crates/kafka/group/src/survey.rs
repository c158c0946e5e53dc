//! Pages with the groups of a shard and their offsets, for metrics.

use wire::Str;

use crate::state::State;

/// Requests the next page of groups, in the order of their ids.
#[derive(Clone, Debug, PartialEq)]
pub struct Survey {
    /// The last group of the previous page; `None` for the first page.
    pub after: Option<Str>,
    /// The page ends at this number of offsets and groups, because other requests wait meanwhile.
    pub full_at: usize,
}

/// A page of groups.
#[derive(Clone, Debug, PartialEq)]
pub struct SurveyPage {
    pub groups: Vec<SurveyedGroup>,
    pub is_last: bool,
}

/// A group with its unexpired written offsets, whether they are committed or not.
#[derive(Clone, Debug, PartialEq)]
pub struct SurveyedGroup {
    pub group_id: Str,
    pub members: usize,
    /// Offsets by topic and partition, in order.
    pub topics: Vec<(Str, Vec<(i32, i64)>)>,
}

impl State {
    pub(crate) fn survey(&self, request: &Survey) -> SurveyPage {
        use std::ops::Bound::{Excluded, Unbounded};
        let from = request.after.as_ref().map_or(Unbounded, Excluded);
        let mut page = SurveyPage { groups: Vec::new(), is_last: true };
        let mut size = 0;
        for (group_id, group) in self.groups.range::<Str, _>((from, Unbounded)) {
            if size >= request.full_at.max(1) {
                page.is_last = false;
                break;
            }
            if self.is_expired_group(group_id) {
                continue;
            }
            let topics = self.offsets.of_group(group_id).into_iter().flatten();
            let topics: Vec<(Str, Vec<(i32, i64)>)> = topics
                .filter(|(topic, _)| !self.expired.contains(group_id, topic))
                .map(|(topic, partitions)| {
                    let offsets = partitions.iter();
                    let offsets = offsets.map(|(index, entry)| (*index, entry.committed.offset));
                    (topic.clone(), offsets.collect())
                })
                .collect();
            size += 1 + topics.iter().map(|(_, offsets)| offsets.len()).sum::<usize>();
            let members = group.member_count();
            page.groups.push(SurveyedGroup { group_id: group_id.clone(), members, topics });
        }
        page
    }
}
