//! What changes in a cluster with `auto.replication.factor.enable` once it has three nodes: the
//! internal topics get three replicas, a record needs two of them, and nodes that joined become voters.

mod internal_topics;
mod lost_voter;
mod voter;

use std::sync::Arc;

use arc_swap::ArcSwap;
use client_core::{Admin, ConfigChange, Error};
use config::{Origin, ServerConfig};
use controller::Metadata;
use env::{Env, Task};
use metadata::Image;
use wire::Str;

use self::internal_topics::InternalTopics;
use self::voter::Newcomer;
use crate::cluster_metadata::ClusterMetadata;
use crate::inter_broker::InterBroker;
use crate::resources::Resources;
use crate::settings;

struct Growth {
    env: Env,
    config: Arc<ArcSwap<ServerConfig>>,
    metadata: Metadata,
    brokers: InterBroker,
    topics: InternalTopics,
}

/// Starts the task of a broker, unless the setting is off.
pub(crate) fn start(
    env: &Env,
    live_config: &Arc<ArcSwap<ServerConfig>>,
    resources: &Resources,
    cluster: &ClusterMetadata,
) -> Option<Task<()>> {
    let config = live_config.load_full();
    if !config.node.auto_replication_factor_enable {
        return None;
    }
    let growth = Growth {
        env: env.clone(),
        config: Arc::clone(live_config),
        metadata: cluster.metadata.clone(),
        // The broker has started, so these settings are valid.
        brokers: InterBroker::of(&config).ok()?,
        topics: InternalTopics::of(&config),
    };
    // The node that formed the cluster lists itself as a voter, also after it was replaced.
    let is_first =
        config.static_config().origin("controller.quorum.voters") == Some(&Origin::BuiltIn);
    let may_vote =
        (is_first || config.quorum.voters.is_empty()) && config.node.process_roles.controller;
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
        tokio::join!(vote, internal_topics::replicate(&growth));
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

async fn require_two_replicas(admin: &Admin, resource_type: i8, name: &Str) -> Result<(), Error> {
    let change = ("min.insync.replicas".into(), ConfigChange::Set("2".into()));
    admin.alter_configs(resource_type, name, vec![change]).await
}
