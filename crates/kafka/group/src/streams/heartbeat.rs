//! StreamsGroupHeartbeat. It checks the member and the topology, assigns tasks again if something
//! has changed, and moves the member one step towards its target.

use std::sync::Arc;

use wire::Str;

use super::configure::{ConfiguredTopology, TopicProblem};
use super::context::{Effects, RevocationTimer, StreamsContext};
use super::endpoints::endpoint_partitions;
use super::member::MemberMetadata;
use super::part::{GroupHead, Part};
use super::reconcile::{CurrentAssignment, Goal, MemberState};
use super::request::{StreamsBeat, StreamsHeartbeat, StreamsRefused, StreamsStatus, TaskList};
use super::state::{Refresh, StreamsGroup};
use super::subject::Subject;
use super::target::{AssignmentConfigs, Sender, Target};
use super::task_offsets::TaskOffsets;
use super::tasks::TaskSets;
use super::topology::Topology;
use crate::consumer::TopicHashes;
use crate::limits::GROUP_TASK_OFFSETS_MAX;

/// After this time, topics are checked even without a reported change.
const METADATA_REFRESH_INTERVAL_MS: i64 = i32::MAX as i64;

/// The state of the group when a heartbeat comes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupStatus {
    /// The group exists. A new group keeps only what is stored.
    pub(crate) is_stored: bool,
    /// The group is waiting for more members.
    pub(crate) is_delayed: bool,
}

/// The result of a heartbeat.
struct Found<'a> {
    sender: Sender<'a>,
    current: Arc<CurrentAssignment>,
    configured: Arc<ConfiguredTopology>,
}

/// A heartbeat that is being handled.
struct Beat {
    effects: Effects,
    statuses: Vec<(StreamsStatus, String)>,
}

impl StreamsGroup {
    /// Handles a heartbeat of a member that joins or stays (kafka-semantics 171 to 175).
    pub(crate) fn heartbeat(
        &mut self,
        request: StreamsHeartbeat,
        status: GroupStatus,
        hashes: &mut TopicHashes,
        ctx: StreamsContext<'_>,
    ) -> Result<(StreamsBeat, Effects), StreamsRefused> {
        let mut beat = Beat { effects: Effects::default(), statuses: Vec::new() };
        let before = self.subject(&request, ctx.settings.max_size, &mut beat.effects.parts)?;
        let owned = request.owned();
        check_epoch(&request, owned.as_ref(), &before.current)?;
        let (metadata, has_changed) = update_member(&before, &request, &mut beat);
        let topology = self.topology_for(&request, &mut beat)?;
        self.tell_stale_topology(&metadata, &mut beat);
        let (configured, metadata_hash) = self.configure(&topology, hashes, ctx)?;
        if configured.is_ready() {
            check_tasks(&configured, &request)?;
        }
        self.update_task_offsets(&request, &configured)?;
        let head = GroupHead {
            epoch: self.head.epoch,
            metadata_hash,
            validated_topology_epoch: if configured.is_ready() { topology.epoch } else { -1 },
            assignment_configs: AssignmentConfigs::of(ctx.settings).stored(),
            stored_description_epoch: self.head.stored_description_epoch,
            failed_description_epoch: self.head.failed_description_epoch,
        };
        let epoch = self.change_head(head, has_changed, ctx, &mut beat);
        let is_delayed = self.delay(status, ctx, &mut beat.effects);
        let sender = Sender { member_id: &request.member_id, metadata: &metadata, before: &before };
        let target = self.update_target(epoch, sender, &configured, is_delayed, ctx, &mut beat);
        let current = self.reconcile_member(sender, &target, owned.as_ref(), &mut beat)?;
        if let Some(current) = &current
            && current.state == MemberState::UnrevokedTasks
        {
            beat.effects.revocation_timer =
                RevocationTimer::Start { after_ms: metadata.rebalance_timeout_ms.into() };
        }
        if request.shutdown_application && self.shutdown_by.is_none() {
            self.shutdown_by = Some(request.member_id.detach());
        }
        let current = current.unwrap_or_else(|| Arc::clone(&before.current));
        let found = Found { sender, current, configured };
        Ok(self.answer(&request, &found, status, ctx, beat))
    }

