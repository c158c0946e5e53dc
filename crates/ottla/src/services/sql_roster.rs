//! Tells a node's SQL servers which other nodes have one, and whether those are upgraded.

use std::sync::Arc;
use std::time::Duration;

use env::{Backoff, Env};
use metadata::features::{JOB_TRANSACTIONS, TRASH};
use node::BrokerView;
use service::OtherNodes;
use sql_server::{NodeServer, Roster, UpgradeCheck};
use web::client::Target;
use wire::Uuid;

/// A broker without a SQL server is asked again, since its services start after it. The pause
/// grows, since it may never have one.
const PROBE_MIN: Duration = Duration::from_secs(1);
const PROBE_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq)]
struct ActiveBroker {
    id: i32,
    incarnation: Uuid,
    is_cordoned: bool,
}

fn active_brokers(view: &BrokerView) -> Vec<ActiveBroker> {
    let Some(image) = view.image() else { return Vec::new() };
    let active = image.cluster.brokers.values().filter(|it| it.is_active());
    let brokers = active.map(|it| ActiveBroker {
        id: it.id,
        incarnation: it.incarnation_id,
        is_cordoned: !it.has_uncordoned_directory(),
    });
    brokers.collect()
}

/// A broker that is down counts too: it may come back as it was. Apache Kafka's have neither feature,
/// and run no views.
pub(super) fn upgrade_check(view: &BrokerView) -> UpgradeCheck {
    let view = view.clone();
    Arc::new(move || {
        let Some(image) = view.image() else { return false };
        let mut nodes = image.cluster.brokers.values().filter(|it| it.features.contains_key(TRASH));
        nodes.all(|it| it.features.contains_key(JOB_TRANSACTIONS))
    })
}

/// Keeps the roster up to date from its first use on.
pub(super) async fn follow(
    env: Env,
    view: BrokerView,
    nodes: OtherNodes,
    roster: Roster,
    own_id: i32,
) {
    roster.wanted().await;
    let mut changes = view.changes.clone();
    let mut backoff = Backoff::new(PROBE_MIN, PROBE_MAX);
    loop {
        let brokers = active_brokers(&view);
        let is_leaving = brokers.iter().find(|it| it.id == own_id).is_none_or(|it| it.is_cordoned);
        let (servers, is_complete) = probe(&env, &nodes, &brokers, own_id).await;
        roster.set(servers, is_leaving);
        let changed = async {
            while active_brokers(&view) == brokers {
                changes.changed().await.ok()?;
            }
            Some(())
        };
        let pause = backoff.next(env.random());
        tokio::select! {
            biased;
            changed = changed => if changed.is_some() { backoff.reset() } else { return },
            () = env.sleep(pause), if !is_complete => {}
        }
    }
}

/// Returns the servers of the other brokers, and whether each has one. A broker that has once
/// answered is not asked again until it restarts.
async fn probe(
    env: &Env,
    nodes: &OtherNodes,
    brokers: &[ActiveBroker],
    own_id: i32,
) -> (Vec<NodeServer>, bool) {
    let ask = |broker: &ActiveBroker| {
        let ActiveBroker { id, is_cordoned, .. } = *broker;
        let nodes = nodes.clone();
        env.spawn("sql roster", async move {
            let address = nodes.address_of(id).await?;
            let target = Target::parse(&format!("http://{address}"))?;
            Some(NodeServer { node_id: id, address: (target.host, target.port), is_cordoned })
        })
    };
    let probes: Vec<_> = brokers.iter().filter(|it| it.id != own_id).map(ask).collect();
    let count = probes.len();
    let mut servers = Vec::new();
    for probe in probes {
        servers.extend(probe.await.ok().flatten());
    }
    let is_complete = servers.len() == count;
    (servers, is_complete)
}
