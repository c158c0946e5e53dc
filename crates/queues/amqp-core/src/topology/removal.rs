//! The records that remove something together with what depends on it.

use std::collections::BTreeSet;

use bytes::Bytes;
use wire::{Str, Uuid};

use super::entities::{Binding, Destination, Home, Incarnation, Presence, Queue};
use super::{Change, Topology, VirtualHost};

/// Collects removals. An auto-delete exchange goes with the last binding from it, which can be the
/// last one from another.
struct Cascade<'a> {
    host: &'a VirtualHost,
    changes: Vec<Change>,
    removed: BTreeSet<Bytes>,
    /// Exchanges that have lost a binding.
    sources: BTreeSet<Str>,
}

impl<'a> Cascade<'a> {
    fn new(host: &'a VirtualHost) -> Self {
        Self { host, changes: Vec::new(), removed: BTreeSet::new(), sources: BTreeSet::new() }
    }

    fn remove(&mut self, change: Change) -> bool {
        let is_new = self.removed.insert(change.key.clone());
        if is_new {
            self.changes.push(change.removal());
        }
        is_new
    }

    fn binding(&mut self, binding: &Binding) {
        if self.remove(Change::binding(binding)) {
            self.sources.insert(binding.source.clone());
        }
    }

    fn bindings_to(&mut self, destination: &Destination) {
        for bindings in self.host.by_destination.get(destination).into_iter() {
            bindings.values().for_each(|binding| self.binding(binding));
        }
    }

    fn exchange(&mut self, name: &Str) {
        let Some(exchange) = self.host.exchanges.get(name) else { return };
        if let Some(bindings) = self.host.by_source.get(name) {
            bindings.all(&mut |binding| self.binding(binding));
        }
        self.bindings_to(&Destination::Exchange(name.clone()));
        self.remove(Change::exchange(exchange));
    }

    fn finish(mut self) -> Vec<Change> {
        while let Some(name) = self.sources.pop_first() {
            let mut is_unused = self.host.exchanges.get(&name).is_some_and(|it| it.auto_delete);
            if let Some(bindings) = self.host.by_source.get(&name).filter(|_| is_unused) {
                bindings.all(&mut |binding| {
                    is_unused = is_unused && self.removed.contains(&Change::binding(binding).key);
                });
            }
            if is_unused {
                self.exchange(&name);
            }
        }
        self.changes
    }
}

impl Topology {
    pub fn unbinding(&self, binding: &Binding) -> Vec<Change> {
        let mut cascade = Cascade::new(self.host(&binding.vhost));
        if self.has_key(&Change::binding(binding)) {
            cascade.binding(binding);
        }
        cascade.finish()
    }

    pub fn exchange_removal(&self, vhost: &str, name: &Str) -> Vec<Change> {
        let mut cascade = Cascade::new(self.host(vhost));
        cascade.exchange(name);
        cascade.finish()
    }

    /// Removes a virtual host with its exchanges, bindings and policies.
    pub fn host_removal(&self, vhost: &str) -> Vec<Change> {
        let host = self.host(vhost);
        let mut cascade = Cascade::new(host);
        host.by_destination.keys().for_each(|destination| cascade.bindings_to(destination));
        host.exchanges.keys().for_each(|name| cascade.exchange(name));
        let own = host.settings.iter().map(|settings| Change::virtual_host(vhost, settings));
        host.policies.values().map(Change::policy).chain(own).for_each(|it| _ = cascade.remove(it));
        cascade.finish()
    }

    pub fn queue_removal(&self, queue: &Queue) -> Vec<Change> {
        let mut cascade = Cascade::new(self.host(&queue.vhost));
        cascade.bindings_to(&Destination::Queue(queue.id));
        cascade.remove(Change::queue(queue));
        for (owner, _) in self.presences(queue.id) {
            cascade.remove(Change::presence(queue.id, owner, Presence::default()));
        }
        cascade.finish()
    }

    /// Returns the removals of bindings and consumer counts whose queue or exchange is gone.
    pub fn orphans(&self) -> Vec<Change> {
        let mut changes = Vec::new();
        for (vhost, host) in &self.hosts {
            for binding in host.by_destination.values().flat_map(|bindings| bindings.values()) {
                let has_destination = match &binding.destination {
                    Destination::Exchange(name) => self.exchange(vhost, name).is_some(),
                    Destination::Queue(id) => self.queues.contains_key(id),
                };
                if !has_destination || self.exchange(vhost, &binding.source).is_none() {
                    changes.push(Change::binding(binding).removal());
                }
            }
        }
        let unknown = self.all_presences().filter(|(id, _)| !self.queues.contains_key(id));
        changes.extend(unknown.map(|(id, owner)| Change::presence(id, owner, Presence::default())));
        changes
    }

    /// Each queue with each node on which it has consumers.
    pub fn all_presences(&self) -> impl Iterator<Item = (Uuid, Incarnation)> {
        self.presences.iter().flat_map(|(id, of)| of.keys().map(|owner| (*id, *owner)))
    }

    /// The nodes that have consumers or exclusive queues.
    pub fn incarnations(&self) -> BTreeSet<Incarnation> {
        let owners = self.queues().filter_map(|queue| match queue.home {
            Home::Memory { owner, .. } => Some(owner),
            Home::Topic(_) => None,
        });
        owners.chain(self.all_presences().map(|(_, owner)| owner)).collect()
    }
}
