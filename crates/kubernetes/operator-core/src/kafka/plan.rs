//! Turns a Kafka and its pools into the set of nodes that should run.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::names::{self, BROKER_ROLE, CONTROLLER_ROLE, NODE_ID, POOL};
use super::spec::{Factors, KafkaSpec, ListenerKind, Pool, Roles};
use super::state::{Member, State};
use super::{access, claims, consent, node_config, node_pod};
use crate::cluster::ClusterRef;
use crate::kinds::{CLAIM, NODE_POOL, POD};
use crate::{Kind, Object, Pass, Reader, Step, Stop, all};

const NEXT_IDS: &str = "strimzi.io/next-node-ids";
const REMOVE_IDS: &str = "strimzi.io/remove-node-ids";

/// A valid cluster.
pub(super) struct Plan<'a> {
    pub(super) pass: &'a Pass<'a>,
    pub(super) cluster: ClusterRef,
    pub(super) spec: KafkaSpec,
    pools: BTreeMap<String, Pool>,
    pub(super) factors: Factors,
    pub(super) state: State,
}

#[derive(Clone)]
pub(super) struct Node<'a> {
    pub(super) id: i32,
    /// The name of its pod.
    pub(super) name: String,
    pub(super) member: &'a Member,
    pub(super) pool: &'a Pool,
    /// The roles that it should have in the end.
    pub(super) wanted: Roles,
    pub(super) pod: Option<&'a Object>,
}

impl Node<'_> {
    pub(super) fn is_ready(&self) -> bool {
        self.pod.is_some_and(Object::is_ready)
    }

    /// The roles that its pod was started with.
    pub(super) fn running(&self) -> Roles {
        self.pod.map(roles_of).unwrap_or_default()
    }

    /// Tells whether it has handed over all its roles, and only has to be removed.
    pub(super) fn is_retired(&self) -> bool {
        self.member.roles == Roles::default()
    }
}

fn roles_of(pod: &Object) -> Roles {
    let has = |label| pod.label(label) == Some("true");
    Roles { broker: has(BROKER_ROLE), controller: has(CONTROLLER_ROLE) }
}

pub(super) fn node_id(object: &Object) -> Option<i32> {
    object.label(NODE_ID)?.parse().ok()
}

/// Reads a pool, or returns its errors.
pub(super) fn read_pool(spec: &Value, saved: Option<&Value>) -> Result<Pool, String> {
    let reader = Reader::new(spec);
    let pool = Pool::read(&reader.root());
    match (reader.findings().1, saved) {
        (errors, _) if !errors.is_empty() => Err(errors.join("; ")),
        (_, Some(old)) if old != spec => {
            pool.check_change(&Pool::read(&Reader::new(old).root())).map(|()| pool)
        }
        _ => Ok(pool),
    }
}

impl<'a> Plan<'a> {
    /// Plans from the resources as they are now.
    pub(super) fn of_resources(
        pass: &'a Pass<'a>,
        cluster: &ClusterRef,
        saved: &State,
    ) -> Step<Self> {
        let reader = Reader::new(pass.object.spec());
        let spec = KafkaSpec::read(&reader.root());
        pass.accept(&reader)?;
        spec.warnings().into_iter().for_each(|(reason, message)| pass.warn(reason, message));
        access::check(pass, &spec, saved)?;
        let mut state = State { kafka: pass.object.spec().clone(), ..saved.clone() };
        let mut resources = pass.members(NODE_POOL, &cluster.name);
        resources.retain(|pool| !pool.is_deleting());
        adopt(pass, &mut state, &resources);
        for member in state.nodes.values_mut() {
            member.is_leaving |= !resources.iter().any(|pool| pool.name() == member.pool);
        }
        state.pools.retain(|name, _| state.nodes.values().any(|member| member.pool == *name));
        for resource in resources {
            let invalid =
                |error| Stop::invalid(format!("KafkaNodePool {}: {error}", resource.name()));
            let pool =
                read_pool(resource.spec(), state.pools.get(resource.name())).map_err(invalid)?;
            resize(pass, &mut state, resource, &pool).map_err(invalid)?;
            state.pools.insert(resource.name().to_owned(), resource.spec().clone());
        }
        let plan = Self::of_state(pass, cluster, state)?;
        plan.check()?;
        consent::check(&plan, saved)?;
        // A pod is restarted only for a template that the API server accepts.
        let is_changed = |pool: &String| {
            saved.kafka != plan.state.kafka || saved.pools.get(pool) != plan.state.pools.get(pool)
        };
        let mut samples = plan.nodes();
        samples.retain(|node| node.pod.is_some() && is_changed(&node.member.pool));
        samples.dedup_by_key(|node| &node.member.pool);
        all(samples.iter().map(|node| pass.validate(POD, node_pod::unrevised(&plan, node))))?;
        Ok(plan)
    }

