//! Statistics over time. Times are in ms since the Unix epoch.

use std::time::Duration;

use parking_lot::Mutex;

use crate::store::State;

/// Kafka's default of `metrics.sample.window.ms`.
const WINDOW_MS: i64 = 30_000;

#[derive(Clone, Copy, Debug, Default)]
struct Window {
    began: i64,
    count: f64,
    sum: f64,
    max: f64,
}

/// The values of the current window and the one before.
#[derive(Debug, Default)]
pub(crate) struct Recent(Mutex<[Window; 2]>);

impl Recent {
    pub(crate) fn record(&self, value: f64, now: i64) {
        let mut windows = self.0.lock();
        let [current, previous] = &mut *windows;
        if !(0..WINDOW_MS).contains(&(now - current.began)) {
            *previous = std::mem::replace(current, Window { began: now, ..Window::default() });
        }
        current.count += 1.0;
        current.sum += value;
        current.max = current.max.max(value);
    }

    pub(crate) fn record_ms(&self, time: Duration, now: i64) {
        self.record(time.as_secs_f64() * 1_000.0, now);
    }

    fn windows(&self, now: i64) -> impl Iterator<Item = Window> {
        let windows = *self.0.lock();
        windows.into_iter().filter(move |it| it.count > 0.0 && now - it.began < 2 * WINDOW_MS)
    }

    pub(crate) fn max(&self, now: i64) -> Option<f64> {
        self.windows(now).map(|it| it.max).reduce(f64::max)
    }

    pub(crate) fn average(&self, now: i64) -> Option<f64> {
        let sums = self.windows(now).map(|it| (it.sum, it.count));
        sums.reduce(|a, b| (a.0 + b.0, a.1 + b.1)).map(|it| it.0 / it.1)
    }
}

/// How long a task has been in its states.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StateTimes {
    current: Option<(State, i64)>,
    running: f64,
    paused: f64,
    all: f64,
}

impl StateTimes {
    pub(crate) fn enter(&mut self, state: State, now: i64) {
        let Some((left, since)) = self.current.replace((state, now)) else { return };
        let time = (now - since).max(0) as f64;
        self.all += time;
        match left {
            State::Running => self.running += time,
            State::Paused => self.paused += time,
            _ => {}
        }
    }

    /// The fractions of the time running, and paused.
    pub(crate) fn ratios(mut self, now: i64) -> [f64; 2] {
        self.enter(State::Unassigned, now);
        [self.running, self.paused].map(|it| it / self.all.max(1.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_values_expire() {
        let recent = Recent::default();
        recent.record(9.0, 0);
        recent.record(1.0, 40_000);
        let seen = [50_000, 70_000, 100_000].map(|now| recent.average(now).zip(recent.max(now)));
        assert_eq!(seen, [Some((5.0, 9.0)), Some((1.0, 1.0)), None]);
    }

    #[test]
    fn a_failed_task_neither_runs_nor_pauses() {
        let mut times = StateTimes::default();
        times.enter(State::Running, 0);
        times.enter(State::Paused, 20);
        times.enter(State::Failed, 30);
        assert_eq!(times.ratios(40), [0.5, 0.25]);
    }
}
