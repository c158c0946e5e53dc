//! The one place where the services in a broker's process attach to the broker.

use std::pin::Pin;

use metrics::Text;
use parking_lot::RwLock;
use requests::RequestContext;
use tokio::sync::watch;
use wire::TaggedFields;

/// The names and values of a report.
pub type Entries = Vec<(String, String)>;

/// Supplies a part of a service's status. It is called on a request's thread, and must not block.
pub enum StatusProvider {
    /// Adds to the node's metrics.
    Metrics(Box<dyn Fn(&mut Text) + Send + Sync>),
    /// Adds to the report with this key of `wire::extension::report`, given the resource's name.
    Report(&'static str, Box<dyn Fn(&str) -> Entries + Send + Sync>),
}

/// Runs a service's command, given its sender and its bytes. It checks the sender's permissions.
pub type CommandHandler = Box<dyn Fn(&RequestContext, &[u8]) -> CommandResult + Send + Sync>;
type CommandResult = Pin<Box<dyn Future<Output = Vec<u8>> + Send>>;

#[derive(Default)]
pub struct ServiceRegistry {
    /// Signals that the metadata has changed.
    pub changes: watch::Sender<()>,
    providers: RwLock<Vec<StatusProvider>>,
    commands: RwLock<Vec<(u32, CommandHandler)>>,
}

impl ServiceRegistry {
    pub fn add(&self, provider: StatusProvider) {
        self.providers.write().push(provider);
    }

    pub fn add_command(&self, tag: u32, handler: CommandHandler) {
        self.commands.write().push((tag, handler));
    }

    /// Starts the command in `tags`, if there is one, and returns its tag and result.
    pub(crate) fn command(
        &self,
        sender: &RequestContext,
        tags: &TaggedFields,
    ) -> Option<(u32, CommandResult)> {
        self.commands.read().iter().find_map(|(tag, handler)| {
            let (_, bytes) = tags.as_slice().iter().find(|(sent, _)| sent == tag)?;
            Some((*tag, handler(sender, &bytes[..])))
        })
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
