//! The rules of a data contract, as Confluent's serializers for Java apply them.
//!
//! They work on serialized records, so writers, the broker and readers share them. This file decides
//! which rules writers and the broker run, and `read` decides that for readers; `apply` runs them.

mod apply;
mod compile;
mod evaluate;
mod read;
#[cfg(test)]
mod read_tests;
#[cfg(test)]
mod tests;
mod typos;
mod values;

use std::collections::{BTreeMap, BTreeSet, HashSet};

use env::Clock;
use schema::tree::Budget;
use serde::Deserialize;

pub(crate) use self::apply::{Coverage, Tally};
use self::compile::{Program, Unsupported};
pub(crate) use self::read::{Origin, has_rules};
pub use self::read::{ReadError, RecordRules};
pub use self::typos::{Typo, TypoCheck};
use crate::{RequestError, Schema};

/// The estimated memory of the compiled rules of one schema.
const COMPILED_BYTES_MAX: usize = 4 << 20;

type Properties = BTreeMap<String, serde_json::Value>;

/// Migration rules are left out: they are for a reader that asks for another version of a record.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RuleSet {
    domain_rules: Option<Vec<Definition>>,
    encoding_rules: Option<Vec<Definition>>,
    enable_at: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Metadata {
    /// By patterns for the full names of fields.
    tags: Option<BTreeMap<String, Option<Vec<String>>>>,
    properties: Option<Properties>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Definition {
    name: Option<String>,
    kind: Option<String>,
    mode: Option<String>,
    r#type: Option<String>,
    tags: Option<BTreeSet<String>>,
    params: Option<Properties>,
    expr: Option<String>,
    on_success: Option<String>,
    on_failure: Option<String>,
    disabled: Option<bool>,
}

/// No record may be written with a schema, because that would skip one of its rules.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "schema {id} has the rule '{name}' of type {kind}, which Ottla cannot apply ({reason}); write \
     with a serializer that applies it, or use a version in which the rule is disabled"
)]
pub struct UnappliedRule {
    id: i32,
    name: String,
    kind: String,
    reason: Unsupported,
}

impl From<&UnappliedRule> for RuleError {
    fn from(UnappliedRule { id, name, reason, .. }: &UnappliedRule) -> Self {
        Self::NotExecutable(format!("rule '{name}' of schema {id} ({reason})"))
    }
}

impl From<UnappliedRule> for RequestError {
    /// Not 422, which callers take for the fault of one record and may skip.
    fn from(rule: UnappliedRule) -> Self {
        Self::Status { status: 400, message: rule.to_string() }
    }
}

/// Why the rules of a schema reject one record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    #[error("rule '{name}' failed: {reason}")]
    Failed { name: String, reason: String },
    #[error("cannot apply the schema's rules: {0}")]
    Record(#[from] schema::Error),
    #[error("cannot apply the schema's rules: the record is not in its wire format")]
    Framing,
    #[error("in the subject's latest version, {0}")]
    OfLatest(Box<RuleError>),
    #[error(
        "the broker cannot execute {0}; register a version in which that rule is changed or \
         disabled, or whose rule set has \"enableAt\": \"CLIENT\""
    )]
    NotExecutable(String),
}

/// Who applies the rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Writer,
    /// A writer that cannot store a changed record.
    Verifier,
    /// Checks conditions, after the writer's transforms.
    Broker,
    /// Has rules of its own: see [`RecordRules`].
    Reader,
}

/// The compiled rules of a schema.
#[derive(Debug)]
pub(crate) struct Rules {
    rules: Vec<Rule>,
    /// The first rule that a writer must apply, but cannot.
    pub(crate) unapplied: Option<UnappliedRule>,
    /// Describes the conditions that a broker leaves to writers, whose transforms hide the values.
    pub(crate) unchecked: Vec<String>,
    /// The first condition that a broker must check, but cannot execute.
    pub(crate) not_executable: Option<UnappliedRule>,
    /// The tags of all field transforms, in the order of their rules. For a reader, those of the
    /// encrypted fields.
    transformed_tags: Vec<String>,
    tags_by_pattern: Vec<(String, Vec<String>)>,
    /// The field names that any expression may read.
    mentioned: HashSet<String>,
    clock: Clock,
}

