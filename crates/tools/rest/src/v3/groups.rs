//! Groups of consumers, their members, and how far behind they are.

use serde_json::{Value, json};
use sorting::CollectMap as _;
use web::Response;
use web::url::encode;
use wire::consumer_protocol::ConsumerProtocolAssignment;
use wire::messages::list_groups_response::ListedGroup;
use wire::{Bytes, Reader, Str};

use super::resource::ClusterLinks;
use crate::answer::json as answer;
use crate::call::Call;
use crate::error::Error;

struct Member {
    id: Str,
    instance_id: Option<Str>,
    client_id: Str,
    partitions: Vec<(Str, i32)>,
}

struct Group {
    id: Str,
    state: String,
    r#type: &'static str,
    assignor: Str,
    is_simple: bool,
    coordinator: i32,
    members: Vec<Member>,
}

/// The partitions that a member of a classic group got.
fn assigned(bytes: Bytes) -> Vec<(Str, i32)> {
    let mut reader = Reader::new(bytes);
    let Ok(version) = reader.i16() else { return Vec::new() };
    let version = version.clamp(0, ConsumerProtocolAssignment::MAX_VERSION);
    let Ok(assignment) = ConsumerProtocolAssignment::decode(&mut reader, version) else {
        return Vec::new();
    };
    let of_topic = assignment.assigned_partitions.into_iter().flat_map(|topic| {
        let name = topic.topic;
        topic.partitions.into_iter().map(move |partition| (name.clone(), partition))
    });
    of_topic.collect()
}

async fn describe(call: &Call, listed: ListedGroup) -> Result<Group, Error> {
    let (admin, id) = (call.proxy.admin(), listed.group_id);
    let (_, coordinator) = call.proxy.cluster().coordinator_node(&id).await?;
    if listed.group_type.eq_ignore_ascii_case("consumer") {
        let found = admin.describe_consumer_group(&id).await?;
        let members = found.members.into_iter().map(|member| {
            let topics = member.assignment.topic_partitions.into_iter().flat_map(|topic| {
                let name = topic.topic_name;
                topic.partitions.into_iter().map(move |partition| (name.clone(), partition))
            });
            Member {
                id: member.member_id,
                instance_id: member.instance_id,
                client_id: member.client_id,
                partitions: topics.collect(),
            }
        });
        return Ok(Group {
            id,
            state: state(&found.group_state),
            r#type: "CONSUMER",
            assignor: found.assignor_name,
            is_simple: false,
            coordinator,
            members: members.collect(),
        });
    }
    let found = admin.describe_classic_group(&id).await?;
    let members = found.members.into_iter().map(|member| Member {
        id: member.member_id,
        instance_id: member.group_instance_id,
        client_id: member.client_id,
        partitions: assigned(member.member_assignment),
    });
    Ok(Group {
        id,
        state: state(&found.group_state),
        r#type: "CLASSIC",
        assignor: found.protocol_data,
        is_simple: found.protocol_type.is_empty(),
        coordinator,
        members: members.collect(),
    })
}

/// `PreparingRebalance` as `PREPARING_REBALANCE`.
fn state(name: &str) -> String {
    let mut state = String::with_capacity(name.len() + 2);
    for character in name.chars() {
        if character.is_uppercase() && !state.is_empty() {
            state.push('_');
        }
        state.extend(character.to_uppercase());
    }
    state
}

fn show(place: &ClusterLinks, group: &Group) -> Value {
    let path = format!("/consumer-groups/{}", encode(&group.id));
    let fields = json!({
        "consumer_group_id": &*group.id,
        "is_simple": group.is_simple,
        "partition_assignor": &*group.assignor,
        "state": group.state,
        "type": group.r#type,
        "is_mixed_consumer_group": false,
        "coordinator": place.link(&format!("/brokers/{}", group.coordinator)),
        "consumers": place.link(&format!("{path}/consumers")),
        "lag_summary": place.link(&format!("{path}/lag-summary")),
    });
    place.one("ConsumerGroup", &path, &format!("/consumer-group={}", group.id), fields)
}

