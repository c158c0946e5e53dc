//! The NetworkPolicy of a cluster's pods.

use serde_json::{Value, json};

use super::names::{CONTROLLER_PORT, METRICS_PORT};
use super::plan::Plan;
use crate::cluster::{INTERNAL_CLIENT, REPLICATION_PORT};
use crate::labels;

/// Without peers, the port is open to all.
fn rule(port: u16, peers: &[Value]) -> Value {
    json!({"ports": [{"port": port, "protocol": "TCP"}], "from": (!peers.is_empty()).then_some(peers)})
}

pub(super) fn render(plan: &Plan<'_>) -> Value {
    let (cluster, spec) = (&plan.cluster, &plan.spec);
    let namespace = json!({"kubernetes.io/metadata.name": plan.pass.settings.namespace});
    let nodes = json!({"podSelector": {"matchLabels": cluster.selector()}});
    let internal = [
        nodes.clone(),
        json!({
            "namespaceSelector": {"matchLabels": namespace},
            "podSelector": {"matchLabels": {"app.kubernetes.io/name": labels::OPERATOR}},
        }),
        json!({"podSelector": {"matchLabels": {INTERNAL_CLIENT: cluster.name}}}),
    ];
    let mut rules = vec![
        rule(CONTROLLER_PORT, &internal[..2]),
        rule(REPLICATION_PORT, &internal),
        rule(METRICS_PORT, &[]),
    ];
    // A node's services are clients of the other nodes' listeners and services.
    let for_clients = |port: u16, peers: &[Value]| {
        let mut peers = peers.to_vec();
        peers.extend((!peers.is_empty()).then(|| nodes.clone()));
        rule(port, &peers)
    };
    rules.extend(spec.listeners.iter().map(|it| for_clients(it.port, &it.peers)));
    for service in &spec.services {
        rules.extend(service.ports().map(|port| for_clients(port.number, &service.peers)));
    }
    let mut object = cluster.object(&format!("{}-network-policy-kafka", cluster.name));
    object["spec"] = json!({
        "podSelector": {"matchLabels": cluster.selector()}, "policyTypes": ["Ingress"], "ingress": rules,
    });
    object
}
