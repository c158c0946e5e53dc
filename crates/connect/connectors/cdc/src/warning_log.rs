//! The warnings of a running task about data that it exposes, distorts or skips.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use connector::Warnings;
use parking_lot::{Mutex, MutexGuard};

use crate::columns::ColumnRules;

/// The most warnings that the status shows under one key.
const JOINED_MAX: usize = 5;

/// Logs warnings without repeating them. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct WarningLog(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    logged: HashSet<String>,
    status: Warnings,
    /// By table, the masks and exclusions that matched no column of its last definition.
    unmatched: HashMap<String, Vec<String>>,
}

impl WarningLog {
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

    /// As [`Self::report`], for a past event: the warning outlasts a restart.
    pub(crate) fn report_event(&self, key: &str, warning: String) {
        self.status().set_lasting(key, &warning);
        self.once(warning);
    }

    /// As [`Self::report_event`], for a value or a change that is lost. The status counts them.
    pub(crate) fn report_loss(&self, key: &str, warning: String) {
        self.report_event(key, warning);
        self.status().count(key);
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
        self.report_event(&format!("snapshot {table}"), warning);
    }

    pub(crate) fn snapshot_ended(&self, table: &str) {
        self.status().clear(&format!("snapshot {table}"));
    }

    pub(crate) fn skipped_truncate(&self, table: &str) {
        let warning = format!(
            "skipping TRUNCATE of {table}, so consumers keep its rows; to publish it, remove t \
             from skipped.operations (or set it to none); for deletes, set converge.enabled=true"
        );
        self.report_event(&format!("truncate {table}"), warning);
    }

    /// Warns of masks and exclusions that match nothing, given the columns of each captured table.
    pub(crate) fn start(&self, rules: &ColumnRules, tables: &BTreeMap<String, Vec<String>>) {
        let mut all = Vec::new();
        for (table, columns) in tables {
            all.extend(columns.iter().map(|column| format!("{table}.{column}")));
            self.definition(rules, table, columns.iter());
        }
        self.report_condition("masks", &rules.unused(&all, "captured column"));
    }

    /// Warns of masks and exclusions that matched the previous definition of a table, but not this.
    pub(crate) fn definition<'a>(
        &self,
        rules: &ColumnRules,
        table: &str,
        columns: impl Iterator<Item = &'a String>,
    ) {
        let columns: Vec<String> = columns.map(|column| format!("{table}.{column}")).collect();
        if columns.is_empty() || !rules.hides_columns() {
            return;
        }
        let now = rules.unused(&columns, &format!("column of {table}"));
        let before = self.state().unmatched.insert(table.to_owned(), now.clone());
        let Some(before) = before else { return };
        for unmatched in now.iter().filter(|unmatched| !before.contains(unmatched)) {
            let warning = format!(
                "{unmatched} after a change of its definition; if the column was renamed, it is \
                 now published in clear text"
            );
            self.report_event(&format!("mask {table}"), warning);
        }
    }

    #[cfg(test)]
    pub(crate) fn logged(&self) -> Vec<String> {
        let mut logged: Vec<String> = self.state().logged.iter().cloned().collect();
        logged.sort();
        logged
    }
}

#[cfg(test)]
mod tests {
    use connector::Settings;

    use super::*;

    #[test]
    fn a_mask_that_matches_nothing_is_reported_at_the_start_and_after_a_rename() {
        let settings = Settings::from_iter([
            ("column.mask.with.3.chars", "s.t.email"),
            ("column.mask.hash.MD5.with.salt.secret", "s.t.typo"),
        ]);
        let (rules, log) = (ColumnRules::read(&settings).unwrap(), WarningLog::default());
        let columns = |name: &str| vec!["id".to_owned(), name.to_owned()];
        log.start(&rules, &BTreeMap::from([("s.t".to_owned(), columns("email"))]));
        log.definition(&rules, "s.t", columns("email").iter());
        log.definition(&rules, "s.other", columns("mail").iter());
        let typo = "column.mask.hash.MD5.with.salt.*: s.t.typo matches no captured column";
        assert_eq!(log.logged(), [typo]);
        log.definition(&rules, "s.t", columns("mail").iter());
        let logged = log.logged();
        assert_eq!(logged.len(), 2);
        assert!(logged[1].contains("s.t.email matches no column of s.t after a change"));
        let shown = log.status().entries();
        assert_eq!([&shown["masks"], &shown["mask s.t"]], [&logged[0], &logged[1]]);
    }
}
