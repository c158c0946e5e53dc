//! Makes a node that has joined a voter (`ottla start --join`).
//!
//! Two voters are worse than one: without either of them nothing can be decided. So nodes that join
//! only follow the metadata until three can vote.

use std::collections::BTreeSet;
use std::time::Duration;

use client_core::Error;
use env::watch;
use metadata::Image;
use quorum_node::{Endpoint, Status};
use wire::Uuid;

use super::Growth;
use super::lost_voter::LostVoters;

/// Voters of a cluster that grows by itself.
pub(super) const VOTERS: usize = 3;
/// Pause before the next look at a cluster that lacks voters.
pub(super) const PAUSE: Duration = Duration::from_secs(1);

/// A node that may become a voter.
pub(super) struct Newcomer {
    pub(super) quorum: watch::Receiver<Status>,
    pub(super) node_id: i32,
    /// The id of the directory with the metadata log.
    pub(super) directory_id: Uuid,
    /// Where others reach its controller.
    pub(super) controllers: Vec<Endpoint>,
}

impl Newcomer {
    /// Fills a vacancy once, and again whenever this node has removed a lost voter.
    pub(super) async fn run(self, growth: &Growth) {
        let (mut lost, mut is_running) = (LostVoters::default(), true);
        while is_running {
            let vote = async {
                self.become_voter(growth).await;
                std::future::pending::<bool>().await
            };
            is_running = tokio::select! {
                biased;
                goes_on = lost.remove_next(growth, self.node_id) => goes_on,
                never = vote => never,
            };
        }
    }

    /// Returns once this node is a voter.
    async fn become_voter(&self, growth: &Growth) {
        let mut quorum = self.quorum.clone();
        while growth.wait_for(|image| image.cluster.unfenced().count() >= VOTERS).await {
            // A voter may be removed some day.
            if quorum.wait_for(|status| status.voters < VOTERS).await.is_err() {
                return;
            }
            match self.try_to_vote(growth).await {
                Ok(true) => return,
                Ok(false) => {}
                Err(error) => tracing::debug!("this node is not a voter yet: {error}"),
            }
            growth.env.sleep(PAUSE).await;
        }
    }

    /// Returns whether this node is a voter.
    async fn try_to_vote(&self, growth: &Growth) -> Result<bool, Error> {
        let admin = growth.admin()?;
        let quorum = admin.describe_quorum().await?;
        let voters = quorum.state.current_voters.iter().map(|voter| voter.replica_id);
        let voters: BTreeSet<i32> = voters.collect();
        if voters.contains(&self.node_id) {
            return Ok(true);
        }
        if !is_next(&growth.metadata.image(), &voters, self.node_id) {
            return Ok(false);
        }
        let endpoint = |e: &Endpoint| (e.name.clone(), e.host.clone(), e.port);
        let endpoints: Vec<_> = self.controllers.iter().map(endpoint).collect();
        admin.add_voter(self.node_id, self.directory_id, &endpoints).await?;
        tracing::info!("this node is now a voter of the metadata quorum");
        Ok(true)
    }
}

/// Tells whether a node is to become a voter: there are enough nodes for three voters, and it is
/// among the best. Those that are not being drained come first, then unused racks, then low ids.
pub(super) fn is_next(image: &Image, voters: &BTreeSet<i32>, node_id: i32) -> bool {
    let is_cordoned =
        |id: i32| image.cluster.broker(id).is_some_and(|it| !it.has_uncordoned_directory());
    let mut chosen = voters.clone();
    while chosen.len() < VOTERS {
        let controllers = image.cluster.controllers.keys().copied();
        let others = controllers.filter(|id| image.cluster.is_active(*id) && !chosen.contains(id));
        let next = others.min_by_key(|id| (is_cordoned(*id), shares_rack(image, &chosen, *id)));
        let Some(next) = next else { return false };
        chosen.insert(next);
    }
    chosen.contains(&node_id) && !voters.contains(&node_id)
}

pub(super) fn shares_rack(image: &Image, voters: &BTreeSet<i32>, node_id: i32) -> bool {
    let rack = |id: i32| image.cluster.broker(id).and_then(|broker| broker.rack.as_ref());
    rack(node_id).is_some() && voters.iter().any(|id| rack(*id) == rack(node_id))
}
