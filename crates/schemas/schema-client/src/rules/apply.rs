//! Runs the rules of a schema on one serialized record.

use std::cell::Cell;
use std::sync::Arc;

use cel::{ExecutionError, IdedExpr};
use schema::framing::{self, Frame};
use schema::tree::{Budget, Field, Meaning, Node, Presence, VALUE_COST, Value};

use super::compile::VARIABLES;
use super::evaluate::{Variables, describe, evaluate};
use super::values::{self, Converter};
use super::{Role, Rule, RuleError, Rules};
use crate::parsed::{Language, message_of, utf8};

/// A record's budget grows with its size, so that small records cannot cost much.
const COST_BASE: usize = 1 << 20;
const COST_PER_BYTE: usize = 4 << 10;
const COST_MAX: usize = 64 << 20;

/// Whether a broker has checked all conditions of a record that it accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Coverage {
    Partial,
    Full,
}

/// What the rules of one schema have cost and skipped for one record.
pub(crate) struct Tally {
    pub(crate) budget: Arc<Budget>,
    pub(crate) coverage: Cell<Coverage>,
}

impl Tally {
    pub(crate) fn new(frame: &Frame<'_>) -> Self {
        let of_bytes = frame.payload().len().saturating_mul(COST_PER_BYTE);
        let budget = Arc::new(Budget::new(of_bytes.saturating_add(COST_BASE).min(COST_MAX)));
        Self { budget, coverage: Cell::new(Coverage::Full) }
    }
}

impl Rules {
    /// Returns the replacement for the frame's payload, if a transform has changed it.
    pub(crate) fn apply(
        &self,
        role: Role,
        language: &Language,
        frame: &Frame<'_>,
        tally: &Tally,
    ) -> Result<Option<Vec<u8>>, RuleError> {
        if !self.has_any(role) {
            return Ok(None);
        }
        let budget = &tally.budget;
        let run = |tree| self.run(role, tree, tally);
        let written = match language {
            // It has no fields to transform.
            Language::Avro(schema) if schema.is_bytes() => {
                run(schema.read_tree(&framing::with_avro_length(frame.payload()), budget)?)?;
                None
            }
            Language::Avro(schema) => {
                run(schema.read_tree(frame.payload(), budget)?)?.map(|it| schema.write_tree(&it))
            }
            Language::Json(schema) => {
                let text = utf8(frame).map_err(|_| RuleError::Framing)?;
                let changed = run(schema.read_tree(text, budget)?)?;
                changed.map(|it| schema.write_tree(&it).map(String::into_bytes))
            }
            Language::Protobuf(schema) => {
                let (name, message) = message_of(schema, frame).map_err(|_| RuleError::Framing)?;
                let indexes = &frame.payload()[..frame.payload().len() - message.len()];
                let changed = run(schema.read_tree(&name, message, &self.mentioned, budget)?)?;
                changed.map(|it| schema.write_tree(&name, &it).map(|new| [indexes, &new].concat()))
            }
        };
        Ok(written.transpose()?)
    }

    /// Checks a record of another version as `reader`, the schema of these rules, sees it: with its
    /// tags and defaults. A record that `reader` cannot read is checked as it was written.
    pub(crate) fn check_older(
        &self,
        writer: &Language,
        reader: &Language,
        frame: &Frame<'_>,
        tally: &Tally,
    ) -> Result<(), RuleError> {
        if !self.has_any(Role::Broker) {
            return Ok(());
        }
        let budget = &tally.budget;
        let resolve = || match (writer, reader) {
            (Language::Avro(writer), Language::Avro(reader)) if !writer.is_bytes() => {
                writer.read_tree_of(reader, frame.payload(), budget).ok()
            }
            (Language::Json(_), Language::Json(reader)) => {
                reader.read_tree(utf8(frame).ok()?, budget).ok()
            }
            (Language::Protobuf(writer), Language::Protobuf(reader)) => {
                let (name, message) = message_of(writer, frame).ok()?;
                reader.read_tree(&name, message, &self.mentioned, budget).ok()
            }
            _ => None,
        };
        match resolve() {
            Some(tree) => self.run(Role::Broker, tree, tally).map(drop),
            None => self.apply(Role::Broker, writer, frame, tally).map(drop),
        }
    }