async fn listed(call: &Call) -> Result<Vec<ListedGroup>, Error> {
    let mut groups = call.proxy.admin().list_groups(&[], &[]).await?;
    groups.retain(|group| {
        let r#type = group.group_type.to_lowercase();
        let is_consumer = matches!(&*group.protocol_type, "" | "consumer");
        r#type == "consumer" || (matches!(r#type.as_str(), "" | "classic") && is_consumer)
    });
    Ok(groups)
}

pub(super) async fn list(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let mut data = Vec::new();
    for group in listed(&call).await? {
        match describe(&call, group).await {
            // Describe on the cluster lists groups that the user may not describe.
            Err(error) if error.code == 40301 => {}
            group => data.push(show(&place, &group?)),
        }
    }
    Ok(answer(&place.list("ConsumerGroup", "/consumer-groups", data)))
}

/// The group of a path.
async fn find(call: &Call) -> Result<Group, Error> {
    let name = call.argument(1);
    let found = listed(call).await?.into_iter().find(|group| *group.group_id == *name);
    let missing = || Error::new(40403, format!("Consumer Group {name} could not be found."));
    describe(call, found.ok_or_else(missing)?).await
}

pub(super) async fn get(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    Ok(answer(&show(&place, &find(&call).await?)))
}

fn show_member(place: &ClusterLinks, group: &Group, member: &Member) -> Value {
    let path = member_path(group, &member.id);
    let fields = json!({
        "consumer_group_id": &*group.id,
        "consumer_id": &*member.id,
        "instance_id": member.instance_id.as_deref(),
        "client_id": &*member.client_id,
        "assignments": place.link(&format!("{path}/assignments")),
    });
    let name = format!("/consumer-group={}/consumer={}", group.id, member.id);
    place.one("Consumer", &path, &name, fields)
}

fn member_path(group: &Group, member: &str) -> String {
    format!("/consumer-groups/{}/consumers/{}", encode(&group.id), encode(member))
}

pub(super) async fn members(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let group = find(&call).await?;
    let data = group.members.iter().map(|member| show_member(&place, &group, member)).collect();
    let path = format!("/consumer-groups/{}/consumers", encode(&group.id));
    Ok(answer(&place.list("Consumer", &path, data)))
}

fn member<'a>(call: &Call, group: &'a Group) -> Result<&'a Member, Error> {
    let found = group.members.iter().find(|member| *member.id == *call.argument(2));
    found.ok_or_else(Error::no_path)
}

pub(super) async fn get_member(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let group = find(&call).await?;
    Ok(answer(&show_member(&place, &group, member(&call, &group)?)))
}

pub(super) async fn assignments(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let group = find(&call).await?;
    let member = member(&call, &group)?;
    let path = format!("{}/assignments", member_path(&group, &member.id));
    let of_group = format!("/consumer-groups/{}", encode(&group.id));
    let data = member.partitions.iter().map(|(topic, partition)| {
        let at = format!("{}/partitions/{partition}", encode(topic));
        let fields = json!({
            "consumer_group_id": &*group.id,
            "consumer_id": &*member.id,
            "topic_name": &**topic,
            "partition_id": partition,
            "partition": place.link(&format!("/topics/{at}")),
            "lag": place.link(&format!("{of_group}/lags/{at}")),
        });
        let name = format!(
            "/consumer-group={}/consumer={}/assignment=topic={topic}/partition={partition}",
            group.id, member.id
        );
        place.one("ConsumerAssignment", &format!("{path}/{at}"), &name, fields)
    });
    Ok(answer(&place.list("ConsumerAssignment", &path, data.collect())))
}

/// How far a group is in a partition.
struct Lag<'a> {
    topic: Str,
    partition: i32,
    current: i64,
    end: i64,
    /// Who reads the partition.
    member: Option<&'a Member>,
}

impl Lag<'_> {
    fn size(&self) -> i64 {
        self.end.saturating_sub(self.current).max(0)
    }

    fn id(&self) -> &str {
        self.member.map_or("", |member| &member.id)
    }
}

