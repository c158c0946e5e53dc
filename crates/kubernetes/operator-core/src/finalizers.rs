//! Finalizers, which exist only while there is a cluster to clean up in.

use crate::cluster::Cluster;
use crate::{Kind, Pass, Step, declared, job_queue, link, rebalance, tenant, topic, user};

/// Every finalizer of the operator, with the kind that has it.
pub const ALL: [(Kind, &str); 6] = [
    (topic::KIND, topic::FINALIZER),
    (user::KIND, user::FINALIZER),
    (rebalance::KIND, rebalance::FINALIZER),
    (link::KIND, declared::FINALIZER),
    (job_queue::KIND, declared::FINALIZER),
    (tenant::KIND, declared::FINALIZER),
];

/// Removes the operator's finalizer from the resource.
pub(crate) fn release(pass: &Pass<'_>) -> Step {
    let mut own = ALL.into_iter().filter(|(kind, _)| *kind == pass.object.kind);
    own.try_for_each(|(_, name)| pass.set_finalizer(name, false))
}

/// Returns the resource's cluster, or `None` if the resource is being deleted and needs no more
/// work. Without a cluster the finalizer is removed.
pub(crate) fn cluster<'a>(pass: &Pass<'a>) -> Step<Option<Cluster<'a>>> {
    let object = pass.object;
    if object.is_deleting() && !ALL.iter().any(|(_, name)| object.has_finalizer(name)) {
        return Ok(None);
    }
    Cluster::of(pass).map(Some).or_else(|stop| {
        release(pass)?;
        if object.is_deleting() { Ok(None) } else { Err(stop) }
    })
}
