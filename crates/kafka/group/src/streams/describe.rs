//! StreamsGroupDescribe.

use std::sync::Arc;

use sorting::SharedSort as _;
use wire::Str;

use super::configure::{ConfiguredSubtopology, InternalTopic};
use super::description::TopologyDescription;
use super::member::MemberMetadata;
use super::state::StreamsGroup;
use super::task_offsets::TaskOffsets;
use super::tasks::TaskSets;
use super::topology::{Subtopology, TopologyTopic};

/// The description of a group.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedStreamsGroup {
    pub group_id: Str,
    pub state: &'static str,
    pub epoch: i32,
    /// The epoch of the target assignment.
    pub assignment_epoch: i32,
    pub topology_epoch: i32,
    /// Subtopologies by id, with sizes if their topics exist.
    pub subtopologies: Vec<DescribedSubtopology>,
    pub members: Vec<DescribedStreamsMember>,
    /// `None` until a member has sent it to this coordinator.
    pub description: Option<Arc<TopologyDescription>>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct DescribedSubtopology {
    pub id: Str,
    /// Sorted source topics.
    pub source_topics: Vec<Str>,
    /// Sorted internal topics that the subtopology writes.
    pub repartition_sink_topics: Vec<Str>,
    /// Sorted changelogs. A replication factor of 0 means the broker's default.
    pub state_changelog_topics: Vec<TopologyTopic>,
    /// Sorted internal topics that the subtopology reads.
    pub repartition_source_topics: Vec<TopologyTopic>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct DescribedStreamsMember {
    pub member_id: Str,
    pub member_epoch: i32,
    pub metadata: Arc<MemberMetadata>,
    pub assignment: TaskSets,
    pub target: Arc<TaskSets>,
    pub task_offsets: Arc<TaskOffsets>,
}

impl StreamsGroup {
    /// Describes the group. `None` if it has no topology, which only a corrupt log can cause.
    pub(crate) fn describe(&self) -> Option<DescribedStreamsGroup> {
        let topology = self.topology.as_ref()?;
        let configured = self.configured.as_ref().filter(|configured| configured.is_ready());
        let mut subtopologies: Vec<_> = match configured {
            Some(configured) => configured.subtopologies.iter().map(configured_part).collect(),
            None => topology.subtopologies.iter().map(plain_part).collect(),
        };
        subtopologies.shared_sort_by(|a, b| a.id.as_str().cmp(b.id.as_str()));
        let members = self.members.iter().map(|(member_id, member, metadata)| {
            let current = member.current();
            let target = self.targets.get(member_id);
            DescribedStreamsMember {
                member_id: member_id.clone(),
                member_epoch: current.member_epoch,
                metadata: Arc::clone(metadata),
                assignment: current.assigned.without_epochs(),
                target: target.cloned().unwrap_or_default(),
                task_offsets: self.task_offsets.get(member_id).cloned().unwrap_or_default(),
            }
        });
        Some(DescribedStreamsGroup {
            group_id: self.id.clone(),
            state: self.state_name(),
            epoch: self.head.epoch,
            assignment_epoch: self.target_epoch.epoch,
            topology_epoch: topology.epoch,
            subtopologies,
            members: members.collect(),
            description: self.description.get().cloned(),
        })
    }
}

fn configured_part((id, part): (&Str, &ConfiguredSubtopology)) -> DescribedSubtopology {
    let topic = |topic: &InternalTopic| TopologyTopic {
        name: topic.name.clone(),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor.unwrap_or(0),
        configs: topic.configs.clone(),
    };
    DescribedSubtopology {
        id: id.clone(),
        source_topics: part.source_topics.iter().cloned().collect(),
        repartition_sink_topics: part.repartition_sink_topics.iter().cloned().collect(),
        state_changelog_topics: sorted(part.state_changelog_topics.iter().map(topic).collect()),
        repartition_source_topics: sorted(
            part.repartition_source_topics.iter().map(topic).collect(),
        ),
    }
}

fn plain_part(part: &Subtopology) -> DescribedSubtopology {
    let names = |names: &[Str]| {
        let mut names = names.to_vec();
        names.shared_sort();
        names
    };
    DescribedSubtopology {
        id: part.id.clone(),
        source_topics: names(&part.source_topics),
        repartition_sink_topics: names(&part.repartition_sink_topics),
        state_changelog_topics: sorted(part.state_changelog_topics.clone()),
        repartition_source_topics: sorted(part.repartition_source_topics.clone()),
    }
}

fn sorted(mut topics: Vec<TopologyTopic>) -> Vec<TopologyTopic> {
    topics.shared_sort_by(|a, b| a.name.as_str().cmp(b.name.as_str()));
    topics
}
