//! Compares a new rule with the source's tables and with what the copy has.

use std::collections::BTreeSet;

use connector::{FoundTable, Record};

use super::added::hide_later_names;
use super::draft::Draft;
use super::plan::{Additions, Naming, Refusal};
use super::removal::{Removal, columns_by_table, release_columns};
use super::rule::{is_column_match, is_for, is_match, split_column};
use super::{CopiedTable, DatabaseCopy, System, configs, types};
use crate::Properties;
use crate::error::ApiError;

/// How many tables an error explains.
const REFUSALS_MAX: usize = 20;

/// What a request does to the tables of a copy.
pub(super) struct Choice {
    pub(super) new: Additions,
    pub(super) removal: Removal,
    /// A made-up insert for each table that is created again.
    pub(super) narrowed_examples: Vec<Record>,
    pub(super) warnings: Vec<String>,
}

impl Draft {
    /// The source as it is described under the new rule.
    pub(super) fn described_source(&self) -> Properties {
        let mut record = self.record.clone();
        release_columns(&mut record, &self.old_rule, &self.rule);
        let mut source = self.source.clone();
        hide_later_names(&mut source, &record);
        source
    }

    /// The same with only the old rule's exclusions; `None` if those are the new ones. What a user has
    /// excluded in the config may still be in the topics.
    pub(super) fn formerly_described_source(&self) -> Option<Properties> {
        let expressions = self.old_rule.expressions();
        if expressions == self.rule.expressions() {
            return None;
        }
        let mut source = self.source.clone();
        configs::set_list(&mut source, configs::HIDDEN_COLUMNS, &expressions);
        hide_later_names(&mut source, &self.record);
        Some(source)
    }

    /// Adds and removes tables. `before` is `found` under the old rule, if that has other columns.
    pub(super) fn choose(
        &mut self,
        found: &[FoundTable],
        before: Option<&[FoundTable]>,
        deletes_data: bool,
    ) -> Result<Choice, ApiError> {
        let copied = self.copied_tables();
        let mut warnings = self.check_tables(found, &copied)?;
        warnings.extend(self.check_columns(found, before)?);
        let existing: BTreeSet<String> = found.iter().map(FoundTable::qualified_name).collect();
        let mut removal = Removal::default();
        let mut kept = Vec::new();
        for table in &copied {
            let name = &table.source;
            if !self.rule.keeps(name) {
                removal.leaving.push((table.clone(), "leaves the rule"));
            } else if !existing.contains(name) && deletes_data {
                removal.leaving.push((table.clone(), "no longer exists in the source"));
            } else {
                warnings.extend((!existing.contains(name)).then(|| gone(name)));
                kept.push(table.clone());
            }
        }
        if let Some(before) = before {
            removal.compare_columns(&kept, before, found)?;
        }
        let (unproven, known) = found
            .iter()
            .cloned()
            .partition::<Vec<FoundTable>, _>(|it| self.may_be_renamed(it, &copied));
        warnings.extend(unproven.iter().map(|it| postponed(&it.qualified_name())));
        // Only then, so that other copies of earlier releases keep their configs.
        let needs_escaping = |name: &String| {
            !name.is_ascii() && self.rule.admits(name) && copied.iter().all(|it| it.source != *name)
        };
        if existing.iter().any(needs_escaping) {
            configs::begin_escaping(&mut self.source, &copied);
        }
        // A table that leaves keeps its names until it is deleted.
        let new =
            Naming::of(&self.source, self.sink.as_ref()).additions(&known, &self.rule, &copied);
        self.check_additions(&new, &kept)?;
        removal.leaving.iter().for_each(|it| self.remove(&it.0));
        new.tables.iter().for_each(|it| self.add(it));
        warnings.extend(self.changed_meanings(&new));
        let is_narrowed = |it: &&FoundTable| {
            removal.narrowed.iter().any(|own| own.0.source == it.qualified_name())
        };
        let narrowed_examples =
            found.iter().filter(is_narrowed).filter_map(|it| it.example.clone().ok()).collect();
        Ok(Choice { new, removal, narrowed_examples, warnings })
    }

    /// Whether a table that would join may have excluded data under a new name. In MySQL, only the
    /// source's stream can tell, so the table is left to the [follower](super::follow).
    fn may_be_renamed(&self, table: &FoundTable, copied: &[CopiedTable]) -> bool {
        if configs::source_system(&self.source) == System::Postgres {
            return false;
        }
        let name = table.qualified_name();
        let is_known = self.rule.names(&name)
            || self.old_rule.excludes(&name)
            || copied.iter().any(|it| it.source == name);
        self.old_rule.has_exclusions() && self.rule.admits(&name) && !is_known
    }

    /// Also gives the sink the tables that it lacks, as after an interrupted run.
    fn copied_tables(&mut self) -> Vec<CopiedTable> {
        let mut copied = self.stored.as_ref().map(DatabaseCopy::tables).unwrap_or_default();
        let Some(mut sink) = self.sink.clone() else { return copied };
        let naming = Naming::of(&self.source, self.sink.as_ref());
        for table in copied.iter_mut().filter(|it| it.target.is_empty()) {
            *table = naming.table(&table.source);
            configs::add_to_sink(&mut sink, table);
        }
        self.sink = Some(sink);
        copied
    }

