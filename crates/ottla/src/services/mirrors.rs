//! Mirror links beside a broker. Until the cluster has one, this only waits for its topic.

use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use client_core::Cluster;
use config::ServerConfig;
use env::{Env, Task};
use mirror::{Host, STATE_TOPIC, Service};
use node::{BrokerView, Node};
use parking_lot::Mutex;
use system_topics::{Mirror, SystemTopic};

use crate::services::http_access::own_client;

const CLIENT_ID: &str = "ottla-mirror";
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Dropping this stops the task.
pub(crate) struct Mirrors(Task<()>);

impl Drop for Mirrors {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Mirrors {
    pub(crate) fn start(env: &Env, config: &ServerConfig, node: &Node) -> Option<Self> {
        let follow = follow(env.clone(), config.clone(), node.broker_view()?, node.addresses());
        Some(Mirrors(env.spawn("mirror links", follow)))
    }
}

/// Runs the service for as long as its topic exists, on a thread of its own.
async fn follow(
    env: Env,
    config: ServerConfig,
    mut view: BrokerView,
    addresses: Vec<(String, SocketAddr)>,
) {
    let current = Arc::new(Mutex::new(Weak::<Service>::new()));
    let reported = Arc::clone(&current);
    view.add_metrics(move |text| {
        if let Some(service) = reported.lock().upgrade() {
            service.write_metrics(text);
        }
    });
    let (mut thread, mut running) = (None, None);
    loop {
        let topic_id = view.topic_id(STATE_TOPIC);
        running.take_if(|(id, _)| Some(*id) != topic_id);
        if let (Some(id), None) = (topic_id, &running) {
            let started = async {
                let client = own_client(&env, &config, &addresses, CLIENT_ID).await?;
                let own = match thread.take() {
                    Some(own) => own,
                    None => env.separate_equal("mirror").map_err(|error| error.to_string())?,
                };
                Ok::<_, String>(Cluster::new(thread.insert(own), client))
            };
            let cluster = match started.await {
                Ok(cluster) => cluster,
                Err(error) => {
                    tracing::error!("cannot run mirror links: {error}");
                    env.sleep(RETRY_DELAY).await;
                    continue;
                }
            };
            let service = Arc::new(Service::new(&cluster, host(&config, &view)));
            *current.lock() = Arc::downgrade(&service);
            let task = cluster.env().spawn("mirror links", async move { service.run().await });
            running = Some((id, Mirrors(task)));
        }
        if view.changes.changed().await.is_err() {
            return;
        }
    }
}

fn host(config: &ServerConfig, view: &BrokerView) -> Host {
    let (metadata, view) = (view.changes.clone(), view.clone());
    let secret = move || {
        let secret = view.config()?.products.mirror_secret_key.as_ref()?.reveal().to_owned();
        Some(secret).filter(|secret| !secret.is_empty())
    };
    let own_name = |topic: &SystemTopic| {
        let configured = topic.setting.and_then(|setting| config.static_config().get(setting));
        configured.map_or(topic.name, str::trim).to_owned()
    };
    let in_use = system_topics::all().filter(|topic| topic.mirror == Mirror::UnlessInUse);
    Host {
        node_id: config.node.node_id,
        metadata,
        secret: Box::new(secret),
        topics_in_use: in_use.map(own_name).collect(),
    }
}