    /// The group's epoch. It is a new one if the member, the topics or the settings have changed.
    fn change_head(
        &mut self,
        mut head: GroupHead,
        has_member_changed: bool,
        ctx: StreamsContext<'_>,
        beat: &mut Beat,
    ) -> i32 {
        if has_member_changed || head != self.head {
            head.epoch = head.epoch.saturating_add(1);
            self.refresh_after(head.epoch, ctx);
            beat.effects.parts.push(Part::Group(Some(head.clone())));
        }
        head.epoch
    }

    fn update_task_offsets(
        &mut self,
        request: &StreamsHeartbeat,
        topology: &ConfiguredTopology,
    ) -> Result<(), StreamsRefused> {
        if request.member_epoch == 0 {
            // A join whose records were not written has left its report behind.
            self.task_offsets.retain(|member_id, _| self.members.get(member_id).is_some());
        }
        if request.task_offsets.is_some() || request.task_end_offsets.is_some() {
            let nothing = TaskOffsets::default();
            let before = self.task_offsets.get(&request.member_id).map_or(&nothing, |it| &**it);
            let after = before.updated(request, topology)?;
            self.task_offsets.remove(&request.member_id);
            let of_others: usize = self.task_offsets.values().map(|it| it.entry_count()).sum();
            // A report is only a hint for the assignor.
            if of_others + after.entry_count() <= GROUP_TASK_OFFSETS_MAX {
                self.task_offsets.insert(request.member_id.detach(), Arc::new(after));
            }
        }
        Ok(())
    }

    /// The first topology becomes the group's. As in Kafka 4.4, it never changes.
    fn topology_for(
        &self,
        request: &StreamsHeartbeat,
        beat: &mut Beat,
    ) -> Result<Arc<Topology>, StreamsRefused> {
        match (&request.topology, &self.topology) {
            (None, Some(own)) => Ok(Arc::clone(own)),
            (Some(brought), Some(own)) if own.epoch > brought.epoch => Ok(Arc::clone(own)),
            (Some(brought), Some(own)) if **own == *brought => Ok(Arc::clone(own)),
            (Some(_), Some(_)) => Err(StreamsRefused::InvalidRequest(
                "Topology updates are not supported yet.".into(),
            )),
            (Some(brought), None) => {
                let topology = Arc::new(brought.detach());
                beat.effects.parts.push(Part::Topology(Some(Arc::clone(&topology))));
                Ok(topology)
            }
            // The log has lost the topology. The member sends it when it rejoins.
            (None, None) => Err(StreamsRefused::FencedMemberEpoch(
                "The topology of the streams group is not known. The member must abandon all its \
                 tasks and rejoin."
                    .into(),
            )),
        }
    }

    fn tell_stale_topology(&self, metadata: &MemberMetadata, beat: &mut Beat) {
        let own = metadata.topology_epoch;
        if let Some(topology) = self.topology.as_ref().filter(|topology| own < topology.epoch) {
            let group = topology.epoch;
            beat.statuses.push((
                StreamsStatus::StaleTopology,
                format!(
                    "The member's topology epoch {own} is behind the group's topology epoch \
                     {group}."
                ),
            ));
        }
    }

