//! `kafka-consumer-groups --reset-offsets`.

use wire::Str;

use super::description::{describe, is_missing};
use super::{Context, Error};
use crate::group_tool::{Offsets, no_scenario};
use crate::java::hash_order;
use crate::options::Refused;

/// Sets the offsets, or shows the new ones.
pub(super) async fn run(context: &mut Context<'_>) -> Result<(), Error> {
    let groups = hash_order(context.groups().await?, |group| group);
    let mut done: Vec<(Str, Offsets)> = Vec::new();
    for group in groups {
        let state = match describe(&context.admin, &group).await {
            Ok(described) => described.state,
            Err(error) if is_missing(&error) => Str::from("Dead"),
            Err(error) => return Err(error),
        };
        if !["Empty", "Dead"].contains(&&*state) {
            context.tell_error(format!(
                "Assignments can only be reset if the group '{group}' is inactive, but the current \
                 state is {state}."
            ))?;
            done.push((group, Offsets::new()));
            continue;
        }
        let partitions = Box::pin(scope(context, &group)).await?;
        let offsets = Box::pin(context.new_offsets(&group, partitions)).await?;
        let Some(offsets) = offsets else { return no_scenario() };
        if context.given.has("execute") {
            context.set_group_offsets(&group, &offsets).await?;
        }
        done.push((group, offsets));
    }
    if context.given.has("export") {
        context.export_offsets(&done)
    } else {
        context.show_offsets(&done, (15, 15))
    }
}

/// Returns the partitions to reset.
async fn scope(context: &mut Context<'_>, group: &Str) -> Result<Vec<(Str, i32)>, Error> {
    if context.given.has("all-topics") {
        return Ok(context.admin.group_offsets(group, None).await?.into_keys().collect());
    }
    if !context.given.has("topic") {
        if context.given.has("from-file") {
            return Ok(Vec::new());
        }
        let problem = "One of the reset scopes should be defined: --all-topics, --topic.";
        return Err(Error::Usage(Refused(problem.to_owned())));
    }
    context.existing_partitions().await
}
