//! `kafka-share-groups --describe`.

use std::collections::BTreeMap;

use sorting::SharedSort as _;
use wire::Str;
use wire::messages::share_group_describe_response::{DescribedGroup, Member};

use crate::error::Error;
use crate::group_tool::{Context, WIDTH, widest};
use crate::table::padded;

/// Describes the groups, sorted by name.
pub(super) async fn run(context: &mut Context<'_>) -> Result<(), Error> {
    let mut groups = BTreeMap::new();
    for group in context.groups().await? {
        let described = context.admin.describe_share_group(&group).await?;
        groups.insert(group, described);
    }
    let verbose = context.given.has("verbose");
    for (group, described) in &groups {
        if context.given.has("members") {
            members(context, described, verbose)?;
        } else if context.given.has("state") {
            state(context, described, verbose).await?;
        } else {
            offsets(context, group, verbose).await?;
        }
    }
    Ok(())
}

async fn offsets(context: &mut Context<'_>, group: &Str, verbose: bool) -> Result<(), Error> {
    let offsets = context.admin.share_group_offsets(group).await?;
    if offsets.is_empty() {
        let text = format!("\nShare group '{group}' has no offset information.");
        return Ok(context.terminal.print(text)?);
    }
    let number = |number: Option<i64>| number.map_or_else(|| "-".to_owned(), |n| n.to_string());
    let group_width = widest([&**group].into_iter());
    let topic_width = widest(offsets.keys().map(|(topic, _)| &**topic));
    let line = |cells: [&str; 6]| {
        let mut line = vec![(cells[0], group_width), (cells[1], topic_width), (cells[2], 10)];
        line.extend(verbose.then_some((cells[3], 13)));
        line.extend([(cells[4], 13), (cells[5], 0)]);
        padded(line)
    };
    let header = ["GROUP", "TOPIC", "PARTITION", "LEADER-EPOCH", "START-OFFSET", "LAG"];
    context.terminal.print(format!("\n{}", line(header)))?;
    for ((topic, partition), offset) in &offsets {
        let epoch = offset.map(|offset| i64::from(offset.leader_epoch));
        context.terminal.print(line([
            group,
            topic,
            &partition.to_string(),
            &number(epoch),
            &number(offset.map(|offset| offset.start_offset)),
            &number(offset.and_then(|offset| offset.lag)),
        ]))?;
    }
    Ok(())
}

/// Prints a message about the group's state if it needs one. Returns whether the group exists.
fn is_there(context: &mut Context<'_>, group: &DescribedGroup) -> Result<bool, Error> {
    let name = &group.group_id;
    match &*group.group_state {
        "Dead" => context.tell_error(format!("Share group '{name}' does not exist."))?,
        "Empty" => {
            context.terminal.print_error(format!("\nShare group '{name}' has no active members."));
        }
        _ => {}
    }
    Ok(&*group.group_state != "Dead")
}

async fn state(
    context: &mut Context<'_>,
    group: &DescribedGroup,
    verbose: bool,
) -> Result<(), Error> {
    is_there(context, group)?;
    let (connection, id) = context.admin.cluster().coordinator_node(&group.group_id).await?;
    let coordinator = format!("{}  ({id})", connection.address());
    let (epoch, assignment) = (group.group_epoch.to_string(), group.assignment_epoch.to_string());
    let members = group.members.len().to_string();
    let (first, second) = (widest([&*group.group_id].into_iter()), coordinator.len().max(25));
    let line = |cells: [&str; 6]| {
        let mut line = vec![(cells[0], first), (cells[1], second), (cells[2], WIDTH)];
        if verbose {
            line.extend([(cells[3], 12), (cells[4], 17)]);
        }
        line.push((cells[5], 0));
        padded(line)
    };
    let header =
        ["GROUP", "COORDINATOR (ID)", "STATE", "GROUP-EPOCH", "ASSIGNMENT-EPOCH", "#MEMBERS"];
    context.terminal.print(format!("\n{}", line(header)))?;
    let row = [&*group.group_id, &coordinator, &group.group_state, &epoch, &assignment, &members];
    context.terminal.print(line(row))?;
    Ok(())
}

fn members(context: &mut Context<'_>, group: &DescribedGroup, verbose: bool) -> Result<(), Error> {
    if !is_there(context, group)? || group.members.is_empty() {
        return Ok(());
    }
    let mut members: Vec<&Member> = group.members.iter().collect();
    members.shared_sort_by(|one, other| one.member_id.cmp(&other.member_id));
    let width = |part: fn(&Member) -> &str| widest(members.iter().map(|member| part(member)));
    let first = widest([&*group.group_id].into_iter());
    let widths = [
        width(|member| &member.member_id),
        width(|member| &member.client_host),
        width(|member| &member.client_id),
    ];
    let line = |cells: [&str; 7]| {
        let mut line = vec![(cells[0], first), (cells[1], widths[0]), (cells[2], widths[1])];
        line.extend([(cells[3], widths[2]), (cells[4], 12)]);
        line.extend(verbose.then_some((cells[5], 13)));
        line.push((cells[6], 0));
        padded(line)
    };
    let header =
        ["GROUP", "CONSUMER-ID", "HOST", "CLIENT-ID", "#PARTITIONS", "MEMBER-EPOCH", "ASSIGNMENT"];
    context.terminal.print(format!("\n{}", line(header)))?;
    for member in members {
        let topics = &member.assignment.topic_partitions;
        let count: usize = topics.iter().map(|topic| topic.partitions.len()).sum();
        context.terminal.print(line([
            &group.group_id,
            &member.member_id,
            &member.client_host,
            &member.client_id,
            &count.to_string(),
            &member.member_epoch.to_string(),
            &assignment(member),
        ]))?;
    }
    Ok(())
}

/// Formats partitions by topic: `t:0,1;u:0`.
fn assignment(member: &Member) -> String {
    let topics = member.assignment.topic_partitions.iter().map(|topic| {
        let mut partitions = topic.partitions.clone();
        partitions.sort_unstable();
        let partitions: Vec<String> = partitions.iter().map(i32::to_string).collect();
        format!("{}:{}", topic.topic_name, partitions.join(","))
    });
    let mut topics: Vec<String> = topics.collect();
    topics.shared_sort();
    topics.join(";")
}
