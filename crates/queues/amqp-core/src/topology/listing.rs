//! Lists what a topology has.

use std::sync::Arc;

use wire::Str;

use super::{Binding, Destination, Exchange, HostSettings, Queue, Topology};
use crate::bridge::Bridge;
use crate::definitions::BindingDefinition;

impl Topology {
    pub fn host_settings(&self, vhost: &str) -> Option<&HostSettings> {
        self.host(vhost).settings.as_ref()
    }

    /// The `x-queue-type` of the queues that are declared without one.
    pub fn default_queue_type(&self, vhost: &str) -> Option<&str> {
        self.host_settings(vhost)?.default_queue_type.as_deref()
    }

    /// Whether an import or the management API has created it for the users outside tenants.
    pub fn is_imported(&self, vhost: &str) -> bool {
        self.host_settings(vhost).is_some_and(|it| !it.is_private)
    }

    pub fn imported_hosts(&self) -> impl Iterator<Item = &Str> {
        self.hosts.keys().filter(|name| self.is_imported(name))
    }

    pub fn queues_of(&self, vhost: &str) -> impl Iterator<Item = &Arc<Queue>> {
        self.host(vhost).queues.values().filter_map(|rivals| rivals.first())
    }

    /// Includes the predeclared exchanges, whose `vhost` may be empty.
    pub fn exchanges_of(&self, vhost: &str) -> impl Iterator<Item = &Exchange> {
        let host = self.host(vhost);
        host.predeclared().iter().chain(host.exchanges.values())
    }

    /// Leaves out the implicit bindings of the default exchange.
    pub fn bindings_of(&self, vhost: &str) -> impl Iterator<Item = BindingDefinition> {
        let all = self.host(vhost).by_destination.values().flat_map(|it| it.values());
        all.filter_map(|binding| {
            let Binding { vhost, source, destination, key, arguments, .. } = (**binding).clone();
            let (destination, is_to_queue) = match destination {
                Destination::Exchange(name) => (name, false),
                Destination::Queue(id) => (self.queue_by_id(id)?.name.clone(), true),
            };
            Some(BindingDefinition {
                vhost,
                source,
                destination,
                is_to_queue,
                routing_key: key,
                arguments,
            })
        })
    }

    pub fn bridges(&self) -> impl Iterator<Item = &Arc<Bridge>> {
        let exchanges = self.hosts.values().flat_map(|host| host.exchanges.values());
        exchanges.filter_map(|exchange| exchange.bridge.as_ref())
    }
}