    /// Returns the tree if it has changed.
    fn run(&self, role: Role, mut tree: Node, tally: &Tally) -> Result<Option<Node>, RuleError> {
        let Tally { budget, coverage } = tally;
        if !self.tags_by_pattern.is_empty() {
            each_field(&mut tree, budget, &mut |field| self.add_tags(field, budget))?;
        }
        let (now_ms, mut has_changed) = (self.clock.wall_ms(), false);
        for rule in self.of_role(role) {
            let hidden_tags = match role {
                Role::Broker => &self.transformed_tags[rule.later_tags..],
                Role::Reader if rule.is_condition => &self.transformed_tags[..],
                _ => &[],
            };
            let mut run = Run { rule, budget, coverage, hidden_tags, now_ms, has_changed: false };
            if run.depends_on_hidden_field(&mut tree)? {
                coverage.set(Coverage::Partial);
                continue;
            }
            let result =
                if rule.tags.is_some() { run.fields(&mut tree) } else { run.message(&tree) };
            // No action excuses this: a large record must not get past a rule.
            budget.spend(0).map_err(|error| run.failure(error))?;
            match result {
                Ok(()) if rule.rejects_success => return Err(run.failure("its onSuccess is ERROR")),
                Err(error) if !rule.ignores_failure => return Err(error),
                _ => has_changed |= run.has_changed,
            }
            if has_changed && role == Role::Verifier {
                return Err(run.failure("SQL cannot transform a key or a materialized view's row"));
            }
        }
        Ok(has_changed.then_some(tree))
    }

    fn add_tags(&self, field: &mut Field, budget: &Budget) -> Result<(), RuleError> {
        for (pattern, tags) in &self.tags_by_pattern {
            let is_plain = !pattern.contains(['*', '?']);
            let width = if is_plain { 1 } else { field.full_name.len() };
            budget.spend((pattern.len() + 1).saturating_mul(width))?;
            if *pattern == field.full_name || (!is_plain && is_match(pattern, &field.full_name)) {
                budget.spend(tags.iter().map(|tag| VALUE_COST + tag.len()).sum())?;
                field.tags.extend_from_slice(tags);
            }
        }
        Ok(())
    }
}

/// One rule on one record.
struct Run<'a> {
    rule: &'a Rule,
    budget: &'a Arc<Budget>,
    coverage: &'a Cell<Coverage>,
    /// Fields with these tags no longer have the values that the rule is about.
    hidden_tags: &'a [String],
    now_ms: i64,
    has_changed: bool,
}

