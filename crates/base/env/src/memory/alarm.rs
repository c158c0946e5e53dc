//! Wakes the guard's thread from the allocator, and from the handler of a fatal signal.
//!
//! Neither may allocate or take a lock, so they use only atomics, `unpark` and `sleep`. A caller may
//! hold a lock that the guard needs, so every wait has a limit.

use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicI64, AtomicU64, AtomicUsize};
use std::sync::{Arc, OnceLock};
use std::thread::{self, Thread};
use std::time::Duration;

use budget::Account;

const STEP: Duration = Duration::from_micros(250);
const LOOK_TIMEOUT: Duration = Duration::from_millis(250);
/// How long a job that endangers the process is kept waiting, so that the cluster learns of it first.
pub(super) const SAVE_TIMEOUT: Duration = Duration::from_secs(3);

static GUARD: OnceLock<Thread> = OnceLock::new();
/// The bytes that metered code may allocate before it must wait for a look. Frees do not count.
static ALLOWANCE: AtomicI64 = AtomicI64::new(i64::MAX);
/// The guard is woken below this allowance, so that its look is usually over before anybody waits.
static WAKE_BELOW: AtomicI64 = AtomicI64::new(0);
/// The bytes of the allocations that wait for a look.
static INCOMING: AtomicI64 = AtomicI64::new(0);
static LOOKS_BEGUN: AtomicU64 = AtomicU64::new(0);
static LOOKS_ENDED: AtomicU64 = AtomicU64::new(0);
/// Whether a hold has yet to reach the disk and the cluster.
static IS_SAVING: AtomicBool = AtomicBool::new(false);

/// The address of the meter whose account has crashed, or 0.
static CRASHED: AtomicUsize = AtomicUsize::new(0);
static SIGNAL: AtomicI32 = AtomicI32::new(0);
static IS_CRASH_SAVED: AtomicBool = AtomicBool::new(false);

fn wait(timeout: Duration, is_over: impl Fn() -> bool) {
    let deadline = std::time::Instant::now() + timeout;
    while !is_over() && std::time::Instant::now() < deadline {
        thread::sleep(STEP);
    }
}

/// Precedes each sampled allocation. So the guard sees growth of any speed, and a huge allocation
/// before its pages are touched.
pub(super) fn note_allocation(account: &Account, bytes: usize) {
    let Some(guard) = GUARD.get() else { return };
    // Larger allocations fail anyway, and could overflow the sums.
    let bytes = (bytes as i64).min(1 << 48);
    let allowance = ALLOWANCE.fetch_sub(bytes, Relaxed) - bytes;
    if allowance >= WAKE_BELOW.load(Relaxed) {
        return;
    }
    if allowance >= 0 {
        return guard.unpark();
    }
    INCOMING.fetch_add(bytes, SeqCst);
    let begun = LOOKS_BEGUN.load(SeqCst);
    guard.unpark();
    wait(LOOK_TIMEOUT, || LOOKS_ENDED.load(SeqCst) > begun);
    INCOMING.fetch_sub(bytes, SeqCst);
    if account.is_stopped() {
        wait(SAVE_TIMEOUT, || !IS_SAVING.load(SeqCst));
    }
}

/// Tells the guard that this thread has got a fatal signal, and waits until that is saved. It does
/// nothing outside metered code.
pub(super) fn note_crash(signal: i32) {
    let meter = super::metered::with_current(|account| Arc::as_ptr(account.meter()).addr());
    let Some((guard, meter)) = GUARD.get().zip(meter) else { return };
    if SIGNAL.compare_exchange(0, signal, SeqCst, SeqCst).is_ok() {
        CRASHED.store(meter, SeqCst);
        guard.unpark();
    }
    wait(SAVE_TIMEOUT + LOOK_TIMEOUT, || IS_CRASH_SAVED.load(SeqCst));
}

pub(super) fn set_guard(thread: Thread) {
    _ = GUARD.set(thread);
}

/// Returns the bytes that are about to be allocated.
pub(super) fn begin_look() -> i64 {
    LOOKS_BEGUN.fetch_add(1, SeqCst);
    INCOMING.load(SeqCst)
}

pub(super) fn end_look(allowance: i64, is_saving: bool) {
    IS_SAVING.store(is_saving, SeqCst);
    WAKE_BELOW.store(allowance / 2, Relaxed);
    ALLOWANCE.store(allowance, Relaxed);
    LOOKS_ENDED.fetch_add(1, SeqCst);
}

/// Returns the signal if this is the account that has crashed.
pub(super) fn signal_of(account: &Account) -> Option<i32> {
    (CRASHED.load(SeqCst) == Arc::as_ptr(account.meter()).addr()).then(|| SIGNAL.load(SeqCst))
}

pub(super) fn has_crashed() -> bool {
    CRASHED.load(SeqCst) != 0 && !IS_CRASH_SAVED.load(SeqCst)
}

/// Lets the crashed thread end the process, as soon as `is_saved` holds.
pub(super) fn end_crash(is_saved: impl Fn() -> bool) {
    wait(SAVE_TIMEOUT, is_saved);
    IS_CRASH_SAVED.store(true, SeqCst);
}