    /// The topology with the partition counts of its topics, and their hash.
    fn configure(
        &mut self,
        topology: &Topology,
        hashes: &mut TopicHashes,
        ctx: StreamsContext<'_>,
    ) -> Result<(Arc<ConfiguredTopology>, i64), StreamsRefused> {
        let left_ms = self.refresh.deadline_ms.saturating_sub(ctx.now_ms);
        // A longer time means that the clock was set back.
        let is_expired = !(1..=METADATA_REFRESH_INTERVAL_MS).contains(&left_ms)
            || self.head.epoch < self.refresh.group_epoch;
        let known = self.configured.as_ref().filter(|_| self.topology.is_some());
        if let Some(configured) = known.filter(|_| !is_expired) {
            return Ok((Arc::clone(configured), self.head.metadata_hash));
        }
        self.refresh_after(self.head.epoch, ctx);
        let known = self.configured.as_ref().filter(|_| self.topology.is_some());
        let hash = hashes.of(topology.required_topics().into_iter(), ctx.cluster);
        if let Some(configured) = known.filter(|_| hash == self.head.metadata_hash) {
            return Ok((Arc::clone(configured), hash));
        }
        let partitions_of = |topic: &str| ctx.cluster.topic(topic).map(|topic| topic.partitions);
        let configured = Arc::new(ConfiguredTopology::new(topology, &partitions_of)?);
        self.configured = Some(Arc::clone(&configured));
        Ok((configured, hash))
    }

    fn refresh_after(&mut self, group_epoch: i32, ctx: StreamsContext<'_>) {
        let deadline_ms = ctx.now_ms.saturating_add(METADATA_REFRESH_INTERVAL_MS);
        self.refresh = Refresh { deadline_ms, group_epoch };
    }

    /// Starts the initial rebalance delay of a group that was empty. Returns whether the group is
    /// delayed.
    fn delay(&self, status: GroupStatus, ctx: StreamsContext<'_>, effects: &mut Effects) -> bool {
        let delay_ms = ctx.settings.initial_rebalance_delay_ms;
        if self.is_empty() && delay_ms > 0 && !status.is_delayed {
            effects.initial_delay_ms = Some(delay_ms);
        }
        status.is_delayed || effects.initial_delay_ms.is_some()
    }

    fn update_target(
        &mut self,
        epoch: i32,
        sender: Sender<'_>,
        configured: &ConfiguredTopology,
        is_delayed: bool,
        ctx: StreamsContext<'_>,
        beat: &mut Beat,
    ) -> Target {
        let mut delayed = |text: &str| {
            beat.statuses.push((StreamsStatus::AssignmentDelayed, text.into()));
        };
        if is_delayed {
            delayed("Assignment delayed due to the configured initial rebalance delay.");
            return Target { epoch: self.target_epoch.epoch, tasks: Arc::default() };
        }
        let is_allowed = self.may_assign(epoch, ctx);
        if self.target_epoch.epoch < epoch {
            if is_allowed {
                let configs = AssignmentConfigs::of(ctx.settings);
                let assignment = self.assign(epoch, Some(sender), configured, &configs, ctx.now_ms);
                let target = assignment.target_of(sender.member_id);
                beat.effects.parts.extend(assignment.records);
                return target;
            }
            delayed("Assignment delayed due to the configured assignment interval.");
        }
        let tasks = self.target_of(sender).cloned().unwrap_or_default();
        Target { epoch: self.target_epoch.epoch, tasks }
    }

    fn reconcile_member(
        &self,
        sender: Sender<'_>,
        target: &Target,
        owned: Option<&TaskSets>,
        beat: &mut Beat,
    ) -> Result<Option<Arc<CurrentAssignment>>, StreamsRefused> {
        let (target_epoch, target) = (target.epoch, &*target.tasks);
        let (member_id, process_id) = (sender.member_id, &sender.metadata.process_id);
        let goal = Goal { target_epoch, target, process_id, owned, owners: &self.owners };
        let next = sender.before.current.reconcile(goal).map_err(|_| {
            StreamsRefused::FencedMemberEpoch(
                "The streams group member is in a unknown state. The member must abandon all its \
                 tasks and rejoin."
                    .into(),
            )
        })?;
        Ok(next.map(|next| {
            let next = Arc::new(next);
            beat.effects.parts.push(Part::Current(member_id.detach(), Some(Arc::clone(&next))));
            beat.effects.revocation_timer = RevocationTimer::Stop;
            next
        }))
    }

