//! `kafka-streams-groups --describe`.

use client_core::{GroupOffset, Partitions};
use sorting::SharedSort as _;
use wire::Str;
use wire::messages::streams_group_describe_response::{
    Assignment, DescribedGroup, Member, TaskIds,
};
use wire::offset_spec::{EARLIEST, LATEST};

use super::internal_topics::subtopologies;
use crate::error::Error;
use crate::group_tool::{Context, WIDTH, widest};
use crate::java::hash_order;
use crate::table::padded;

/// Describes the groups. For a group without members, only the state can be shown, as in Apache
/// Kafka's tool: only the members' tasks tell which partitions it reads.
pub(super) async fn run(context: &mut Context<'_>) -> Result<(), Error> {
    let verbose = context.given.has("verbose");
    for group in context.groups().await? {
        let group = context.admin.describe_streams_group(&group).await?;
        if context.given.has("state") {
            state(context, &group, verbose).await?;
        } else if group.members.is_empty() || &*group.group_state == "Dead" {
        } else if context.given.has("members") {
            members(context, &group, verbose)?;
        } else {
            Box::pin(offsets(context, &group, verbose)).await?;
        }
    }
    Ok(())
}

async fn state(
    context: &mut Context<'_>,
    group: &DescribedGroup,
    verbose: bool,
) -> Result<(), Error> {
    let name = &group.group_id;
    match &*group.group_state {
        "Dead" => context.tell_error(format!("Streams group '{name}' does not exist."))?,
        "Empty" => context.tell_error(format!("Streams group '{name}' has no active members."))?,
        _ => {}
    }
    let (connection, id) = context.admin.cluster().coordinator_node(name).await?;
    let coordinator = format!("{} ({id})", connection.address());
    let (epoch, assignment) = (group.group_epoch.to_string(), group.assignment_epoch.to_string());
    let members = group.members.len().to_string();
    let (first, second) = (widest([&**name].into_iter()), coordinator.len().max(25));
    let assignor = group.assignor_name.as_deref().unwrap_or_default();
    let third = widest([assignor].into_iter());
    let line = |cells: [&str; 7]| {
        let mut line =
            vec![(cells[0], first), (cells[1], second), (cells[2], third), (cells[3], 25)];
        if verbose {
            line.extend([(cells[4], WIDTH), (cells[5], 25)]);
        }
        line.push((cells[6], 0));
        padded(line)
    };
    context.terminal.print(line([
        "GROUP",
        "COORDINATOR (ID)",
        "ASSIGNOR",
        "STATE",
        "GROUP-EPOCH",
        "TARGET-ASSIGNMENT-EPOCH",
        "#MEMBERS",
    ]))?;
    let row = [&**name, &coordinator, assignor, &group.group_state, &epoch, &assignment, &members];
    context.terminal.print(line(row))?;
    Ok(())
}

fn members(context: &mut Context<'_>, group: &DescribedGroup, verbose: bool) -> Result<(), Error> {
    let width = |part: fn(&Member) -> &str| widest(group.members.iter().map(part));
    let id = width(|member| &member.member_id);
    let process = width(|member| &member.process_id);
    let client = width(|member| &member.client_id);
    let name = widest([&*group.group_id].into_iter());
    let line = |cells: [&str; 9]| {
        let tail = padded([(cells[6], process), (cells[7], client), (cells[8], 0)]);
        if !verbose {
            return padded([(cells[0], name), (cells[3], id), (&*tail, 0)]);
        }
        // Apache Kafka's tool prints no space between the third and the fourth column.
        let head = padded([(cells[0], name), (cells[1], 25), (cells[2], WIDTH)]);
        let rest = padded([(cells[3], id), (cells[4], WIDTH), (cells[5], WIDTH), (&*tail, 0)]);
        head + &rest
    };
    context.terminal.print(line([
        "GROUP",
        "TARGET-ASSIGNMENT-EPOCH",
        "TOPOLOGY-EPOCH",
        "MEMBER",
        "MEMBER-PROTOCOL",
        "MEMBER-EPOCH",
        "PROCESS",
        "CLIENT-ID",
        "ASSIGNMENTS",
    ]))?;
    let topology = group.topology.as_ref().map_or(0, |topology| topology.epoch);
    for member in &group.members {
        let mut assigned = tasks(&member.assignment, "");
        if verbose {
            assigned += &tasks(&member.target_assignment, "TARGET-");
        }
        context.terminal.print(line([
            &group.group_id,
            &group.assignment_epoch.to_string(),
            &topology.to_string(),
            &member.member_id,
            if member.is_classic { "classic" } else { "streams" },
            &member.member_epoch.to_string(),
            &member.process_id,
            &member.client_id,
            &assigned,
        ]))?;
    }
    Ok(())
}

