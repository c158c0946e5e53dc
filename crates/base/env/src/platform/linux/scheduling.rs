//! Tells the kernel which threads should get a processor first. Each function changes only the
//! current thread. If that fails, everything still works, but less smoothly.
//!
//! Since Linux 6.12, a thread with a shorter time slice preempts others when it wakes. Its share of
//! the processor stays the same. Older kernels ignore the slice, and report none.

/// The kernel's default is at least 0.7 ms.
const PROMPT: Class = Class { policy: libc::SCHED_OTHER as u32, slice_nanos: 500_000 };
/// Preempts no thread, and gives way to those that wake. Unlike a lower priority, it keeps the
/// thread's share of the processor, and can be undone without privileges.
const DEFERRED: Class = Class { policy: libc::SCHED_BATCH as u32, slice_nanos: 10_000_000 };
/// The same for a thread's whole life. Its slice differs, so that [`end_deferral`] leaves it alone.
const BACKGROUND: Class = Class { slice_nanos: 5_000_000, ..DEFERRED };

#[derive(Clone, Copy, PartialEq, Eq)]
struct Class {
    policy: u32,
    slice_nanos: u64,
}

pub(crate) fn lower_thread_priority() {
    /// When the processors are busy, such a thread gets about a tenth of the time of others.
    const NICENESS: i32 = 10;
    _ = rustix::process::nice(NICENESS);
}

/// A policy that the operator has chosen for the process stays.
pub(crate) fn shorten_time_slice() {
    change_class(|class| class.policy == PROMPT.policy, PROMPT);
}

/// Lets other threads run first from now on. A policy that the operator has chosen stays.
pub(crate) fn run_in_background() {
    change_class(|class| class.policy == PROMPT.policy || class == DEFERRED, BACKGROUND);
}

/// Lets other threads run first, if this one has a short time slice. Returns whether it had.
pub(crate) fn defer_thread() -> bool {
    change_class(|class| class == PROMPT, DEFERRED)
}

/// Undoes [`defer_thread`], and returns whether that was needed. A thread inherits the deferral of
/// the one that starts it.
pub(crate) fn end_deferral() -> bool {
    change_class(|class| class == DEFERRED, PROMPT)
}

#[allow(unsafe_code, reason = "neither rustix nor libc has a function for these calls")]
fn change_class(applies: fn(Class) -> bool, new: Class) -> bool {
    // SAFETY: `sched_attr` consists of integers, so zeros are valid. The kernel writes at most the
    // given size, and reads at most the size that it wrote. Thread 0 is the caller.
    unsafe {
        let mut attributes: libc::sched_attr = std::mem::zeroed();
        let size = size_of_val(&attributes);
        if libc::syscall(libc::SYS_sched_getattr, 0, &raw mut attributes, size, 0) != 0 {
            return false;
        }
        let old = Class { policy: attributes.sched_policy, slice_nanos: attributes.sched_runtime };
        attributes.sched_policy = new.policy;
        attributes.sched_runtime = new.slice_nanos;
        applies(old) && libc::syscall(libc::SYS_sched_setattr, 0, &raw const attributes, 0) == 0
    }
}
