//! Runs the jobs that the settings of topics and groups define.
//!
//! A service declares a [`JobKind`] and implements [`Runner`]. The [`Scheduler`] of each broker does the
//! rest: placement, the owner's check, limits, holds, restarts, the status and the stop.

mod definition;
mod incidents;
mod scheduler;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use budget::{Exhausted, Service};
use client_core::{BoxFuture, ClientConfig};
use config::ServerConfig;
use env::Env;
pub use job_status::{Endpoint, JobState, JobStatus, RecordCounts};
use metadata::Image;
use requests::{JobDenial, Owner, Resource};
pub use system_topics::jobs::JobKind;
use tokio::sync::oneshot;

pub use self::definition::{Definition, placement, placement_needing};
pub use self::incidents::{Incidents, Journal, Occasion, OomKills, StoredIncidents};
pub use self::scheduler::{Job, Open, Scheduler};

/// Tells the host that a job has ended, by being dropped.
pub type Permit = Box<dyn Send>;

/// Why a job does not run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Halt {
    #[error("it is paused")]
    Paused,
    #[error("{0}")]
    Standby(String),
    #[error("{0}")]
    Blocked(String),
    /// It has endangered a broker's process.
    #[error("{0}")]
    Held(Exhausted),
    #[error("its task has crashed; see the broker's log")]
    Crashed,
}

/// The broker that runs a scheduler.
pub trait Host: Send + Sync {
    /// The metadata and the settings in force; `None` once the broker has stopped.
    fn state(&self) -> Option<(Arc<Image>, Arc<ServerConfig>)>;

    /// Checks that an owner exists, and may read a resource from a host.
    fn check_read(&self, owner: (&Owner, IpAddr), resource: Resource<'_>) -> Result<(), JobDenial>;

    /// Lets a job of the topic run, unless the topic or the service is held.
    fn admit(&self, topic: &str) -> Result<Permit, Halt>;

    /// The settings of a client that may do everything.
    fn client(&self) -> BoxFuture<'_, Result<ClientConfig, Halt>>;
}

/// Runs the jobs of one kind. The value has what they share, and is created for the first job.
pub trait Runner: Send + Sync + Sized + 'static {
    const KIND: &'static JobKind;
    const SERVICE: Service;
    /// How long a stopping broker waits for the jobs.
    const STOP_TIMEOUT: Duration;
    /// The state of a job whose task has crashed, which must agree with the service's own status.
    const CRASHED: JobState = JobState::Failed;
    /// A job is restarted when this changes.
    type Plan: Clone + PartialEq + Send;
    /// A handle to a job's counters, which outlast its restarts on one broker.
    type Status: Clone + Default + Send;
    /// What a [restart](Scheduler::restart) asks a job to do once.
    type Request: Default;

    /// The name and value of the setting that limits the jobs of one broker.
    fn limit(config: &ServerConfig) -> (&'static str, i32);

    /// Reads a job's settings. It is called after each change of the metadata.
    fn plan(
        job: &Definition<'_>,
        config: &ServerConfig,
        host: &dyn Host,
    ) -> Result<Self::Plan, Halt>;

    /// The broker that runs a job.
    fn broker(image: &metadata::Image, _config: &ServerConfig, name: &str) -> Option<i32> {
        crate::placement(image, name)
    }

    /// The thread of the jobs.
    fn env(&self) -> &Env;

    /// Returns the task, which must run until the sender of `stop` is dropped. It starts when the
    /// previous task has ended, whose plan `job` still has.
    ///
    /// `stop` gets a value instead if the job moves to another broker. Nothing waits for the task then.
    ///
    /// The task reserves memory from [`env::current_account`], and is dropped where it waits if that is
    /// stopped.
    fn run(
        &self,
        job: &mut Job<Self>,
        plan: Self::Plan,
        request: Self::Request,
        stop: oneshot::Receiver<()>,
    ) -> BoxFuture<'static, ()>;

    /// The group that has the offsets of a job that a topic defines.
    fn group(_job: &Definition<'_>) -> Option<String> {
        None
    }

    fn writes(job: &Definition<'_>) -> Vec<Endpoint>;

    /// The state, reason, lag and skipped records of a job that is not halted.
    fn health(status: &Self::Status, now_ms: i64) -> JobStatus;

    /// Logs under the service's own logger name.
    fn warn_blocked(name: &str, reason: &str);
}
