//! The threads that the tasks of a worker share.
//!
//! A task that computes or blocks holds up the others of its thread, so there are several threads for
//! each core. A task stays where it began: its producer, consumer and connections then hand records
//! to each other without waking another thread.

use std::io;
use std::sync::{Arc, Weak};

use env::Env;
use parking_lot::Mutex;

const THREADS_PER_CORE: usize = 4;
const THREADS_MIN: usize = 16;

/// A thread ends with its last task.
#[derive(Default)]
pub(crate) struct TaskThreads(Mutex<Vec<Weak<Env>>>);

impl TaskThreads {
    /// Returns a new thread, or at the limit the one with the fewest tasks. Each holder of the result
    /// counts as a task.
    pub(crate) fn choose(&self, env: &Env) -> io::Result<Arc<Env>> {
        let mut threads = self.0.lock();
        threads.retain(|thread| thread.strong_count() > 0);
        let is_full = threads.len() >= THREADS_MIN.max(THREADS_PER_CORE * env::cores());
        let least_busy = threads.iter().min_by_key(|thread| thread.strong_count());
        if let Some(thread) = least_busy.filter(|_| is_full).and_then(Weak::upgrade) {
            return Ok(thread);
        }
        let thread = Arc::new(env.separate_equal("connect tasks")?);
        threads.push(Arc::downgrade(&thread));
        Ok(thread)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_tasks_share_few_threads_evenly() {
        let env = Env::sim(1);
        let threads = TaskThreads::default();
        let limit = THREADS_MIN.max(THREADS_PER_CORE * env::cores());
        let tasks: Vec<_> = (0..5 * limit).map(|_| threads.choose(&env).unwrap()).collect();
        assert!(tasks.iter().all(|thread| Arc::strong_count(thread) == 5));
        drop(tasks);
        assert_eq!(Arc::strong_count(&threads.choose(&env).unwrap()), 1);
    }
}
