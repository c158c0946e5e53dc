//! The cluster as this broker shows it to clients.
//!
//! The node learns of committed changes first, then the replicas apply them, then clients see them.
//! So a client is never sent to a partition that does not exist yet, and one that was told that its
//! topic is created can write to it at once.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use env::Env;
use metadata::Image;
use tokio::sync::Notify;

/// The longest time that the answer to a change waits for the replicas of this broker; creating
/// thousands of logs takes a while, and a disk may hang.
const CATCH_UP_MAX: Duration = Duration::from_secs(10);

/// The image that requests use, and the newest committed one.
#[derive(Debug)]
pub struct View {
    committed: Arc<ArcSwap<Image>>,
    image: Arc<ArcSwap<Image>>,
    /// Unlike a watch channel it wakes waiting requests in their order.
    shown: Notify,
}

impl View {
    /// Begins with what is committed now; `committed` always holds the newest such image.
    pub fn new(committed: Arc<ArcSwap<Image>>) -> Self {
        let image = committed.load_full();
        Self { committed, image: Arc::new(ArcSwap::new(image)), shown: Notify::new() }
    }

    /// The place where the newest image always is.
    pub fn cell(&self) -> Arc<ArcSwap<Image>> {
        Arc::clone(&self.image)
    }

    /// Shows clients an image that the replicas have applied. One that is older than the image
    /// shown, as the first ones after a start may be, is ignored.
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
