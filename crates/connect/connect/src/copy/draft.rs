//! Turns a request into the configs of a copy's connectors, without any I/O.

use std::collections::BTreeMap;

use connect_client::EventFormat;
use connector::JobRecord;
use connector::fidelity::FORMAT;
use serde::Deserialize;

use super::address::{Address, AddressError};
use super::plan::is_reserved;
use super::rule::{Rule, RuleChange, RuleError};
use super::{CopiedTable, DatabaseCopy, System, configs, setting};
use crate::Properties;
use crate::error::ApiError;
use crate::owner::OWNER;

/// With its prefix and suffix, the name must fit into that of a replication slot.
const NAME_LEN_MAX: usize = 48;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct CopyRequest {
    source: String,
    source_password: Option<String>,
    target: Option<String>,
    target_password: Option<String>,
    tables: Vec<String>,
    exclude_tables: Vec<String>,
    columns: Vec<String>,
    exclude_columns: Vec<String>,
    forget: Vec<String>,
    publication: Option<String>,
    schema: Option<String>,
    pub(super) decimal_scale: Option<u8>,
    pub(super) event_format: Option<EventFormat>,
    owner: Option<String>,
    pub(crate) delete_data: bool,
    pub(crate) dry_run: bool,
    /// Whether it changes the rule of a copy that exists, and names neither end.
    #[serde(skip)]
    pub(crate) is_alteration: bool,
}

/// The connectors that a request leads to.
pub(super) struct Draft {
    pub(super) stored: Option<DatabaseCopy>,
    /// That of the stored source, with `new_notes`.
    pub(super) record: JobRecord,
    /// The notes on [exclusions](super::exclusions) that the stored record lacks.
    pub(super) new_notes: BTreeMap<String, String>,
    pub(super) source: Properties,
    pub(super) sink: Option<Properties>,
    pub(super) target: System,
    pub(super) old_rule: Rule,
    pub(super) rule: Rule,
    /// The patterns of the request.
    pub(super) change: RuleChange,
}

/// The two ends of a request.
pub(super) struct Ends {
    pub(super) from: Address,
    to: Option<Address>,
    pub(super) target: System,
}

impl From<AddressError> for ApiError {
    fn from(error: AddressError) -> Self {
        ApiError::bad(error.to_string())
    }
}

impl From<RuleError> for ApiError {
    fn from(error: RuleError) -> Self {
        ApiError::bad(error.to_string())
    }
}

impl CopyRequest {
    /// `None` for an alteration.
    pub(super) fn ends(&self, stored: Option<&DatabaseCopy>) -> Result<Option<Ends>, ApiError> {
        let target = self.target.as_deref().map(str::trim).filter(|it| !it.is_empty());
        if self.is_alteration {
            let has_login = self.source_password.is_some() || self.target_password.is_some();
            if !self.source.is_empty() || target.is_some() || has_login {
                return Err(ApiError::bad("the ends and their logins are changed with PUT"));
            }
            return Ok(None);
        }
        let from = Address::source(&self.source, self.source_password.as_deref())?;
        let to = target.map(|it| Address::target(it, self.target_password.as_deref()));
        let ends = match to.transpose()? {
            None => Ends { from, to: None, target: System::Topics },
            Some(None) => Ends { from, to: None, target: System::Iceberg },
            Some(Some(to)) => Ends { from, target: to.system, to: Some(to) },
        };
        ends.check(stored)?;
        Ok(Some(ends))
    }
}

impl Ends {
    fn check(&self, stored: Option<&DatabaseCopy>) -> Result<(), ApiError> {
        let target =
            self.to.as_ref().map_or_else(|| self.target.scheme().to_owned(), Address::shown);
        if target == self.from.shown() {
            return Err(ApiError::bad("the source and the target are the same database"));
        }
        let Some(stored) = stored else { return Ok(()) };
        let (old_source, old_target) = (stored.source_url(), stored.target_url());
        let has_target = old_target.as_ref().map_or_else(|| self.to.is_some(), |it| *it == target);
        if old_source == self.from.shown() && has_target {
            return Ok(());
        }
        let (name, old_target) = (&stored.name, old_target.as_deref().unwrap_or("a database"));
        let text = format!("copy {name} is from {old_source} to {old_target}; choose another name");
        Err(ApiError::new(409, text))
    }
}

pub(super) fn check_name(name: &str) -> Result<(), ApiError> {
    let is_legal = |it: u8| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'_' | b'-');
    let starts_well = name.starts_with(|it: char| it.is_ascii_alphanumeric());
    if !starts_well || name.len() > NAME_LEN_MAX || !name.bytes().all(is_legal) {
        return Err(ApiError::bad(format!(
            "a copy's name has up to {NAME_LEN_MAX} lowercase letters, digits, '.', '_' and '-', \
             and starts with a letter or digit"
        )));
    }
    Ok(())
}

