//! The objects that a cluster has beside its nodes: Services, Ingresses, policy and budget.

use serde_json::{Value, json};

use super::names::{BROKER_ROLE, CONTROLLER_PORT, METRICS_PORT, POD_NAME};
use super::plan::{Node, Plan};
use super::spec::{Exposure, Listener, ListenerKind, ServiceTemplate};
use crate::cluster::{INTERNAL_CLIENT, REPLICATION_PORT};
use crate::json::text;
use crate::kinds::{DISRUPTION_BUDGET, INGRESS, NETWORK_POLICY, SERVICE, SERVICE_ACCOUNT};
use crate::pod::Metadata;
use crate::{Kind, Step, all};

pub(super) fn bootstrap_name(plan: &Plan<'_>, listener: &Listener) -> String {
    if listener.has_services() {
        format!("{}-kafka-{}-bootstrap", plan.cluster.name, listener.name)
    } else {
        plan.cluster.bootstrap_service()
    }
}

pub(super) fn broker_service(plan: &Plan<'_>, listener: &Listener, node: &Node<'_>) -> String {
    match listener.infix() {
        Some(infix) => format!("{}-{}-{infix}-{}", plan.cluster.name, node.member.pool, node.id),
        None => node.name.clone(),
    }
}

/// Applies the objects, and deletes the Services and Ingresses that are no longer wanted.
pub(super) fn reconcile(plan: &Plan<'_>) -> Step {
    let (cluster, templates) = (&plan.cluster, &plan.spec.templates);
    let mut account = cluster.object(&cluster.component());
    templates.service_account.add_to(&mut account);
    let mut objects = vec![(SERVICE_ACCOUNT, account), budget(plan), policy(plan)];
    objects.extend(internal_services(plan));
    let nodes = plan.nodes();
    for listener in plan.spec.listeners.iter().filter(|listener| listener.has_services()) {
        if listener.has_bootstrap_service {
            let object = cluster.object(&bootstrap_name(plan, listener));
            let metadata =
                [&templates.external_bootstrap_service, &templates.external_bootstrap_ingress];
            objects.extend(expose(listener, &listener.bootstrap, object, &brokers(plan), metadata));
        }
        for node in nodes.iter().filter(|node| node.member.roles.broker || node.running().broker) {
            let name = broker_service(plan, listener, node);
            let object = cluster.node_object(&name, &node.member.pool, node.id);
            let mut selector = cluster.selector();
            selector[POD_NAME] = node.name.as_str().into();
            let (exposure, template) =
                (listener.of_broker(node.id, &node.name).exposure, &node.pool.template);
            objects.extend(expose(
                listener,
                &exposure,
                object,
                &selector,
                [&template.service, &template.ingress],
            ));
        }
    }
    let mut stale = [SERVICE, INGRESS].map(|kind| plan.owned(kind)).concat();
    stale.retain(|old| {
        !objects
            .iter()
            .any(|(kind, new)| *kind == old.kind && new["metadata"]["name"] == old.name())
    });
    // Deleted first, since a new Service may want the node port of an old one.
    all(stale.into_iter().map(|object| plan.pass.delete(object)))?;
    all(objects.into_iter().map(|(kind, object)| plan.pass.apply(kind, object)))
}

fn brokers(plan: &Plan<'_>) -> Value {
    let mut selector = plan.cluster.selector();
    selector[BROKER_ROLE] = "true".into();
    selector
}

fn port(name: &str, port: u16) -> Value {
    json!({"name": name, "port": port, "targetPort": port, "protocol": "TCP"})
}

fn internal_services(plan: &Plan<'_>) -> Vec<(Kind, Value)> {
    let (cluster, templates) = (&plan.cluster, &plan.spec.templates);
    let service = |name: String, template: &ServiceTemplate, mut spec: Value| {
        let mut object = cluster.object(&name);
        template.metadata.add_to(&mut object);
        template.spec.iter().for_each(|(name, value)| spec[name] = value.clone());
        object["spec"] = spec;
        (SERVICE, object)
    };
    let mut ports = vec![port("tcp-replication", REPLICATION_PORT)];
    let internal = plan.spec.listeners.iter().filter(|listener| !listener.has_services());
    ports.extend(internal.map(|listener| port(&listener.port_name(), listener.port)));
    let bootstrap = json!({"selector": brokers(plan), "ports": ports});
    ports.insert(0, port("tcp-ctrlplane", CONTROLLER_PORT));
    // Nodes must find each other before they are ready.
    let headless = json!({
        "selector": cluster.selector(), "ports": ports,
        "clusterIP": "None", "publishNotReadyAddresses": true,
    });
    let mut services = vec![
        service(cluster.bootstrap_service(), &templates.bootstrap_service, bootstrap),
        service(cluster.brokers_service(), &templates.brokers_service, headless),
    ];
    for product in &plan.spec.products {
        // Console sessions and REST consumers live in one broker.
        let spec = json!({
            "selector": brokers(plan), "ports": [port("http", product.port)], "sessionAffinity": "ClientIP",
        });
        let name = format!("{}-{}", cluster.name, product.name);
        services.push(service(name, &ServiceTemplate::default(), spec));
    }
    services
}

