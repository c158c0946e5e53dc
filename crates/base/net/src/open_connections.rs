//! The connections of one data thread, and the timer that closes idle ones.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use env::{Env, Executor, Task};
use metrics::Counter;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use wire::Str;

use crate::Limits;
use crate::admission::Admitted;
use crate::counters::Counters;
use crate::deadlines::Deadlines;
use crate::server::{Shared, Shortage};
use crate::times::Times;

/// A data thread with its connections.
#[derive(Debug)]
pub(crate) struct Shard {
    pub(crate) executor: Executor,
    /// One for each listener.
    pub(crate) counters: Vec<Counters>,
    pub(crate) times: Times,
    pub(crate) deadlines: Arc<Deadlines>,
    members: Mutex<BTreeMap<u64, Arc<Member>>>,
    count: AtomicUsize,
    joined: Notify,
}

/// Keeps a connection in its thread's list and in the connection counts until dropped.
#[derive(Debug)]
pub(crate) struct Registration {
    pub(crate) shard: Arc<Shard>,
    pub(crate) member: Arc<Member>,
    pub(crate) id: u64,
    /// `None` without a socket. Taken out on drop.
    admitted: Option<Admitted>,
}

impl Registration {
    pub(crate) fn take(
        shard: &Arc<Shard>,
        id: u64,
        listener: usize,
        admitted: Option<Admitted>,
    ) -> Self {
        let member = Arc::new(Member::new(listener, admitted.is_some()));
        shard.count.fetch_add(1, Ordering::Relaxed);
        shard.members().insert(id, Arc::clone(&member));
        shard.joined.notify_one();
        Self { shard: Arc::clone(shard), member, id, admitted }
    }

    pub(crate) fn counters(&self) -> &Counters {
        &self.shard.counters[self.member.listener]
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        // Release the slot first: a thread that sees the connection gone may expect it to be free.
        drop(self.admitted.take());
        self.shard.members().remove(&self.id);
        self.shard.count.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The values of a connection that the timer reads.
#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) listener: usize,
    /// False within the process, and in a tunnel.
    pub(crate) has_socket: bool,
    /// Bytes sent and received.
    pub(crate) moved: Counter,
    /// A request is waiting, so the connection is silent because of the server.
    pub(crate) waiting: AtomicBool,
    /// The connection is in a turn. If that stalls, it is not the fault of the client.
    pub(crate) is_polled: AtomicBool,
    /// Bytes of request memory held until the client completes a request or reads its replies.
    pub(crate) requests_held: AtomicUsize,
    /// Bytes of reply memory held until the client reads its replies.
    pub(crate) replies_held: AtomicUsize,
    /// The name and version of the client's library.
    pub(crate) software: OnceLock<(Str, Str)>,
    task: OnceLock<Task<()>>,
    pace: Mutex<Pace>,
}

/// The progress of a connection at the timer's last check.
#[derive(Debug, Default)]
struct Pace {
    moved: u64,
    held: usize,
    /// The time without a byte sent or received.
    quiet: Duration,
    /// How long the connection has held memory while transferring too few bytes.
    slow: Duration,
}

/// A connection is slow if it would need more than this many times `stall_max` to transfer as many
/// bytes as it holds. So a client cannot hold memory by trickling bytes.
const SLOW_FACTOR: f64 = 60.0;

/// The number of checks per idle timeout.
const LOOKS: u32 = 16;
/// The check interval under memory pressure.
const PRESSURE_PERIOD: Duration = Duration::from_secs(1);
const PERIOD_MIN: Duration = Duration::from_millis(5);

impl Member {
    fn new(listener: usize, has_socket: bool) -> Self {
        let moved = Counter::new();
        // Connecting counts as activity.
        moved.add(1);
        Self {
            listener,
            has_socket,
            moved,
            waiting: AtomicBool::new(false),
            is_polled: AtomicBool::new(false),
            requests_held: AtomicUsize::new(0),
            replies_held: AtomicUsize::new(0),
            software: OnceLock::new(),
            task: OnceLock::new(),
            pace: Mutex::default(),
        }
    }

    pub(crate) fn started(&self, task: Task<()>) {
        // The task is set only once.
        _ = self.task.set(task);
    }

    pub(crate) fn close(&self) {
        if let Some(task) = self.task.get() {
            task.abort();
        }
    }

    /// How long the connection has been idle.
    pub(crate) fn quiet(&self) -> Duration {
        self.pace().quiet
    }

    fn pace(&self) -> MutexGuard<'_, Pace> {
        self.pace.lock()
    }
}

