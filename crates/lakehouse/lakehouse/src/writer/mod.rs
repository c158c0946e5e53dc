//! The writer of one table. After any failure it drops what is not committed, and starts again from
//! the table.

mod adoption;
mod batch;
mod deleted_keys;
mod errors_table;
mod read_rules;
mod rebuild;
mod registry;
mod replay;
mod rewrite;
mod rollback;
mod session;
mod start;
mod target;
#[cfg(test)]
mod tests;
mod tombstones;
mod upkeep;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use checkpoint::Position;
use client_core::BoxFuture;
use env::Backoff;
use iceberg_catalog::{Source, TableName};
use table_admin::Cause;
use tokio::sync::oneshot;

pub(crate) use self::adoption::Adoption;
use self::rebuild::Rebuild;
pub(crate) use self::rebuild::staged_names;
use self::session::Session;
pub(crate) use self::upkeep::{AUDIT_INTERVAL, between_turns, turns};
use crate::error::Error;
use crate::log::{Group, Log};
use crate::settings::{Request, TableSettings};
use crate::shared::Shared;
use crate::status::{SharedStatus, State};
use crate::upsert::Index;

/// Between two measurements of the lag.
const LAG_INTERVAL: Duration = Duration::from_secs(5);

/// Carries out `request`, and writes the table until `stop` is sent or dropped. What is not
/// committed by then is read again by the next writer.
pub fn run(
    shared: Arc<Shared>,
    settings: TableSettings,
    request: Request,
    status: SharedStatus,
    stop: oneshot::Receiver<()>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let name = TableName::new(&settings.namespace, &settings.name);
        let job = Job { shared, settings, name, status, accepts_loss: request.accept_data_loss };
        tokio::select! {
            biased;
            _ = stop => {}
            never = Box::pin(job.run(request)) => match never {},
            never = Box::pin(job.keep_auditing()) => match never {},
        }
    })
}

/// What is fixed while a writer runs.
#[derive(Clone)]
struct Job {
    shared: Arc<Shared>,
    settings: TableSettings,
    name: TableName,
    status: SharedStatus,
    /// Whether this writer was asked for a rebuild that may lose rows.
    accepts_loss: bool,
}

/// What a writer keeps when it starts again.
struct Retained {
    /// The part of the user's request that is not carried out yet.
    request: Request,
    /// By partition: `resume --skip` applies to the records before this offset.
    skip_before: Vec<i64>,
    skip_only: Option<Cause>,
    rebuild: Rebuild,
    index: Index,
    /// Where this writer last started or committed.
    positions: Vec<Position>,
    backoff: Backoff,
}

impl Retained {
    fn skips(&self, cause: Cause, partition: i32, offset: i64) -> bool {
        self.skip_only.is_none_or(|only| only == cause)
            && self.skip_before.get(partition as usize).is_some_and(|end| offset < *end)
    }
}

impl Job {
    fn log(&self) -> Log<'_> {
        Log::new(&self.shared, &self.settings)
    }

    fn source(&self) -> Source {
        Source {
            topic: self.settings.topic.to_string(),
            topic_id: self.settings.topic_id.to_string(),
        }
    }

    fn now_ms(&self) -> i64 {
        self.shared.env.clock().wall_ms()
    }

    /// Makes this the status's last error, and logs it unless it repeats.
    fn report(&self, error: &str) {
        let last = self.status.lock().last_error.replace((self.now_ms(), error.to_owned()));
        if last.is_none_or(|(_, last)| last != error) {
            tracing::warn!("table {}: {error}", self.name);
        }
    }

    async fn run(&self, request: Request) -> Infallible {
        let (cause, reason) = self.write(request).await;
        self.status.lock().cause = Some(cause);
        self.report(&reason);
        self.status.lock().state = State::Stopped(reason);
        loop {
            self.measure_lag().await;
            self.shared.env.sleep(LAG_INTERVAL).await;
        }
    }

    /// Returns why the table has stopped.
    async fn write(&self, request: Request) -> (Cause, String) {
        let env = &self.shared.env;
        let backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(30));
        let mut retained = Retained {
            request,
            skip_before: Vec::new(),
            skip_only: request.only,
            rebuild: Rebuild::None,
            index: Index::new(&self.shared.keys),
            positions: Vec::new(),
            backoff,
        };
        loop {
            let Err(error) = tokio::select! {
                biased;
                ended = Box::pin(self.sessions(&mut retained)) => ended,
                never = self.watch() => match never {},
            };
            match error {
                Error::Stop(reason) => return (Cause::Other, reason),
                Error::Skippable(cause, reason) => return (cause, reason),
                Error::Retry(reason) | Error::Conflict(reason) => {
                    self.report(&reason);
                    self.status.lock().state = State::Retrying(reason);
                }
            }
            let retry_at = env.now() + retained.backoff.next(env.random());
            tokio::select! {
                biased;
                () = self.measure_lag() => env.sleep_until(retry_at).await,
                () = env.sleep_until(retry_at) => {}
            }
        }
    }

    /// Writes the staged table of a rebuild, if there is one, and then the table.
    async fn sessions(&self, retained: &mut Retained) -> Result<Infallible, Error> {
        loop {
            let staged = Box::pin(rebuild::prepare(self, retained)).await?;
            self.status.lock().is_rebuilding = staged.is_some();
            let job = Job { name: staged.unwrap_or_else(|| self.name.clone()), ..self.clone() };
            let exists = Session::run(&job, retained).await?;
            retained.rebuild = Box::pin(rebuild::end(self, job.name, exists)).await?;
        }
    }

    /// Keeps the status current during a long step. A store that hangs takes minutes to fail.
    async fn watch(&self) -> Infallible {
        loop {
            self.shared.env.sleep(LAG_INTERVAL).await;
            self.status.lock().step_time += LAG_INTERVAL;
            if self.status.lock().is_slow() {
                self.measure_lag().await;
            }
        }
    }

    async fn measure_lag(&self) {
        let lag = Group(self.log()).lag().await.ok();
        self.status.lock().lag = lag;
    }
}
