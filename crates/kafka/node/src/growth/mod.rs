//! What changes as a cluster gets nodes: topics get replicas, and nodes that joined become voters.

mod growing_topics;
mod lost_voter;
mod replicas;
mod voter;

use std::sync::Arc;

use arc_swap::ArcSwap;
use client_core::{Admin, Error};
use config::{Origin, ServerConfig};
use controller::Metadata;
use env::{Env, Task};
use metadata::Image;
use parking_lot::Mutex;

use self::voter::Newcomer;
use crate::cluster_metadata::ClusterMetadata;
use crate::inter_broker::InterBroker;
use crate::resources::Resources;
use crate::settings;

/// Why the last attempt to add replicas has failed.
pub(crate) type Failure = Arc<Mutex<Option<String>>>;

struct Growth {
    env: Env,
    config: Arc<ArcSwap<ServerConfig>>,
    metadata: Metadata,
    brokers: InterBroker,
    failure: Failure,
}

/// Starts the task of a broker.
pub(crate) fn start(
    env: &Env,
    live_config: &Arc<ArcSwap<ServerConfig>>,
    resources: &Resources,
    cluster: &ClusterMetadata,
    failure: Failure,
) -> Option<Task<()>> {
    let config = live_config.load_full();
    let growth = Growth {
        env: env.clone(),
        config: Arc::clone(live_config),
        metadata: cluster.metadata.clone(),
        // The broker has started, so these settings are valid.
        brokers: InterBroker::of(&config).ok()?,
        failure,
    };
    // The node that formed the cluster lists itself as a voter, also after it was replaced. Whoever has
    // named the controllers in a file also chooses the voters.
    let names = ["controller.quorum.voters", "controller.quorum.bootstrap.servers"];
    let origins = names.map(|name| config.static_config().origin(name));
    let is_member = origins.into_iter().flatten().next() == Some(&Origin::BuiltIn);
    let may_vote = is_member && config.node.process_roles.controller;
    let newcomer = may_vote.then(|| Newcomer {
        quorum: cluster.quorum.status(),
        node_id: config.node.node_id,
        directory_id: resources.directory_id,
        controllers: resources.controllers.iter().map(settings::quorum_endpoint).collect(),
    });
    Some(env.spawn("cluster growth", async move {
        let vote = async {
            if let Some(newcomer) = newcomer {
                newcomer.run(&growth).await;
            }
        };
        tokio::join!(vote, Box::pin(replicas::run(&growth)));
    }))
}

impl Growth {
    fn admin(&self) -> Result<Admin, Error> {
        Ok(Admin::new(&self.brokers.client(&self.env, &self.metadata.image(), "ottla-growth")?))
    }

    /// Waits until the metadata meets a condition. Returns false if the node stops first.
    async fn wait_for(&self, condition: impl Fn(&Image) -> bool) -> bool {
        self.metadata.reached().wait_for(|_| condition(&self.metadata.load())).await.is_ok()
    }
}
