//! Applies the policy for distortions to a running task, and keeps its warnings.

use std::collections::HashSet;
use std::sync::{Arc, OnceLock};

use connector::distortion::{ACCEPTED, Unaccepted};
use connector::{Distortion, Policy, SettingError, Warnings};
use parking_lot::{Mutex, MutexGuard};

use crate::columns::ColumnRules;

/// The most warnings that the status shows under one key.
const JOINED_MAX: usize = 5;
const SIGNAL_KEY: &str = "signal";

/// Logs warnings without repeating them. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct WarningLog(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    logged: HashSet<String>,
    status: Warnings,
    policy: Policy,
    halt: Halt,
}

/// Once this is set, the task publishes nothing more, stores no later position, and fails.
pub(crate) type Halt = Arc<OnceLock<Unaccepted>>;

impl WarningLog {
    pub(crate) fn new(policy: Policy) -> Self {
        WarningLog(Arc::new(Mutex::new(State { policy, ..State::default() })))
    }

    pub(crate) fn accepts(&self, distortion: Distortion) -> bool {
        self.state().policy.accepts(distortion)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    pub(crate) fn once(&self, warning: String) {
        let logged = &mut self.state().logged;
        if !logged.contains(&warning) {
            tracing::warn!("{warning}");
            logged.insert(warning);
        }
    }

    /// The warnings in the task's status.
    pub(crate) fn status(&self) -> Warnings {
        self.state().status.clone()
    }

    /// Logs a warning, and shows it in the task's status until its key is cleared there.
    pub(crate) fn report(&self, key: &str, warning: String) {
        self.status().set(key, &warning);
        self.once(warning);
    }

    /// As [`Self::report`], for a loss that the settings ask for, or that is being repaired: it is
    /// counted, and outlasts a restart.
    pub(crate) fn count(&self, distortion: Distortion, subject: &str, warning: String) {
        self.status().distorted(distortion, subject, &warning);
        self.once(warning);
    }

    /// As [`Self::count`], unless the task has to stop before it publishes the change.
    pub(crate) fn distort(
        &self,
        distortion: Distortion,
        subject: &str,
        warning: String,
    ) -> Result<(), Unaccepted> {
        self.state().policy.check(distortion, &warning)?;
        self.count(distortion, subject, warning);
        Ok(())
    }

    /// As [`Self::distort`], for a caller that cannot return an error. It sets the [`Halt`] instead.
    pub(crate) fn distort_or_halt(&self, distortion: Distortion, subject: &str, warning: String) {
        if let Err(stop) = self.distort(distortion, subject, warning) {
            self.halt().get_or_init(|| stop);
        }
    }

    pub(crate) fn halt(&self) -> Halt {
        Arc::clone(&self.state().halt)
    }

    /// Reports an invalid signal. Its sender gets no response, so it stays until it is dismissed.
    pub(crate) fn rejected_signal(&self, kind: &str) {
        let warning = format!("an invalid {kind} signal was ignored; see the worker's log");
        self.status().set_lasting(SIGNAL_KEY, &warning);
        self.status().count(SIGNAL_KEY);
    }

    /// Applies the policy to a distortion that lasts as long as a table's definition, and returns its
    /// warning. `None` ends it.
    pub(crate) fn distort_table(
        &self,
        distortion: Distortion,
        table: &str,
        warning: Option<String>,
    ) -> Result<Option<String>, Unaccepted> {
        let policy = self.state().policy.clone();
        let warning = warning.filter(|_| !policy.intends(distortion));
        if let Some(warning) = &warning {
            policy.check(distortion, warning)?;
        }
        self.report_condition(&distortion.key(table), warning.as_slice());
        Ok(warning)
    }

    /// Shows the warnings about a condition as one, or ends it if there are none.
    pub(crate) fn report_condition(&self, key: &str, warnings: &[String]) {
        let shown = warnings[..warnings.len().min(JOINED_MAX)].join(". ");
        match warnings.len().saturating_sub(JOINED_MAX) {
            _ if warnings.is_empty() => self.status().clear(key),
            0 => self.report(key, shown),
            more => self.report(key, format!("{shown}. And {more} more")),
        }
    }

    /// Warns that a table's existing rows were not read, until [`Self::snapshot_ended`].
    pub(crate) fn snapshot_missing(&self, table: &str, reason: &str) {
        let warning =
            format!("the topic of {table} may lack rows until its next snapshot: {reason}");
        self.count(Distortion::MissingSnapshot, table, warning);
    }

    pub(crate) fn snapshot_ended(&self, table: &str) {
        self.status().clear(&Distortion::MissingSnapshot.key(table));
    }

    pub(crate) fn skipped_truncate(&self, table: &str) {
        let warning = format!(
            "skipping TRUNCATE of {table}, so consumers keep its rows; to publish it, remove t \
             from skipped.operations (or set it to none)"
        );
        self.count(Distortion::SkippedTruncate, table, warning);
    }

    /// Warns of a table whose next record will stop the task, because its key has a hidden column.
    /// The task does not stop yet: the table may never be written.
    pub(crate) fn foresee_masked_key(
        &self,
        rules: &ColumnRules,
        table: &str,
        columns: &[String],
        primary: &[String],
    ) -> Result<(), SettingError> {
        for (distortion, column) in rules.hidden_key(table, columns, primary)? {
            let cause = format!(
                "the task will stop at the next record of {table}: its column {column} is hidden in \
                 the value, but the record key has it in clear text; choose other key columns with \
                 message.key.columns"
            );
            let checked = self.state().policy.check(distortion, &cause);
            if let Err(stop) = checked {
                self.report(&distortion.key(table), stop.to_string());
            }
        }
        Ok(())
    }

    #[cfg(test)]
    pub(crate) fn logged(&self) -> Vec<String> {
        let mut logged: Vec<String> = self.state().logged.iter().cloned().collect();
        logged.sort();
        logged
    }
}

/// The error of a table that must not be published with the present settings.
pub(crate) fn stopped(stop: Unaccepted) -> SettingError {
    SettingError::new(ACCEPTED.name, stop.to_string())
}

#[cfg(test)]
mod tests {
    use connector::Settings;

    use super::*;

    fn names(columns: &str) -> Vec<String> {
        columns.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn a_masked_key_is_a_warning_before_its_first_record() {
        for (setting, primary, warns) in [
            (("topic.prefix", "p"), "email", true),
            (("topic.prefix", "p"), "id", false),
            (("message.key.columns", "s.t:email"), "id", true),
            (("message.key.columns", "s.t:id"), "email", false),
            ((ACCEPTED.name, "masked-key"), "email", false),
        ] {
            let settings =
                Settings::from_iter([("column.mask.with.3.chars", "s.t.email"), setting]);
            let log = WarningLog::new(Policy::read(&settings).unwrap());
            let rules = ColumnRules::read(&settings).unwrap();
            log.foresee_masked_key(&rules, "s.t", &names("id email"), &names(primary)).unwrap();
            assert_eq!(log.status().entries().contains_key("masked-key s.t"), warns, "{setting:?}");
        }
    }
}
