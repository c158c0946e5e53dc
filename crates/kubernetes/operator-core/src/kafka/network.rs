//! The objects that a cluster has beside its nodes: Services, Ingresses, Routes and the policy.

use serde_json::{Value, json};

use super::names::{BROKER_ROLE, CONTROLLER_PORT, POD_NAME};
use super::plan::{Node, Plan};
use super::policy;
use super::spec::{Exposure, Listener, ListenerKind, ServiceTemplate};
use crate::cluster::REPLICATION_PORT;
use crate::json::text;
use crate::kinds::{INGRESS, NETWORK_POLICY, ROUTE, SERVICE, SERVICE_ACCOUNT};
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

/// Applies the objects, and deletes the Services, Ingresses and Routes that are no longer wanted.
pub(super) fn reconcile(plan: &Plan<'_>) -> Step {
    let (cluster, templates) = (&plan.cluster, &plan.spec.templates);
    let mut account = cluster.object(&cluster.component());
    templates.service_account.add_to(&mut account);
    let mut objects = vec![(SERVICE_ACCOUNT, account), (NETWORK_POLICY, policy::render(plan))];
    objects.extend(internal_services(plan));
    let nodes = plan.nodes();
    for listener in plan.spec.listeners.iter().filter(|listener| listener.has_services()) {
        if listener.has_bootstrap_service {
            let object = cluster.object(&bootstrap_name(plan, listener));
            let metadata = [
                &templates.external_bootstrap_service,
                &templates.external_bootstrap_ingress,
                &templates.external_bootstrap_route,
            ];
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
                [&template.service, &template.ingress, &template.route],
            ));
        }
    }
    let mut stale = [SERVICE, INGRESS, ROUTE].map(|kind| plan.owned(kind)).concat();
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
    for hosted in &plan.spec.services {
        let ports: Vec<Value> = hosted.ports().map(|it| port(it.scheme, it.number)).collect();
        // Console sessions and REST consumers live in one broker.
        let spec = json!({
            "selector": brokers(plan), "ports": ports, "sessionAffinity": "ClientIP",
        });
        let name = hosted.name(cluster);
        services.push(service(name, &ServiceTemplate::default(), spec));
    }
    services
}

/// Returns the Service of a listener for these pods, and its Ingress or Route if it has one.
fn expose(
    listener: &Listener,
    exposure: &Exposure,
    mut service: Value,
    selector: &Value,
    [service_template, ingress_template, route_template]: [&Metadata; 3],
) -> Vec<(Kind, Value)> {
    let mut objects = Vec::new();
    if listener.kind == ListenerKind::Route {
        let mut route = service.clone();
        exposure.metadata.add_to(&mut route);
        route_template.add_to(&mut route);
        route["spec"] = json!({
            "host": exposure.host,
            "to": {"kind": "Service", "name": service["metadata"]["name"]},
            "port": {"targetPort": listener.port},
            "tls": {"termination": "passthrough"},
        });
        objects.push((ROUTE, route));
    } else if let Some(host) = &exposure.host {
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
