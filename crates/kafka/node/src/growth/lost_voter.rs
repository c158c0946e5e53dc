//! With self-balancing, removes a lost voter so that this node can take its place, as after a drain.
//!
//! The removal comes first. Two voters need the same two nodes as three with a lost one, whereas four
//! would also need the new one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client_core::Error;
use config::{ServerConfig, Value};
use env::Instant;
use metadata::Image;
use reassignment::Voter;
use sorting::CollectMap as _;
use wire::Uuid;
use wire::messages::describe_quorum_response::ReplicaState;

use super::Growth;
use super::voter::{PAUSE, VOTERS, is_next, shares_rack};

/// The longest pause between two checks while a node is down.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// Since when this node has seen each node of [`fenced`] down.
#[derive(Default)]
pub(super) struct LostVoters(BTreeMap<i32, Instant>);

/// The nodes with both roles whose broker is fenced.
fn fenced(image: &Image) -> Vec<i32> {
    let is_fenced = |id: &i32| image.cluster.broker(*id).is_some_and(|it| it.fenced);
    image.cluster.controllers.keys().copied().filter(is_fenced).collect()
}

/// `None` for never.
fn lost_after(config: &ServerConfig) -> Option<Duration> {
    match config.balancer_setting("balancer.heal.broker.failure.threshold.ms") {
        Some(Value::Long(ms)) if config.is_self_balancing() => {
            u64::try_from(ms).ok().map(Duration::from_millis)
        }
        _ => None,
    }
}

impl LostVoters {
    /// Returns true after a request to remove a voter, and false if the node stops first.
    pub(super) async fn remove_next(&mut self, growth: &Growth, node_id: i32) -> bool {
        loop {
            if self.0.is_empty() && !growth.wait_for(|image| !fenced(image).is_empty()).await {
                return false;
            }
            let now = growth.env.now();
            let since = |id: i32| (id, self.0.get(&id).copied().unwrap_or(now));
            self.0 = fenced(&growth.metadata.image()).into_iter().map(since).collect_map();
            let pause = lost_after(&growth.config.load()).unwrap_or(PAUSE_MAX);
            growth.env.sleep(pause.clamp(PAUSE, PAUSE_MAX)).await;
            match self.try_to_remove(growth, node_id).await {
                Ok(true) => return true,
                Ok(false) => {}
                Err(error) => tracing::debug!("cannot check for a lost voter: {error}"),
            }
        }
    }

    async fn try_to_remove(&self, growth: &Growth, node_id: i32) -> Result<bool, Error> {
        let Some(limit) = lost_after(&growth.config.load()) else { return Ok(false) };
        let now = growth.env.now();
        let is_overdue = |id: i32| self.0.get(&id).is_some_and(|since| now - *since >= limit);
        if !self.0.keys().any(|id| is_overdue(*id)) {
            return Ok(false);
        }
        let admin = growth.admin()?;
        let quorum = admin.describe_quorum().await?.state;
        let is_caught_up = |it: &ReplicaState| Voter::of(&quorum, it).is_caught_up;
        let voters = &quorum.current_voters;
        let Some(lost) = voters.iter().find(|it| !is_caught_up(it)) else { return Ok(false) };
        let staying: BTreeSet<i32> =
            voters.iter().filter(|it| is_caught_up(it)).map(|it| it.replica_id).collect();
        // A voter may fetch although its broker is fenced, or may have run between two checks.
        let leader_ms = voters.iter().map(|it| it.last_fetch_timestamp).max().unwrap_or(-1);
        let silence = Duration::from_millis(leader_ms.abs_diff(lost.last_fetch_timestamp));
        let id = lost.replica_id;
        let is_due = voters.len() == VOTERS
            && staying.len() == VOTERS - 1
            && is_overdue(id)
            && silence >= limit
            // The voters of a static quorum have no directory ID.
            && lost.replica_directory_id != Uuid::ZERO
            && quorum.observers.iter().any(|it| it.replica_id == node_id && is_caught_up(it))
            && is_successor(&growth.metadata.image(), &staying, id, node_id);
        if is_due {
            match admin.remove_voter(id, lost.replica_directory_id).await {
                Ok(()) => tracing::warn!("voter {id} is lost; this node replaces it in the quorum"),
                // The removal may take effect all the same.
                Err(error) => tracing::warn!("cannot remove the lost voter {id}: {error}"),
            }
        }
        Ok(is_due)
    }
}

/// A rack that gained a second voter would keep the majority after the lost node's rack is back.
fn is_successor(image: &Image, staying: &BTreeSet<i32>, lost: i32, node_id: i32) -> bool {
    !image.cluster.is_active(lost)
        // With fewer brokers, this node would not fill the vacancy.
        && image.cluster.unfenced().count() >= VOTERS
        && is_next(image, staying, node_id)
        && (!shares_rack(image, staying, node_id) || shares_rack(image, staying, lost))
}
