//! Finds data threads that are stuck in a poll, and has them replaced.

use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use super::Runner;

/// A thread that waits for a disk or a lock is replaced once its poll has taken this long.
const BLOCKED_MAX: Duration = Duration::from_millis(1);
/// The same for a thread that computes, or whose state is unknown.
const RUNNING_MAX: Duration = Duration::from_millis(50);

/// A check costs about as much as a request, so there is one in this many polls.
const POLLS_PER_CHECK: u32 = 32;
const BUSY_PERIOD: Duration = Duration::from_millis(10);
const IDLE_PERIOD: Duration = Duration::from_secs(1);
/// Stalls come in series, so the period is at most the time since the last one, divided by this.
const CALMING: u32 = 32;

/// Its thread ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Watchdog(Sender<Weak<Runner>>);

impl Watchdog {
    pub(crate) fn start() -> io::Result<Self> {
        let (sender, added) = channel();
        std::thread::Builder::new().name("watchdog".to_owned()).spawn(move || watch(&added))?;
        Ok(Self(sender))
    }

    pub(crate) fn add(&self, runner: &Arc<Runner>) {
        _ = self.0.send(Arc::downgrade(runner));
    }
}

fn watch(added: &Receiver<Weak<Runner>>) {
    let (mut runners, mut period, mut last_stall) = (Vec::new(), BUSY_PERIOD, None);
    loop {
        match added.recv_timeout(period) {
            Ok(runner) => runners.push(runner),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        let (mut polls, mut is_polling) = (0, false);
        for runner in runners.iter().filter_map(Weak::upgrade) {
            let turns = &runner.queue.turns;
            polls += turns.take_count();
            let Some(turn) = turns.current() else { continue };
            let age = turns.age(turn);
            if age < BLOCKED_MAX {
                continue;
            }
            is_polling = true;
            let is_blocked = runner.is_blocked();
            if is_due(age, is_blocked, turns.stalled())
                && runner.replace(turn)
                && is_blocked == Some(true)
            {
                last_stall = Some(Instant::now());
            }
        }
        period = next_period(period, polls, last_stall.map(|at| at.elapsed()));
        if is_polling {
            period = period.min(BUSY_PERIOD);
        }
    }
}

/// Whether to replace a thread whose poll has this age, while so many others are stalled.
fn is_due(age: Duration, is_blocked: Option<bool>, stalled: usize) -> bool {
    match is_blocked {
        Some(true) => true,
        // More threads that compute would only take more memory, and the quorum's processor.
        Some(false) => age >= RUNNING_MAX && stalled == 0,
        None => age >= RUNNING_MAX,
    }
}

fn next_period(last: Duration, polls: u64, since_stall: Option<Duration>) -> Duration {
    // A pause in the traffic at most doubles it.
    let polls = u32::try_from(polls).unwrap_or(u32::MAX).max(POLLS_PER_CHECK / 2);
    let period = (last * POLLS_PER_CHECK / polls).clamp(BUSY_PERIOD, IDLE_PERIOD);
    since_stall.map_or(period, |since| (since / CALMING).clamp(BLOCKED_MAX, period))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_computing_thread_is_replaced_at_a_time() {
        assert!(is_due(RUNNING_MAX, Some(false), 0));
        assert!(!is_due(RUNNING_MAX, Some(false), 1));
        assert!(!is_due(BLOCKED_MAX, Some(false), 0));
        assert!(is_due(BLOCKED_MAX, Some(true), 9));
    }

    #[test]
    fn checks_follow_the_load_and_recent_stalls() {
        let ms = Duration::from_millis;
        assert_eq!(next_period(ms(10), 0, None), ms(20));
        assert_eq!(next_period(ms(1000), 5, None), ms(1000));
        assert_eq!(next_period(ms(1000), 320, None), ms(100));
        assert_eq!(next_period(ms(1000), 100_000, None), ms(10));
        assert_eq!(next_period(ms(1000), 0, Some(ms(0))), ms(1));
        assert_eq!(next_period(ms(1000), 0, Some(ms(3200))), ms(100));
    }
}