    /// Plans from the specs in a state.
    pub(super) fn of_state(pass: &'a Pass<'a>, cluster: &ClusterRef, state: State) -> Step<Self> {
        let spec = KafkaSpec::read(&Reader::new(&state.kafka).root());
        let pool = |(name, saved): (&String, &Value)| {
            let mut pool = Pool::read(&Reader::new(saved).root());
            pool.template.inherit(&spec.node_template);
            (name.clone(), pool)
        };
        let pools = state.pools.iter().map(pool).collect();
        let (cluster, factors) = (cluster.clone(), Factors::default());
        let mut plan = Self { pass, cluster, spec, pools, factors, state };
        let brokers = plan.wanted(|roles| roles.broker).len();
        if brokers == 0 || plan.wanted(|roles| roles.controller).is_empty() {
            return Err(Stop::invalid(format!(
                "the KafkaNodePools with the label strimzi.io/cluster={} must have at least one \
                 broker and one controller",
                plan.cluster.name
            )));
        }
        plan.factors = Factors::of(&plan.spec.config, brokers).map_err(Stop::invalid)?;
        Ok(plan)
    }

    /// Checks what only the Kafka and its pools together can tell.
    fn check(&self) -> Step {
        let route = self.spec.listeners.iter().find(|it| it.kind == ListenerKind::Route);
        if let Some(listener) = route.filter(|_| !self.pass.settings.is_openshift) {
            let name = &listener.name;
            return Err(Stop::invalid(format!("listener {name} of type route needs OpenShift")));
        }
        let nodes = self.nodes();
        let infixes =
            self.spec.listeners.iter().filter(|it| it.has_services()).map(|it| it.name.len() + 1);
        let padding = "x".repeat(infixes.max().unwrap_or(0));
        let longest =
            nodes.iter().map(|node| node.name.clone()).chain([self.cluster.bootstrap_service()]);
        if let Some(name) =
            longest.into_iter().find(|name| !names::is_dns_label(&format!("{name}{padding}")))
        {
            return Err(Stop::invalid(format!(
                "{name} must begin with a letter, contain no dot and have at most {} characters, \
                 to be the name of a pod or a Service",
                63 - padding.len()
            )));
        }
        for node in nodes.iter().filter(|node| node.wanted.broker) {
            for listener in self.spec.listeners.iter().filter(|it| it.is_ingress()) {
                if listener.of_broker(node.id, &node.name).exposure.host.is_none() {
                    return Err(Stop::invalid(format!(
                        "listener {} needs a hostTemplate, or a host for broker {}",
                        listener.name, node.id
                    )));
                }
            }
        }
        let broker = nodes.iter().find(|node| node.wanted.broker);
        broker.map_or(Ok(()), |node| node_config::check(self, node))
    }

    pub(super) fn nodes(&self) -> Vec<Node<'_>> {
        let nodes = self.state.nodes.iter().filter_map(|(id, member)| {
            let (pool, name) =
                (self.pools.get(&member.pool)?, self.cluster.pod_name(&member.pool, *id));
            let wanted = if member.is_leaving { Roles::default() } else { pool.roles };
            let pod = self.pass.get(POD, &name).filter(|pod| self.pass.owns(pod));
            Some(Node { id: *id, name, member, pool, wanted, pod })
        });
        nodes.collect()
    }

    /// Returns the nodes that should have a role in the end.
    pub(super) fn wanted(&self, has_role: fn(Roles) -> bool) -> BTreeSet<i32> {
        self.nodes().iter().filter(|node| has_role(node.wanted)).map(|node| node.id).collect()
    }

    /// Returns the objects of a kind that were made for this cluster.
    pub(super) fn owned(&self, kind: Kind) -> Vec<&'a Object> {
        owned(self.pass, kind)
    }

    /// Saves a change of the state. The next round continues from the new state.
    pub(super) fn save(&self, change: impl FnOnce(&mut State)) -> Step {
        let mut state = self.state.clone();
        change(&mut state);
        state.save(self.pass, &self.cluster)
    }
}

