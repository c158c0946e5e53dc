//! Actions on groups and their offsets.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::time::Duration;

use env::Instant;
use parking_lot::Mutex;
use serde_json::json;
use wire::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, DeleteGroupsRequest,
    DeleteGroupsResponse, DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
    LeaveGroupRequest, LeaveGroupResponse, OffsetCommitRequest, OffsetCommitResponse,
    OffsetDeleteRequest, OffsetDeleteResponse,
};

use super::{Codes, Recorder, by_code, partition_codes};
use crate::audit_events::AuditLog;
use crate::context::RequestContext;

/// The commits of a run that are recorded.
pub(crate) const RUN_RECORDED: u32 = 10;
/// A pause that ends a run.
const RUN_PAUSE: Duration = Duration::from_mins(10);
/// With more runs than this, all begin anew.
const RUNS_MAX: usize = 100_000;

/// Counts the commits of clients that are not members of their group. An offset reset is the same
/// request as the commit of a consumer that assigns itself partitions, but the consumer keeps sending it.
#[derive(Debug, Default)]
pub(crate) struct CommitRuns(Mutex<BTreeMap<u64, (Instant, u32)>>);

pub(super) fn may_be_reset(
    log: &AuditLog,
    context: &RequestContext,
    request: &OffsetCommitRequest,
) -> bool {
    request.generation_id_or_member_epoch < 0
        && log.commit_runs().is_some_and(|(runs, now)| runs.admit(context, &request.group_id, now))
}

impl CommitRuns {
    /// Counts a commit, and returns whether it is among the first of its run.
    pub(crate) fn admit(&self, context: &RequestContext, group: &str, now: Instant) -> bool {
        self.count((&context.principal.name, &context.client_id, group), now) <= RUN_RECORDED
    }

    /// Counts an event, and returns its number in its run, from 1.
    pub(crate) fn count(&self, run: impl Hash, now: Instant) -> u32 {
        let key = BuildHasherDefault::<DefaultHasher>::new().hash_one(run);
        let mut runs = self.0.lock();
        if runs.len() >= RUNS_MAX {
            runs.clear();
        }
        let (last, count) = runs.entry(key).or_insert((now, 0));
        let has_paused = now.saturating_duration_since(*last) >= RUN_PAUSE;
        (*last, *count) = (now, if has_paused { 1 } else { count.saturating_add(1) });
        *count
    }
}

pub(super) fn delete(
    log: &Recorder<'_>,
    request: &DeleteGroupsRequest,
    response: Option<&DeleteGroupsResponse>,
) {
    let codes =
        Codes::of(response, |it| (0, it.results.iter().map(|it| (&it.group_id, it.error_code))));
    for group in &request.groups_names {
        log.add("DeleteGroup", ("Group", group), json!({}), codes.get(group));
    }
}

/// A tool names a static member without its member ID, or gives a reason that says "admin".
pub(super) fn remove_members(
    log: &Recorder<'_>,
    request: &LeaveGroupRequest,
    response: Option<&LeaveGroupResponse>,
) {
    for (at, member) in request.members.iter().enumerate() {
        if member.member_id.is_empty()
            || member.reason.as_ref().is_some_and(|it| it.contains("admin"))
        {
            let code =
                response.map(|it| it.members.get(at).map_or(it.error_code, |it| it.error_code));
            let name: &str = member.group_instance_id.as_ref().unwrap_or(&member.member_id);
            log.add("RemoveMember", ("Group", &request.group_id), json!({"member": name}), code);
        }
    }
}

pub(super) fn commit_offsets(
    log: &Recorder<'_>,
    request: &OffsetCommitRequest,
    response: Option<&OffsetCommitResponse>,
) {
    let by_name = Codes::of(response, |it| {
        (0, partition_codes!(it.topics, name, partitions, partition_index))
    });
    let by_id = Codes::of(response, |it| {
        (0, partition_codes!(it.topics, topic_id, partitions, partition_index))
    });
    for topic in &request.topics {
        let code = |index| {
            if topic.topic_id.is_zero() {
                by_name.get((&topic.name, index))
            } else {
                by_id.get((&topic.topic_id, index))
            }
        };
        let parts = topic
            .partitions
            .iter()
            .map(|it| (code(it.partition_index), (it.partition_index, it.committed_offset)));
        for (code, offsets) in by_code(parts) {
            let details =
                json!({"topic": &*log.topic(&topic.name, topic.topic_id), "offsets": offsets});
            log.add("AlterOffsets", ("Group", &request.group_id), details, code);
        }
    }
}

pub(super) fn delete_offsets(
    log: &Recorder<'_>,
    request: &OffsetDeleteRequest,
    response: Option<&OffsetDeleteResponse>,
) {
    let codes = Codes::of(response, |it| {
        (it.error_code, partition_codes!(it.topics, name, partitions, partition_index))
    });
    for topic in &request.topics {
        let indexes = topic.partitions.iter().map(|it| it.partition_index);
        for (code, partitions) in by_code(indexes.map(|it| (codes.get((&topic.name, it)), it))) {
            let details = json!({"topic": &*topic.name, "partitions": partitions});
            log.add("DeleteOffsets", ("Group", &request.group_id), details, code);
        }
    }
}

pub(super) fn alter_share_offsets(
    log: &Recorder<'_>,
    request: &AlterShareGroupOffsetsRequest,
    response: Option<&AlterShareGroupOffsetsResponse>,
) {
    let codes = Codes::of(response, |it| {
        (it.error_code, partition_codes!(it.responses, topic_name, partitions, partition_index))
    });
    for topic in &request.topics {
        let name = &topic.topic_name;
        let parts = topic.partitions.iter().map(|it| {
            (codes.get((name, it.partition_index)), (it.partition_index, it.start_offset))
        });
        for (code, offsets) in by_code(parts) {
            let details = json!({"topic": &**name, "offsets": offsets});
            log.add("AlterOffsets", ("Group", &request.group_id), details, code);
        }
    }
}

pub(super) fn delete_share_offsets(
    log: &Recorder<'_>,
    request: &DeleteShareGroupOffsetsRequest,
    response: Option<&DeleteShareGroupOffsetsResponse>,
) {
    let codes = Codes::of(response, |it| {
        (it.error_code, it.responses.iter().map(|it| (&it.topic_name, it.error_code)))
    });
    for topic in &request.topics {
        let details = json!({"topic": &*topic.topic_name});
        log.add(
            "DeleteOffsets",
            ("Group", &request.group_id),
            details,
            codes.get(&topic.topic_name),
        );
    }
}