    fn answer(
        &mut self,
        request: &StreamsHeartbeat,
        found: &Found<'_>,
        status: GroupStatus,
        ctx: StreamsContext<'_>,
        beat: Beat,
    ) -> (StreamsBeat, Effects) {
        let Beat { effects, mut statuses } = beat;
        let Found { sender, current, configured } = found;
        let (metadata, before) = (sender.metadata, sender.before);
        let joins = request.member_epoch == 0;
        let has_moved = current.assigned != before.current.assigned;
        // The response with the last change may have been lost.
        let is_full = request.rebalance_timeout_ms != -1 && request.process_id.is_some();
        let is_behind = is_full
            && request.owned().is_some_and(|owned| owned != current.assigned.without_epochs());
        if metadata.user_endpoint != before.metadata.user_endpoint
            || ((joins || has_moved) && metadata.user_endpoint.is_some())
        {
            self.endpoint_epoch = self.endpoint_epoch.wrapping_add(1);
        }
        let endpoints = (self.endpoint_epoch != request.endpoint_epoch).then(|| {
            let others = self.members.iter().filter(|(id, _, _)| !sender.stands_for(id));
            others
                .map(|(_, member, metadata)| (&**metadata, member.current()))
                .chain([(metadata, Arc::clone(current))])
                .filter_map(|(metadata, current)| {
                    endpoint_partitions(metadata, &current, configured, ctx.cluster)
                })
                .collect()
        });
        let is_stale = statuses.iter().any(|(status, _)| *status == StreamsStatus::StaleTopology);
        let needs_description =
            request.is_version_1 && !is_stale && self.description.ask(joins, ctx.now_ms);
        let problem = configured.problem.as_ref().map(|problem| match problem {
            TopicProblem::MissingSource(detail) => (StreamsStatus::MissingSourceTopics, detail),
            TopicProblem::IncorrectlyPartitioned(detail) => {
                (StreamsStatus::IncorrectlyPartitionedTopics, detail)
            }
            TopicProblem::MissingInternal(detail) => (StreamsStatus::MissingInternalTopics, detail),
        });
        statuses.extend(problem.map(|(status, detail)| (status, detail.clone())));
        statuses.extend(self.shutdown_by.as_ref().map(|member_id| {
            let text = format!(
                "Streams group member {member_id} encountered a fatal error and requested a \
                 shutdown for the entire application."
            );
            (StreamsStatus::ShutdownApplication, text)
        }));
        if request.is_version_1 {
            statuses.extend(missing_tags(metadata, &ctx.settings.rack_aware_tags));
        }
        let answer = StreamsBeat {
            member_id: request.member_id.clone(),
            member_epoch: current.member_epoch,
            heartbeat_interval_ms: ctx.settings.heartbeat_interval_ms,
            task_offset_interval_ms: ctx.settings.task_offset_interval_ms,
            acceptable_recovery_lag: Some(ctx.settings.acceptable_recovery_lag),
            needs_description,
            tasks: (joins || has_moved || is_behind).then(|| current.assigned.without_epochs()),
            endpoint_epoch: if status.is_stored { self.endpoint_epoch } else { 0 },
            endpoints,
            statuses,
            missing_topics: configured.missing_topics.clone(),
        };
        (answer, effects)
    }
}

/// The status for a member that lacks client tags of the rack-aware assignment.
fn missing_tags(metadata: &MemberMetadata, tags: &[Str]) -> Option<(StreamsStatus, String)> {
    let missing = tags.iter().filter(|tag| !metadata.client_tags.contains_key(*tag));
    let missing: Vec<&str> = missing.map(Str::as_str).collect();
    (!missing.is_empty()).then(|| {
        let text = format!(
            "Missing required client tags for rack-aware standby assignment: [{}]. Configure them \
             via 'client.tag.<tagKey>' in your Streams config.",
            missing.join(", ")
        );
        (StreamsStatus::MissingClientTags, text)
    })
}

