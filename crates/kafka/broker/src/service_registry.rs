//! The one place where the services in a broker's process attach to the broker.

use metadata::Update;
use metrics::Text;
use parking_lot::RwLock;
use tokio::sync::watch;

use crate::commands::{Command, Handler, ServiceCommands};

/// The names and values of a report.
pub type Entries = Vec<(String, String)>;

/// Supplies a part of a service's status. It is called on a request's thread, and must not block.
pub enum StatusProvider {
    /// Adds to the node's metrics.
    Metrics(Box<dyn Fn(&mut Text) + Send + Sync>),
    /// Adds to the report with this key of `wire::extension::report`, given the resource's name.
    Report(&'static str, Box<dyn Fn(&str) -> Entries + Send + Sync>),
    /// Names the query that keeps its state in a topic.
    StateOwner(StateOwner),
}

type StateOwner = Box<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// Tells whether a change of the metadata concerns a service. It delays the broker's next change, so
/// it must not block, and must look only at what has changed.
type ChangeFilter = Box<dyn Fn(&Update) -> bool + Send + Sync>;

#[derive(Default)]
pub struct ServiceRegistry {
    /// Signals that the metadata has changed.
    pub changes: watch::Sender<()>,
    filtered: RwLock<Vec<(ChangeFilter, watch::Sender<()>)>>,
    providers: RwLock<Vec<StatusProvider>>,
    pub(crate) commands: ServiceCommands,
}

impl ServiceRegistry {
    /// Signals only the changes of the metadata that pass a filter.
    pub fn changes_where(&self, filter: ChangeFilter) -> watch::Receiver<()> {
        let (sender, receiver) = watch::channel(());
        let mut filtered = self.filtered.write();
        filtered.retain(|(_, sender)| !sender.is_closed());
        filtered.push((filter, sender));
        receiver
    }

    /// Signals an update that the broker's image has already.
    pub fn announce(&self, update: &Update) {
        self.changes.send_replace(());
        for (filter, sender) in self.filtered.read().iter() {
            if filter(update) {
                sender.send_replace(());
            }
        }
    }

    pub fn add(&self, provider: StatusProvider) {
        self.providers.write().push(provider);
    }

    pub fn add_command<C: Command>(&self, handler: Handler<C>) {
        self.commands.add::<C>(handler);
    }

    pub fn write_metrics(&self, text: &mut Text) {
        for provider in &*self.providers.read() {
            if let StatusProvider::Metrics(write) = provider {
                write(text);
            }
        }
    }

    /// The query of a service whose changelog or repartition topic this is.
    pub(crate) fn state_owner(&self, topic: &str) -> Option<String> {
        self.providers.read().iter().find_map(|provider| match provider {
            StatusProvider::StateOwner(find) => find(topic),
            _ => None,
        })
    }

    pub(crate) fn report(&self, key: &str, resource: &str) -> Entries {
        let entries = |provider: &StatusProvider| match provider {
            StatusProvider::Report(own, entries) if *own == key => entries(resource),
            _ => Entries::new(),
        };
        self.providers.read().iter().flat_map(entries).collect()
    }
}