/// What an expression is about.
#[derive(Clone, Copy)]
enum Input<'a> {
    Message(&'a Node),
    Field { record: &'a [Field], field: &'a Field, value: &'a Node },
}

impl Run<'_> {
    fn failure(&self, reason: impl ToString) -> RuleError {
        RuleError::Failed { name: self.rule.name.clone(), reason: reason.to_string() }
    }

    fn has_tag(&self, field: &Field, tags: &[String]) -> Result<bool, RuleError> {
        self.budget.spend(field.tags.len().saturating_mul(tags.len()))?;
        Ok(field.tags.iter().any(|tag| tags.contains(tag)))
    }

    fn depends_on_hidden_field(&self, tree: &mut Node) -> Result<bool, RuleError> {
        let (program, mut depends) = (&self.rule.program, false);
        if !self.hidden_tags.is_empty() && program.variables.contains("message") {
            each_field(tree, self.budget, &mut |field| {
                let is_read = program.names.contains(&field.name);
                depends |= is_read && self.has_tag(field, self.hidden_tags)?;
                Ok(())
            })?;
        }
        Ok(depends)
    }

    fn message(&self, tree: &Node) -> Result<(), RuleError> {
        match self.guarded(Input::Message(tree))? {
            Some(cel::Value::Bool(false)) => Err(self.failure(&self.rule.program.source)),
            _ => Ok(()),
        }
    }

    /// Fields are transformed in order, and each sees the results of those before it.
    fn fields(&mut self, node: &mut Node) -> Result<(), RuleError> {
        self.budget.spend(VALUE_COST)?;
        let Value::Record(record) = &mut node.value else {
            return items_mut(node).try_for_each(|item| self.fields(item));
        };
        for at in 0..record.len() {
            self.field(record, at)?;
        }
        Ok(())
    }

    fn field(&mut self, record: &mut [Field], at: usize) -> Result<(), RuleError> {
        let (field, tags) = (&record[at], self.rule.tags.as_deref().unwrap_or_default());
        if field.presence == Presence::Unset {
            return Ok(self.budget.spend(1)?);
        }
        let is_selected = tags.is_empty() || self.has_tag(field, tags)?;
        if is_selected && self.has_tag(field, self.hidden_tags)? {
            self.coverage.set(Coverage::Partial);
        } else if is_selected {
            let mut results = Vec::new();
            self.primitives(record, field, &field.node, &mut results)?;
            if !self.rule.is_condition {
                self.replace(&mut record[at].node, &mut results.into_iter())?;
            // Confluent's serializers ignore a condition's results for the items of an array or map.
            } else if field.node.primitive.is_some() && results == [Some(cel::Value::Bool(false))] {
                let (source, name) = (&self.rule.program.source, &field.full_name);
                return Err(self.failure(format!("{source} for field '{name}'")));
            }
        }
        self.fields(&mut record[at].node)
    }

    fn primitives(
        &self,
        record: &[Field],
        field: &Field,
        value: &Node,
        results: &mut Vec<Option<cel::Value>>,
    ) -> Result<(), RuleError> {
        if value.primitive.is_some() {
            results.push(self.guarded(Input::Field { record, field, value })?);
        }
        let mut visit = |item: &Node| self.primitives(record, field, item, results);
        match &value.value {
            Value::List(items) => items.iter().try_for_each(visit),
            Value::Map(entries) => entries.iter().try_for_each(|entry| visit(&entry.1)),
            _ => Ok(()),
        }
    }

    /// Visits the same nodes as [`Run::primitives`].
    fn replace(
        &mut self,
        node: &mut Node,
        results: &mut std::vec::IntoIter<Option<cel::Value>>,
    ) -> Result<(), RuleError> {
        if node.primitive.is_none() {
            return items_mut(node).try_for_each(|item| self.replace(item, results));
        }
        if let Some(result) = results.next().flatten() {
            let value = values::primitive(result);
            node.value =
                value.ok_or_else(|| self.failure("its result is not a primitive value"))?;
            self.has_changed = true;
        }
        Ok(())
    }

    /// `None` if the guard is not true. As in Java, that includes a guard that fails.
    fn guarded(&self, input: Input<'_>) -> Result<Option<cel::Value>, RuleError> {
        let program = &self.rule.program;
        self.budget.spend(0)?;
        if let Some(guard) = &program.guard
            && self.result(guard, input) != Ok(cel::Value::Bool(true))
        {
            return Ok(None);
        }
        self.result(&program.body, input).map(Some).map_err(|error| self.failure(describe(&error)))
    }

    /// An Avro timestamp is a number in Java and a timestamp in Python, so both are tried.
    fn result(
        &self,
        expression: &IdedExpr,
        input: Input<'_>,
    ) -> Result<cel::Value, ExecutionError> {
        let program = &self.rule.program;
        let mut converter =
            Converter { names: &program.names, converts_ticks: false, has_seen_ticks: false };
        let attempt = |converter: &mut Converter<'_>| {
            let variables = self.variables(converter, input)?;
            evaluate(program, expression, variables, self.budget)
        };
        match attempt(&mut converter) {
            Err(error) if converter.has_seen_ticks => {
                converter.converts_ticks = true;
                attempt(&mut converter).map_err(|_| error)
            }
            result => result,
        }
    }

    fn variables(
        &self,
        converter: &mut Converter<'_>,
        input: Input<'_>,
    ) -> Result<Variables, ExecutionError> {
        let (program, mut variables) = (&self.rule.program, Variables::new());
        for name in VARIABLES {
            let mut skipped = 0;
            let mut record = |fields: &[Field]| {
                skipped = 8 * fields.len();
                converter.record(fields, program.reads_whole_message)
            };
            let converted = match (name, input) {
                _ if !program.variables.contains(name) => continue,
                ("now", _) => values::timestamp(self.now_ms, 1_000),
                ("message", Input::Field { record: fields, .. }) => record(fields),
                ("message", Input::Message(node)) => match &node.value {
                    Value::Record(fields) if node.meaning == Meaning::Plain => record(fields),
                    _ => converter.node(node),
                },
                (_, Input::Message(_)) => continue,
                ("value", Input::Field { value, .. }) => match value.value {
                    Value::UInt(number) if !self.rule.has_unsigned_values && number >> 63 == 0 => {
                        converter.node(&Value::Int(number.cast_signed()).into())
                    }
                    _ => converter.node(value),
                },
                ("name", Input::Field { field, .. }) => Ok(values::string(&field.name)),
                ("fullName", Input::Field { field, .. }) => Ok(values::string(&field.full_name)),
                ("tags", Input::Field { field, .. }) => Ok(values::strings(&field.tags)),
                (_, Input::Field { value, .. }) => {
                    Ok(values::string(value.primitive.unwrap_or_default()))
                }
            };
            // A failed conversion may have copied as much as the record has.
            let cost =
                converted.as_ref().map_or_else(|_| self.budget.spent(), |it| values::cost(&**it));
            self.budget.spend(cost + skipped).map_err(|_| ExecutionError::Interrupted)?;
            variables.push((name, converted?));
        }
        Ok(variables)
    }
}

