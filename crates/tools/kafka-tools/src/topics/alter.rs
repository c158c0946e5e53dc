//! `kafka-topics --alter`.

use super::{Context, Error, parse_assignment};

/// Adds partitions to the topics.
pub(super) async fn run(context: &mut Context<'_>) -> Result<(), Error> {
    let topics = context.topics().await?;
    context.must_exist(&topics)?;
    let count = context.given.parsed::<i32>("partitions")?.unwrap_or_default();
    let assignment = context.given.one("replica-assignment")?.map(parse_assignment).transpose()?;
    for topic in &topics {
        // The assignment also lists the existing partitions, but only new ones are assigned.
        let mut placed = assignment.clone();
        if let Some(placed) = &mut placed {
            let described = context.admin.describe_topics(std::slice::from_ref(topic), 2000);
            let there = described.await?.iter().map(|topic| topic.partitions.len()).sum();
            placed.drain(..placed.len().min(there));
        }
        context.admin.create_partitions(topic, count, placed).await?;
    }
    Ok(())
}
