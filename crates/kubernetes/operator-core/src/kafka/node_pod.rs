//! The pod of a node.

use serde_json::{Map, Value, json};

use super::names::{BROKER_ROLE, CONTROLLER_PORT, CONTROLLER_ROLE, METRICS_PORT, POD_NAME};
use super::node_config::{self, SECRETS};
use super::plan::{Node, Plan};
use super::spec::Service;
use crate::cluster::REPLICATION_PORT;
use crate::kinds::POD;
use crate::{Step, Stop, json};

const CONFIG: &str = "/mnt/shared/config";
/// Without requests, a pod is the first to be evicted, and an autoscaler cannot compute its load.
const REQUESTS: [(&str, &str); 2] = [("cpu", "100m"), ("memory", "256Mi")];
/// The annotation with the hash of everything that only a new pod can change.
pub(super) const REVISION: &str = "ottla.io/revision";

/// Returns the pod that a node should have, with its revision.
pub(super) fn render(plan: &Plan<'_>, node: &Node<'_>) -> Step<Value> {
    let mut pod = unrevised(plan, node);
    let inputs =
        json!([pod, node_config::fixed(plan, node)?, plan.spec.rack_key, plan.state.removals]);
    pod["metadata"]["annotations"][REVISION] = json::hash(&inputs).into();
    Ok(pod)
}

/// Adds the default requests to a pod that is about to be created, unless a LimitRange rejects them.
pub(super) fn with_requests(plan: &Plan<'_>, pod: Value) -> Step<Value> {
    let mut completed = pod.clone();
    let resources = &mut completed["spec"]["containers"][0]["resources"];
    for (name, amount) in REQUESTS {
        // Kubernetes takes a limit as the request if there is none.
        let is_given = |kind: &&str| resources.pointer(&format!("/{kind}/{name}")).is_some();
        if !["requests", "limits"].iter().any(is_given) {
            json::merge(resources, &json!({"requests": {name: amount}}));
        }
    }
    match plan.pass.validate(POD, completed.clone()) {
        Err(Stop::NotReady(_)) => Ok(pod),
        outcome => outcome.map(|()| completed),
    }
}

pub(super) fn unrevised(plan: &Plan<'_>, node: &Node<'_>) -> Value {
    let (cluster, roles) = (&plan.cluster, node.member.roles);
    let mut pod = cluster.node_object(&node.name, &node.member.pool, node.id);
    let labels = &mut pod["metadata"]["labels"];
    labels[POD_NAME] = node.name.as_str().into();
    labels[BROKER_ROLE] = roles.broker.to_string().into();
    labels[CONTROLLER_ROLE] = roles.controller.to_string().into();
    let mut volumes = vec![
        json!({"name": "config", "configMap": {"name": node.name}}),
        json!({"name": "secrets", "secret": {"secretName": node.name}}),
    ];
    volumes.extend(node.pool.volumes.iter().map(|volume| if volume.is_persistent {
        json!({"name": volume.name, "persistentVolumeClaim": {"claimName": node.claim_name(volume)}})
    } else {
        json!({"name": volume.name, "emptyDir": {"sizeLimit": volume.size}})
    }));
    pod["spec"] = json!({
        "hostname": node.name,
        "subdomain": cluster.brokers_service(),
        "serviceAccountName": cluster.component(),
        "terminationGracePeriodSeconds": 120,
        "topologySpreadConstraints": spread(plan, node),
        "containers": [container(plan, node)],
        "volumes": volumes,
    });
    node.pool.template.pod.complete(plan.pass.settings, &mut pod);
    pod
}

/// Spreads brokers, and controllers, over hosts and racks where the cluster has enough of them.
fn spread(plan: &Plan<'_>, node: &Node<'_>) -> Vec<Value> {
    let mut selector = plan.cluster.selector();
    selector[if node.member.roles.broker { BROKER_ROLE } else { CONTROLLER_ROLE }] = "true".into();
    let mut keys = vec!["kubernetes.io/hostname"];
    keys.extend(plan.spec.rack_key.as_deref());
    keys.dedup();
    let constraint = |key| {
        json!({
            "maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": {"matchLabels": selector},
        })
    };
    keys.into_iter().map(constraint).collect()
}

fn container(plan: &Plan<'_>, node: &Node<'_>) -> Value {
    let (spec, roles) = (&plan.spec, node.member.roles);
    let port = |name: &str, port: u16| json!({"name": name, "containerPort": port});
    let mut ports = vec![port("tcp-prometheus", METRICS_PORT)];
    ports.extend(roles.controller.then(|| port("tcp-ctrlplane", CONTROLLER_PORT)));
    if roles.broker {
        ports.push(port("tcp-replication", REPLICATION_PORT));
        ports.extend(spec.listeners.iter().map(|it| port(&it.port_name(), it.port)));
        let hosted = spec.services.iter().flat_map(Service::ports);
        ports.extend(hosted.map(|it| port(it.name, it.number)));
    }
    let mut mounts = vec![
        json!({"name": "config", "mountPath": CONFIG, "readOnly": true}),
        json!({"name": "secrets", "mountPath": SECRETS, "readOnly": true}),
    ];
    let data = node.pool.volumes.iter();
    mounts
        .extend(data.map(|volume| json!({"name": volume.name, "mountPath": volume.mount_path()})));
    let probe = |path: &str, period: u32, given: &Map<String, Value>| {
        let mut probe = json!({
            "httpGet": {"path": path, "port": METRICS_PORT},
            "periodSeconds": period, "timeoutSeconds": 10, "failureThreshold": 3,
        });
        given.iter().for_each(|(name, value)| probe[name] = value.clone());
        probe
    };
    json!({
        "name": "kafka",
        "image": spec.image.as_ref().unwrap_or(&plan.pass.settings.image),
        "command": ["/usr/bin/ottla", "start", format!("{CONFIG}/server.properties")],
        "env": spec.log_level.map(|level| [json!({"name": "RUST_LOG", "value": level.to_ascii_lowercase()})]),
        "ports": ports,
        "resources": node.pool.template.resources,
        "volumeMounts": mounts,
        "livenessProbe": probe("/live", 20, &spec.liveness),
        "readinessProbe": probe("/ready", 2, &spec.readiness),
    })
}
