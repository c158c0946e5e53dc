//! A task that is aborted when its handle is dropped.

use env::Task;

pub(crate) struct AbortOnDrop(pub(crate) Task<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}