fn owned<'a>(pass: &Pass<'a>, kind: Kind) -> Vec<&'a Object> {
    let mut objects = pass.members(kind, pass.name());
    objects.retain(|object| pass.owns(object));
    objects
}

/// Returns the pods, and the claims with data of the cluster.
pub(super) fn traces<'a>(pass: &Pass<'a>) -> impl Iterator<Item = (i32, &'a Object)> {
    let claims = owned(pass, CLAIM).into_iter().filter(|claim| claims::cluster_id(claim).is_some());
    let all = owned(pass, POD).into_iter().chain(claims).filter(|object| !object.is_deleting());
    all.filter_map(|object| Some((node_id(object)?, object)))
}

/// Adds the nodes that the state does not know: it was lost, or the Kafka was created again.
fn adopt(pass: &Pass<'_>, state: &mut State, pools: &[&Object]) {
    for (id, object) in traces(pass) {
        let Some(pool) = pools.iter().find(|pool| Some(pool.name()) == object.label(POOL)) else {
            continue;
        };
        if let std::collections::btree_map::Entry::Vacant(entry) = state.nodes.entry(id) {
            let of_pool = Pool::read(&Reader::new(pool.spec()).root()).roles;
            let roles = if object.kind == POD { roles_of(object) } else { of_pool };
            entry.insert(Member { pool: pool.name().to_owned(), roles, ..Member::default() });
            state.balanced.extend(roles.broker.then_some(id));
        }
    }
}

/// Gives a pool as many nodes as it asks for, and marks the others as leaving.
fn resize(
    pass: &Pass<'_>,
    state: &mut State,
    resource: &Object,
    pool: &Pool,
) -> Result<(), String> {
    let name = resource.name();
    let ids = |state: &State, is_wanted: fn(&Member) -> bool| -> Vec<i32> {
        let members = state.nodes.iter().filter(|(_, it)| it.pool == name && is_wanted(it));
        members.map(|(id, _)| *id).collect()
    };
    let mut staying = ids(state, |member| !member.is_leaving);
    if staying.len() > pool.replicas {
        let preferred = annotated_ids(resource, REMOVE_IDS)?;
        let order = |id: &i32| preferred.iter().position(|it| it == id).map(|at| usize::MAX - at);
        staying.sort_by_key(order);
    } else if staying.len() < pool.replicas {
        staying.extend(ids(state, |it| it.is_leaving && it.roles != Roles::default()));
        let used: BTreeSet<i32> =
            traces(pass).map(|(id, _)| id).chain(state.nodes.keys().copied()).collect();
        let candidates = annotated_ids(resource, NEXT_IDS)?.into_iter().chain(0..);
        for id in candidates.filter(|id| !used.contains(id)) {
            if staying.len() >= pool.replicas {
                break;
            }
            if !staying.contains(&id) {
                staying.push(id);
            }
        }
    }
    for (at, id) in staying.into_iter().enumerate() {
        let member = state.nodes.entry(id).or_default();
        name.clone_into(&mut member.pool);
        member.is_leaving = at >= pool.replicas;
        if !member.is_leaving {
            member.roles = member.roles.union(pool.roles);
        }
    }
    Ok(())
}

/// Reads a list such as `[3, 10-12, 9-7]`. Of a range, the first thousand ids count.
fn annotated_ids(pool: &Object, annotation: &str) -> Result<Vec<i32>, String> {
    let text = pool.annotation(annotation).unwrap_or_default().trim();
    let list = text.trim_start_matches('[').trim_end_matches(']');
    let mut ids = Vec::new();
    for item in list.split(',').filter(|item| !item.trim().is_empty()).take(1_000) {
        let (from, to) = item.split_once('-').unwrap_or((item, item));
        match (from.trim().parse::<i32>(), to.trim().parse::<i32>()) {
            (Ok(from), Ok(to @ 0..)) if from <= to => ids.extend((from..=to).take(1_000)),
            (Ok(from), Ok(to @ 0..)) => ids.extend((to..=from).rev().take(1_000)),
            _ => return Err(format!("the annotation {annotation} must be like [3, 10-12]")),
        }
    }
    Ok(ids)
}
