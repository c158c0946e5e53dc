//! Sets up the memory pool of a process, and reports its use.

use std::collections::BTreeMap;

use budget::{JobId, Pool, Service};
use env::Env;
use metrics::Text;
use metrics::table::memory as rows;
use node::StartError;

/// Sizes the pool by the value of [`budget::SETTING`], and starts the guard.
///
/// # Errors
/// The value is invalid, or the guard's thread cannot be created.
pub fn open_memory_pool(env: &Env, value: Option<&str>) -> Result<(), StartError> {
    let pool = env.memory_pool();
    if let Some(bytes) = service_config::pool_bytes(value)? {
        if bytes as u64 >= env.memory() {
            tracing::warn!(
                "{} is {bytes}, but this process has only {} bytes of memory",
                budget::SETTING,
                env.memory()
            );
        }
        pool.set_limit(bytes);
    }
    env.guard_memory().map_err(StartError::Thread)
}

/// The reserved and the allocated bytes.
type Use = [usize; 2];

pub(crate) fn write_metrics(pool: &Pool, text: &mut Text) {
    let mut allocated = [0; Service::ALL.len()];
    let mut jobs: BTreeMap<JobId, Use> = BTreeMap::new();
    for account in pool.accounts() {
        let bytes = account.meter().bytes();
        allocated[account.service() as usize] += bytes;
        if let Some(job) = account.job() {
            let [reserved, allocated] = jobs.entry(job.clone()).or_default();
            *reserved += account.reserved();
            *allocated += bytes;
        }
    }
    text.family(&rows::POOL).sample([], pool.limit());
    let usage = Service::ALL.map(|service| pool.usage(service));
    for (metric, values) in [
        (&rows::RESERVED, usage.map(|it| it.reserved as u64)),
        (&rows::ALLOCATED, allocated.map(|bytes: usize| bytes as u64)),
        (&rows::WAITING, usage.map(|it| it.waiting as u64)),
        (&rows::REFUSALS, usage.map(|it| it.refusals)),
        (&rows::STOPS, usage.map(|it| it.stops)),
    ] {
        let mut family = text.family(metric);
        for (service, value) in Service::ALL.into_iter().zip(values) {
            family.sample([service.label()], value);
        }
    }
    for (column, metric) in [&rows::JOB_RESERVED, &rows::JOB_ALLOCATED].into_iter().enumerate() {
        let mut family = text.family(metric);
        for (job, bytes) in &jobs {
            family.sample(labels(job), bytes[column]);
        }
    }
    let mut family = text.family(&rows::JOB_HELD);
    for job in pool.held_jobs() {
        family.sample(labels(&job), true);
    }
}

fn labels(job: &JobId) -> [&str; 3] {
    [job.service.label(), job.tenant.as_deref().unwrap_or_default(), &job.name]
}
