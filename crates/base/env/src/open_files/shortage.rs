//! What happens when descriptors run out in spite of the shares.

use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::sync::Weak;
use std::time::Duration;

use parking_lot::Mutex;
use rustix::io::Errno;

use super::{DescriptorShares, connections, limit};
use crate::data_thread;

pub(super) const ADVICE: &str =
    "raise the open file limit (`ulimit -n`, or LimitNOFILE for a systemd service)";
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// A call that waits warns after this many attempts, and again after each as many.
const ATTEMPTS_PER_WARNING: u64 = 500;

/// Keeps files open that it could open again.
pub trait FileCache: Send + Sync {
    /// Closes the files that were not used since the last call. It must not open any.
    fn close_unused(&self);
}

static CACHES: Mutex<Vec<Weak<dyn FileCache>>> = Mutex::new(Vec::new());

pub(crate) fn register_cache(cache: Weak<dyn FileCache>) {
    let mut caches = CACHES.lock();
    caches.retain(|cache| cache.strong_count() > 0);
    caches.push(cache);
}

/// Whether the process or the system has no file descriptor left. That passes, and says nothing
/// about a disk or its data.
#[must_use]
pub fn is_out_of_descriptors(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

/// Frees the descriptors that can be spared.
fn relieve() {
    let caches: Vec<_> = CACHES.lock().iter().filter_map(Weak::upgrade).collect();
    for cache in caches {
        cache.close_unused();
    }
    connections::evict_one();
}

/// Calls `open` until it has got a descriptor, or has failed for another reason. There is no time
/// limit, because a log could only take an error for a failed disk. A command fails at once.
pub(crate) fn retrying<T>(mut open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut attempts = 0_u64;
    loop {
        match open() {
            Err(error) if is_out_of_descriptors(&error) && limit::is_server() => {
                attempts += 1;
                if attempts.is_multiple_of(ATTEMPTS_PER_WARNING) {
                    tracing::warn!("waiting to open a file: {error}; {ADVICE}");
                }
                // The tasks that wait behind this one may be those that close their sockets.
                data_thread::hand_over();
                relieve();
                std::thread::sleep(RETRY_PAUSE);
            }
            result => return result,
        }
    }
}

/// If a socket could not be created for lack of descriptors, frees some for the caller's next
/// attempt, and adds the remedy to the error.
pub(crate) fn relieved(error: io::Error) -> io::Error {
    if !is_out_of_descriptors(&error) {
        return error;
    }
    relieve();
    io::Error::new(error.kind(), format!("{error}; {ADVICE}"))
}

/// Rejects a new socket that has taken a descriptor from the reserve for files.
pub(crate) fn check_outgoing(socket: &impl AsFd) -> io::Result<()> {
    if limit::is_server() && number(socket) >= DescriptorShares::current().connect_below {
        return Err(relieved(Errno::MFILE.into()));
    }
    Ok(())
}

/// Whether all descriptors below `bound` are in use. `open` is any that was opened recently.
pub(super) fn is_used_up_to(bound: usize, open: &impl AsFd) -> bool {
    number(open) >= bound
        && !open.as_fd().try_clone_to_owned().is_ok_and(|lowest| number(&lowest) < bound)
}

fn number(open: &impl AsFd) -> usize {
    usize::try_from(open.as_fd().as_raw_fd()).unwrap_or(0)
}