impl Draft {
    /// Begins with a copy as it is.
    pub(super) fn of(stored: DatabaseCopy, record: JobRecord) -> Self {
        let listed = || Rule::of_tables(stored.tables().into_iter().map(|it| it.source).collect());
        let rule = Rule::read(&stored.source, &record).unwrap_or_else(listed);
        Draft {
            source: Properties::clone(&stored.source),
            sink: stored.sink.as_deref().cloned(),
            target: stored.target_system().unwrap_or(System::Postgres),
            old_rule: rule.clone(),
            rule,
            change: RuleChange::default(),
            stored: Some(stored),
            record,
            new_notes: BTreeMap::new(),
        }
    }

    pub(super) fn new(source: Properties, target: System) -> Self {
        Draft {
            stored: None,
            record: JobRecord::default(),
            new_notes: BTreeMap::new(),
            source,
            sink: None,
            target,
            old_rule: Rule::default(),
            rule: Rule::default(),
            change: RuleChange::default(),
        }
    }

    pub(super) fn configs(&self) -> Vec<&Properties> {
        std::iter::once(&self.source).chain(&self.sink).collect()
    }

    /// Takes the record's assumptions after a look at the source.
    pub(super) fn set_notes(&mut self, assumptions: BTreeMap<String, String>) {
        for (key, value) in &assumptions {
            if self.record.assumptions.get(key) != Some(value) {
                self.new_notes.insert(key.clone(), value.clone());
            }
        }
        self.record.assumptions = assumptions;
        self.rule.follow_renames(&self.record);
    }

    pub(super) fn set_ends(&mut self, name: &str, ends: &Ends) {
        self.target = ends.target;
        configs::set_source_login(&mut self.source, &ends.from);
        if let Some(to) = &ends.to {
            // The target of an earlier release's copy keeps its foreign keys and triggers.
            let is_current = self.stored.as_ref().is_none_or(|it| it.source.contains_key(FORMAT));
            let sink = self.sink.get_or_insert_with(|| {
                let mut sink = configs::new_sink(name, to);
                super::format::read_as_written(&mut sink, &self.source);
                let format = (is_current && to.system == System::Postgres).then_some("2");
                configs::set_given(&mut sink, FORMAT, format);
                sink
            });
            configs::set_sink_login(sink, to);
        }
    }

    pub(super) fn apply(&mut self, request: &CopyRequest) -> Result<(), ApiError> {
        if self.sink.is_none() && !matches!(self.target, System::Iceberg | System::Topics) {
            return Err(ApiError::new(409, "the copy has no sink; run `ottla copy create` again"));
        }
        self.set_schema(request.schema.as_deref())?;
        self.set_publication(request.publication.as_deref())?;
        configs::set_given(&mut self.source, OWNER, request.owner.as_deref());
        if let Some(sink) = &mut self.sink {
            configs::set_given(sink, OWNER, self.source.get(OWNER).map(String::as_str));
        }
        let mut change = RuleChange {
            tables: request.tables.clone(),
            exclude_tables: request.exclude_tables.clone(),
            columns: request.columns.clone(),
            exclude_columns: request.exclude_columns.clone(),
            forget: request.forget.clone(),
        };
        if change.tables.is_empty() && !request.is_alteration {
            change.add_all_tables();
        }
        let schema = configs::default_schema(&self.source);
        self.change = change.qualified(&schema)?;
        self.rule = self.old_rule.changed(&self.change, &schema)?;
        self.rule.write(&mut self.source, &self.old_rule);
        Ok(())
    }

    fn set_schema(&mut self, schema: Option<&str>) -> Result<(), ApiError> {
        let reason = match schema {
            None => return Ok(()),
            Some(_) if self.target == System::ClickHouse => {
                "ClickHouse has no schemas; name the database in the target's URL"
            }
            Some(_) if self.target == System::Topics => "a copy without a target takes no schema",
            Some(schema) if schema.is_empty() || schema.contains(is_reserved) => {
                "the schema's name must not be empty or contain any of .,:=${}"
            }
            Some(schema) => {
                configs::set(&mut self.source, &[(configs::SCHEMA, schema)]);
                return Ok(());
            }
        };
        Err(ApiError::bad(reason))
    }

    fn set_publication(&mut self, name: Option<&str>) -> Result<(), ApiError> {
        let Some(name) = name.map(str::trim) else { return Ok(()) };
        if configs::source_system(&self.source) != System::Postgres {
            return Err(ApiError::bad("only PostgreSQL has publications"));
        }
        if name.is_empty() || name.contains("${") {
            return Err(ApiError::bad("the publication's name must not be empty or contain ${"));
        }
        // PostgreSQL cannot send the changes from before a publication was created.
        let current = setting(&self.source, configs::PUBLICATION);
        if self.stored.is_some() && current != name {
            let text =
                format!("the copy reads publication {current}; another one needs a new copy");
            return Err(ApiError::new(409, text));
        }
        configs::set_publication(&mut self.source, name);
        Ok(())
    }

    pub(super) fn add(&mut self, table: &CopiedTable) {
        configs::add_to_source(&mut self.source, table, self.target);
        if let Some(sink) = &mut self.sink {
            configs::add_to_sink(sink, table);
        }
    }

    pub(super) fn remove(&mut self, table: &CopiedTable) {
        configs::remove_from_source(&mut self.source, table);
        if let Some(sink) = &mut self.sink {
            configs::remove_from_sink(sink, table);
        }
    }
}
