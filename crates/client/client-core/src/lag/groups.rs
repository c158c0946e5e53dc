//! Lists groups with their members and offsets, many in each request.

use std::collections::BTreeMap;
use std::time::Duration;

use env::Instant;
use sorting::SharedSort as _;
use system_topics::jobs::SINK_GROUP_PREFIX;
use wire::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use wire::messages::list_groups_response::ListedGroup;
use wire::messages::{DescribeShareGroupOffsetsRequest, ListGroupsRequest};
use wire::parked::Listing;
use wire::{ErrorCode, Str};

use super::members::{self, Member};
use super::{TimeLag, fetch_offsets, run_until};
use crate::{BoxFuture, Cluster, Connection, Error, Partitions, check};

/// Groups in one request.
const GROUPS_MAX: usize = 200;

/// Selects groups by their id.
pub type GroupFilter<'a> = dyn Fn(&str) -> bool + Sync + 'a;

/// By whether they are share groups, and by kind. Share groups come last, since their offsets wait
/// for other brokers.
type ByKind<'a> = BTreeMap<(bool, Str), Vec<&'a mut GroupLag>>;

/// Where a group is in a partition.
#[derive(Clone, Copy, Debug, Default)]
pub struct Position {
    /// The committed offset, or a share group's first offset that is neither finished nor parked.
    pub offset: Option<i64>,
    /// A share group's unfinished records. It may have finished some after its offset.
    pub lag: Option<i64>,
    /// A share group's parked records, which are not part of its lag.
    pub parked: i64,
    /// The share state could not be read, so there may be parked records.
    pub is_parked_unknown: bool,
    /// The high watermark. A caller that sets it saves the requests for groups that have caught up.
    pub end: Option<i64>,
    /// Set by [`LagMeter::measure`](super::LagMeter::measure).
    pub time: TimeLag,
    /// The offsets from `offset` on that the log no longer has. Set with `time`; `None` if unknown.
    pub deleted: Option<i64>,
    /// The ID of the producer behind whose open transaction the next record waits. Set with `time`.
    pub blocked_by: Option<i64>,
}

#[derive(Clone, Debug, Default)]
pub struct GroupLag {
    pub id: Str,
    /// `classic`, `consumer`, `share` or `streams`.
    pub kind: Str,
    /// What the members have in common, such as `consumer` or `connect`.
    pub protocol: Str,
    pub state: Str,
    pub coordinator: i32,
    pub has_members: bool,
    /// `None` if the group could not be described.
    pub members: Option<Vec<Member>>,
    /// A sink connector is taken to begin at the start of a partition.
    pub is_sink: bool,
    /// Those with an offset, and those assigned to a member.
    pub partitions: Partitions<Position>,
    /// Why offsets are missing.
    pub error: Option<Error>,
}

impl GroupLag {
    fn listed(listed: &ListedGroup, coordinator: i32) -> Self {
        let kind = listed.group_type.to_lowercase();
        let has_members = !matches!(listed.group_state.as_str(), "Empty" | "Dead");
        Self {
            id: listed.group_id.detach(),
            kind: if kind.is_empty() { "classic".into() } else { kind.into() },
            protocol: listed.protocol_type.detach(),
            state: listed.group_state.detach(),
            coordinator,
            has_members,
            members: (!has_members).then(Vec::new),
            is_sink: listed.group_id.starts_with(SINK_GROUP_PREFIX),
            partitions: Partitions::new(),
            error: Some(timed_out()),
        }
    }

    /// The largest time lag of the partitions.
    pub fn time(&self) -> TimeLag {
        let own = TimeLag { since_ms: None, is_unknown: self.error.is_some() };
        self.partitions.values().map(|it| it.time).fold(own, TimeLag::merge)
    }

    /// Kafka's lag in offsets, over the partitions where it is known.
    pub fn records(&self) -> i64 {
        let lag = |it: &Position| it.lag.or_else(|| Some((it.end? - it.offset?).max(0)));
        self.partitions.values().filter_map(lag).fold(0, i64::saturating_add)
    }
}

fn timed_out() -> Error {
    Error::refused(ErrorCode::RequestTimedOut.code(), None)
}

/// Lists the groups of these brokers by id, and returns an error with them if a broker failed or
/// timed out. Only the groups that `wanted` accepts get their members and offsets.
pub fn list_groups<'a>(
    cluster: &'a Cluster,
    brokers: &'a [i32],
    wanted: &'a GroupFilter<'a>,
    timeout: Duration,
) -> BoxFuture<'a, (Vec<GroupLag>, Option<Error>)> {
    Box::pin(async move {
        let mut results = vec![(Vec::<GroupLag>::new(), Some(timed_out())); brokers.len()];
        let mut requests: Vec<BoxFuture<'_, ()>> = Vec::new();
        for (broker, (groups, error)) in brokers.iter().zip(&mut results) {
            requests.push(Box::pin(async move {
                *error = list_at(cluster, *broker, wanted, groups).await.err();
            }));
        }
        run_until(cluster.env(), cluster.env().now() + timeout, requests).await;
        let (mut all, mut failure) = (Vec::<GroupLag>::new(), None);
        for (groups, error) in results {
            all.extend(groups);
            failure = error.or(failure);
        }
        all.shared_sort_by(|a, b| (&a.id, a.error.is_some()).cmp(&(&b.id, b.error.is_some())));
        // While a coordinator moves, two brokers may list a group.
        all.dedup_by(|a, b| a.id == b.id);
        (all, failure)
    })
}

