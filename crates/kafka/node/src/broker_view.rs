//! What a service in the node's process can know of its broker without a request.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use broker::commands::{Command, Handler};
use broker::{Broker, Entries, StatusProvider};
use config::ServerConfig;
use metadata::{Image, Update};
use security::{JobDenial, Operation, Owner, Resource};
use system_topics::MirrorCut;
use tokio::sync::watch;
use wire::{Bytes, Uuid};

use crate::cluster_settings::{ALTER_VERSION, NotStored, store};

/// It does not keep the broker alive. Once that has stopped, nothing is known.
#[derive(Clone)]
pub struct BrokerView {
    broker: Weak<Broker>,
    /// Signals every change of the cluster's metadata.
    pub changes: watch::Receiver<()>,
    pub metrics: crate::MetricsPort,
}

impl BrokerView {
    pub(crate) fn of(broker: &Arc<Broker>, metrics: crate::MetricsPort) -> Self {
        BrokerView {
            broker: Arc::downgrade(broker),
            changes: broker.services.changes.subscribe(),
            metrics,
        }
    }

    /// Signals only the changes that pass a filter, from now on. The filter must not block, and must
    /// look only at what has changed.
    pub fn changes_where(
        &self,
        filter: impl Fn(&Update) -> bool + Send + Sync + 'static,
    ) -> watch::Receiver<()> {
        match self.broker.upgrade() {
            Some(broker) => broker.services.changes_where(Box::new(filter)),
            None => self.changes.clone(),
        }
    }

    pub fn topic_id(&self, name: &str) -> Option<Uuid> {
        Some(self.broker.upgrade()?.image().topics.by_name(name)?.id)
    }

    /// The settings in force, with the dynamic ones.
    pub fn config(&self) -> Option<Arc<ServerConfig>> {
        Some(self.broker.upgrade()?.config())
    }

    pub fn image(&self) -> Option<Arc<Image>> {
        Some(self.broker.upgrade()?.image())
    }

    /// Whether the sender is this owner, or may use it as a service account.
    pub fn may_act_as(&self, sender: &requests::RequestContext, owner: &Owner) -> bool {
        self.broker.upgrade().is_some_and(|broker| broker.may_act_as(sender, owner))
    }

    /// The sender as an owner, or the user that it names; `None` if there is no such user.
    pub fn ownership(
        &self,
        sender: &requests::RequestContext,
        user: Option<&str>,
    ) -> Option<security::Ownership> {
        self.broker.upgrade()?.ownership(sender, user)
    }

    /// Checks that the owner of a job exists and has a permission, from a host.
    ///
    /// # Errors
    /// [`JobDenial`].
    pub fn check_job(
        &self,
        owner: (&Owner, IpAddr),
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), JobDenial> {
        self.broker.upgrade().ok_or(JobDenial::Undecided)?.check_job(owner, operation, resource)
    }

    /// Ends the share sessions of members with these IDs, so that others get their records. Returns
    /// how many.
    pub fn close_share_sessions(&self, has_failed: &dyn Fn(&str) -> bool) -> usize {
        self.broker.upgrade().map_or(0, |broker| broker.close_share_sessions(has_failed))
    }

    /// Tells the broker from now on, by topic and partition, how far it may compact and upload mirrors.
    pub fn set_mirror_cuts(&self, lookup: impl Fn(&str, i32) -> MirrorCut + Send + Sync + 'static) {
        if let Some(broker) = self.broker.upgrade() {
            broker.replicas().set_mirror_cuts(Box::new(lookup));
        }
    }

    /// See [`replication::Replicas::set_table_offsets`].
    pub fn set_table_offsets(&self, offsets: &BTreeMap<(Uuid, i32), i64>) -> BTreeMap<Uuid, u64> {
        self.broker.upgrade().map(|it| it.replicas().set_table_offsets(offsets)).unwrap_or_default()
    }

    /// Sets the hidden settings that only brokers write, or with `None` removes them: all or none.
    ///
    /// # Errors
    /// The controller cannot be reached, or rejects the change.
    pub async fn store_hidden_settings(
        &self,
        edits: &BTreeMap<String, Option<String>>,
    ) -> Result<(), NotStored> {
        let broker = self.broker.upgrade().ok_or_else(NotStored::unreachable)?;
        let sender = requests::RequestContext::of_this_node(ALTER_VERSION);
        store(broker.controller(), edits, sender).await
    }

    /// Adds metrics to the node's from now on.
    pub fn add_metrics(&self, write: impl Fn(&mut metrics::Text) + Send + Sync + 'static) {
        self.add(StatusProvider::Metrics(Box::new(write)));
    }

    /// Adds entries to a report of `wire::extension::report` from now on. `entries` is given the name of
    /// the described resource.
    pub fn add_report(
        &self,
        key: &'static str,
        entries: impl Fn(&str) -> Entries + Send + Sync + 'static,
    ) {
        self.add(StatusProvider::Report(key, Box::new(entries)));
    }

    /// Protects the topics for which `find` names a query against deletion, from now on.
    pub fn add_state_owners(&self, find: impl Fn(&str) -> Option<String> + Send + Sync + 'static) {
        self.add(StatusProvider::StateOwner(Box::new(find)));
    }

    /// Serves a command from now on.
    pub fn add_command<C: Command>(&self, handler: Handler<C>) {
        if let Some(broker) = self.broker.upgrade() {
            broker.services.add_command::<C>(handler);
        }
    }

    /// Runs an empty command of this node's services for a sender. Without a handler, the result is empty.
    pub async fn command(&self, sender: &requests::RequestContext, tag: u32) -> Vec<u8> {
        let Some(broker) = self.broker.upgrade() else { return Vec::new() };
        broker.run_service_command(sender, tag, &Bytes::new()).await.unwrap_or_default()
    }

    fn add(&self, provider: StatusProvider) {
        if let Some(broker) = self.broker.upgrade() {
            broker.services.add(provider);
        }
    }
}