#[derive(Debug)]
struct Rule {
    name: String,
    program: Program,
    /// `None` for a rule of the whole message, and empty for one of all fields.
    tags: Option<Vec<String>>,
    is_condition: bool,
    ignores_failure: bool,
    rejects_success: bool,
    has_unsigned_values: bool,
    is_for_writers: bool,
    is_for_brokers: bool,
    /// Where the tags of later rules start in [`Rules::transformed_tags`].
    later_tags: usize,
}

impl Rule {
    /// A rule that nobody runs yet, with the default actions.
    fn new(rule: &Definition, schema: &Schema, program: Program) -> Self {
        Self {
            name: rule.name.clone().unwrap_or_default(),
            program,
            tags: (rule.r#type.as_deref() == Some("CEL_FIELD")).then(|| rule.tags()),
            is_condition: rule.is_condition(),
            ignores_failure: false,
            rejects_success: false,
            has_unsigned_values: rule.has_parameter(schema, "cel.unsigned.field.type", "uint"),
            is_for_writers: false,
            is_for_brokers: false,
            later_tags: 0,
        }
    }
}

impl Schema {
    /// Describes the first condition that the broker of a strict topic could not execute.
    pub fn condition_beyond_brokers(&self, clock: &Clock) -> Option<String> {
        let UnappliedRule { name, reason, .. } = Rules::of(self, clock)?.not_executable?;
        Some(format!("rule '{name}' ({reason})"))
    }

    fn tags_by_pattern(&self) -> Vec<(String, Vec<String>)> {
        let tags = self.metadata.as_ref().and_then(|it| it.tags.clone()).unwrap_or_default();
        tags.into_iter().filter_map(|(pattern, tags)| Some((pattern, tags?))).collect()
    }
}

impl Definition {
    fn is_active(&self) -> bool {
        self.disabled != Some(true) && self.mode.as_deref() != Some("READ")
    }

    fn is_condition(&self) -> bool {
        self.kind.as_deref() == Some("CONDITION")
    }

    fn tags(&self) -> Vec<String> {
        self.tags.iter().flatten().cloned().collect()
    }

    fn has_tagged_fields(&self) -> bool {
        matches!(self.r#type.as_deref(), Some("CEL_FIELD" | "ENCRYPT"))
            && self.tags.as_ref().is_some_and(|tags| !tags.is_empty())
    }

    fn has_action(&self, actions: &str, wanted: &str) -> bool {
        // The second action is that of readers.
        let both = actions.split_once(',').filter(|_| self.mode.as_deref() != Some("WRITE"));
        both.map_or(actions, |both| both.0).eq_ignore_ascii_case(wanted)
    }

    fn succeeds_with(&self, action: &str) -> bool {
        self.has_action(self.on_success.as_deref().unwrap_or("NONE"), action)
    }

    fn ignores_failure(&self) -> bool {
        self.has_action(self.on_failure.as_deref().unwrap_or("ERROR"), "NONE")
    }

    fn has_parameter(&self, schema: &Schema, name: &str, wanted: &str) -> bool {
        let of_schema = || schema.metadata.as_ref()?.properties.as_ref()?.get(name);
        let value = self.params.as_ref().and_then(|all| all.get(name)).or_else(of_schema);
        value.and_then(|it| it.as_str()).is_some_and(|it| it.eq_ignore_ascii_case(wanted))
    }

    fn compile(&self, schema: &Schema, budget: &Budget) -> Result<Program, Unsupported> {
        match self.r#type.as_deref() {
            Some("CEL") if !self.is_condition() => Err(Unsupported::MessageTransform),
            Some("CEL" | "CEL_FIELD") => {
                let has_guard = !self.has_parameter(schema, "cel.ignore.guard.separator", "true");
                Program::new(self.expr.as_deref().unwrap_or_default(), has_guard, budget)
            }
            _ => Err(Unsupported::Type),
        }
    }

    /// `None` if a writer may go on without the rule.
    fn unapplied(&self, id: i32, reason: Unsupported) -> Option<UnappliedRule> {
        let [name, kind] = [&self.name, &self.r#type].map(|text| text.clone().unwrap_or_default());
        (!self.ignores_failure()).then_some(UnappliedRule { id, name, kind, reason })
    }
}

impl Rules {
    fn without_any(schema: &Schema, clock: &Clock) -> Self {
        Rules {
            rules: Vec::new(),
            unapplied: None,
            unchecked: Vec::new(),
            not_executable: None,
            transformed_tags: Vec::new(),
            tags_by_pattern: schema.tags_by_pattern(),
            mentioned: HashSet::new(),
            clock: clock.clone(),
        }
    }

