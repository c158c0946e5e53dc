//! The metadata image that this broker publishes to clients.
//!
//! Changes are committed, then applied by the replicas, then published. So a client is never sent
//! to a partition that does not exist yet, and can produce as soon as CreateTopics returns.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use env::Env;
use metadata::Image;
use tokio::sync::Notify;

/// How long the response to a metadata change waits for this broker's replicas to apply it:
/// creating thousands of logs takes a while, and a disk may hang.
const CATCH_UP_MAX: Duration = Duration::from_secs(10);

/// The image that requests use, and the newest committed one.
#[derive(Debug)]
pub struct View {
    committed: Arc<ArcSwap<Image>>,
    image: Arc<ArcSwap<Image>>,
    /// Unlike a watch channel, `Notify` wakes waiting requests in FIFO order.
    shown: Notify,
}

impl View {
    /// Starts from the current value of `committed`, which always holds the newest committed image.
    pub fn new(committed: Arc<ArcSwap<Image>>) -> Self {
        let image = committed.load_full();
        Self { committed, image: Arc::new(ArcSwap::new(image)), shown: Notify::new() }
    }

    /// The shared cell that holds the published image.
    pub fn cell(&self) -> Arc<ArcSwap<Image>> {
        Arc::clone(&self.image)
    }

    /// Publishes an image that the replicas have applied. Ignores an image that is not newer than
    /// the published one, which can happen just after startup.
    pub fn show(&self, image: Arc<Image>) {
        if image.provenance.last_contained_offset > self.reached() {
            self.image.store(image);
            self.shown.notify_waiters();
        }
    }

    fn reached(&self) -> i64 {
        self.image.load().provenance.last_contained_offset
    }

    /// The newest committed image, which replicas may not have applied yet.
    pub(crate) fn committed(&self) -> Arc<Image> {
        self.committed.load_full()
    }

    /// Waits until clients see an image for which `holds` is true.
    pub(crate) async fn until(&self, holds: impl Fn(&Image) -> bool) {
        loop {
            let shown = self.shown.notified();
            if holds(&self.image.load()) {
                return;
            }
            shown.await;
        }
    }

    /// Waits until clients see everything that is committed now, or for ten seconds.
    pub(crate) async fn catch_up(&self, env: &Env) {
        let committed = self.committed.load().provenance.last_contained_offset;
        let caught_up = self.until(|image| image.provenance.last_contained_offset >= committed);
        tokio::select! {
            biased;
            () = caught_up => {}
            () = env.sleep(CATCH_UP_MAX) => {
                tracing::warn!(
                    committed,
                    "timed out waiting for this broker to apply the committed metadata"
                );
            }
        }
    }
}
