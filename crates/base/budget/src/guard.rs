//! The decisions of the memory guard.
//!
//! The guard takes a *look* now and then: it reads how many bytes are *left* until the kernel would
//! kill the process. It keeps a *margin* of them free. Once that is breached, it stops accounts until
//! their memory would restore one and a half margins.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::{Account, Exhausted, JobId, Meter, Pool};

const MARGIN_DIVISOR: usize = 8;
const MARGIN_MIN: usize = 16 << 20;
const MARGIN_MAX: usize = 1 << 30;
/// A stopped account is expected to free its memory until its meter has stood still for this long.
const GRACE: Duration = Duration::from_secs(1);
/// Memory that was not reserved counts so many times more in the choice of a victim.
const UNRESERVED_WEIGHT: usize = 3;

/// The state of the guard between its looks.
#[derive(Debug)]
pub struct Guard {
    memory: usize,
    margin: i64,
    relief: Option<Relief>,
    /// The bytes that were left at the previous look, and those on all meters.
    previous: Option<(i64, i64)>,
    /// The growth that no meter explains, by the jobs that were running when it was seen.
    unexplained: BTreeMap<JobId, i64>,
}

/// What the latest stops are expected to bring.
#[derive(Debug)]
struct Relief {
    /// The bytes that would be left without the stopped accounts.
    left: i64,
    /// What the other accounts had allocated then.
    living: i64,
    stopped: Vec<Arc<Meter>>,
    /// The sum of those meters, and since when it has been so.
    stopped_bytes: i64,
    since: Duration,
}

fn allocated(account: &Account) -> i64 {
    account.meter().bytes() as i64
}

fn living(accounts: &[Account]) -> impl Iterator<Item = &Account> {
    accounts.iter().filter(|account| !account.is_stopped())
}

fn sum(meters: &[Arc<Meter>]) -> i64 {
    meters.iter().map(|meter| meter.bytes() as i64).sum()
}

impl Guard {
    /// `memory` is the limit of the process in bytes.
    #[must_use]
    pub fn new(memory: usize) -> Self {
        let margin = (memory / MARGIN_DIVISOR).clamp(MARGIN_MIN, MARGIN_MAX) as i64;
        Self { memory, margin, relief: None, previous: None, unexplained: BTreeMap::new() }
    }

    #[must_use]
    pub fn margin(&self) -> i64 {
        self.margin
    }

    /// Returns whether stopped accounts are still expected to free their memory.
    #[must_use]
    pub fn awaits_relief(&self) -> bool {
        self.relief.is_some()
    }

    /// Begins a look. `now` is the time since any fixed moment.
    pub fn observe(&mut self, accounts: &[Account], left: i64, now: Duration) {
        if let Some(relief) = &mut self.relief {
            let bytes = sum(&relief.stopped);
            if std::mem::replace(&mut relief.stopped_bytes, bytes) != bytes {
                relief.since = now;
            }
        }
        self.relief.take_if(|relief| now.saturating_sub(relief.since) >= GRACE);

        let metered = accounts.iter().map(allocated).sum();
        let Some((left_before, metered_before)) = self.previous.replace((left, metered)) else {
            return;
        };
        let growth = left_before - left - (metered - metered_before).max(0);
        if growth > 0 {
            let running = accounts.iter().filter(|account| account.meter().is_running());
            for job in running.filter_map(Account::job) {
                *self.unexplained.entry(job.clone()).or_default() += growth;
            }
        } else {
            self.unexplained.retain(|_, bytes| {
                *bytes += growth;
                *bytes > 0
            });
        }
    }

    /// Keeps a pool from granting what would breach the margin, so that its users spill or wait.
    pub fn restrain(&self, pool: &Pool, left: i64) {
        let free = pool.limit().saturating_sub(pool.reserved());
        pool.withhold(free.saturating_sub(usize::try_from(left - self.margin).unwrap_or(0)));
    }

    /// Returns the job that is to blame if the process is killed for its memory now. That is evidence
    /// too weak to stop the job, since the broker may have grown while it ran.
    #[must_use]
    pub fn suspect(&self, left: i64) -> Option<&JobId> {
        let (job, bytes) = self.unexplained.iter().max_by_key(|(_, bytes)| **bytes)?;
        (left < 2 * self.margin && *bytes >= self.margin).then_some(job)
    }

    /// Returns the accounts to stop, if any.
    #[must_use]
    pub fn victims(&self, accounts: &[Account], left: i64) -> Vec<Account> {
        let expected = self.expected(accounts, left);
        if expected >= self.margin {
            return Vec::new();
        }
        // A held job needs a person, so a small one goes only when nothing else is left.
        let is_dire = expected < self.margin / 2;
        let is_large = |account: &&Account| {
            let divisor = if account.job().is_none() || is_dire { 256 } else { 8 };
            allocated(account) >= self.margin / divisor
        };
        let mut ranked = BTreeMap::new();
        for (position, account) in living(accounts).filter(is_large).enumerate() {
            let bytes = account.meter().bytes();
            let score = bytes + UNRESERVED_WEIGHT * bytes.saturating_sub(account.reserved());
            ranked.insert((Reverse(score), position), account);
        }
        if ranked.values().copied().map(allocated).sum::<i64>() < self.margin / 2 {
            // The memory is the broker's or another process's.
            return Vec::new();
        }
        let mut lacking = self.margin + self.margin / 2 - expected;
        let mut victims = Vec::new();
        for account in ranked.into_values() {
            if lacking > 0 {
                lacking -= allocated(account);
                victims.push(account.clone());
            }
        }
        victims
    }

