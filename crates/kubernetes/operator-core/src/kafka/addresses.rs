//! Where clients reach the brokers: what they advertise, what their certificates name, and what
//! the status tells.

use serde_json::{Value, json};

use super::names;
use super::network::{bootstrap_name, broker_service};
use super::plan::{Node, Plan};
use super::spec::{Listener, ListenerKind};
use super::trust::Trust;
use crate::json::{items, text};
use crate::kinds::{NODE, ROUTE, SERVICE};
use crate::{Object, Step, Stop};

const INGRESS_PORT: u16 = 443;
const ADDRESS_TYPES: [&str; 5] =
    ["ExternalDNS", "ExternalIP", "InternalDNS", "InternalIP", "Hostname"];

pub(super) type Address = (String, u16);

/// Tells whether a node's settings depend on the Kubernetes node that its pod runs on.
pub(super) fn needs_placement(plan: &Plan<'_>, node: &Node<'_>) -> bool {
    let has_node_port = plan.spec.listeners.iter().any(|it| it.kind == ListenerKind::NodePort);
    node.member.roles.broker && (plan.spec.rack_key.is_some() || has_node_port)
}

/// Returns the Kubernetes node of a pod, if it has one and that matters.
pub(super) fn placement<'a>(plan: &Plan<'a>, node: &Node<'_>) -> Step<Option<&'a Object>> {
    match node.pod.and_then(|pod| pod.spec()["nodeName"].as_str()) {
        Some(name) if needs_placement(plan, node) => plan.pass.fetch(NODE, "", name),
        _ => Ok(None),
    }
}

fn node_address(listener: &Listener, machine: &Object) -> Option<String> {
    let addresses = items(&machine.status()["addresses"]);
    let of_type = |kind| addresses.iter().find(|address| address["type"] == kind);
    let found = listener.address_type.into_iter().chain(ADDRESS_TYPES).find_map(of_type);
    found.map(|address| text(&address["address"]).to_owned())
}

fn node_port(plan: &Plan<'_>, service: &str) -> Option<u16> {
    plan.pass.get(SERVICE, service)?.spec()["ports"][0]["nodePort"].as_u64()?.try_into().ok()
}

fn load_balancer(plan: &Plan<'_>, service: &str) -> Option<String> {
    let ingress = &plan.pass.get(SERVICE, service)?.status()["loadBalancer"]["ingress"][0];
    ingress["hostname"].as_str().or_else(|| ingress["ip"].as_str()).map(str::to_owned)
}

/// Returns the host of a Route that a router has admitted. It has the name of its Service.
fn route_host(plan: &Plan<'_>, service: &str) -> Option<String> {
    let admits = |it: &Value| it["type"] == "Admitted" && it["status"] == "True";
    let mut routers = items(&plan.pass.get(ROUTE, service)?.status()["ingress"]).iter();
    let router = routers.find(|router| items(&router["conditions"]).iter().any(admits))?;
    router["host"].as_str().map(str::to_owned)
}

fn in_domain(plan: &Plan<'_>, listener: &Listener, host: String) -> String {
    if listener.uses_dns_domain {
        format!("{host}.{}", plan.pass.settings.cluster_domain)
    } else {
        host
    }
}

/// Returns what a broker advertises. Without a `machine`, the host of a node port is a placeholder.
pub(super) fn advertised(
    plan: &Plan<'_>,
    listener: &Listener,
    node: &Node<'_>,
    machine: Option<&Object>,
) -> Step<Address> {
    let (service, own) =
        (broker_service(plan, listener, node), listener.of_broker(node.id, &node.name));
    let inside = |host| Some(in_domain(plan, listener, host));
    let (host, port) = match listener.kind {
        ListenerKind::Internal => (inside(plan.cluster.pod_host(&node.name)), Some(listener.port)),
        ListenerKind::ClusterIp => {
            (inside(plan.cluster.service_host(&service)), Some(listener.port))
        }
        ListenerKind::NodePort => {
            let placeholder = || Some(listener.address_type.unwrap_or("node").to_owned());
            (
                machine.map_or_else(placeholder, |it| node_address(listener, it)),
                node_port(plan, &service),
            )
        }
        ListenerKind::LoadBalancer => (load_balancer(plan, &service), Some(listener.port)),
        ListenerKind::Ingress => (own.exposure.host, Some(INGRESS_PORT)),
        ListenerKind::Route => {
            (own.exposure.host.or_else(|| route_host(plan, &service)), Some(INGRESS_PORT))
        }
    };
    let address = own.advertised_host.or(host).zip(own.advertised_port.or(port));
    address.ok_or_else(|| no_address(listener, &service))
}