async fn lags<'a>(call: &Call, group: &'a Group) -> Result<Vec<Lag<'a>>, Error> {
    let admin = call.proxy.admin();
    let committed = admin.group_offsets(&group.id, None).await?;
    let asked = committed.keys().map(|at| (at.clone(), -1)).collect_map();
    let ends = admin.list_offsets(asked, false).await?;
    let lags = committed.into_iter().filter_map(|(at, offset)| {
        // A topic may be gone.
        let end = ends.get(&at)?.as_ref().ok()?.offset;
        let member = group.members.iter().find(|member| member.partitions.contains(&at));
        let (topic, partition) = at;
        Some(Lag { topic, partition, current: offset.offset, end, member })
    });
    Ok(lags.collect())
}

fn show_lag(place: &ClusterLinks, group: &Group, lag: &Lag<'_>) -> Value {
    let Lag { topic, partition, .. } = lag;
    let path = format!(
        "/consumer-groups/{}/lags/{}/partitions/{partition}",
        encode(&group.id),
        encode(topic)
    );
    let fields = json!({
        "consumer_group_id": &*group.id,
        "topic_name": &**topic,
        "partition_id": partition,
        "consumer_id": lag.id(),
        "instance_id": lag.member.and_then(|member| member.instance_id.as_deref()),
        "client_id": lag.member.map_or("", |member| &member.client_id),
        "current_offset": lag.current,
        "log_end_offset": lag.end,
        "lag": lag.size(),
    });
    let name = format!("/consumer-group={}/lag={topic}/partition={partition}", group.id);
    place.one("ConsumerLag", &path, &name, fields)
}

pub(super) async fn list_lags(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let group = find(&call).await?;
    let lags = lags(&call, &group).await?;
    let data = lags.iter().map(|lag| show_lag(&place, &group, lag)).collect();
    let path = format!("/consumer-groups/{}/lags", encode(&group.id));
    Ok(answer(&place.list("ConsumerLag", &path, data)))
}

pub(super) async fn get_lag(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let (topic, partition) = (Str::copy_from(call.argument(2)), call.number::<i32>(3)?);
    let group = find(&call).await?;
    let lags = lags(&call, &group).await?;
    let found = lags.iter().find(|lag| lag.topic == topic && lag.partition == partition);
    Ok(answer(&show_lag(&place, &group, found.ok_or_else(Error::no_path)?)))
}

pub(super) async fn lag_summary(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let group = find(&call).await?;
    let lags = lags(&call, &group).await?;
    let Some(worst) = lags.iter().max_by_key(|lag| lag.size()) else {
        return Err(Error::new(404, format!("The group {} has no offsets.", group.id)));
    };
    let (topic, partition) = (&worst.topic, worst.partition);
    let path = format!("/consumer-groups/{}/lag-summary", encode(&group.id));
    let fields = json!({
        "consumer_group_id": &*group.id,
        "max_lag_consumer_id": worst.id(),
        "max_lag_instance_id": worst.member.and_then(|member| member.instance_id.as_deref()),
        "max_lag_client_id": worst.member.map_or("", |member| &member.client_id),
        "max_lag_topic_name": &**topic,
        "max_lag_partition_id": partition,
        "max_lag": worst.size(),
        "total_lag": lags.iter().map(Lag::size).sum::<i64>(),
        "max_lag_consumer": place.link(&member_path(&group, worst.id())),
        "max_lag_partition": place.link(&format!("/topics/{}/partitions/{partition}", encode(topic))),
    });
    let name = format!("/consumer-groups={}/lag-summary", group.id);
    Ok(answer(&place.one("ConsumerGroupLagSummary", &path, &name, fields)))
}

#[cfg(test)]
mod tests {
    #[test]
    fn states_are_spelled_as_constants() {
        assert_eq!(super::state("PreparingRebalance"), "PREPARING_REBALANCE");
        assert_eq!(super::state("Stable"), "STABLE");
    }
}
