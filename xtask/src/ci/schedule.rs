//! Runs several steps at a time.

use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicUsize, Ordering};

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