    /// Stops the [victims](Self::victims) among the accounts.
    pub fn stop(&mut self, victims: &[Account], accounts: &[Account], left: i64, now: Duration) {
        let left = self.expected(accounts, left) + victims.iter().map(allocated).sum::<i64>();
        let mut stopped = self.relief.take().map(|relief| relief.stopped).unwrap_or_default();
        stopped.retain(|meter| meter.bytes() > 0);
        for victim in victims {
            stopped.push(Arc::clone(victim.meter()));
            victim.stop(Exhausted::by_guard(victim.meter().bytes(), self.memory));
        }
        let living = living(accounts).map(allocated).sum();
        self.relief =
            Some(Relief { left, living, stopped_bytes: sum(&stopped), stopped, since: now });
    }

    /// Returns what will be left once the stopped accounts are gone. If one of them keeps growing, that
    /// is no reason to stop others.
    fn expected(&self, accounts: &[Account], left: i64) -> i64 {
        let Some(relief) = &self.relief else { return left };
        let growth = living(accounts).map(allocated).sum::<i64>() - relief.living;
        left.max(relief.left - growth.max(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Service;

    const MIB: i64 = 1 << 20;

    /// Its margin is 64 MiB.
    fn guard() -> Guard {
        Guard::new(512 << 20)
    }

    fn with(account: Account, mib: usize) -> Account {
        account.meter().add(mib << 20);
        account
    }

    fn job(pool: &Pool, name: &str, mib: usize) -> Account {
        with(pool.start_job(&JobId::new(Service::Sql, None, name)).unwrap(), mib)
    }

    /// Returns the names of the accounts that a look stops.
    fn look(guard: &mut Guard, pool: &Pool, left_mib: i64, ms: u64) -> Vec<String> {
        let accounts = pool.accounts();
        let now = Duration::from_millis(ms);
        guard.observe(&accounts, left_mib * MIB, now);
        let victims = guard.victims(&accounts, left_mib * MIB);
        if !victims.is_empty() {
            guard.stop(&victims, &accounts, left_mib * MIB, now);
        }
        victims.iter().map(|account| account.name().to_owned()).collect()
    }

    #[test]
    fn what_the_accounting_has_missed_goes_first() {
        let pool = Pool::new(1 << 30);
        let honest = job(&pool, "honest", 200);
        let _reserved = honest.try_reserve(200 << 20).unwrap();
        let _runaway = job(&pool, "runaway", 100);
        let mut guard = guard();
        assert!(look(&mut guard, &pool, 64, 0).is_empty());
        assert_eq!(look(&mut guard, &pool, 60, 1), ["runaway"]);
        assert_eq!(pool.held_jobs().len(), 1);
    }

    #[test]
    fn others_are_spared_while_the_victim_grows_or_frees() {
        let pool = Pool::new(1 << 30);
        let _other = job(&pool, "other", 50);
        let runaway = job(&pool, "runaway", 300);
        let mut guard = guard();
        assert_eq!(look(&mut guard, &pool, 60, 0), ["runaway"]);
        for second in 1..5 {
            runaway.meter().add(10 << 20);
            assert!(look(&mut guard, &pool, 60 - 10 * second as i64, second * 1_000).is_empty());
        }
        // Its memory has not come back.
        assert_eq!(look(&mut guard, &pool, 20, 6_000), ["other"]);
    }

    #[test]
    fn many_small_queries_are_stopped_as_they_grow() {
        let pool = Pool::new(1 << 30);
        let open = |number: usize| with(pool.account(Service::Sql, &number.to_string()), 4);
        let queries: Vec<_> = (0..100).map(open).collect();
        let mut guard = guard();
        assert_eq!(look(&mut guard, &pool, 60, 0).len(), 9);
        assert!(look(&mut guard, &pool, 60, 1).is_empty());
        queries[50].meter().add(40 << 20);
        assert_eq!(look(&mut guard, &pool, 20, 2), ["50"]);
    }

    #[test]
    fn jobs_are_not_held_for_the_memory_of_the_broker() {
        let pool = Pool::new(1 << 30);
        let mut jobs = vec![job(&pool, "view", 20)];
        assert!(look(&mut guard(), &pool, 1, 0).is_empty());
        jobs.extend((0..100).map(|number| job(&pool, &number.to_string(), 1)));
        assert!(look(&mut guard(), &pool, 40, 0).is_empty());
        assert_eq!(look(&mut guard(), &pool, 30, 0).len(), 47);
    }

    #[test]
    fn growth_without_a_meter_makes_the_running_job_a_suspect() {
        let pool = Pool::new(1 << 30);
        let [_idle, busy] = ["idle", "busy"].map(|name| job(&pool, name, 1));
        busy.meter().enter();
        let mut guard = guard();
        for left_mib in [400, 200, 100] {
            assert!(look(&mut guard, &pool, left_mib, 0).is_empty());
        }
        assert_eq!([guard.suspect(200 * MIB), guard.suspect(100 * MIB)], [None, busy.job()]);
        look(&mut guard, &pool, 400, 0);
        assert_eq!(guard.suspect(100 * MIB), None);
    }

    #[test]
    fn the_pool_grants_no_more_than_is_left() {
        let pool = Pool::new(200 << 20);
        let account = pool.account(Service::Sql, "sort");
        guard().restrain(&pool, 184 * MIB);
        assert!(account.try_reserve(100 << 20).is_err() && account.try_reserve(90 << 20).is_ok());
        guard().restrain(&pool, 400 * MIB);
        account.try_reserve(150 << 20).unwrap();
    }
}
