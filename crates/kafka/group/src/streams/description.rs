//! Topology descriptions (KIP-1331): the processors of an application, for tools to show.
//!
//! Apache Kafka hands them to a plugin. Here they are kept in memory and never stored, so a
//! coordinator that has loaded a group requests the description from a member again
//! (kafka-semantics 175).

use std::collections::BTreeSet;
use std::sync::Arc;

use wire::Str;

use super::request::StreamsRefused;
use super::state::StreamsGroup;
use crate::error::Error;
use crate::groups::Group;
use crate::limits::{DESCRIPTION_BYTES_MAX, SHARD_DESCRIPTION_BYTES_MAX};
use crate::state::State;

/// The time after which the description is requested again if none has arrived. It doubles each
/// time, because some clients never send one.
const FIRST_BACKOFF_MS: i64 = 30_000;
const MAX_BACKOFF_MS: i64 = 3_600_000;

/// StreamsGroupTopologyDescriptionUpdate.
#[derive(Clone, Debug, PartialEq)]
pub struct UpdateDescription {
    pub group_id: Str,
    pub member_id: Str,
    pub topology_epoch: i32,
    pub description: TopologyDescription,
}

/// What `Topology#describe` returns in Kafka Streams.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopologyDescription {
    /// The ID and the nodes of each subtopology.
    pub subtopologies: Vec<(Str, Vec<TopologyNode>)>,
    /// The source and the processor of each global store.
    pub global_stores: Vec<[TopologyNode; 2]>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopologyNode {
    pub name: Str,
    pub kind: NodeKind,
    /// The names of the nodes that get this node's records.
    pub successors: Vec<Str>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeKind {
    Source {
        topics: Vec<Str>,
    },
    Processor {
        stores: Vec<Str>,
    },
    /// Without a topic if the application chooses one for each record.
    Sink {
        topic: Option<Str>,
    },
}

/// The description of a group, or when to request it.
#[derive(Clone, Debug, Default)]
pub(super) struct DescriptionSlot {
    /// The description, with its size in bytes.
    kept: Option<(Arc<TopologyDescription>, usize)>,
    asked_ms: i64,
    backoff_ms: i64,
}

impl DescriptionSlot {
    pub(super) fn get(&self) -> Option<&Arc<TopologyDescription>> {
        self.kept.as_ref().map(|(description, _)| description)
    }

    fn size(&self) -> usize {
        self.kept.as_ref().map_or(0, |(_, size)| *size)
    }

    /// Decides whether a heartbeat response requests the description. It always does for a joining
    /// member, which may be a new version of the application with the same topics and topology
    /// epoch.
    pub(super) fn ask(&mut self, joins: bool, now_ms: i64) -> bool {
        // A time before `asked_ms` means that the clock was set back.
        let backoff = self.asked_ms..self.asked_ms.saturating_add(self.backoff_ms);
        if self.kept.is_some() || backoff.contains(&now_ms) {
            return joins;
        }
        self.asked_ms = now_ms;
        self.backoff_ms = (self.backoff_ms * 2).clamp(FIRST_BACKOFF_MS, MAX_BACKOFF_MS);
        true
    }
}

impl TopologyNode {
    /// The topics or stores of the node.
    fn resources(&self) -> &[Str] {
        match &self.kind {
            NodeKind::Source { topics: names } | NodeKind::Processor { stores: names } => names,
            NodeKind::Sink { topic } => topic.as_slice(),
        }
    }

    fn size(&self) -> usize {
        let names = self.successors.iter().chain(self.resources());
        size_of::<Self>() + self.name.len() + names.map(text_size).sum::<usize>()
    }

    /// A copy that keeps no request frame in memory. As in Kafka, its lists are ordered sets.
    fn detach(&self) -> Self {
        let set = |names: &[Str]| {
            let mut seen = BTreeSet::new();
            names.iter().filter(|name| seen.insert(*name)).map(Str::detach).collect()
        };
        let kind = match &self.kind {
            NodeKind::Source { topics } => NodeKind::Source { topics: set(topics) },
            NodeKind::Processor { stores } => NodeKind::Processor { stores: set(stores) },
            NodeKind::Sink { topic } => NodeKind::Sink { topic: topic.as_ref().map(Str::detach) },
        };
        Self { name: self.name.detach(), kind, successors: set(&self.successors) }
    }
}

fn text_size(text: &Str) -> usize {
    size_of::<Str>() + text.len()
}

impl TopologyDescription {
    /// The memory that the description takes, in bytes.
    fn size(&self) -> usize {
        let parts = self.subtopologies.iter();
        let ids = parts.clone().map(|(id, _)| text_size(id) + size_of::<Vec<TopologyNode>>());
        let nodes = parts.flat_map(|(_, nodes)| nodes).chain(self.global_stores.iter().flatten());
        ids.chain(nodes.map(TopologyNode::size)).sum()
    }

    fn detach(&self) -> Self {
        let part = |(id, nodes): &(Str, Vec<TopologyNode>)| {
            (id.detach(), nodes.iter().map(TopologyNode::detach).collect())
        };
        let store = |nodes: &[TopologyNode; 2]| nodes.each_ref().map(TopologyNode::detach);
        Self {
            subtopologies: self.subtopologies.iter().map(part).collect(),
            global_stores: self.global_stores.iter().map(store).collect(),
        }
    }
}

impl UpdateDescription {
    /// The error of a request that is invalid in any group state.
    pub(crate) fn refusal(&self) -> Option<StreamsRefused> {
        let is_pair = |[source, processor]: &[TopologyNode; 2]| {
            matches!(source.kind, NodeKind::Source { .. })
                && matches!(processor.kind, NodeKind::Processor { .. })
        };
        let text = if self.member_id.trim().is_empty() {
            "MemberId can't be empty."
        } else if self.group_id.trim().is_empty() {
            "GroupId can't be empty."
        } else if !self.description.global_stores.iter().all(is_pair) {
            "Global store must be composed of a source and a processor node."
        } else {
            return None;
        };
        Some(StreamsRefused::InvalidRequest(text.into()))
    }
}

/// Keeps a member's description as that of its group.
pub(crate) fn update(state: &mut State, request: &UpdateDescription) -> Result<(), StreamsRefused> {
    let UpdateDescription { group_id, member_id, topology_epoch, description } = request;
    let not_found = |error: Error| StreamsRefused::GroupIdNotFound(error.to_string());
    let group = match state.groups.get_mut(group_id) {
        Some(Group::Streams(group)) => group,
        Some(_) => return Err(not_found(Error::NotStreamsGroup(group_id.clone()))),
        None => return Err(not_found(Error::GroupIdNotFound(group_id.clone()))),
    };
    if group.members.get(member_id).is_none() {
        return Err(group.unknown_member(member_id));
    }
    let own_epoch = group.topology.as_ref().map_or(-1, |topology| topology.epoch);
    if *topology_epoch != own_epoch {
        return Err(StreamsRefused::InvalidRequest(format!(
            "Topology epoch {topology_epoch} does not match the group's current topology epoch \
             {own_epoch}."
        )));
    }
    // The older description is out of date, also if the new one cannot be kept.
    group.description.kept = None;
    let size = description.size();
    if size > DESCRIPTION_BYTES_MAX {
        return Err(StreamsRefused::DescriptionNotKept(format!(
            "The topology description takes {size} bytes; the limit is {DESCRIPTION_BYTES_MAX}."
        )));
    }
    make_room(state, size)?;
    if let Some(Group::Streams(group)) = state.groups.get_mut(group_id) {
        let kept = Some((Arc::new(description.detach()), size));
        group.description = DescriptionSlot { kept, ..DescriptionSlot::default() };
    }
    Ok(())
}

/// Drops descriptions of groups without members until `size` more bytes fit.
fn make_room(state: &mut State, size: usize) -> Result<(), StreamsRefused> {
    let (idle, running): (Vec<&mut StreamsGroup>, Vec<_>) = state
        .groups
        .values_mut()
        .filter_map(|group| match group {
            Group::Streams(group) if group.description.kept.is_some() => Some(&mut **group),
            _ => None,
        })
        .partition(|group| group.is_empty());
    let needed = size + running.iter().map(|group| group.description.size()).sum::<usize>();
    let mut room = SHARD_DESCRIPTION_BYTES_MAX.checked_sub(needed).ok_or_else(|| {
        StreamsRefused::DescriptionNotKept(format!(
            "The topology descriptions of this partition of __consumer_offsets would exceed \
             {SHARD_DESCRIPTION_BYTES_MAX} bytes."
        ))
    })?;
    for group in idle {
        match room.checked_sub(group.description.size()) {
            Some(left) => room = left,
            None => group.description.kept = None,
        }
    }
    Ok(())
}
