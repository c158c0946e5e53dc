//! Mirror links beside a broker. Until the cluster has one, this only waits for its topic.

use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use client_core::Cluster;
use config::ServerConfig;
use env::Env;
use mirror::STATE_TOPIC;
use node::{BrokerView, StartError};
use parking_lot::Mutex;
use requests::{Operation, RequestContext, Resource};
use service::{Host, Running, Service, own_client, track_jobs};
use system_topics::{Mirror, MirrorCut, SystemTopic};

/// Differs from the ID in the source, by which a broker knows that its cluster is mirrored.
const CLIENT_ID: &str = "ottla-mirror-target";
const RETRY_DELAY: Duration = Duration::from_secs(10);

pub(crate) const SERVICE: Service = Service {
    declaration: &system_topics::MIRROR,
    needs: &[],
    is_required: true,
    start: |host, running| Box::pin(start(host, running)),
};

async fn start(host: Host<'_>, running: &mut Running) -> Result<(), StartError> {
    let Host { env, config, addresses, view, .. } = host;
    let current = Arc::new(Mutex::new(Weak::<mirror::Service>::new()));
    let listed = Arc::clone(&current);
    let jobs = move |sender: &RequestContext| {
        let service = listed.lock().upgrade();
        let may_list = sender.may_unlogged(Operation::Read, Resource::Topic(STATE_TOPIC));
        service.filter(|_| may_list).map(|it| it.jobs()).unwrap_or_default()
    };
    track_jobs(host, running, Box::new(jobs));
    let follow = follow(env.clone(), config.clone(), view.clone(), addresses.to_vec(), current);
    running.also(env.spawn("mirror links", follow));
    Ok(())
}

/// Runs the service for as long as its topic exists, on a thread of its own.
async fn follow(
    env: Env,
    config: ServerConfig,
    mut view: BrokerView,
    addresses: Vec<(String, SocketAddr)>,
    current: Arc<Mutex<Weak<mirror::Service>>>,
) {
    let reported = Arc::clone(&current);
    view.add_metrics(move |text| {
        if let Some(service) = reported.lock().upgrade() {
            service.write_metrics(text);
        }
    });
    let (asked, broker) = (Arc::clone(&current), view.clone());
    view.set_mirror_cuts(move |topic, partition| {
        let service = asked.lock().upgrade();
        match service {
            Some(service) => service.cut_of(topic, partition),
            None if broker.topic_id(STATE_TOPIC).is_some() => MirrorCut::Unknown,
            None => MirrorCut::None,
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
            let service = Arc::new(mirror::Service::new(&cluster, host(&config, &view)));
            *current.lock() = Arc::downgrade(&service);
            let mut links = Running::default();
            links.also(cluster.env().spawn("mirror links", async move { service.run().await }));
            running = Some((id, links));
        }
        if view.changes.changed().await.is_err() {
            return;
        }
    }
}

fn host(config: &ServerConfig, view: &BrokerView) -> mirror::Host {
    let (metadata, view) = (view.changes.clone(), view.clone());
    let secret = move || {
        let secret = view.config()?.products.mirror_secret_key.as_ref()?.reveal().to_owned();
        Some(secret).filter(|secret| !secret.is_empty())
    };
    let own_name = |topic: &SystemTopic| {
        let configured = topic.setting.and_then(|setting| config.static_config().get(setting));
        let service_id = config.static_config().get("ksql.service.id").unwrap_or("default_");
        configured
            .map_or_else(|| topic.name.replace('*', service_id.trim()), |it| it.trim().to_owned())
    };
    let in_use = system_topics::all().filter(|topic| topic.mirror == Mirror::WithService);
    let is_enabled = |service: &&Service| {
        let listeners =
            service.declaration.listeners.first().and_then(|it| config.value(it.setting));
        !matches!(listeners, Some(config::Value::List(listeners)) if listeners.is_empty())
    };
    let served = super::SERVICES.iter().filter(is_enabled).flat_map(|it| it.declaration.topics);
    let names = |topic: &SystemTopic| [Some(own_name(topic)), topic.per_tenant.map(str::to_owned)];
    let audit_topic = config.static_config().get("audit.log.topic").map(|it| it.trim().to_owned());
    mirror::Host {
        node_id: config.node.node_id,
        metadata,
        secret: Box::new(secret),
        served_topics: served.flat_map(names).flatten().collect(),
        topics_in_use: in_use.map(own_name).chain(audit_topic).collect(),
    }
}
