//! A task that ends with its handle.

use env::Task;

pub(crate) struct AbortOnDrop(pub(crate) Task<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}