/// Returns the Service of a listener for these pods, and its Ingress if it has one.
fn expose(
    listener: &Listener,
    exposure: &Exposure,
    mut service: Value,
    selector: &Value,
    [service_template, ingress_template]: [&Metadata; 2],
) -> Vec<(Kind, Value)> {
    let mut objects = Vec::new();
    if let Some(host) = &exposure.host {
        let mut ingress = service.clone();
        exposure.metadata.add_to(&mut ingress);
        ingress_template.add_to(&mut ingress);
        for prefix in ["ingress.kubernetes.io", "nginx.ingress.kubernetes.io"] {
            ingress["metadata"]["annotations"][format!("{prefix}/ssl-passthrough")] = "true".into();
        }
        ingress["metadata"]["annotations"]["nginx.ingress.kubernetes.io/backend-protocol"] =
            "HTTPS".into();
        let name = text(&service["metadata"]["name"]);
        let backend = json!({"service": {"name": name, "port": {"number": listener.port}}});
        let path = json!({"path": "/", "pathType": "Prefix", "backend": backend});
        ingress["spec"] = json!({
            "ingressClassName": listener.class,
            "rules": [{"host": host, "http": {"paths": [path]}}],
            "tls": [{"hosts": [host]}],
        });
        objects.push((INGRESS, ingress));
    } else {
        exposure.metadata.add_to(&mut service);
    }
    service_template.add_to(&mut service);
    let mut port = port(&listener.port_name(), listener.port);
    port["nodePort"] = exposure.node_port.into();
    service["spec"] = json!({
        "type": match listener.kind {
            ListenerKind::NodePort => "NodePort",
            ListenerKind::LoadBalancer => "LoadBalancer",
            _ => "ClusterIP",
        },
        "selector": selector,
        "ports": [port],
        "loadBalancerIP": exposure.load_balancer_ip,
        "externalIPs": (!exposure.external_ips.is_empty()).then_some(&exposure.external_ips),
    });
    listener.service.iter().for_each(|(name, value)| service["spec"][name] = value.clone());
    objects.push((SERVICE, service));
    objects
}

/// Pods without a workload controller need a budget with an absolute `minAvailable`.
fn budget(plan: &Plan<'_>) -> (Kind, Value) {
    let (cluster, templates) = (&plan.cluster, &plan.spec.templates);
    let mut object = cluster.object(&cluster.component());
    templates.budget.add_to(&mut object);
    let nodes = plan.nodes().iter().filter(|node| !node.is_retired()).count();
    object["spec"] = json!({
        "minAvailable": nodes.saturating_sub(templates.max_unavailable),
        "selector": {"matchLabels": cluster.selector()},
    });
    (DISRUPTION_BUDGET, object)
}

fn policy(plan: &Plan<'_>) -> (Kind, Value) {
    let cluster = &plan.cluster;
    let rule = |port: u16, from: &[Value]| json!({"ports": [{"port": port, "protocol": "TCP"}], "from": (!from.is_empty()).then_some(from)});
    let namespace = json!({"kubernetes.io/metadata.name": plan.pass.settings.namespace});
    let peers = [
        json!({"podSelector": {"matchLabels": cluster.selector()}}),
        json!({
            "namespaceSelector": {"matchLabels": namespace},
            "podSelector": {"matchLabels": {"app.kubernetes.io/name": crate::labels::OPERATOR}},
        }),
        json!({"podSelector": {"matchLabels": {INTERNAL_CLIENT: cluster.name}}}),
    ];
    let mut rules = vec![
        rule(CONTROLLER_PORT, &peers[..2]),
        rule(REPLICATION_PORT, &peers),
        rule(METRICS_PORT, &[]),
    ];
    rules.extend(plan.spec.listeners.iter().map(|listener| rule(listener.port, &listener.peers)));
    rules.extend(plan.spec.products.iter().map(|product| rule(product.port, &[])));
    let mut object = cluster.object(&format!("{}-network-policy-kafka", cluster.name));
    object["spec"] = json!({
        "podSelector": {"matchLabels": cluster.selector()}, "policyTypes": ["Ingress"], "ingress": rules,
    });
    (NETWORK_POLICY, object)
}
