//! The levels of loggers, which people change while they look for a fault.

use std::collections::BTreeMap;

use parking_lot::{Mutex, MutexGuard};
use serde::Serialize;
use sorting::CollectMap as _;

use crate::error::ApiError;
use crate::herder::Herder;

/// What people may ask for, in Log4j's words.
const LEVELS: [&str; 7] = ["DEBUG", "ERROR", "FATAL", "INFO", "OFF", "TRACE", "WARN"];

/// The loggers of this process.
pub trait Loggers: Send + Sync {
    /// Returns the level that holds for a logger; `None` if there is no such logger.
    fn level(&self, name: &str) -> Option<String>;

    /// Returns the loggers that have a level of their own, with it.
    fn levels(&self) -> BTreeMap<String, String>;

    /// Sets the level of a logger and of all below it. Returns their names; none if there is no such
    /// logger.
    fn set_level(&self, name: &str, level: &str) -> Vec<String>;
}

/// A level as the REST interface shows it.
#[derive(Debug, Serialize)]
pub(crate) struct ShownLevel {
    level: String,
    /// In milliseconds since 1970; null if it was not changed since the start.
    last_modified: Option<i64>,
}

/// When levels were changed, by logger.
#[derive(Default)]
pub(crate) struct Changed(Mutex<BTreeMap<String, i64>>);

impl Changed {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, i64>> {
        self.0.lock()
    }
}

impl Herder {
    pub(crate) fn levels(&self) -> BTreeMap<String, ShownLevel> {
        let levels = self.worker().loggers().map(Loggers::levels).unwrap_or_default();
        let changed = self.changed_levels().lock();
        let shown = levels.into_iter().map(|(name, level)| {
            let last_modified = changed.get(&name).copied();
            (name, ShownLevel { level, last_modified })
        });
        shown.collect_map()
    }

    pub(crate) fn level(&self, name: &str) -> Result<ShownLevel, ApiError> {
        let level = self.worker().loggers().and_then(|loggers| loggers.level(name));
        let level = level.ok_or_else(|| no_logger(name))?;
        let last_modified = self.changed_levels().lock().get(name).copied();
        Ok(ShownLevel { level, last_modified })
    }

    /// Changes the level of a logger and of those below it on this worker. Returns their names.
    pub(crate) fn set_level(&self, name: &str, level: &str) -> Result<Vec<String>, ApiError> {
        let level = checked(level)?;
        let loggers = self.worker().loggers().ok_or_else(|| no_logger(name))?;
        let names = loggers.set_level(name, &level);
        if names.is_empty() {
            return Err(no_logger(name));
        }
        let now = self.worker().env().clock().wall_ms();
        self.changed_levels().lock().extend(names.iter().map(|name| (name.clone(), now)));
        Ok(names)
    }

    /// Tells all workers of the group to change a level.
    pub(crate) async fn set_level_everywhere(
        &self,
        name: &str,
        level: &str,
    ) -> Result<(), ApiError> {
        self.worker().configs().put_level(name, &checked(level)?).await?;
        self.apply_levels();
        Ok(())
    }

    /// Carries out what was asked for on all workers.
    pub(crate) fn apply_levels(&self) {
        for (name, level) in self.worker().configs().take_levels() {
            if let Err(error) = self.set_level(&name, &level) {
                tracing::warn!("cannot change a logger's level: {error}");
            }
        }
    }
}

fn no_logger(name: &str) -> ApiError {
    ApiError::new(404, format!("Logger {name} not found."))
}

fn checked(level: &str) -> Result<String, ApiError> {
    let known = level.to_ascii_uppercase();
    let unknown = || ApiError::new(404, format!("invalid log level '{level}'."));
    if LEVELS.contains(&known.as_str()) { Ok(known) } else { Err(unknown()) }
}