fn no_address(listener: &Listener, service: &str) -> Stop {
    let kind = if listener.kind == ListenerKind::Route { "Route" } else { "Service" };
    Stop::not_ready("WaitingForAddress", format!("{kind} {service} has no address yet"))
}

/// Returns the hosts that a node's certificate names.
pub(super) fn hosts(
    plan: &Plan<'_>,
    node: &Node<'_>,
    machine: Option<&Object>,
) -> Step<Vec<String>> {
    let (cluster, domain) = (&plan.cluster, &plan.pass.settings.cluster_domain);
    let forms = |service: String| {
        let host = cluster.service_host(&service);
        [format!("{service}.{}", cluster.namespace), format!("{host}.{domain}"), host, service]
    };
    let mut hosts = forms(format!("{}.{}", node.name, cluster.brokers_service())).to_vec();
    hosts.extend(
        [cluster.bootstrap_service(), cluster.brokers_service()].into_iter().flat_map(forms),
    );
    for listener in plan.spec.listeners.iter().filter(|it| it.is_tls && node.member.roles.broker) {
        let service = bootstrap_name(plan, listener);
        hosts.push(advertised(plan, listener, node, machine)?.0);
        hosts.extend(
            machine
                .filter(|_| listener.kind == ListenerKind::NodePort)
                .and_then(|it| node_address(listener, it)),
        );
        hosts.extend(
            load_balancer(plan, &service).into_iter().chain(listener.bootstrap.host.clone()),
        );
        hosts.extend(route_host(plan, &service));
        hosts.extend(listener.alternative_names.iter().cloned().chain(forms(service)));
    }
    let secure = plan.spec.services.iter().filter(|it| it.is_tls() && node.member.roles.broker);
    hosts.extend(secure.flat_map(|service| forms(service.name(cluster))));
    Ok(hosts)
}

fn bootstrap(plan: &Plan<'_>, listener: &Listener) -> Step<Vec<Address>> {
    let service = bootstrap_name(plan, listener);
    let mut brokers = plan.nodes();
    brokers.retain(|node| node.wanted.broker);
    let mut addresses: Vec<Address> = match listener.kind {
        ListenerKind::Internal | ListenerKind::ClusterIp => {
            vec![(in_domain(plan, listener, plan.cluster.service_host(&service)), listener.port)]
        }
        ListenerKind::Ingress => {
            listener.bootstrap.host.iter().map(|host| (host.clone(), INGRESS_PORT)).collect()
        }
        ListenerKind::Route => {
            route_host(plan, &service).into_iter().map(|host| (host, INGRESS_PORT)).collect()
        }
        ListenerKind::LoadBalancer if listener.has_bootstrap_service => {
            load_balancer(plan, &service).into_iter().map(|host| (host, listener.port)).collect()
        }
        ListenerKind::LoadBalancer => {
            brokers.iter().filter_map(|node| advertised(plan, listener, node, None).ok()).collect()
        }
        ListenerKind::NodePort => {
            let machines: Vec<_> = brokers.iter().map(|node| placement(plan, node)).collect();
            let machines = machines.into_iter().collect::<Step<Vec<_>>>()?.into_iter().flatten();
            machines
                .filter_map(|it| node_address(listener, it).zip(node_port(plan, &service)))
                .collect()
        }
    };
    addresses.sort_unstable();
    addresses.dedup();
    if addresses.is_empty() { Err(no_address(listener, &service)) } else { Ok(addresses) }
}

/// Returns the status of a listener.
pub(super) fn status(plan: &Plan<'_>, trust: &Trust, listener: &Listener) -> Step<Value> {
    let addresses = bootstrap(plan, listener)?;
    let certificate = match &listener.certificate {
        Some([secret, chain, _]) => {
            // cert-manager puts the issuer beside the chain.
            let issuer = plan.pass.fetch(crate::kinds::SECRET, plan.pass.namespace(), secret)?;
            match issuer
                .and_then(|secret| secret.secret_text("ca.crt"))
                .filter(|pem| !pem.is_empty())
            {
                Some(issuer) => Some(issuer),
                None => Some(plan.pass.secret_text(secret, chain)?),
            }
        }
        None => listener.is_tls.then(|| trust.nodes.clone()),
    };
    let servers: Vec<String> =
        addresses.iter().map(|(host, port)| names::address(host, *port)).collect();
    let addresses: Vec<Value> =
        addresses.iter().map(|(host, port)| json!({"host": host, "port": port})).collect();
    Ok(json!({
        "name": listener.name,
        "addresses": addresses,
        "bootstrapServers": servers.join(","),
        "certificates": certificate.map(|certificate| [certificate]),
    }))
}