impl Pace {
    /// Records a check, `elapsed` after the last. `moved` is the total of bytes transferred.
    fn note(&mut self, moved: u64, held: usize, elapsed: Duration, stall_max: Duration) {
        let bytes = moved.wrapping_sub(self.moved);
        // Only memory held at both checks counts for the interval.
        let held_throughout = held.min(self.held) as f64;
        let share = elapsed.as_secs_f64() / (SLOW_FACTOR * stall_max.as_secs_f64());
        let is_slow = held_throughout > 0.0 && bytes as f64 <= held_throughout * share;
        (self.moved, self.held) = (moved, held);
        self.quiet = if bytes == 0 { self.quiet + elapsed } else { Duration::ZERO };
        self.slow = if is_slow { self.slow + elapsed } else { Duration::ZERO };
    }
}

impl Shard {
    pub(crate) fn new(env: &Env, executor: Executor, listeners: usize) -> Self {
        Self {
            deadlines: Deadlines::new(env.clone(), executor.clone()),
            executor,
            counters: (0..listeners).map(|_| Counters::default()).collect(),
            times: Times::default(),
            members: Mutex::default(),
            count: AtomicUsize::new(0),
            joined: Notify::new(),
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.count.load(Ordering::Relaxed)
    }

    pub(crate) fn close_all(&self) {
        for member in self.members().values() {
            member.close();
        }
    }

    pub(crate) fn select(&self, matches: impl Fn(&Member) -> bool) -> Vec<Arc<Member>> {
        self.members().values().filter(|member| matches(member)).cloned().collect()
    }

    fn members(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Member>>> {
        self.members.lock()
    }

    /// Closes idle and slow connections; sleeps while there is none.
    ///
    /// A memory pressure notification only brings the next check forward. Further ones are ignored
    /// until then, because every request may cause one.
    pub(crate) async fn watch(&self, shared: &Shared) {
        let mut looked = shared.env.now();
        let mut hurried = false;
        loop {
            if self.members().is_empty() {
                self.joined.notified().await;
                continue;
            }
            let mut short = std::pin::pin!(shared.short_of_memory.notified());
            // Register before reading the memory in use, so that no notification is missed.
            short.as_mut().enable();
            hurried |= shared.shortage().is_any();
            let limits = shared.admission.limits();
            let period = (limits.idle_max / LOOKS).max(PERIOD_MIN);
            let period = if hurried { period.min(PRESSURE_PERIOD) } else { period };
            tokio::select! {
                biased;
                () = shared.env.sleep(period) => {}
                () = short, if !hurried => {
                    hurried = true;
                    continue;
                }
            }
            let now = shared.env.now();
            self.look(now - looked, &limits, shared.shortage());
            looked = now;
            hurried = false;
        }
    }

    fn look(&self, elapsed: Duration, limits: &Limits, shortage: Shortage) {
        for member in self.members().values() {
            if member.is_polled.load(Ordering::Relaxed) {
                continue;
            }
            let requests_held = member.requests_held.load(Ordering::Relaxed);
            let replies_held = member.replies_held.load(Ordering::Relaxed);
            let mut pace = member.pace();
            pace.note(member.moved.get(), requests_held + replies_held, elapsed, limits.stall_max);
            let counters = &self.counters[member.listener];
            // Close a connection only if that frees the kind of memory that is exhausted.
            let in_the_way = shortage.of_requests && requests_held > 0
                || shortage.of_replies && replies_held > 0;
            if in_the_way && pace.slow >= limits.stall_max {
                counters.connections_stalled_closed.add(1);
                member.close();
            } else if pace.quiet >= limits.idle_max && !member.waiting.load(Ordering::Relaxed) {
                counters.connections_idle_closed.add(1);
                member.close();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STALL_MAX: Duration = Duration::from_secs(10);

    /// The time for which a connection counts as slow that has held 600,000 bytes for twenty looks,
    /// a second apart, and moved this many bytes between two of them.
    fn slow_after_moving(bytes: u64) -> Duration {
        let mut pace = Pace::default();
        (0..=20)
            .for_each(|look| pace.note(look * bytes, 600_000, Duration::from_secs(1), STALL_MAX));
        pace.slow
    }

    #[test]
    fn slow_is_who_needs_more_than_sixty_times_the_longest_stall() {
        assert_eq!(slow_after_moving(0), Duration::from_secs(20));
        assert_eq!(slow_after_moving(999), Duration::from_secs(20));
        assert_eq!(slow_after_moving(1_001), Duration::ZERO);
    }

    #[test]
    fn time_before_memory_was_held_does_not_count() {
        let mut pace = Pace::default();
        pace.note(5, 0, Duration::from_secs(40), STALL_MAX);
        pace.note(10, 100_000_000, Duration::from_secs(40), STALL_MAX);
        assert_eq!(pace.slow, Duration::ZERO);
    }
}