/// Writes the member's metadata if it changes. Returns it, and whether the group needs a new epoch.
fn update_member(
    before: &Subject,
    request: &StreamsHeartbeat,
    beat: &mut Beat,
) -> (Arc<MemberMetadata>, bool) {
    let after = Arc::new(updated(&before.metadata, request));
    if after == before.metadata {
        return (after, false);
    }
    beat.effects.parts.push(Part::Member(request.member_id.detach(), Some(Arc::clone(&after))));
    let rebalances = request.instance_id.is_none() || after.is_assigned_unlike(&before.metadata);
    (after, rebalances)
}

/// A member that is one epoch behind may have missed a response. Others have to rejoin.
fn check_epoch(
    request: &StreamsHeartbeat,
    owned: Option<&TaskSets>,
    current: &CurrentAssignment,
) -> Result<(), StreamsRefused> {
    let (received, own) = (request.member_epoch, current.member_epoch);
    let relation = if received == 0 || received == own {
        return Ok(());
    } else if received > own {
        "greater"
    } else {
        let missed_answer = received == current.previous_member_epoch
            && owned.is_some_and(|owned| owned.is_within(&current.assigned));
        if missed_answer {
            return Ok(());
        }
        "smaller"
    };
    Err(StreamsRefused::FencedMemberEpoch(format!(
        "The streams group member has a {relation} member epoch ({received}) than the one known by \
         the group coordinator ({own}). The member must abandon all its partitions and rejoin."
    )))
}

/// The member's metadata with the changes of this heartbeat.
fn updated(before: &MemberMetadata, request: &StreamsHeartbeat) -> MemberMetadata {
    let mut after = before.clone();
    if let Some(instance_id) = &request.instance_id {
        after.instance_id = Some(instance_id.detach());
    }
    if let Some(rack_id) = &request.rack_id {
        after.rack_id = Some(rack_id.detach());
    }
    if request.rebalance_timeout_ms != -1 {
        after.rebalance_timeout_ms = request.rebalance_timeout_ms;
    }
    if let Some(topology) = &request.topology {
        after.topology_epoch = topology.epoch;
    }
    after.client.id = request.client.id.detach();
    after.client.host = request.client.host.detach();
    if let Some(process_id) = &request.process_id {
        after.process_id = process_id.detach();
    }
    if let Some(tags) = &request.client_tags {
        after.client_tags =
            tags.iter().map(|(key, value)| (key.detach(), value.detach())).collect();
    }
    if let Some(endpoint) = &request.user_endpoint {
        let mut endpoint = endpoint.clone();
        endpoint.host = endpoint.host.detach();
        after.user_endpoint = Some(endpoint);
    } else if request.member_epoch == 0 {
        after.user_endpoint = None;
    }
    after
}

/// Checks that the reported tasks are in the topology.
fn check_tasks(
    configured: &ConfiguredTopology,
    request: &StreamsHeartbeat,
) -> Result<(), StreamsRefused> {
    let check = |list: &TaskList| {
        for (id, partitions) in list {
            let part = configured.subtopologies.get(id).ok_or_else(|| {
                let text = format!("Subtopology {id} does not exist in the topology.");
                StreamsRefused::InvalidRequest(text)
            })?;
            let count = part.task_count;
            if let Some(task) = partitions.iter().find(|task| !(0..count).contains(*task)) {
                return Err(StreamsRefused::InvalidRequest(format!(
                    "Task {task} for subtopology {id} is invalid. Number of tasks for this \
                     subtopology: {count}"
                )));
            }
        }
        Ok(())
    };
    let lists = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    lists.into_iter().flatten().try_for_each(check)
}
