//! Runs several steps at a time, and estimates how long that takes.

use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::steps::{Phase, Step};

/// Returns the declared time of the steps, in their order and without builds.
pub(super) fn minutes(steps: &[&Step], jobs: NonZeroUsize) -> u64 {
    let of_phase = |phase: &[&Step]| {
        let mut timeline = Timeline::new(jobs);
        phase.iter().map(|step| timeline.add(step.minutes)).max()
    };
    let phases = steps.chunk_by(|a, b| a.phase == b.phase);
    phases.filter(|phase| phase[0].phase != Phase::Build).filter_map(of_phase).sum()
}

/// When steps would start and end if each took its declared minutes.
pub(super) struct Timeline {
    jobs: NonZeroUsize,
    /// In ascending order.
    ends: Vec<u64>,
}

impl Timeline {
    pub(super) fn new(jobs: NonZeroUsize) -> Self {
        Self { jobs, ends: Vec::new() }
    }

    pub(super) fn next_start(&self) -> u64 {
        self.ends.iter().nth_back(self.jobs.get() - 1).copied().unwrap_or_default()
    }

    /// Adds a step, and returns its end.
    pub(super) fn add(&mut self, minutes: u64) -> u64 {
        let end = self.next_start() + minutes;
        self.ends.insert(self.ends.partition_point(|it| *it < end), end);
        end
    }
}

/// Starts the steps in their order, and returns their results in that order.
pub(super) fn run<S: Sync, T: Send>(
    steps: &[S],
    jobs: NonZeroUsize,
    run_step: impl Fn(&S) -> T + Sync,
) -> Vec<T> {
    let next = AtomicUsize::new(0);
    let run_next = || {
        let index = next.fetch_add(1, Ordering::Relaxed);
        Some((index, run_step(steps.get(index)?)))
    };
    let mut results: Vec<(usize, T)> = std::thread::scope(|scope| {
        let work = || std::iter::from_fn(run_next).collect::<Vec<_>>();
        let workers: Vec<_> = (0..steps.len().min(jobs.get())).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("no step panics")).collect()
    });
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn a_step_starts_when_a_job_is_free() {
        let mut timeline = Timeline::new(NonZeroUsize::new(2).unwrap());
        assert_eq!([5, 3, 3, 2].map(|minutes| timeline.add(minutes)), [5, 3, 6, 7]);
    }

    #[test]
    fn as_many_steps_overlap_as_there_are_jobs() {
        let (pair, running) = (Barrier::new(2), AtomicUsize::new(0));
        let results = run(&[1, 2, 3, 4, 5, 6], NonZeroUsize::new(2).unwrap(), |step| {
            let others = running.fetch_add(1, Ordering::SeqCst);
            pair.wait();
            running.fetch_sub(1, Ordering::SeqCst);
            (*step, others < 2)
        });
        assert_eq!(results, [1, 2, 3, 4, 5, 6].map(|step| (step, true)));
    }
}
