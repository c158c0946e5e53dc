//! Reports the source's new tables that are not copied, although nobody has left them out.

use std::collections::BTreeSet;

use connector::verify::{SurveyedTable, TableReader};
use connector::{Error, JobRecord, Plugin, Source, Warnings};

use super::plan::Refusal;
use super::rule::Rule;
use super::{COPY, DatabaseCopy, configs};
use crate::verify::Verifier;

pub(super) const WARNING: &str = "new-tables";
/// How many tables a warning names.
const NAMED_MAX: usize = 5;

/// The tables that a copy lacks, and that its rule admits if it has one.
pub(super) fn candidates(
    copy: &DatabaseCopy,
    record: &JobRecord,
    survey: &[SurveyedTable],
) -> Vec<String> {
    let rule = Rule::read(&copy.source, record);
    let copied: BTreeSet<String> = copy.tables().into_iter().map(|it| it.source).collect();
    let names = survey.iter().filter(|it| !it.is_withheld).map(|it| &it.name);
    let is_wanted = |name: &&String| rule.as_ref().is_none_or(|it| it.admits(name));
    names.filter(|it| !copied.contains(*it)).filter(is_wanted).cloned().collect()
}

pub(super) fn report(warnings: &Warnings, refused: &[Refusal]) {
    if refused.is_empty() {
        return warnings.clear(WARNING);
    }
    let named = refused.iter().take(NAMED_MAX).map(|it| format!("{}; {}", it.table, it.reason));
    let more = refused.len().checked_sub(NAMED_MAX).filter(|it| *it > 0);
    let parts: Vec<String> = named.chain(more.map(|it| format!("And {it} more"))).collect();
    warnings.set(WARNING, &format!("new in the source, and not copied: {}", parts.join(". ")));
}

impl Verifier {
    pub(super) fn table_reader(&self) -> Result<(&dyn Source, Box<dyn TableReader>), Error> {
        let class = self.settings.given(configs::CLASS).unwrap_or_default();
        if let Some(Plugin::Source(source)) = self.worker.catalogue().connector(class)
            && let Some(tables) = source.source_tables()
        {
            return Ok((source.as_ref(), tables.reader(&self.settings)?));
        }
        Err(Error::Failed(format!("{class} has no tables")))
    }

    /// A source that is not part of a copy has no new tables.
    pub(crate) fn new_tables(&self, survey: &[SurveyedTable], record: &JobRecord) -> Vec<String> {
        let copy = self.settings.given(COPY).and_then(|it| DatabaseCopy::stored(&self.worker, it));
        let Some(copy) = copy.map(|it| it.with_added(record)) else { return Vec::new() };
        candidates(&copy, record, survey)
    }

    pub(crate) fn lacks_target(&self) -> bool {
        let copy = self.settings.given(COPY).and_then(|it| DatabaseCopy::stored(&self.worker, it));
        copy.is_some_and(|it| it.target_system() == Some(super::System::Topics))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use connector::rule::Note;

    use super::*;
    use crate::Properties;

    fn new_tables(settings: &[(&str, &str)], record: &JobRecord, names: &[&str]) -> Vec<String> {
        let mut source = Properties::new();
        configs::set(&mut source, settings);
        let copy = DatabaseCopy { name: "c".to_owned(), source: Arc::new(source), sink: None };
        let table = |name: &&str| SurveyedTable {
            name: (*name).to_owned(),
            id: None,
            is_withheld: name.ends_with("withheld"),
            version: String::new(),
        };
        candidates(&copy.with_added(record), record, &Vec::from_iter(names.iter().map(table)))
    }

    #[test]
    fn a_copy_of_an_earlier_release_has_no_rule_that_leaves_tables_out() {
        let listed = [(configs::TABLES, r"s\.a\(1\),s\.old")];
        let found = new_tables(&listed, &JobRecord::default(), &["s.a(1)", "s.renamed"]);
        assert_eq!(found, ["s.renamed"]);
    }

    #[test]
    fn an_added_or_excluded_table_is_not_new() {
        let rule = [("ottla.copy.tables", "*.*"), ("ottla.copy.exclude.tables", "s.secret")];
        let mut record = JobRecord::default();
        record.assumptions.insert(Note::AddedTable.key("s.added"), "s.added".to_owned());
        record.assumptions.insert(Note::FormerTable.key("s.renamed"), "s.secret".to_owned());
        let names = ["s.added", "s.new", "s.renamed", "s.secret", "s.withheld"];
        assert_eq!(new_tables(&rule, &record, &names), ["s.new"]);
    }
}