/// Formats tasks as `ACTIVE: 0:[0,1]; 1:[0]; STANDBY: ...`.
fn tasks(assignment: &Assignment, prefix: &str) -> String {
    let kind = |name: &str, tasks: &[TaskIds]| {
        if tasks.is_empty() {
            return String::new();
        }
        let task = |task: &TaskIds| {
            let partitions: Vec<String> = task.partitions.iter().map(i32::to_string).collect();
            format!("{}:[{}]; ", task.subtopology_id, partitions.join(","))
        };
        format!("{prefix}{name}: {}", tasks.iter().map(task).collect::<String>())
    };
    kind("ACTIVE", &assignment.active_tasks)
        + &kind("STANDBY", &assignment.standby_tasks)
        + &kind("WARMUP", &assignment.warmup_tasks)
}

/// Returns the partitions that the group's active tasks read.
fn read_partitions(group: &DescribedGroup) -> Vec<(Str, i32)> {
    let mut partitions = Vec::new();
    for task in group.members.iter().flat_map(|member| &member.assignment.active_tasks) {
        let parts = subtopologies(group).iter();
        for part in parts.filter(|part| part.subtopology_id == task.subtopology_id) {
            let repartitioned = part.repartition_source_topics.iter().map(|topic| &topic.name);
            for topic in part.source_topics.iter().chain(repartitioned) {
                partitions.extend(task.partitions.iter().map(|at| (topic.clone(), *at)));
            }
        }
    }
    partitions.shared_sort();
    partitions.dedup();
    partitions
}

async fn offsets(
    context: &mut Context<'_>,
    group: &DescribedGroup,
    verbose: bool,
) -> Result<(), Error> {
    let read = read_partitions(group);
    let at =
        |time: i64| -> Partitions<i64> { read.iter().map(|key| (key.clone(), time)).collect() };
    let mut begins = context.admin.list_offsets(at(EARLIEST), false).await?;
    let mut ends = context.admin.list_offsets(at(LATEST), false).await?;
    let committed = context.admin.group_offsets(&group.group_id, None).await?;
    let topic = widest(read.iter().map(|(topic, _)| &**topic));
    let name = widest([&*group.group_id].into_iter());
    let line = |cells: [&str; 7]| {
        let mut line = vec![(cells[0], name), (cells[1], topic), (cells[2], 10)];
        if verbose {
            line.extend([(cells[3], WIDTH), (cells[4], WIDTH), (cells[5], WIDTH)]);
        }
        line.push((cells[6], 0));
        padded(line)
    };
    context.terminal.print(line([
        "GROUP",
        "TOPIC",
        "PARTITION",
        "CURRENT-OFFSET",
        "LEADER-EPOCH",
        "LOG-END-OFFSET",
        "OFFSET-LAG",
    ]))?;
    let text = |number: Option<i64>| number.map_or_else(|| "-".to_owned(), |n| n.to_string());
    for key in hash_order(read, |key| key) {
        let (Some(begin), Some(end)) = (begins.remove(&key), ends.remove(&key)) else { continue };
        let (begin, end) = (begin?.offset, end?.offset);
        let current: Option<&GroupOffset> = committed.get(&key);
        let epoch = current.map(|current| i64::from(current.leader_epoch));
        context.terminal.print(line([
            &group.group_id,
            &key.0,
            &key.1.to_string(),
            &text(current.map(|current| current.offset)),
            &text(epoch.filter(|epoch| *epoch >= 0)),
            &end.to_string(),
            &(end - current.map_or(begin, |current| current.offset)).to_string(),
        ]))?;
    }
    Ok(())
}
