//! `ottla cluster restart-safe`: which nodes may be stopped now.

use kafka_tools::error::Error;
use reassignment::RestartSurvey;

use super::super::Context;
use super::super::show::{Cell, Tint, titled_table};

pub(super) async fn run(node: Option<i32>, context: &mut Context<'_>) -> Result<(), Error> {
    let admin = &context.admin;
    let brokers = admin.describe_cluster(true).await?.brokers;
    let survey = RestartSurvey::of(admin).await?;
    let mut nodes: Vec<(i32, bool)> =
        brokers.iter().map(|broker| (broker.broker_id, broker.is_fenced)).collect();
    // Nodes that are only controllers.
    let others = survey.voters.iter().filter(|voter| !nodes.iter().any(|(id, _)| *id == voter.id));
    let others: Vec<(i32, bool)> = others.map(|voter| (voter.id, !voter.is_caught_up)).collect();
    nodes.extend(others);
    nodes.sort_unstable();
    if let Some(node) = node {
        nodes.retain(|(id, _)| *id == node);
        if nodes.is_empty() {
            return Err(Error::Refused(format!(
                "node {node} does not exist; list the nodes with `ottla cluster`"
            )));
        }
    }
    let (mut rows, mut obstacles) = (Vec::new(), 0);
    for (id, is_down) in nodes {
        let check = survey.check(id);
        let (word, tint, why) = match check.obstacle() {
            _ if is_down => ("down", Tint::Bad, None),
            Some(obstacle) => ("wait", Tint::Warning, Some(obstacle)),
            None => ("yes", Tint::Good, check.pause()),
        };
        obstacles += i32::from(word == "wait");
        let state = Cell::from(word).tinted(Some(tint));
        rows.push(vec![Cell::Number(id.into()), state, why.map_or(Cell::Unknown, Cell::Text)]);
    }
    let columns = [("node", "node"), ("may stop", "safe to stop"), ("why", "reason")];
    titled_table(context, &columns, rows)?;
    if obstacles == 0 { Ok(()) } else { Err(Error::Ended(1)) }
}
