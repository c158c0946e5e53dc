//! KafkaBindingPolicy: which namespaces may bind to a cluster, and the most that they get.
//!
//! The policy, not the binding, creates the binding's KafkaUser. So whoever owns a binding cannot
//! keep a permission by pausing the binding or by making it invalid.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::Request;
use crate::cluster::{Cluster, Listener};
use crate::json::items;
use crate::kinds::KindInfo;
use crate::user::acl::{self, Acl};
use crate::{Controller, Kind, Object, Pass, Reader, Step, Stop, clients, labels, user};

pub const KIND: Kind = &KindInfo::ottla("KafkaBindingPolicy", "kafkabindingpolicies");
pub const CONTROLLER: Controller = Controller::new(KIND, reconcile);

/// The annotation of a KafkaUser that names its binding, as `NAMESPACE/NAME`.
pub(super) const BINDING: &str = "ottla.io/binding";
/// Stands for the binding's namespace in the names of a policy's ACLs.
const NAMESPACE: &str = "{namespace}";

pub(super) struct Policy {
    acls: BTreeSet<Acl>,
    quotas: Value,
}

/// What a binding gets.
pub(super) struct Grant<'a> {
    pub(super) listener: Listener<'a>,
    acls: BTreeSet<Acl>,
    /// What it has asked for beyond the policy.
    pub(super) refused: Vec<Acl>,
}

/// Returns the policy for a binding: one that names its namespace before one with `*`, and among
/// those the first by name.
pub(super) fn find<'a>(pass: &Pass<'a>, binding: &Object) -> Option<&'a Object> {
    let (namespace, cluster) = super::cluster_of(binding);
    let rank = |policy: &'a Object| {
        let names = items(&policy.spec()["namespaces"]);
        let mut choices = [binding.namespace(), "*"].into_iter();
        Some((choices.position(|choice| names.iter().any(|name| name == choice))?, policy))
    };
    let policies = pass.all(KIND).into_iter().filter(|policy| {
        policy.namespace() == namespace
            && policy.label(labels::CLUSTER) == Some(cluster)
            && !policy.is_deleting()
    });
    let best = policies.filter_map(rank).min_by_key(|(rank, policy)| (*rank, policy.name()));
    best.map(|(_, policy)| policy)
}

impl Policy {
    pub(super) fn read(reader: &Reader<'_>, cluster: Cluster<'_>) -> Self {
        let spec = reader.root().strict();
        spec.get("namespaces").required().strings();
        let acls = acl::read(&spec.get("acls"));
        if spec.get("acls").is_set() && !cluster.has_authorization() {
            let kafka = cluster.kafka.name();
            spec.get("acls").error(format!("needs spec.kafka.authorization in Kafka {kafka}"));
        }
        user::read_quotas(&spec.get("quotas"));
        Self { acls, quotas: reader.spec()["quotas"].clone() }
    }

    pub(super) fn grant<'a>(
        &self,
        cluster: Cluster<'a>,
        binding: &Object,
        request: &Request,
    ) -> Step<Grant<'a>> {
        let mut listeners = cluster.listeners();
        listeners.retain(|it| request.listener.as_ref().is_none_or(|name| it.name == name));
        let Some(listener) = clients::best_listener(listeners) else {
            let name = request.listener.as_deref().unwrap_or("for clients");
            let message = format!("Kafka {} has no listener {name}", cluster.kafka.name());
            return Err(Stop::not_ready("ListenerNotFound", message));
        };
        if request.acls.is_some() && !cluster.has_authorization() {
            let kafka = cluster.kafka.name();
            return Err(Stop::invalid(format!(
                "spec.acls needs spec.kafka.authorization in Kafka {kafka}"
            )));
        }
        let has_acls = !self.acls.is_empty() || request.acls.is_some();
        let is_restricted = has_acls || !self.quotas.is_null();
        if is_restricted && listener.authentication.is_none() {
            let message = format!(
                "listener {} has no authentication, which ACLs and quotas need",
                listener.name
            );
            return Err(Stop::not_ready("NotAllowed", message));
        }
        let expand = |acl: &Acl| Acl {
            name: acl.name.replace(NAMESPACE, binding.namespace()),
            ..acl.clone()
        };
        let limit: BTreeSet<Acl> = self.acls.iter().map(expand).collect();
        let Some(wanted) = &request.acls else {
            return Ok(Grant { listener, acls: limit, refused: Vec::new() });
        };
        let (mut acls, refused): (Vec<Acl>, Vec<Acl>) =
            wanted.iter().cloned().partition(|acl| limit.iter().any(|most| most.includes(acl)));
        acls.extend(limit.into_iter().filter(|acl| acl.permission == "deny"));
        Ok(Grant { listener, acls: acls.into_iter().collect(), refused })
    }
}

fn reconcile(pass: &Pass<'_>) -> Step {
    let cluster = Cluster::of(pass)?;
    let reader = Reader::new(pass.object.spec());
    let policy = Policy::read(&reader, cluster);
    let accepted = pass.accept(&reader);
    let reference = (pass.namespace(), cluster.kafka.name());
    let (mut kept, mut steps, mut count) = (BTreeSet::new(), Vec::new(), 0);
    for binding in pass.all(super::KIND) {
        if super::cluster_of(binding) != reference || binding.is_deleting() {
            continue;
        }
        let Some(chosen) = find(pass, binding) else { continue };
        let name = super::user_name(binding);
        // Another policy takes the user over, and an invalid policy changes no permissions.
        if chosen.name() != pass.name() || accepted.is_err() {
            kept.insert(name);
            continue;
        }
        count += 1;
        let request = Request::read(&Reader::new(binding.spec()));
        if let Ok(grant) = policy.grant(cluster, binding, &request)
            && let Some(authentication) = grant.listener.authentication
        {
            let rules: Vec<Value> = grant.acls.iter().map(Acl::to_rule).collect();
            let mut user = user::resource(&name, reference.1, authentication, &rules);
            user["spec"]["quotas"] = policy.quotas.clone();
            steps.push(apply_user(pass, cluster, binding, user));
            kept.insert(name);
        }
    }
    for user in pass.members(user::KIND, reference.1) {
        if user.is_managed() && user.annotation(BINDING).is_some() && !kept.contains(user.name()) {
            steps.push(pass.delete(user));
        }
    }
    pass.status("bindings", count);
    crate::all(steps.into_iter().chain([accepted]))
}

/// The user belongs to the cluster, so that it keeps its password under another policy, but
/// Kubernetes deletes it with this policy.
fn apply_user(pass: &Pass<'_>, cluster: Cluster<'_>, binding: &Object, mut user: Value) -> Step {
    let metadata = &mut user["metadata"];
    metadata["annotations"] = json!({BINDING: super::path(binding)});
    metadata["ownerReferences"] = json!([pass.object.owner_reference()]);
    pass.apply_as(&cluster.kafka.key(), user::KIND, user)
}
