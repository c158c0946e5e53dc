//! The settings of a writer's maintenance, and the audit of the tables that get none.
//!
//! A stopped table, or the one that a rebuild replaces, is not changed: its repair may need any
//! snapshot, and its rows may be another topic's.

use std::convert::Infallible;
use std::time::Duration;

use env::Instant;
use iceberg::maintenance::Erasure;

use super::Job;
use crate::error::Error;
use crate::maintenance::{Maintenance, Turn};
use crate::status::State;
use crate::table::Table;

const AUDIT_INTERVAL: Duration = Duration::from_mins(10);

impl Job {
    fn erasure(&self) -> Option<Erasure> {
        Erasure::new(self.settings.config.erasure_delay_ms, self.settings.config.commit_interval_ms)
    }

    /// Whether this writer removes deleted rows from the files.
    pub(super) fn erases(&self) -> bool {
        self.settings.config.maintenance_enable && self.settings.config.erasure_delay_ms >= 0
    }

    /// Shortens an interval to what the erasure needs.
    pub(super) fn between_turns(&self, longest: Duration) -> Duration {
        let turn_ms = self.erasure().map_or(i64::MAX, Erasure::turn_ms);
        longest.min(Duration::from_millis(turn_ms.unsigned_abs()))
    }

    /// For the table and for its errors table.
    pub(super) fn turns<'a>(
        &'a self,
        deadline: Instant,
        warn: &'a (dyn Fn(&str) + Sync),
    ) -> [Turn<'a>; 2] {
        let config = &self.settings.config;
        [config.retention_ms, config.errors_retention_ms].map(|row_retention_ms| Turn {
            is_enabled: config.maintenance_enable,
            retention_ms: config.snapshot_retention_ms,
            row_retention_ms,
            erasure: self.erasure(),
            deadline,
            memory_bytes: self.shared.maintenance_bytes(),
            lock: &self.shared.maintenance,
            warn,
        })
    }

    fn is_maintained(&self) -> bool {
        let status = self.status.lock();
        status.state == State::Running && !status.is_rebuilding
    }

    pub(super) async fn keep_auditing(&self) -> Infallible {
        let mut audits = <[Maintenance; 2]>::default();
        loop {
            self.shared.env.sleep(self.between_turns(AUDIT_INTERVAL)).await;
            if self.is_maintained() || self.erasure().is_none() {
                continue;
            }
            match Box::pin(self.audit(&mut audits)).await {
                _ if self.is_maintained() => {}
                Ok(overdue) => self.status.lock().erasure_overdue = overdue,
                Err(error) => tracing::warn!("cannot check the erasure of {}: {error}", self.name),
            }
        }
    }

    async fn audit(&self, audits: &mut [Maintenance; 2]) -> Result<Option<String>, Error> {
        let (catalog, warn) = (&self.shared.catalog, |it: &str| self.report(it));
        let turns = self.turns(self.shared.env.now(), &warn);
        for (at, name) in [self.name.clone(), self.name.errors()].into_iter().enumerate() {
            let Some(loaded) = catalog.load(&name).await? else { continue };
            if catalog.check_writer(&name, &loaded, &self.settings.topic).is_err() {
                continue;
            }
            let table = Table::open(&self.shared.lake(), name, loaded).await?;
            if let Some(reason) = audits[at].inspect(&table, &turns[at]).await? {
                return Ok(Some(format!(
                    "erasure is overdue in {} until it runs again or is replaced: {reason}",
                    table.name
                )));
            }
        }
        Ok(None)
    }
}