    /// Each table that the rule selects has to be copied.
    fn check_additions(&self, new: &Additions, kept: &[CopiedTable]) -> Result<(), ApiError> {
        // A withheld table that is published later gets its own checks.
        let is_selected =
            |it: &&Refusal| !it.is_withheld() || self.change.tables.contains(&it.table);
        let refused = Vec::from_iter(new.refused.iter().filter(is_selected));
        if !refused.is_empty() {
            return Err(uncopyable(&refused));
        }
        if !kept.is_empty() || !new.tables.is_empty() {
            return Ok(());
        }
        let reason = match (new.refused.first(), &self.stored) {
            (_, Some(_)) => "none would be left, so delete the copy instead".to_owned(),
            (Some(first), None) => first.to_string(),
            (None, None) => "the rule selects none that the user sees".to_owned(),
        };
        Err(ApiError::bad(format!("the source has no table to copy; {reason}")))
    }

    /// Returns a warning for each of the request's patterns that matches no table.
    fn check_tables(
        &self,
        found: &[FoundTable],
        copied: &[CopiedTable],
    ) -> Result<Vec<String>, ApiError> {
        let mut names: Vec<String> = found.iter().map(FoundTable::qualified_name).collect();
        names.extend(copied.iter().map(|it| it.source.clone()));
        let is_unused = |pattern: &&String| !names.iter().any(|it| is_match(pattern, it));
        if let Some(name) = self.change.tables.iter().filter(is_unused).find(|it| !it.contains('*'))
        {
            return Err(ApiError::bad(format!("the source has no table {name}")));
        }
        let unused = self.change.tables.iter().chain(&self.change.exclude_tables).filter(is_unused);
        Ok(unused.map(|it| format!("{it} matches no table yet")).collect())
    }

    /// A misspelled exclusion would publish its column, so a new name has to exist.
    fn check_columns(
        &self,
        found: &[FoundTable],
        before: Option<&[FoundTable]>,
    ) -> Result<Vec<String>, ApiError> {
        let Some(before) = before else { return Ok(Vec::new()) };
        let versions = [columns_by_table(before), columns_by_table(found)];
        let mut warnings = Vec::new();
        for pattern in self.change.columns.iter().chain(&self.change.exclude_columns) {
            let mut tables = versions.iter().flatten().filter(|it| is_for(pattern, it.0));
            let is_used = tables.any(|(table, columns)| {
                columns.iter().any(|it| is_column_match(pattern, table, it))
            });
            // The columns of these are not known.
            let is_refused =
                |it: &FoundTable| it.example.is_err() && is_for(pattern, &it.qualified_name());
            let (table, column) = split_column(pattern);
            if is_used || self.old_rule.excludes_column(table, column) {
                continue;
            } else if !pattern.contains('*') && !before.iter().any(is_refused) {
                return Err(ApiError::bad(format!("the source has no column {pattern}")));
            }
            warnings.push(format!("{pattern} matches no column yet"));
        }
        Ok(warnings)
    }

    fn changed_meanings(&self, new: &Additions) -> Vec<String> {
        let route = types::Route {
            source: configs::source_system(&self.source),
            target: self.target,
            is_current: self.source.contains_key(connector::fidelity::FORMAT),
        };
        let tables = new.tables.iter().zip(&new.examples).filter(|_| self.target != System::Topics);
        tables.flat_map(|(table, example)| route.changed_columns(&table.source, example)).collect()
    }
}

fn uncopyable(refused: &[&Refusal]) -> ApiError {
    let mut lines = Vec::from_iter(refused.iter().take(REFUSALS_MAX).map(ToString::to_string));
    let more = refused.len().saturating_sub(REFUSALS_MAX);
    lines.extend((more > 0).then(|| format!("and {more} more")));
    let names = Vec::from_iter(refused.iter().take(REFUSALS_MAX).map(|it| it.table.as_str()));
    ApiError::bad(format!(
        "nothing was changed, because the copy would lack tables:\n  {}\nRemove the cause, or leave \
         them out with --exclude-table '{}'",
        lines.join("\n  "),
        Vec::from_iter(names.iter().map(|it| exclusion(it))).join(",")
    ))
}

/// A pattern for a table, with a `*` for each character that a pattern cannot have or a shell would read.
fn exclusion(table: &str) -> String {
    table.replace(|sign: char| sign.is_control() || ",\\'$".contains(sign), "*")
}

fn postponed(table: &str) -> String {
    format!("{table} joins once the source has caught up, unless it is a renamed excluded table")
}

/// Its topic and target table may have the only rows that are left.
pub(super) fn gone(table: &str) -> String {
    format!(
        "{table} no longer exists in the source; its rows are kept until `ottla copy alter` is run \
         with --delete-data"
    )
}
