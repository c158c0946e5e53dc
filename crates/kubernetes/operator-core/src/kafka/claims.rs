//! The volumes of nodes, and the mark that says which of them hold data of the cluster.

use serde_json::{Value, json};

use super::plan::{Node, Plan};
use super::spec::Volume;
use crate::kinds::CLAIM;
use crate::{Object, Step, Stop, all};

/// The annotation of a claim, or of a pod with ephemeral storage, whose node has joined the cluster.
const CLUSTER_ID: &str = "ottla.io/cluster-id";

pub(super) fn cluster_id(storage: &Object) -> Option<&str> {
    storage.annotation(CLUSTER_ID)
}

/// Returns the bytes of a Kubernetes quantity.
pub(super) fn bytes(quantity: &str) -> Option<f64> {
    let digits = quantity.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(quantity.len());
    let (number, suffix) = quantity.split_at(digits);
    let power = |units: [&'static str; 6]| (1..).zip(units).find(|(_, unit)| *unit == suffix);
    let scale = match (
        power(["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"]),
        power(["k", "M", "G", "T", "P", "E"]),
    ) {
        (Some((power, _)), _) => 1024_f64.powi(power),
        (_, Some((power, _))) => 1000_f64.powi(power),
        _ if suffix == "m" => 0.001,
        _ => format!("1{suffix}").parse().ok()?,
    };
    Some(number.parse::<f64>().ok()? * scale).filter(|bytes| *bytes >= 1.0)
}

impl<'a> Node<'a> {
    pub(super) fn claim_name(&self, volume: &Volume) -> String {
        format!("{}-{}", volume.name, self.name)
    }

    /// Returns the persistent volumes, each with its claim if that exists.
    pub(super) fn claims(&self, plan: &Plan<'a>) -> Vec<(&'a Volume, Option<&'a Object>)> {
        let volumes = self.pool.volumes.iter().filter(|volume| volume.is_persistent);
        volumes.map(|volume| (volume, plan.pass.get(CLAIM, &self.claim_name(volume)))).collect()
    }

    /// Tells whether its metadata log ends with its pod.
    pub(super) fn is_ephemeral(&self) -> bool {
        self.pool.volumes.iter().any(|volume| volume.has_metadata && !volume.is_persistent)
    }

    /// Returns the id of the cluster that its metadata log is known to belong to.
    pub(super) fn cluster_id(&self, plan: &Plan<'a>) -> Option<&'a str> {
        if self.is_ephemeral() {
            return cluster_id(self.pod?);
        }
        cluster_id(self.claims(plan).into_iter().find(|(volume, _)| volume.has_metadata)?.1?)
    }

    /// Marks its storage as part of a cluster, or removes the mark.
    pub(super) fn mark(&self, plan: &Plan<'a>, cluster_id: Option<&str>) -> Step {
        let claims = self.claims(plan).into_iter().filter_map(|(_, claim)| claim);
        let storage = claims.chain(self.pod.filter(|_| self.is_ephemeral()));
        let patch = || json!({"metadata": {"annotations": {CLUSTER_ID: cluster_id}}});
        all(storage.map(|object| plan.pass.patch(object, patch())))
    }
}

/// Tells whether a claim has no volume, and names none that it is to get its data from.
pub(super) fn is_unbound(claim: &Object) -> bool {
    let sources = ["volumeName", "dataSource", "dataSourceRef"];
    claim.status()["phase"] == "Pending"
        && cluster_id(claim).is_none()
        && sources.iter().all(|source| claim.spec()[source].is_null())
}

fn asks_for(claim: &Object, spec: &Value) -> bool {
    let size = |spec: &Value| spec["resources"]["requests"]["storage"].as_str().and_then(bytes);
    let is_same = |field: &&str| spec[field].is_null() || spec[field] == claim.spec()[field];
    size(spec) == size(claim.spec()) && ["storageClassName", "selector"].iter().all(is_same)
}

/// Creates or grows a claim. What Kubernetes cannot change stays, with a warning.
pub(super) fn apply(
    plan: &Plan<'_>,
    node: &Node<'_>,
    volume: &Volume,
    claim: Option<&Object>,
) -> Step {
    let (pass, name) = (plan.pass, node.claim_name(volume));
    let mut object = plan.cluster.node_object(&name, &node.member.pool, node.id);
    node.pool.template.claim.add_to(&mut object);
    object["spec"] = json!({
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": volume.size}},
        "storageClassName": volume.class,
        "volumeAttributesClassName": volume.attributes_class,
        "selector": volume.selector.as_ref().map(|labels| json!({"matchLabels": labels})),
    });
    if let Some(claim) =
        claim.filter(|claim| is_unbound(claim) && !asks_for(claim, &object["spec"]))
    {
        pass.event("ClaimReplaced", format!("claim {name} was never bound, and is replaced"));
        return pass.delete(claim);
    }
    if let Some(claim) = claim {
        let (spec, actual) = (&mut object["spec"], claim.spec());
        for field in ["storageClassName", "selector"] {
            if !spec[field].is_null() && spec[field] != actual[field] {
                pass.warn("IgnoredField", format!("the {field} of claim {name} cannot change"));
            }
            spec[field] = actual[field].clone();
        }
        let size = &actual["resources"]["requests"]["storage"];
        let (old, new) = (size.as_str().and_then(bytes), volume.size.as_deref().and_then(bytes));
        if new < old {
            pass.warn(
                "IgnoredField",
                format!("the size of claim {name} cannot shrink from {}", crate::json::text(size)),
            );
        }
        // Only a bound claim can grow.
        if new <= old || claim.status()["phase"] != "Bound" {
            spec["resources"]["requests"]["storage"] = size.clone();
        }
        if claim.condition("FileSystemResizePending").is_some() {
            let message =
                format!("claim {name} waits for its file system to grow, which may need a restart");
            pass.warn("VolumeResizePending", message);
        }
    }
    let applied = if volume.deletes_claim {
        pass.apply(CLAIM, object)
    } else {
        pass.apply_retained(CLAIM, object)
    };
    match applied {
        // A storage class that cannot expand volumes is no reason to stop everything else.
        Err(Stop::Failed(failure)) if claim.is_some() && failure.is_refusal() => {
            pass.warn("VolumeNotUpdated", failure.message);
            Ok(())
        }
        applied => applied,
    }
}

#[cfg(test)]
mod tests {
    use super::bytes;

    #[test]
    fn quantities_compare_across_units() {
        assert_eq!(bytes("1.5Gi"), bytes("1536Mi"));
        assert_eq!(bytes("2G"), bytes("2e9"));
        assert!(bytes("1G") < bytes("1Gi"));
        for invalid in ["", "Gi", "1GB", "-1Gi", "0", "1 Gi", "1..2"] {
            assert_eq!(bytes(invalid), None, "{invalid}");
        }
    }
}
