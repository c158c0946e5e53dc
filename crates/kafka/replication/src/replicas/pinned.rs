//! A copy of a deleted topic that cannot be evicted, and the slow work on it, which runs in the
//! background so that it does not delay the broker's metadata.

use std::collections::VecDeque;
use std::sync::Arc;

use encryption::Wanted;
use env::Env;
use log::{CleanupSettings, FlushJob, Log, LogSettings, TopicPartition, TrashedLog};
use parking_lot::Mutex;
use tokio::sync::Notify;

const PARALLEL_JOBS: usize = 4;

#[derive(Debug)]
pub(super) struct Pinned {
    pub(super) copy: TrashedLog,
    pub(super) recovered: Option<Result<Log, log::Error>>,
    job: Option<Arc<Mutex<Job>>>,
}

#[derive(Debug)]
pub(super) enum Work {
    /// Spares a restore the scan of the records that were not flushed at the deletion.
    Flush(TopicPartition, Box<FlushJob>),
    Recover {
        settings: Arc<LogSettings>,
        is_replicated: bool,
        now_ms: i64,
    },
    /// Removes the segments whose retention has passed.
    Expire {
        name: TopicPartition,
        settings: Arc<LogSettings>,
        is_replicated: bool,
        cleanup: CleanupSettings,
        now_ms: i64,
    },
}

/// Locked while it runs.
#[derive(Debug)]
struct Job {
    work: Option<Work>,
    copy: TrashedLog,
    recovered: Option<Result<Log, log::Error>>,
}

#[derive(Debug, Default)]
pub(super) struct Jobs {
    queue: Mutex<VecDeque<Arc<Mutex<Job>>>>,
    added: Notify,
}

impl Job {
    fn run(&mut self) {
        match self.work.take() {
            Some(Work::Flush(name, flush)) => {
                if let Err(error) = self.copy.flush(&name, &flush) {
                    tracing::info!("cannot flush {name} in the trash: {error}");
                }
            }
            Some(Work::Expire { name, settings, is_replicated, cleanup, now_ms }) => {
                let log = self.copy.load(settings, is_replicated, now_ms);
                if let Err(error) = log.and_then(|it| self.copy.expire(it, &name, &cleanup, now_ms))
                {
                    tracing::info!("cannot apply retention to {name} in the trash: {error}");
                }
            }
            Some(Work::Recover { settings, is_replicated, now_ms }) => {
                self.recovered = Some(self.copy.load(settings, is_replicated, now_ms));
            }
            None => {}
        }
    }
}

impl Jobs {
    /// Waits for jobs, and runs those that are queued by then.
    pub(super) async fn run_next(&self, env: &Env) {
        self.added.notified().await;
        let jobs = std::mem::take(&mut *self.queue.lock());
        let mut running = VecDeque::new();
        for job in jobs {
            running.push_back(env.blocking(move || job.lock().run()));
            if running.len() == PARALLEL_JOBS
                && let Some(oldest) = running.pop_front()
            {
                oldest.await;
            }
        }
        for job in running {
            job.await;
        }
    }
}

impl Pinned {
    pub(super) fn new(copy: TrashedLog) -> Self {
        Self { copy, recovered: None, job: None }
    }

    /// Queues work. The copy must be idle.
    pub(super) fn start(&mut self, work: Work, jobs: &Jobs) {
        jobs.queue.lock().push_back(self.add_job(work));
        jobs.added.notify_one();
    }

    /// As [`start`](Self::start), but the caller does the work by calling the result.
    pub(super) fn prepare(&mut self, work: Work) -> impl FnOnce() + use<> {
        let job = self.add_job(work);
        move || job.lock().run()
    }

    fn add_job(&mut self, work: Work) -> Arc<Mutex<Job>> {
        let job = Job { work: Some(work), copy: self.copy.clone(), recovered: None };
        let job = Arc::new(Mutex::new(job));
        self.job = Some(Arc::clone(&job));
        self.recovered = None;
        job
    }

    /// Takes the result of a job that has ended. Returns whether the copy is idle.
    pub(super) fn poll(&mut self) -> bool {
        let has_ended = |job: &Mutex<Job>| job.try_lock().is_some_and(|it| it.work.is_none());
        if self.job.as_deref().is_some_and(has_ended) {
            self.finish();
        }
        self.job.is_none()
    }

    /// Waits for the job, or runs it here. Blocks on disk I/O.
    pub(super) fn finish(&mut self) {
        let Some(shared) = self.job.take() else { return };
        let mut job = shared.lock();
        job.run();
        (self.copy, self.recovered) = (job.copy.clone(), job.recovered.take());
    }

    /// The data key that the recovery waits for.
    pub(super) fn wanted(&self) -> Option<&Wanted> {
        match &self.recovered {
            Some(Err(log::Error::NoKey { wanted, .. })) => wanted.as_deref(),
            _ => None,
        }
    }

    pub(super) fn discard(mut self) {
        if let Some(job) = &self.job {
            job.lock().work = None;
        }
        self.finish();
        self.copy.dir.discard(vec![self.copy.path()]);
    }
}
