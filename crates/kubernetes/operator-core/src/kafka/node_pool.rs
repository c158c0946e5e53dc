//! Reports on a KafkaNodePool. Its nodes are the business of its Kafka's controller.

use super::names::POOL;
use super::plan::read_pool;
use super::spec::Pool;
use super::state::State;
use crate::cluster::ClusterRef;
use crate::kinds::{KAFKA, NODE_POOL, POD};
use crate::{Controller, Pass, Reader, Step, Stop, labels};

pub(crate) const CONTROLLER: Controller = Controller::new(NODE_POOL, reconcile);

fn reconcile(pass: &Pass<'_>) -> Step {
    let reader = Reader::new(pass.object.spec());
    let pool = Pool::read(&reader.root());
    pass.accept(&reader)?;
    let Some(name) = pass.object.label(labels::CLUSTER) else {
        return Err(Stop::invalid(format!("the label {} must name a Kafka", labels::CLUSTER)));
    };
    let Some(kafka) = pass.get(KAFKA, name) else {
        return Err(Stop::not_ready("ClusterNotFound", format!("Kafka {name} does not exist")));
    };
    let cluster = ClusterRef { namespace: pass.namespace().to_owned(), name: name.to_owned() };
    let state = State::load(pass, &cluster)?;
    let saved = state.pools.get(pass.name());
    read_pool(pass.object.spec(), saved).map_err(Stop::invalid)?;
    let members = state.nodes.iter().filter(|(_, member)| member.pool == pass.name());
    let ids: Vec<i32> = members.map(|(id, _)| *id).collect();
    let selector = format!("{}={},{POOL}={}", labels::NAME, cluster.component(), pass.name());
    pass.status("nodeIds", ids.clone());
    pass.status("replicas", ids.len());
    pass.status("roles", pool.roles.names());
    pass.status("labelSelector", selector);
    pass.status("clusterId", kafka.status()["clusterId"].clone());
    let is_ready = |id: &i32| {
        pass.get(POD, &cluster.pod_name(pass.name(), *id)).is_some_and(|pod| pod.is_ready())
    };
    if saved != Some(pass.object.spec()) || ids.len() != pool.replicas || !ids.iter().all(is_ready)
    {
        return Err(Stop::not_ready("NodesNotReady", format!("see the status of Kafka {name}")));
    }
    Ok(())
}