/// The items of a list, or the values of a map.
fn items_mut(node: &mut Node) -> impl Iterator<Item = &mut Node> {
    let (items, entries) = match &mut node.value {
        Value::List(items) => (Some(items), None),
        Value::Map(entries) => (None, Some(entries)),
        _ => (None, None),
    };
    items.into_iter().flatten().chain(entries.into_iter().flatten().map(|entry| &mut entry.1))
}

fn each_field(
    node: &mut Node,
    budget: &Budget,
    visit: &mut dyn FnMut(&mut Field) -> Result<(), RuleError>,
) -> Result<(), RuleError> {
    budget.spend(VALUE_COST)?;
    if let Value::Record(fields) = &mut node.value {
        for field in fields {
            visit(field)?;
            each_field(&mut field.node, budget, visit)?;
        }
    }
    items_mut(node).try_for_each(|item| each_field(item, budget, visit))
}

/// Confluent's wildcards for a field's full name: `**` crosses dots, `*` and `?` do not.
pub(super) fn is_match(pattern: &str, name: &str) -> bool {
    let (pattern, name) = (pattern.replace("**.*", "**"), Vec::from_iter(name.chars()));
    // By length, whether the pattern so far matches that prefix of the name.
    let mut ends = vec![false; name.len() + 1];
    ends[0] = true;
    let mut pattern = pattern.chars().peekable();
    while let Some(next) = pattern.next() {
        if next == '*' {
            let crosses_dots = pattern.next_if_eq(&'*').is_some();
            for (at, found) in name.iter().enumerate() {
                let is_reached = ends[at] && (crosses_dots || *found != '.');
                ends[at + 1] |= is_reached;
            }
        } else {
            for (at, found) in name.iter().enumerate().rev() {
                ends[at + 1] = ends[at] && (next == *found || (next == '?' && *found != '.'));
            }
            ends[0] = false;
        }
    }
    ends[name.len()]
}
