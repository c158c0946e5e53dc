//! Writes and reads the pages of a queue's timer index, and rebuilds the index from the log.
//!
//! The task exists only while there is such work. Its I/O runs on the blocking pool, outside the
//! share partition's lock, so deliveries go on meanwhile.

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use env::{Backoff, Env};
use replication::{Partition, Visibility};
use share::queue::{Page, PageJob, Record};
use wire::ErrorCode;

use super::scan::read_chunk;
use super::served::Served;
use super::timer_file::TimerFile;
use crate::share::partition::{Access, SharedPartition};
use crate::state::Broker;

/// The initial and maximum pause when nothing can be done, as while remote records are downloaded.
const RETRY: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(500));
/// The pause after a failed write. Pages are still read meanwhile.
const WRITE_RETRY: Duration = Duration::from_secs(10);

enum Step {
    Pages(PageJob, Option<Box<TimerFile>>),
    Rebuild(i64, Visibility),
    Wait,
}

fn next_step(served: &mut Served, can_write: bool) -> Option<Step> {
    served.is_indexing = served.machine.has_timer_work();
    if let Some(job) = served.machine.take_page_job(can_write) {
        Some(Step::Pages(job, served.timer_file.take()))
    } else if let Some(offset) = served.machine.rebuild_offset() {
        Some(Step::Rebuild(offset, served.settings.visibility))
    } else {
        served.is_indexing.then_some(Step::Wait)
    }
}

impl SharedPartition {
    /// Runs until the timer index has no more work.
    pub(super) async fn index_timers(self: Arc<Self>, weak: Weak<Broker>, env: Env) {
        let (mut retry, mut write_at) = (Backoff::new(RETRY.0, RETRY.1), env.now());
        while let Some(broker) = weak.upgrade() {
            let step = self.with_queue(&broker, |served| next_step(served, write_at <= env.now()));
            let Access::Done(Some(step)) = step else { return };
            let has_progressed = match step {
                Step::Pages(job, file) => {
                    if let Err(error) = self.move_pages(&broker, job, file).await {
                        let (group, partition) = (&*self.key.group_id, &self.replica);
                        tracing::warn!(group, ?partition, "I/O error in the timer index: {error}");
                        write_at = env.now() + WRITE_RETRY;
                    }
                    true
                }
                Step::Rebuild(offset, visibility) => {
                    self.rebuild(&broker, offset, visibility).await
                }
                Step::Wait => false,
            };
            drop(broker);
            if has_progressed {
                retry.reset();
            } else {
                env.sleep(retry.next(env.random())).await;
            }
        }
    }

    async fn move_pages(
        &self,
        broker: &Broker,
        job: PageJob,
        mut file: Option<Box<TimerFile>>,
    ) -> io::Result<()> {
        let (env, replica) = (broker.env.clone(), Arc::clone(&self.replica));
        let work = move || (run_job(&env, &replica, &job, &mut file), job, file);
        let (result, job, file) = broker.env.blocking(work).await;
        match (&result, &job) {
            (Ok(pages), _) | (Err(_), PageJob::Write(pages)) => {
                self.with_queue(broker, |served| {
                    served.timer_file = file;
                    served.machine.restore_pages(pages);
                });
            }
            // The next load rebuilds the index.
            (Err(_), PageJob::Read(_)) => {
                broker.shares.remove(self, ErrorCode::NotLeaderOrFollower)
            }
        }
        result.map(drop)
    }

    /// Reads one chunk of the log. Returns whether there was one.
    async fn rebuild(&self, broker: &Broker, offset: i64, visibility: Visibility) -> bool {
        let replica = Arc::clone(&self.replica);
        let work = move || {
            let mut timers = Vec::new();
            let next = read_chunk(&replica, visibility, offset, &mut |at, record: Record| {
                timers.extend(record.timer_ms().map(|_| (at, record)));
                true
            });
            // An unclean election has cut off the rest.
            let is_truncated = offset >= replica.log_end_offset() && replica.is_leader();
            next.map(|next| (timers, if is_truncated { i64::MAX } else { next }))
        };
        let Ok((timers, next)) = broker.env.blocking(work).await else { return false };
        self.with_queue(broker, |served| served.machine.rebuilt(&timers, next));
        next > offset
    }
}

/// Returns the pages that were read.
fn run_job(
    env: &Env,
    replica: &Partition,
    job: &PageJob,
    file: &mut Option<Box<TimerFile>>,
) -> io::Result<Vec<Page>> {
    let file = match file {
        Some(file) => file,
        None => file.insert(Box::new(TimerFile::create(env, &replica.place_and_size().0)?)),
    };
    match job {
        PageJob::Write(pages) => {
            pages.iter().try_for_each(|page| file.write(page)).map(|()| Vec::new())
        }
        PageJob::Read(slots) => slots.iter().map(|slot| file.read(*slot)).collect(),
    }
}
