//! The target assignment.

use std::collections::BTreeMap;
use std::sync::Arc;

use sorting::CollectMap as _;
use wire::Str;

use super::assign::{MemberSpec, assign};
use super::configure::ConfiguredTopology;
use super::context::StreamsContext;
use super::member::MemberMetadata;
use super::part::Part;
use super::settings::{GroupSettings, list};
use super::state::StreamsGroup;
use super::subject::Subject;
use super::tasks::{AssignedTasks, TaskSets};
use crate::epoch::TargetEpoch;
use crate::pace::Last;

const NUM_STANDBY_REPLICAS: Str = Str::from_static("num.standby.replicas");
const RACK_AWARE_TAGS: Str = Str::from_static("rack.aware.assignment.tags");

/// The settings that change an assignment.
#[derive(Clone, Debug, Default)]
pub(crate) struct AssignmentConfigs {
    pub(super) standby_replicas: u32,
    pub(super) rack_aware_tags: Vec<Str>,
}

impl AssignmentConfigs {
    pub(super) fn of(settings: &GroupSettings) -> Self {
        let rack_aware_tags = settings.rack_aware_tags.clone();
        Self { standby_replicas: settings.num_standby_replicas, rack_aware_tags }
    }

    /// Without tags, the result is what Apache Kafka 4.3 stores.
    pub(super) fn stored(&self) -> BTreeMap<Str, Str> {
        let standbys = Str::from(self.standby_replicas.to_string());
        let mut stored = BTreeMap::from([(NUM_STANDBY_REPLICAS, standbys)]);
        if !self.rack_aware_tags.is_empty() {
            let tags: Vec<&str> = self.rack_aware_tags.iter().map(Str::as_str).collect();
            stored.insert(RACK_AWARE_TAGS, Str::from(tags.join(",")));
        }
        stored
    }

    pub(super) fn load(stored: &BTreeMap<Str, Str>) -> Self {
        let standbys = stored.get(&NUM_STANDBY_REPLICAS).and_then(|count| count.parse().ok());
        let tags = stored.get(&RACK_AWARE_TAGS).map(|tags| list(tags));
        Self { standby_replicas: standbys.unwrap_or(0), rack_aware_tags: tags.unwrap_or_default() }
    }
}

/// The member whose heartbeat is being handled. Its records are not applied yet.
#[derive(Clone, Copy)]
pub(super) struct Sender<'a> {
    pub(super) member_id: &'a Str,
    /// With the changes of the heartbeat.
    pub(super) metadata: &'a MemberMetadata,
    pub(super) before: &'a Subject,
}

impl Sender<'_> {
    /// Whether a stored member is the sender, or is replaced by it.
    pub(super) fn stands_for(&self, member_id: &Str) -> bool {
        member_id == self.member_id || self.before.replaces.as_ref() == Some(member_id)
    }
}

/// The target of a member, with its epoch.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) epoch: i32,
    pub(super) tasks: Arc<TaskSets>,
}

/// A new target assignment.
#[derive(Debug)]
pub(super) struct Assignment {
    epoch: i32,
    targets: BTreeMap<Str, Arc<TaskSets>>,
    pub(super) records: Vec<Part>,
}

impl Assignment {
    pub(super) fn target_of(&self, member_id: &str) -> Target {
        let tasks = self.targets.get(member_id).cloned().unwrap_or_default();
        Target { epoch: self.epoch, tasks }
    }
}

impl StreamsGroup {
    /// Whether a heartbeat that leaves the group in `epoch` may make a new target assignment.
    pub(super) fn may_assign(&mut self, epoch: i32, ctx: StreamsContext<'_>) -> bool {
        let made_ms = self.target_epoch.timestamp_ms;
        let last = Last { made_ms, interval_ms: ctx.settings.assignment_interval_ms };
        self.pace.allows(self.head.epoch, epoch, last, ctx.now_ms)
    }

    /// The sender's previous target, or that of the member that it replaces.
    pub(super) fn target_of(&self, sender: Sender<'_>) -> Option<&Arc<TaskSets>> {
        self.targets.get(sender.before.replaces.as_ref().unwrap_or(sender.member_id))
    }

    /// Makes the target assignment of an epoch. Members get no tasks while topics are missing.
    pub(super) fn assign(
        &self,
        epoch: i32,
        sender: Option<Sender<'_>>,
        configured: &ConfiguredTopology,
        configs: &AssignmentConfigs,
        now_ms: i64,
    ) -> Assignment {
        let nothing = AssignedTasks::default();
        let stored = self.members.iter().map(|(id, member, metadata)| {
            (id, &**metadata, member.current.as_ref().map_or(&nothing, |it| &it.assigned))
        });
        let specs: BTreeMap<&Str, MemberSpec<'_>> = stored
            .filter(|(id, ..)| sender.is_none_or(|sender| !sender.stands_for(id)))
            .chain(sender.map(|it| (it.member_id, it.metadata, &it.before.current.assigned)))
            .map(|(id, metadata, tasks)| {
                let offsets = self.task_offsets.get(id).map(|reported| &reported.offsets);
                (id, MemberSpec { metadata, tasks, offsets })
            })
            .collect_map();
        let targets: BTreeMap<Str, Arc<TaskSets>> = if configured.is_ready() {
            let sets = assign(&specs, &configured.subtopologies, configs);
            sets.into_iter().map(|(id, tasks)| (id.detach(), Arc::new(tasks))).collect()
        } else {
            specs.keys().map(|id| (id.detach(), Arc::default())).collect()
        };
        let is_new = |id: &Str, tasks: &Arc<TaskSets>| {
            let sender = sender.filter(|sender| sender.member_id == id);
            let before = sender.map_or_else(|| self.targets.get(id), |it| self.target_of(it));
            before.is_none_or(|before| before != tasks)
        };
        let mut records: Vec<_> = targets
            .iter()
            .filter(|(id, tasks)| is_new(id, tasks))
            .map(|(id, tasks)| Part::Target(id.clone(), Some(Arc::clone(tasks))))
            .collect();
        records.push(Part::TargetEpoch(Some(TargetEpoch { epoch, timestamp_ms: now_ms })));
        Assignment { epoch, targets, records }
    }
}
