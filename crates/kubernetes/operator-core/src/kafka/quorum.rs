//! Makes the controllers the voters of the metadata quorum, one change at a time.

use super::calls::{AddVoter, Description, RemoveVoter, Replica};
use super::names::{CONTROLLER_LISTENER, CONTROLLER_PORT};
use super::plan::{Node, Plan};
use super::poll;
use crate::Step;

const REASON: &str = "ChangingVoters";

fn voter<'a>(cluster: &'a Description, node: &Node<'_>) -> Option<&'a Replica> {
    cluster.voters.iter().find(|voter| voter.id == node.id)
}

/// The vote of a replaced volume still looks caught up for a moment.
pub(super) fn is_voting(cluster: &Description, node: &Node<'_>) -> bool {
    voter(cluster, node).is_some_and(|voter| {
        let is_successor = |it: &Replica| it.id == voter.id && it.directory != voter.directory;
        voter.is_caught_up
            && !cluster.observers.iter().any(|it| is_successor(it) && it.is_caught_up)
    })
}

/// Gives a vote to each controller that has caught up. One with a new volume first loses the vote
/// of its old directory.
pub(super) fn add_voters(plan: &Plan<'_>, cluster: &Description) -> Step {
    let mut has_changed = false;
    for node in
        plan.nodes().iter().filter(|node| node.wanted.controller && node.running().controller)
    {
        let old = voter(cluster, node);
        let is_new = |observer: &&Replica| {
            observer.id == node.id
                && observer.is_caught_up
                && old.is_none_or(|old| !old.is_caught_up && old.directory != observer.directory)
        };
        let Some(observer) = cluster.observers.iter().find(is_new) else { continue };
        if let Some(old) = old {
            remove(plan, old, "its volume was replaced")?;
        }
        plan.pass.call(&AddVoter {
            cluster: plan.cluster.clone(),
            id: node.id,
            directory: observer.directory.clone(),
            endpoint: (
                CONTROLLER_LISTENER.to_owned(),
                plan.cluster.pod_host(&node.name),
                CONTROLLER_PORT,
            ),
        })?;
        plan.pass.event("VoterAdded", format!("node {} is a voter", node.id));
        has_changed = true;
    }
    if has_changed { Err(poll(plan.pass, 0, REASON, "the quorum has a new voter")) } else { Ok(()) }
}

/// Waits until all controllers that run as such are voters.
pub(super) fn await_voters(plan: &Plan<'_>, cluster: &Description) -> Step {
    let nodes = plan.nodes();
    let late = nodes
        .iter()
        .find(|it| it.wanted.controller && it.running().controller && !is_voting(cluster, it));
    late.map_or(Ok(()), |node| {
        Err(poll(
            plan.pass,
            500,
            REASON,
            format!("controller {} has not caught up with the quorum", node.id),
        ))
    })
}

/// Takes the vote from one node that is not to be a controller any longer.
pub(super) fn remove_voters(plan: &Plan<'_>, cluster: &Description) -> Step {
    let nodes = plan.nodes();
    let leaving =
        nodes.iter().filter(|node| !node.wanted.controller).filter_map(|node| voter(cluster, node));
    // One that is down goes first, since it makes the majority harder to reach.
    let Some(next) = leaving.min_by_key(|voter| (voter.is_caught_up, voter.id == cluster.leader))
    else {
        return Ok(());
    };
    remove(plan, next, "it is no longer a controller")?;
    Err(poll(plan.pass, 500, REASON, format!("node {} has left the quorum", next.id)))
}

fn remove(plan: &Plan<'_>, voter: &Replica, why: &str) -> Step {
    let (id, directory) = (voter.id, voter.directory.clone());
    plan.pass.call(&RemoveVoter { cluster: plan.cluster.clone(), id, directory })?;
    plan.pass.event("VoterRemoved", format!("node {id} has lost its vote: {why}"));
    Ok(())
}
