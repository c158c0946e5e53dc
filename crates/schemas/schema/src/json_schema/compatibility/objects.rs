//! Compatibility of objects: their declared and additional properties.

use super::values::{limit, rules};
use super::{Comparison, Findings, target};
use crate::Error;
use crate::json_schema::shape::{Kind, Object, Others, ShapeId, Shapes};

impl Comparison<'_> {
    pub(super) fn objects(
        &mut self,
        reader: &Object,
        writer: &Object,
        findings: &mut Findings,
    ) -> Result<(), Error> {
        self.step(reader.properties.len() + writer.properties.len())?;
        self.required(reader, writer, findings);
        findings.path.push("properties".to_owned());
        for (name, written) in &writer.properties {
            findings.path.push(name.clone());
            match reader.properties.get(name) {
                Some(read) => self.inner(*read, *written, findings)?,
                None => self.removed_property(reader, name, *written, findings)?,
            }
            findings.path.pop();
        }
        for (name, read) in &reader.properties {
            if !writer.properties.contains_key(name) {
                findings.path.push(name.clone());
                self.added_property(reader, writer, name, *read, findings)?;
                findings.path.pop();
            }
        }
        findings.path.pop();
        self.dependencies(reader, writer, findings)?;
        let others = (reader.additional, writer.additional);
        self.others("additionalProperties", ADDITIONAL, others, findings)?;
        let others = (reader.unevaluated, writer.unevaluated);
        self.unevaluated("unevaluatedProperties", UNEVALUATED, others, findings)?;
        let counts = (reader.max_properties, writer.max_properties);
        limit(self.policy, "maxProperties", rules!("MAX_PROPERTIES"), counts, findings);
        let counts = (reader.min_properties, writer.min_properties);
        limit(self.policy, "minProperties", rules!("MIN_PROPERTIES"), counts, findings);
        Ok(())
    }

    fn required(&mut self, reader: &Object, writer: &Object, findings: &mut Findings) {
        findings.path.push("required".to_owned());
        for (name, property) in &reader.properties {
            let is_new = reader.required.contains(name) && !writer.required.contains(name);
            if is_new && writer.properties.contains_key(name) {
                let rule = if self.reader[*property].has_default {
                    "REQUIRED_ATTRIBUTE_WITH_DEFAULT_ADDED"
                } else {
                    "REQUIRED_ATTRIBUTE_ADDED"
                };
                findings.add(self.policy, rule, name);
            }
        }
        findings.path.pop();
    }

    /// A property that only the writer's schema has: the reader's decides what becomes of it.
    fn removed_property(
        &mut self,
        reader: &Object,
        name: &str,
        written: ShapeId,
        findings: &mut Findings,
    ) -> Result<(), Error> {
        if is_open(self.reader, reader) {
            return Ok(());
        }
        self.step(reader.patterns.len())?;
        match partly_open(self.reader, reader, name) {
            Some(read) => {
                let reasons = self.compare(read, written)?;
                findings.extend(&reasons);
                if !reasons.is_empty() {
                    let rule = "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL";
                    findings.add(self.policy, rule, "");
                }
            }
            None if matches!(self.writer[written].kind, Kind::Nothing) => {}
            None => findings.add(self.policy, "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", ""),
        }
        Ok(())
    }

    /// A property that only the reader's schema has: records may have had any value for it, if the
    /// writer's schema let them.
    fn added_property(
        &mut self,
        reader: &Object,
        writer: &Object,
        name: &str,
        read: ShapeId,
        findings: &mut Findings,
    ) -> Result<(), Error> {
        let is_required = reader.required.contains(name);
        let has_default = self.reader[read].has_default;
        if is_open(self.writer, writer) {
            let rule = match (&self.reader[read].kind, is_required, has_default) {
                (Kind::Any, ..) => return Ok(()),
                (_, false, _) => "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
                (_, _, true) => "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
                _ => "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
            };
            findings.add(self.policy, rule, "");
            return Ok(());
        }
        self.step(writer.patterns.len())?;
        if let Some(written) = partly_open(self.writer, writer, name) {
            let reasons = self.compare(read, written)?;
            findings.extend(&reasons);
            if !reasons.is_empty() {
                let rule = "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL";
                findings.add(self.policy, rule, "");
            }
        }
        if is_required && !has_default {
            findings.add(self.policy, "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", "");
        }
        Ok(())
    }

    fn dependencies(
        &mut self,
        reader: &Object,
        writer: &Object,
        findings: &mut Findings,
    ) -> Result<(), Error> {
        findings.path.push("dependencies".to_owned());
        for (name, read) in &reader.dependencies {
            let rule = match writer.dependencies.get(name) {
                None => "DEPENDENCY_ARRAY_ADDED",
                Some(written) if read.is_subset(written) => continue,
                Some(written) if written.is_subset(read) => "DEPENDENCY_ARRAY_EXTENDED",
                Some(_) => "DEPENDENCY_ARRAY_CHANGED",
            };
            findings.add(self.policy, rule, name);
        }
        for (name, read) in &reader.schema_dependencies {
            findings.path.push(name.clone());
            match writer.schema_dependencies.get(name) {
                Some(written) => self.inner(*read, *written, findings)?,
                None => findings.add(self.policy, "DEPENDENCY_SCHEMA_ADDED", ""),
            }
            findings.path.pop();
        }
        findings.path.pop();
        Ok(())
    }

    /// Compares additional properties or items; the rules are for removed and for narrowed.
    pub(super) fn others(
        &mut self,
        keyword: &str,
        [removed, narrowed]: [&'static str; 2],
        (reader, writer): (Others, Others),
        findings: &mut Findings,
    ) -> Result<(), Error> {
        findings.path.push(keyword.to_owned());
        match (reader, writer) {
            (Others::Refused, Others::Allowed | Others::Fitting(_)) => {
                findings.add(self.policy, removed, "");
            }
            (Others::Fitting(_), Others::Allowed) => findings.add(self.policy, narrowed, ""),
            (Others::Fitting(read), Others::Fitting(written)) => {
                self.inner(read, written, findings)?;
            }
            _ => {}
        }
        findings.path.pop();
        Ok(())
    }

    pub(super) fn unevaluated(
        &mut self,
        keyword: &str,
        rules: [&'static str; 2],
        (reader, writer): (Option<ShapeId>, Option<ShapeId>),
        findings: &mut Findings,
    ) -> Result<(), Error> {
        let others = |shapes: &Shapes, id: Option<ShapeId>| match id.map(|id| &shapes[id].kind) {
            None | Some(Kind::Any) => Others::Allowed,
            Some(Kind::Nothing) => Others::Refused,
            Some(_) => id.map_or(Others::Allowed, Others::Fitting),
        };
        let others = (others(self.reader, reader), others(self.writer, writer));
        self.others(keyword, rules, others, findings)
    }
}

const ADDITIONAL: [&str; 2] = ["ADDITIONAL_PROPERTIES_REMOVED", "ADDITIONAL_PROPERTIES_NARROWED"];
const UNEVALUATED: [&str; 2] =
    ["UNEVALUATED_PROPERTIES_REMOVED", "UNEVALUATED_PROPERTIES_NARROWED"];

/// Whether undeclared properties may have any value.
fn is_open(shapes: &Shapes, object: &Object) -> bool {
    let is_any = |id: ShapeId| matches!(shapes[id].kind, Kind::Any);
    object.additional == Others::Allowed
        && object.patterns.is_empty()
        && object.unevaluated.is_none_or(is_any)
}

/// The shape that the value of an undeclared property must match.
fn partly_open(shapes: &Shapes, object: &Object, name: &str) -> Option<ShapeId> {
    let mut patterns = object.patterns.iter();
    if let Some((_, shape)) =
        patterns.find(|(pattern, _)| shapes.patterns.finds(pattern, name) == Ok(true))
    {
        return Some(*shape);
    }
    match object.additional {
        Others::Fitting(shape) => Some(shape),
        Others::Refused => None,
        Others::Allowed => object.unevaluated.filter(|id| {
            let kind = &shapes[target(shapes, *id)].kind;
            !matches!(kind, Kind::Any | Kind::Nothing)
        }),
    }
}
