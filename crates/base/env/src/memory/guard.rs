//! The thread of the memory guard. [`budget::Guard`] has its terms and decisions.
//!
//! A process has one guard, also if it runs several nodes.

use std::io;
use std::sync::{Arc, OnceLock, Weak};
use std::thread;
use std::time::{Duration, Instant};

use budget::{Account, Guard, JobEvent, JobId, Pool, Size};
use parking_lot::Mutex;

use super::{NodeMemory, alarm, allocator};
use crate::platform::crashes;
use crate::platform::gauge::Gauge;

/// Between the looks while no job exists. Allocations of metered code cause earlier ones.
const IDLE_PERIOD: Duration = Duration::from_secs(4);
/// A process counts as having jobs for this long, since one that has killed it starts again at once.
const STARTUP: Duration = Duration::from_secs(60);
const PERIOD_MIN: Duration = Duration::from_millis(10);
/// With jobs, the looks are so frequent that they notice unmetered growth of this speed in time.
const BYTES_PER_MS: i64 = 2 << 20;
/// Between two purges that are not needed for a decision.
const PURGE_PERIOD: Duration = Duration::from_secs(1);
const WARNING_PERIOD: Duration = Duration::from_secs(60);

/// Gives the allocator's free pages to the system.
static PURGE: OnceLock<fn()> = OnceLock::new();
/// `None` until the thread has started.
static NODES: Mutex<Option<Vec<Weak<NodeMemory>>>> = Mutex::new(None);

/// Lets [`Env::guard_memory`](crate::Env::guard_memory) take effect. Only a program whose global
/// allocator is an [`Allocator`](crate::Allocator) calls this. `purge` must give the free pages of that
/// allocator to the system.
pub fn enable_memory_guard(purge: fn()) {
    _ = PURGE.set(purge);
}

pub(super) fn watch(node: &Arc<NodeMemory>, memory: usize) -> io::Result<()> {
    let Some(&purge) = PURGE.get() else { return Ok(()) };
    let mut nodes = NODES.lock();
    if nodes.is_none() {
        allocator::fit_interval(memory);
        let lookout = Lookout {
            guard: Guard::new(memory),
            gauge: Gauge::open(memory as u64),
            purge,
            started: Instant::now(),
            purged: None,
            warned: None,
            saving_since: None,
            suspect: None,
        };
        let thread = thread::Builder::new().name("memory-guard".to_owned());
        alarm::set_guard(thread.spawn(move || lookout.run())?.thread().clone());
        crashes::intercept(alarm::note_crash);
    }
    let nodes = nodes.get_or_insert_default();
    nodes.retain(|known| known.strong_count() > 0 && known.as_ptr() != Arc::as_ptr(node));
    nodes.push(Arc::downgrade(node));
    Ok(())
}

fn pools() -> Vec<Pool> {
    let nodes = NODES.lock().clone().unwrap_or_default();
    nodes.iter().filter_map(|node| node.upgrade()?.pool.get().cloned()).collect()
}

fn is_over(since: Option<Instant>, period: Duration) -> bool {
    since.is_none_or(|since| since.elapsed() >= period)
}

struct Lookout {
    guard: Guard,
    gauge: Gauge,
    purge: fn(),
    started: Instant,
    purged: Option<Instant>,
    warned: Option<Instant>,
    /// When it last held a job, until that is saved.
    saving_since: Option<Instant>,
    suspect: Option<JobId>,
}

impl Lookout {
    fn run(mut self) {
        crate::platform::scheduling::end_deferral();
        loop {
            let pools = pools();
            if alarm::has_crashed() {
                report_crash(&pools);
            }
            let period = self.look(&pools);
            drop(pools);
            thread::park_timeout(period);
        }
    }

