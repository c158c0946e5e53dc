//! The rule of a copy: which tables and columns it has, now and later.
//!
//! A pattern is `SCHEMA.TABLE` or `SCHEMA.TABLE.COLUMN`, where `*` stands for any characters of one name.
//! The rule is stored in the source's config. `column.exclude.list` is derived from it, because that is
//! what the connector follows, also in an earlier release.

use std::collections::BTreeMap;

use connect_client::CopyRule;
use connector::JobRecord;
use connector::rule::{COLUMNS, EXCLUDED_COLUMNS, Note};
use serde::Deserialize;

use super::configs::{self, items, literal, set_list};
use crate::Properties;
use crate::error::ApiError;

const TABLES: &str = "ottla.copy.tables";
const EXCLUDED_TABLES: &str = "ottla.copy.exclude.tables";
const ALL: &str = "*.*";
/// Stands for the former name of a table that has appeared in a [gap](Note::LogGap) of the log.
pub(super) const UNKNOWN_NAME: &str = "?";
const ANY_COLUMN: &str = r"[\s\S]*";

/// What a request adds to a rule, or takes out of it.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct RuleChange {
    pub(super) tables: Vec<String>,
    pub(super) exclude_tables: Vec<String>,
    pub(super) columns: Vec<String>,
    pub(super) exclude_columns: Vec<String>,
    pub(super) forget: Vec<String>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RuleError {
    #[error("{0:?} is not TABLE or SCHEMA.TABLE; * stands for any characters")]
    Table(String),
    #[error("{0:?} is not TABLE.COLUMN or SCHEMA.TABLE.COLUMN; * stands for any characters")]
    Column(String),
    #[error("the copy's rule has no {0}")]
    Unknown(String),
    #[error("{0} is both included and excluded")]
    Contradiction(String),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Rule {
    tables: Vec<String>,
    excluded_tables: Vec<String>,
    /// A table that one of these is for has no other columns.
    columns: Vec<String>,
    excluded_columns: Vec<String>,
    /// The names that renamed tables had, one on each line.
    former_names: BTreeMap<String, String>,
}

/// Matches one name.
fn glob(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let Some(mut rest) = name.strip_prefix(parts.next().unwrap_or_default()) else { return false };
    let Some(last) = parts.next_back() else { return rest.is_empty() };
    for part in parts {
        let Some((_, after)) = rest.split_once(part) else { return false };
        rest = after;
    }
    rest.ends_with(last)
}

/// Matches `SCHEMA.TABLE`.
pub(super) fn is_match(pattern: &str, table: &str) -> bool {
    let parts = pattern.split_once('.').zip(table.split_once('.'));
    parts.is_some_and(|(wanted, found)| glob(wanted.0, found.0) && glob(wanted.1, found.1))
}

/// Whether pg_repack has made a table for the time of a run. Its log has whole rows of the repacked
/// table in one column, and so also the excluded values.
fn is_work_table(table: &str) -> bool {
    let oid = ["repack.log_", "repack.table_"].into_iter().find_map(|it| table.strip_prefix(it));
    oid.is_some_and(|it| it.parse::<u32>().is_ok())
}

/// Splits `SCHEMA.TABLE.COLUMN` behind the table. The column's name may have dots.
pub(super) fn split_column(name: &str) -> (&str, &str) {
    let at = name.match_indices('.').nth(1).map_or(name.len(), |it| it.0);
    (&name[..at], name.get(at + 1..).unwrap_or_default())
}

/// Matches a column as `column.exclude.list` does, which ignores case.
pub(super) fn is_column_match(pattern: &str, table: &str, column: &str) -> bool {
    let (_, wanted) = split_column(pattern);
    is_for(pattern, table) && glob(&wanted.to_ascii_lowercase(), &column.to_ascii_lowercase())
}

/// Whether a pattern of columns is for a table.
pub(super) fn is_for(pattern: &str, table: &str) -> bool {
    is_match(&split_column(pattern).0.to_ascii_lowercase(), &table.to_ascii_lowercase())
}

/// Adds the schema to a pattern that has `parts` parts with it. A bare `*` is for all schemas.
fn qualified(pattern: &str, parts: usize, schema: &str) -> Option<String> {
    let names: Vec<&str> = pattern.trim().splitn(parts, '.').collect();
    let is_invalid = |sign: char| sign.is_control() || ",\\".contains(sign);
    if names.contains(&"") || pattern.contains(is_invalid) || pattern.contains("${") {
        return None;
    }
    match parts - names.len() {
        0 => Some(names.join(".")),
        1 => Some(format!("{}.{}", if names[0] == "*" { "*" } else { schema }, names.join("."))),
        _ => None,
    }
}

fn expression(pattern: &str, any: &str) -> String {
    pattern.split('*').map(literal).collect::<Vec<_>>().join(any)
}

fn former_names(record: &JobRecord) -> BTreeMap<String, String> {
    let notes = Note::FormerTable.all(record).into_iter();
    notes.map(|(table, names)| (table.to_owned(), names.to_owned())).collect()
}

fn include(list: &mut Vec<String>, opposite: &mut Vec<String>, patterns: &[String]) {
    opposite.retain(|it| !patterns.contains(it));
    for pattern in patterns {
        if !list.contains(pattern) {
            list.push(pattern.clone());
        }
    }
}

impl RuleChange {
    /// Returns the same with all schemas spelled out. `schema` is the default one.
    pub(super) fn qualified(&self, schema: &str) -> Result<Self, RuleError> {
        let tables = |list: &[String]| -> Result<Vec<String>, RuleError> {
            let one =
                |it: &String| qualified(it, 2, schema).ok_or_else(|| RuleError::Table(it.clone()));
            list.iter().map(one).collect()
        };
        let columns = |list: &[String]| -> Result<Vec<String>, RuleError> {
            let one =
                |it: &String| qualified(it, 3, schema).ok_or_else(|| RuleError::Column(it.clone()));
            list.iter().map(one).collect()
        };
        let change = RuleChange {
            tables: tables(&self.tables)?,
            exclude_tables: tables(&self.exclude_tables)?,
            columns: columns(&self.columns)?,
            exclude_columns: columns(&self.exclude_columns)?,
            forget: self.forget.clone(),
        };
        let excluded = || change.exclude_tables.iter().chain(&change.exclude_columns);
        let mut included = change.tables.iter().chain(&change.columns);
        match included.find(|it| excluded().any(|other| other == *it)) {
            Some(both) => Err(RuleError::Contradiction(both.clone())),
            None => Ok(change),
        }
    }

    pub(super) fn add_all_tables(&mut self) {
        self.tables.push(ALL.to_owned());
    }
}

impl Rule {
    /// `None` for a copy of an earlier release, which has only its list of tables.
    pub(super) fn read(source: &Properties, record: &JobRecord) -> Option<Self> {
        let list = |name: &str| items(source, name).into_iter().map(str::to_owned).collect();
        source.contains_key(TABLES).then(|| Rule {
            tables: list(TABLES),
            excluded_tables: list(EXCLUDED_TABLES),
            columns: list(COLUMNS),
            excluded_columns: list(EXCLUDED_COLUMNS),
            former_names: former_names(record),
        })
    }

    pub(super) fn follow_renames(&mut self, record: &JobRecord) {
        self.former_names = former_names(record);
    }

    /// The rule for exactly these tables.
    pub(super) fn of_tables(tables: Vec<String>) -> Self {
        Rule { tables, ..Rule::default() }
    }

    /// Stores it in place of `old`. What a user has added to `column.exclude.list` stays.
    pub(super) fn write(&self, source: &mut Properties, old: &Rule) {
        source.insert(TABLES.to_owned(), self.tables.join(","));
        set_list(source, EXCLUDED_TABLES, &self.excluded_tables);
        set_list(source, COLUMNS, &self.columns);
        set_list(source, EXCLUDED_COLUMNS, &self.excluded_columns);
        let derived = old.expressions();
        // Other expressions may have an escaped comma, so they are not trimmed.
        let own = super::setting(source, configs::HIDDEN_COLUMNS).split(',').map(str::to_owned);
        let own = own.filter(|it| !it.is_empty() && !derived.contains(it));
        let list: Vec<String> = own.chain(self.expressions()).collect();
        set_list(source, configs::HIDDEN_COLUMNS, &list);
    }

    /// The entries of `column.exclude.list`.
    pub(super) fn expressions(&self) -> Vec<String> {
        let mut expressions = Vec::new();
        for pattern in &self.excluded_columns {
            let (table, column) = split_column(pattern);
            let column = expression(column, ANY_COLUMN);
            expressions.push(format!(r"{}\.{column}", expression(table, "[^.]*")));
        }
        for (table, columns) in self.listed_columns() {
            let columns = Vec::from_iter(columns.iter().map(|it| expression(it, ANY_COLUMN)));
            let table = expression(table, "[^.]*");
            expressions.push(format!(r"{table}\.(?!(?:{})\z){ANY_COLUMN}", columns.join("|")));
        }
        expressions
    }

    fn listed_columns(&self) -> BTreeMap<&str, Vec<&str>> {
        let mut by_table = BTreeMap::<&str, Vec<&str>>::new();
        for (table, column) in self.columns.iter().map(|it| split_column(it)) {
            by_table.entry(table).or_default().push(column);
        }
        by_table
    }

    /// `change` is [qualified](RuleChange::qualified).
    pub(super) fn changed(&self, change: &RuleChange, schema: &str) -> Result<Self, RuleError> {
        let mut rule = self.clone();
        let Rule { tables, excluded_tables, columns, excluded_columns, .. } = &mut rule;
        for pattern in &change.forget {
            let forms = [2, 3].map(|parts| qualified(pattern, parts, schema));
            let mut is_known = false;
            for list in [&mut *tables, &mut *excluded_tables, &mut *columns, &mut *excluded_columns]
            {
                let count = list.len();
                list.retain(|it| !forms.iter().flatten().any(|form| form == it));
                is_known |= list.len() < count;
            }
            if !is_known {
                return Err(RuleError::Unknown(pattern.clone()));
            }
        }
        include(tables, excluded_tables, &change.tables);
        include(excluded_tables, tables, &change.exclude_tables);
        include(columns, excluded_columns, &change.columns);
        // Without its last listed column, a table would have all of them.
        include(excluded_columns, &mut Vec::new(), &change.exclude_columns);
        // A pattern also excludes the tables that were named earlier, unless they are named again.
        let is_excluded = |name: &String| change.exclude_tables.iter().any(|it| is_match(it, name));
        tables.retain(|it| it.contains('*') || change.tables.contains(it) || !is_excluded(it));
        Ok(rule)
    }

    /// Whether an exclusion matches this very name. A table that the rule spells out is never excluded.
    pub(super) fn excludes(&self, table: &str) -> bool {
        !self.names(table) && self.excluded_tables.iter().any(|it| is_match(it, table))
    }

    pub(super) fn names(&self, table: &str) -> bool {
        self.tables.iter().any(|it| it == table)
    }

    /// Whether a table that the copy has may stay.
    pub(super) fn keeps(&self, table: &str) -> bool {
        self.tables.iter().any(|it| is_match(it, table)) && !self.excludes(table)
    }

    /// The excluded name that a table had before it was renamed.
    pub(super) fn excluded_as(&self, table: &str) -> Option<&str> {
        let former = self.former_names.get(table).filter(|_| !self.names(table))?;
        former.lines().find(|it| self.excludes(it))
    }

    /// Whether nothing tells if a table is a renamed one that has excluded data.
    pub(super) fn doubts(&self, table: &str) -> bool {
        let former = self.former_names.get(table).filter(|_| !self.names(table));
        self.has_exclusions() && former.is_some_and(|it| it.lines().any(|it| it == UNKNOWN_NAME))
    }

    /// Whether the rule keeps a table, or spells it out for its columns.
    pub(super) fn concerns(&self, table: &str) -> bool {
        let patterns = self.columns.iter().chain(&self.excluded_columns);
        self.keeps(table) || patterns.map(|it| split_column(it)).any(|(own, _)| own == table)
    }

    /// Whether a table joins the copy.
    pub(super) fn admits(&self, table: &str) -> bool {
        let is_wanted = self.names(table) || !is_work_table(table);
        is_wanted && self.keeps(table) && self.excluded_as(table).is_none()
    }

    pub(super) fn excludes_column(&self, table: &str, column: &str) -> bool {
        let is_unlisted = |pattern: &String| {
            let mut own =
                self.columns.iter().filter(|it| split_column(it).0 == split_column(pattern).0);
            is_for(pattern, table) && !own.any(|it| is_column_match(it, table, column))
        };
        self.excluded_columns.iter().any(|it| is_column_match(it, table, column))
            || self.columns.iter().any(is_unlisted)
    }

    pub(super) fn has_exclusions(&self) -> bool {
        !self.excluded_tables.is_empty() || self.has_column_exclusions()
    }

    pub(super) fn has_column_exclusions(&self) -> bool {
        !self.columns.is_empty() || !self.excluded_columns.is_empty()
    }

    pub(super) fn shown(&self) -> CopyRule {
        CopyRule {
            tables: self.tables.clone(),
            exclude_tables: self.excluded_tables.clone(),
            columns: self.columns.clone(),
            exclude_columns: self.excluded_columns.clone(),
            publication: None,
        }
    }
}

/// Checks a user's new config for the source of a copy.
///
/// # Errors
/// It changes which columns are copied, which would leave the values of excluded ones in the target.
pub(crate) fn check_columns(old: &Properties, new: &Properties) -> Result<(), ApiError> {
    let Some(copy) = old.get(super::COPY) else { return Ok(()) };
    let rule = Rule::read(old, &JobRecord::default()).unwrap_or_default();
    let before = items(old, configs::HIDDEN_COLUMNS);
    let after = items(new, configs::HIDDEN_COLUMNS);
    let is_derived = |entry: &str| rule.expressions().iter().any(|it| it == entry);
    let has_changed = after.iter().any(|it| !before.contains(it))
        || before.iter().any(|it| is_derived(it) && !after.contains(it));
    let is_other =
        |name: &&str| !items(new, name).is_empty() && items(old, name) != items(new, name);
    let other = ["column.include.list", COLUMNS, EXCLUDED_COLUMNS].into_iter().find(is_other);
    match other.or_else(|| has_changed.then_some(configs::HIDDEN_COLUMNS)) {
        Some(setting) => Err(ApiError::bad(format!(
            "{setting}: cannot be changed in the source of copy {copy}, whose topics and target would \
             keep the values that they have; run `ottla copy alter {copy}` with --exclude-column, \
             --column or --forget"
        ))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use java_compat::Regex;
    use serde_json::json;

    use super::*;

    fn changed(rule: &Rule, change: serde_json::Value) -> Result<Rule, RuleError> {
        let change: RuleChange = serde_json::from_value(change).unwrap();
        rule.changed(&change.qualified("public")?, "public")
    }

    #[test]
    fn a_name_beats_an_excluding_pattern_until_that_is_given_again() {
        let first = json!({"tables": ["*", "tmp_keep"], "exclude_tables": ["tmp_*", "audit.*"]});
        let rule = changed(&Rule::default(), first).unwrap();
        let names = ["public.a", "s.tmp_a", "public.tmp_a", "public.tmp_keep", "audit.a"];
        assert_eq!(names.map(|it| rule.admits(it)), [true, true, false, true, false]);
        let rule = changed(&rule, json!({"exclude_tables": ["tmp_*"], "forget": ["audit.*"]}));
        let rule = rule.unwrap();
        assert_eq!(names.map(|it| rule.admits(it)), [true, true, false, false, true]);
    }

    #[test]
    fn what_is_not_understood_is_rejected() {
        for change in [
            json!({"tables": [""]}),
            json!({"tables": ["${file:x}"]}),
            json!({"exclude_columns": ["password"]}),
            json!({"forget": ["users.password"]}),
            json!({"tables": ["a"], "exclude_tables": ["public.a"]}),
        ] {
            assert!(changed(&Rule::default(), change.clone()).is_err(), "{change}");
        }
    }

    #[test]
    fn the_connector_excludes_the_same_columns_as_the_rule() {
        let change = json!({
            "tables": ["*"],
            "columns": ["users.id", "users.n*e"],
            "exclude_columns": ["*.*token", "s.t.a.b (1)"],
        });
        let rule = changed(&Rule::default(), change).unwrap();
        let expressions = rule.expressions();
        let expressions =
            Vec::from_iter(expressions.iter().map(|it| Regex::case_insensitive(it).unwrap()));
        for (name, is_excluded) in [
            ("public.users.id", false),
            ("public.users.Name", false),
            ("public.users.id2", true),
            ("public.users.id\n", true),
            ("public.users2.id2", false),
            ("s.t.API_Token", true),
            ("s.t.tokens", false),
            ("s.t.a.b (1)", true),
            ("s.t.axb (1)", false),
        ] {
            let (table, column) = split_column(name);
            assert_eq!(rule.excludes_column(table, column), is_excluded, "{name}");
            assert_eq!(
                expressions.iter().any(|it| it.matches(name).unwrap()),
                is_excluded,
                "{name}"
            );
        }
    }

    #[test]
    fn a_stored_rule_leaves_the_exclusions_of_a_user_alone() {
        let mut source = Properties::new();
        configs::set(&mut source, &[(configs::HIDDEN_COLUMNS, r"s\.t\.a{1\,2}")]);
        assert_eq!(Rule::read(&source, &JobRecord::default()), None);
        let none = Rule::default();
        let rule = changed(&none, json!({"tables": ["*"], "exclude_columns": ["t.b"]})).unwrap();
        rule.write(&mut source, &none);
        assert_eq!(source[configs::HIDDEN_COLUMNS], r"s\.t\.a{1\,2},public\.t\.b");
        assert_eq!(Rule::read(&source, &JobRecord::default()).as_ref(), Some(&rule));
        changed(&rule, json!({"forget": ["t.b"]})).unwrap().write(&mut source, &rule);
        assert_eq!(source[configs::HIDDEN_COLUMNS], r"s\.t\.a{1\,2}");
    }
}
