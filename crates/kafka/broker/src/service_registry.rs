//! The one place where the services in a broker's process attach to the broker.

use metrics::Text;
use parking_lot::RwLock;
use tokio::sync::watch;

/// The names and values of a report.
pub type Entries = Vec<(String, String)>;

/// Supplies a part of a service's status. It is called on a request's thread, and must not block.
pub enum StatusProvider {
    /// Adds to the node's metrics.
    Metrics(Box<dyn Fn(&mut Text) + Send + Sync>),
    /// Adds to the report with this key of `wire::extension::report`, given the resource's name.
    Report(&'static str, Box<dyn Fn(&str) -> Entries + Send + Sync>),
}

#[derive(Default)]
pub struct ServiceRegistry {
    /// Signals that the metadata has changed.
    pub changes: watch::Sender<()>,
    providers: RwLock<Vec<StatusProvider>>,
}

impl ServiceRegistry {
    pub fn add(&self, provider: StatusProvider) {
        self.providers.write().push(provider);
    }

    pub fn write_metrics(&self, text: &mut Text) {
        for provider in &*self.providers.read() {
            if let StatusProvider::Metrics(write) = provider {
                write(text);
            }
        }
    }

    pub(crate) fn report(&self, key: &str, resource: &str) -> Entries {
        let entries = |provider: &StatusProvider| match provider {
            StatusProvider::Report(own, entries) if *own == key => entries(resource),
            _ => Entries::new(),
        };
        self.providers.read().iter().flat_map(entries).collect()
    }
}