    /// Returns the time until the next look.
    fn look(&mut self, pools: &[Pool]) -> Duration {
        let incoming = alarm::begin_look();
        let accounts: Vec<Account> = pools.iter().flat_map(Pool::accounts).collect();
        let margin = self.guard.margin();
        let mut left = self.gauge.left() - incoming;
        self.guard.observe(&accounts, left, self.started.elapsed());
        let mut victims = self.guard.victims(&accounts, left);
        if !victims.is_empty() || left < 2 * margin && is_over(self.purged, PURGE_PERIOD) {
            (self.purge)();
            self.purged = Some(Instant::now());
            left = self.gauge.left() - incoming;
            victims = self.guard.victims(&accounts, left);
        }
        let sizes: Vec<_> = victims.iter().map(|victim| victim.meter().bytes()).collect();
        if !victims.is_empty() {
            self.guard.stop(&victims, &accounts, left, self.started.elapsed());
            self.saving_since = Some(Instant::now());
        }
        pools.iter().for_each(|pool| self.guard.restrain(pool, left));
        self.report_suspect(pools, left);
        let is_saving = !is_over(self.saving_since, alarm::SAVE_TIMEOUT)
            && pools.iter().any(Pool::has_unsaved_events);
        let allowance = self.slow_down(left).unwrap_or_else(|| (left - margin).max(margin / 8) / 2);
        alarm::end_look(allowance, is_saving);

        // Logging can block, so it comes after the others have been let go.
        for (victim, bytes) in victims.iter().zip(sizes) {
            log_stop(victim, bytes);
        }
        self.warn_if_helpless(left);
        if is_saving || self.guard.awaits_relief() {
            PERIOD_MIN
        } else if self.started.elapsed() < STARTUP || accounts.iter().any(|it| it.job().is_some()) {
            Duration::from_millis((left / BYTES_PER_MS).max(0) as u64)
                .clamp(PERIOD_MIN, IDLE_PERIOD)
        } else {
            IDLE_PERIOD
        }
    }

    /// If the end is near while stopped accounts still hold their memory, makes each sampled allocation
    /// wait, and returns the allowance for that.
    fn slow_down(&self, left: i64) -> Option<i64> {
        let margin = self.guard.margin();
        if !self.guard.awaits_relief() || left >= margin / 2 {
            return None;
        }
        thread::sleep(if left < margin / 4 { 10 * PERIOD_MIN } else { PERIOD_MIN });
        Some(0)
    }

    fn report_suspect(&mut self, pools: &[Pool], left: i64) {
        let suspect = self.guard.suspect(left);
        if suspect != self.suspect.as_ref() {
            self.suspect = suspect.cloned();
            for pool in pools {
                pool.report(JobEvent::Suspected(self.suspect.clone()));
            }
        }
    }

    fn warn_if_helpless(&mut self, left: i64) {
        let is_helpless = left < self.guard.margin() / 2 && !self.guard.awaits_relief();
        if is_helpless && is_over(self.warned, WARNING_PERIOD) {
            self.warned = Some(Instant::now());
            tracing::warn!(
                "only {} of memory are left, and no query, job or request holds enough to be \
                 stopped; give this process more memory",
                Size(left.max(0) as usize)
            );
        }
    }
}

fn log_stop(victim: &Account, bytes: usize) {
    let outcome = if victim.job().is_some() { "holds the job" } else { "has cancelled" };
    tracing::warn!(
        service = victim.service().label(),
        "memory is short: the memory guard {outcome} {}, which had allocated {} and reserved {}",
        victim.name(),
        Size(bytes),
        Size(victim.reserved())
    );
}

/// Has the recorder save which job has crashed, before the process ends.
fn report_crash(pools: &[Pool]) {
    for pool in pools {
        for account in pool.accounts() {
            let Some(signal) = alarm::signal_of(&account).map(crashes::name) else { continue };
            if let Some(job) = account.job() {
                pool.report(JobEvent::Crashed { job: job.clone(), signal });
            }
            let service = account.service().label();
            tracing::error!(service, "{signal} in {}; this is a bug in Ottla", account.name());
        }
    }
    alarm::end_crash(|| !pools.iter().any(Pool::has_unsaved_events));
}