async fn list_at(
    cluster: &Cluster,
    broker: i32,
    wanted: &GroupFilter<'_>,
    groups: &mut Vec<GroupLag>,
) -> Result<(), Error> {
    let connection = cluster.broker(broker).await?;
    let response = connection.call(&ListGroupsRequest::default()).await?;
    check(response.error_code, None)?;
    groups.extend(response.groups.iter().map(|listed| GroupLag::listed(listed, broker)));
    let mut by_kind = ByKind::new();
    for group in groups.iter_mut().filter(|group| wanted(&group.id)) {
        by_kind.entry((group.kind == "share", group.kind.clone())).or_default().push(group);
    }
    for ((is_share, kind), mut of_kind) in by_kind {
        for batch in of_kind.chunks_mut(GROUPS_MAX) {
            add_members(&connection, &kind, batch).await;
            if is_share {
                add_share_offsets(&connection, batch).await?;
            } else {
                add_committed(cluster, &connection, batch).await?;
            }
        }
    }
    Ok(())
}

/// Asks the coordinators for what the change feed lacks: the members of the groups whose `members`
/// are `None`, and the offsets of share groups. A share group that does not get them has an error.
pub fn complete_groups<'a>(
    cluster: &'a Cluster,
    groups: Vec<&'a mut GroupLag>,
    deadline: Instant,
) -> BoxFuture<'a, ()> {
    let mut by_broker: BTreeMap<i32, ByKind<'a>> = BTreeMap::new();
    for group in groups {
        let is_share = group.kind == "share";
        if is_share {
            group.error = Some(timed_out());
        }
        if is_share || group.members.is_none() {
            let by_kind = by_broker.entry(group.coordinator).or_default();
            by_kind.entry((is_share, group.kind.clone())).or_default().push(group);
        }
    }
    let mut requests: Vec<BoxFuture<'a, ()>> = Vec::new();
    for (broker, by_kind) in by_broker {
        requests.push(Box::pin(async move {
            if let Err(error) = complete_at(cluster, broker, by_kind).await {
                tracing::debug!("cannot describe the groups of broker {broker}: {error}");
            }
        }));
    }
    Box::pin(run_until(cluster.env(), deadline, requests))
}

async fn complete_at(cluster: &Cluster, broker: i32, by_kind: ByKind<'_>) -> Result<(), Error> {
    let connection = cluster.broker(broker).await?;
    for ((is_share, kind), mut of_kind) in by_kind {
        for batch in of_kind.chunks_mut(GROUPS_MAX) {
            add_members(&connection, &kind, batch).await;
            if is_share {
                add_share_offsets(&connection, batch).await?;
            }
        }
    }
    Ok(())
}

async fn add_members(connection: &Connection, kind: &str, groups: &mut [&mut GroupLag]) {
    let undescribed = groups.iter().filter(|it| it.members.is_none());
    let ids: Vec<Str> = undescribed.map(|it| it.id.clone()).collect();
    if ids.is_empty() {
        return;
    }
    // Committed offsets are worth showing even if the members are unknown.
    for (id, members) in members::describe(connection, kind, ids).await.unwrap_or_default() {
        let Some(group) = groups.iter_mut().find(|it| it.id == id) else { continue };
        for at in members.iter().flatten().flat_map(|member| &member.partitions) {
            group.partitions.entry(at.clone()).or_default();
        }
        group.members = members.ok();
    }
}

async fn add_committed(
    cluster: &Cluster,
    connection: &Connection,
    groups: &mut [&mut GroupLag],
) -> Result<(), Error> {
    let ids: Vec<Str> = groups.iter().map(|group| group.id.clone()).collect();
    for (id, fetched) in fetch_offsets(cluster, connection, &ids).await? {
        let Some(group) = groups.iter_mut().find(|it| it.id == id) else { continue };
        group.error = fetched.as_ref().err().cloned();
        for (at, committed) in fetched.unwrap_or_default() {
            group.partitions.entry(at).or_default().offset = Some(committed.offset);
        }
    }
    Ok(())
}

async fn add_share_offsets(
    connection: &Connection,
    groups: &mut [&mut GroupLag],
) -> Result<(), Error> {
    let asked = groups.iter().map(|group| DescribeShareGroupOffsetsRequestGroup {
        group_id: group.id.clone(),
        topics: None,
        ..DescribeShareGroupOffsetsRequestGroup::default()
    });
    let request = DescribeShareGroupOffsetsRequest {
        groups: asked.collect(),
        unknown_tagged_fields: Listing::request_tags(),
    };
    for found in connection.call(&request).await?.groups {
        let Some(group) = groups.iter_mut().find(|it| it.id == found.group_id) else { continue };
        group.error = check(found.error_code, None).err();
        for topic in found.topics {
            // A state that cannot be read looks like one without a start offset, so both stay.
            let name = topic.topic_name.detach();
            for partition in &topic.partitions {
                let at = (name.clone(), partition.partition_index);
                let position = group.partitions.entry(at).or_default();
                position.offset = (partition.start_offset >= 0).then_some(partition.start_offset);
                position.lag =
                    (partition.start_offset >= 0 && partition.lag >= 0).then_some(partition.lag);
                let listing = Listing::from_tags(&partition.unknown_tagged_fields);
                position.is_parked_unknown = listing == Some(Listing::Unknown);
                position.parked = 0;
                if let Some(Listing::Known(parked)) = listing {
                    position.parked = parked.count();
                    position.offset = Some(parked.next_offset);
                    position.lag = position.lag.map(|lag| (lag - parked.count()).max(0));
                }
            }
        }
    }
    Ok(())
}
