//! What mirror links, queues and tenants have in common: one resource manages each, its name never
//! changes, and it outlives the resource unless `deletionPolicy` is `Delete`.

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::json::text;
use crate::{Field, Object, Pass, Step, Stop, finalizers, labels};

pub(crate) const FINALIZER: &str = "ottla.io/deletion-policy";

/// The name in the cluster, without a tenant's prefix.
pub(crate) fn name(object: &Object) -> &str {
    object.spec()["name"].as_str().unwrap_or_else(|| object.name())
}

/// Adds the prefix of the resource's tenant to a name.
pub(crate) fn stored(object: &Object, name: &str) -> String {
    let tenant = object.spec()["tenant"].as_str();
    tenant.map_or_else(|| name.to_owned(), |tenant| format!("{tenant}.{name}"))
}

pub(crate) fn index(object: &Object) -> String {
    let cluster = object.label(labels::CLUSTER).unwrap_or_default();
    let asked = stored(object, name(object));
    format!(
        "{}/{cluster}/{}",
        object.namespace(),
        object.status()["name"].as_str().unwrap_or(&asked)
    )
}

/// Checks the fields that all these kinds have.
pub(crate) fn read(spec: &Field<'_>) {
    spec.get("name").str();
    spec.get("deletionPolicy").one_of(&["Retain", "Delete"]);
}

/// Tells whether the resource has created or adopted its subject in this very cluster.
pub(crate) fn is_bound(object: &Object, cluster: Cluster<'_>) -> bool {
    let status = object.status();
    status["name"].is_string() && status["clusterId"] == cluster.kafka.status()["clusterId"]
}

/// Records that it has, together with other fields of the status.
pub(crate) fn bind(pass: &Pass<'_>, cluster: Cluster<'_>, fields: &[(&str, Value)]) {
    pass.status("name", stored(pass.object, name(pass.object)));
    pass.status("clusterId", cluster.kafka.status()["clusterId"].clone());
    fields.iter().for_each(|(name, value)| pass.status(name, value.clone()));
}

/// A field of the status, unless that is about another cluster.
pub(crate) fn applied(pass: &Pass<'_>, cluster: Cluster<'_>, field: &str) -> Value {
    json!(is_bound(pass.object, cluster).then(|| &pass.object.status()[field]))
}

type Action = fn(&Pass<'_>, Cluster<'_>) -> Step;

pub(crate) fn reconcile(pass: &Pass<'_>, apply: Action, delete: Action) -> Step {
    let Some(cluster) = finalizers::cluster(pass)? else { return Ok(()) };
    let (object, mut rivals) = (pass.object, pass.indexed(pass.object.kind, &index(pass.object)));
    rivals.retain(|other| !other.is_deleting());
    let deletes = object.spec()["deletionPolicy"] == "Delete";
    if object.is_deleting() {
        if deletes && rivals.is_empty() && is_bound(object, cluster) {
            check_name(object, cluster)?;
            delete(pass, cluster)?;
        }
        return pass.set_finalizer(FINALIZER, false);
    }
    pass.set_finalizer(FINALIZER, deletes)?;
    check_name(object, cluster)?;
    let first =
        rivals.into_iter().min_by_key(|it| (!is_bound(it, cluster), it.created(), it.name()));
    if let Some(other) = first.filter(|other| other.name() != pass.name()) {
        let message =
            format!("{} is managed by {} {}", name(object), other.kind.name, other.name());
        return Err(Stop::not_ready("ResourceConflict", message));
    }
    apply(pass, cluster)
}

fn check_name(object: &Object, cluster: Cluster<'_>) -> Step {
    let bound = text(&object.status()["name"]);
    if is_bound(object, cluster) && bound != stored(object, name(object)) {
        let message = format!("the name cannot change: this resource manages {bound}");
        return Err(Stop::not_ready("NotSupported", message));
    }
    Ok(())
}
