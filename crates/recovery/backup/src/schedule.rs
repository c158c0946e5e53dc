//! Backups that a cluster takes by itself, and their retention.
//!
//! Every broker with the setting watches the location, which is the only shared state. The one with
//! the lowest ID takes a backup when one is due, and each other one a while later, if there still
//! is none.

use std::time::Duration;

use client_core::{BoxFuture, Cluster, ClusterSnapshot, Placement};
use object_storage::Store;
use parking_lot::{Mutex, MutexGuard};

use crate::brokers;
use crate::create::{CreateOptions, create_as};
use crate::lock::Purpose;
use crate::manifest::Summary;
use crate::repository::{self, BACKUPS, Listed};
use crate::secrets::Passphrase;
use crate::status::Status;
use crate::{Error, Progress, Retention, prune, topics};

/// The longest time between two looks at the location, and between the turns of two brokers.
const POLL_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Debug)]
pub struct ScheduleOptions {
    pub node_id: i32,
    pub interval: Duration,
    /// `None` keeps all backups.
    pub retention: Option<Duration>,
    pub passphrase: Option<Passphrase>,
    pub key_store: Option<encryption::KeyStore>,
}

#[derive(Debug)]
pub struct Schedule {
    store: Store,
    options: ScheduleOptions,
    status: Mutex<Status>,
}

impl Schedule {
    pub fn new(store: Store, options: ScheduleOptions) -> Self {
        let status =
            Status { location: store.to_string(), interval: options.interval, ..Status::default() };
        Schedule { store, options, status: Mutex::new(status) }
    }

    pub fn status(&self) -> Status {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Status> {
        self.status.lock()
    }

    /// Runs until it is dropped.
    pub fn run<'a>(&'a self, cluster: &'a Cluster) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let (mut known, poll) = (Vec::new(), (self.options.interval / 2).min(POLL_MAX));
            loop {
                let pause = self.turn(cluster, &mut known, poll).await.unwrap_or_else(|error| {
                    tracing::error!("the scheduled backup to {} failed: {error}", self.store);
                    let mut status = self.lock();
                    (status.error, status.is_running) = (Some(error.to_string()), false);
                    status.failures += 1;
                    poll
                });
                cluster.env().sleep(pause.min(poll)).await;
            }
        })
    }

    /// Takes a backup if it is this broker's turn, and returns how long there is nothing to do.
    async fn turn(
        &self,
        cluster: &Cluster,
        known: &mut Vec<Listed>,
        poll: Duration,
    ) -> Result<Duration, Error> {
        let env = cluster.env();
        let layout = brokers::snapshot(cluster, None).await?;
        // The backup of a cluster that waits to be restored must not be taken for the newest.
        if layout
            .topics
            .keys()
            .any(|name| !topics::is_left_out(name) && !system_topics::is_reserved(name))
        {
            self.lock().unprotected_since_ms.get_or_insert_with(|| env.clock().wall_ms());
        }
        let has_backups = self.refresh(&layout, known).await?;
        let Some(since_ms) = self.lock().unprotected_since_ms else { return Ok(poll) };
        let rank = Placement::lowest_id(layout.broker_ids()).ahead_of(self.options.node_id).len();
        let due = (poll * 2 * rank as u32).saturating_add(if has_backups {
            self.options.interval
        } else {
            Duration::ZERO
        });
        let age = Duration::from_millis(
            env.clock().wall_ms().saturating_sub(since_ms).try_into().unwrap_or(0),
        );
        if age < due {
            return Ok(due - age);
        }
        self.lock().is_running = true;
        let options = CreateOptions {
            passphrase: self.options.passphrase.clone(),
            key_store: self.options.key_store.clone(),
            ..CreateOptions::default()
        };
        let created =
            create_as(cluster, &self.store, &options, &Progress::default(), Purpose::OnlyBackup)
                .await?;
        self.lock().is_running = false;
        let Ok(created) = created else { return Ok(poll) };
        let Summary { id, bytes, new_bytes, .. } = &created.summary;
        tracing::info!(bytes, new_bytes, "created backup {id} in {}", self.store);
        if created.summary.lacks_secrets {
            tracing::warn!(
                "backup {id} lacks {}; set backup.passphrase",
                created.omitted.join(", and ")
            );
        }
        self.refresh(&layout, known).await?;
        if let Some(retention) = self.options.retention {
            let keep_within_ms = retention.as_millis().try_into().unwrap_or(i64::MAX);
            let retention = Retention {
                keep_last: 1,
                keep_within_ms,
                cluster_id: Some(layout.cluster_id.clone()),
            };
            // The next backup tries again.
            if let Err(error) = prune(env, &self.store, &retention, true).await {
                tracing::warn!("cannot delete old backups: {error}");
            }
        }
        Ok(Duration::ZERO)
    }

    /// Lists the location, and returns whether it has a backup of this cluster.
    async fn refresh(
        &self,
        layout: &ClusterSnapshot,
        known: &mut Vec<Listed>,
    ) -> Result<bool, Error> {
        *known = repository::list_in(&self.store, BACKUPS, known).await?;
        let own = known.iter().filter(|listed| listed.is_of(&layout.cluster_id));
        let backups: Vec<Summary> = own.flat_map(|listed| listed.summary.clone()).collect();
        let mut status = self.lock();
        if backups.last() != status.backups.last() {
            status.error = None;
        }
        status.unprotected_since_ms =
            backups.last().map(|newest| newest.time_ms).or(status.unprotected_since_ms);
        status.backups = backups;
        Ok(!status.backups.is_empty())
    }
}