    fn push(&mut self, rule: Rule) {
        self.mentioned.extend(rule.program.names.iter().cloned());
        self.rules.push(rule);
    }

    /// Returns the first rule that a writer may not skip.
    pub(crate) fn first_required(self, id: i32) -> Option<UnappliedRule> {
        self.unapplied.or_else(|| {
            let rule =
                self.rules.into_iter().find(|it| it.is_for_writers && !it.ignores_failure)?;
            let kind = if rule.tags.is_some() { "CEL_FIELD" } else { "CEL" }.to_owned();
            Some(UnappliedRule { id, name: rule.name, kind, reason: Unsupported::Caller })
        })
    }

    /// `None` if the schema has no rule set.
    pub(crate) fn of(schema: &Schema, clock: &Clock) -> Option<Self> {
        let set = schema.rule_set.as_ref()?;
        let at = set.enable_at.as_deref();
        let is_for_writers = !matches!(at, Some("GATEWAY" | "SERVER" | "NONE"));
        let is_for_brokers = !matches!(at, Some("GATEWAY" | "CLIENT" | "NONE"));
        let mut rules = Rules::without_any(schema, clock);
        // Of the transforms with the same tags, only the first counts.
        let mut seen = HashSet::new();
        let mut active = Vec::new();
        for rule in set.domain_rules.iter().flatten() {
            let is_repeated = !rule.is_condition()
                && rule.has_tagged_fields()
                && !seen.insert((&rule.mode, &rule.r#type, &rule.tags));
            if rule.is_active() && !is_repeated && (is_for_writers || rule.is_condition()) {
                active.push(rule);
            }
        }
        // A broker does not see the values before a transform that may change any field.
        let opaque = active.iter().rposition(|it| !it.is_condition() && !it.has_tagged_fields());
        let budget = Budget::new(COMPILED_BYTES_MAX);
        for (at, rule) in active.into_iter().enumerate() {
            let is_due = is_for_brokers && rule.is_condition();
            let is_checked = is_due && Some(at) > opaque;
            if is_due && !is_checked && (!rule.ignores_failure() || rule.succeeds_with("ERROR")) {
                let (name, id) = (rule.name.as_deref().unwrap_or_default(), schema.id);
                let reason = "a transform without tags follows it";
                rules.unchecked.push(format!("rule {name:?} of schema {id} ({reason})"));
            }
            rules.add(rule, schema, &budget, is_for_writers, is_checked);
        }
        for rule in set.encoding_rules.iter().flatten() {
            if is_for_writers && rule.is_active() && rules.unapplied.is_none() {
                rules.unapplied = rule.unapplied(schema.id, Unsupported::Type);
            }
        }
        Some(rules)
    }

    fn add(
        &mut self,
        rule: &Definition,
        schema: &Schema,
        budget: &Budget,
        is_for_writers: bool,
        is_for_brokers: bool,
    ) {
        let (ignores_failure, rejects_success) =
            (rule.ignores_failure(), rule.succeeds_with("ERROR"));
        if !rule.is_condition() {
            self.transformed_tags.extend(rule.tags());
        } else if ignores_failure && !rejects_success {
            return;
        }
        let compiled = rule.compile(schema, budget);
        if is_for_writers && self.unapplied.is_none() {
            let reason = match &compiled {
                Ok(_) if rejects_success || rule.succeeds_with("NONE") => None,
                Ok(_) => Some(Unsupported::Action),
                Err(reason) => Some(reason.clone()),
            };
            self.unapplied = reason.and_then(|reason| rule.unapplied(schema.id, reason));
        }
        match compiled {
            Ok(program) => self.push(Rule {
                ignores_failure,
                rejects_success,
                is_for_writers,
                is_for_brokers,
                later_tags: self.transformed_tags.len(),
                ..Rule::new(rule, schema, program)
            }),
            Err(reason) if is_for_brokers && self.not_executable.is_none() => {
                self.not_executable = rule.unapplied(schema.id, reason);
            }
            Err(_) => {}
        }
    }

    fn of_role(&self, role: Role) -> impl Iterator<Item = &Rule> {
        self.rules.iter().filter(move |rule| match role {
            Role::Writer => rule.is_for_writers,
            Role::Verifier => rule.is_for_writers && (rule.is_condition || !rule.ignores_failure),
            Role::Broker => rule.is_for_brokers,
            Role::Reader => true,
        })
    }

    pub(crate) fn has_any(&self, role: Role) -> bool {
        self.of_role(role).next().is_some()
    }
}
