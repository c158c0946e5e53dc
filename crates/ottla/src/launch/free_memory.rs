//! Gives freed memory back to the system.
//!
//! The allocator keeps pages for each thread, and lets go of them only while that thread allocates.
//! A node that falls idle after much work, such as a start with many partitions, would keep tens of
//! MiB.

use std::convert::Infallible;
use std::time::Duration;

use env::{Env, Executor};

const PERIOD: Duration = Duration::from_secs(8);

/// Runs until it is dropped.
pub(crate) async fn give_back(env: &Env, threads: Vec<Executor>) -> Infallible {
    // Most of them were needed only for the start, such as 6 MB of relocations.
    if let Err(error) = env.release_executable_pages() {
        tracing::debug!("cannot release the pages of the executable: {error}");
    }
    loop {
        env.tick(PERIOD).await;
        // A thread that has ended holds no pages.
        for thread in &threads {
            _ = thread.spawn("free memory", async { collect(Purge::Later) }).await;
        }
        _ = env.spawn("free memory", async { collect(Purge::Later) }).await;
        purge();
    }
}

/// Gives the pages that no thread uses to the system, at once.
pub fn purge() {
    collect(Purge::Now);
}

/// When the system gets the free pages of the process. That can take milliseconds.
#[derive(PartialEq, Eq)]
enum Purge {
    Now,
    Later,
}

/// Frees the empty pages of the calling thread.
#[allow(unsafe_code, reason = "mimalloc has no safe call for this")]
fn collect(purge: Purge) {
    // SAFETY: Any thread may call this at any time; it touches only memory that is free.
    unsafe { libmimalloc_sys::mi_collect(purge == Purge::Now) };
}
