//! Compatibility of arrays, with one schema for all items or as tuples.

use super::values::{limit, rules};
use super::{Comparison, Findings};
use crate::Error;
use crate::json_schema::shape::{Array, Kind, Others, ShapeId, Shapes};

impl Comparison<'_> {
    pub(super) fn arrays(
        &mut self,
        reader: &Array,
        writer: &Array,
        findings: &mut Findings,
    ) -> Result<(), Error> {
        findings.path.push("items".to_owned());
        self.optional(reader.items, writer.items, findings)?;
        findings.path.pop();
        let (read, written) = (&reader.first_items, &writer.first_items);
        for at in 0..read.len().max(written.len()) {
            findings.path.push(format!("items/{at}"));
            match (read.get(at), written.get(at)) {
                (Some(read), Some(written)) => self.inner(*read, *written, findings)?,
                (None, Some(written)) => self.removed_item(reader, *written, findings)?,
                (Some(read), None) => self.added_item(writer, *read, findings)?,
                (None, None) => {}
            }
            findings.path.pop();
        }
        let others = (reader.additional, writer.additional);
        self.others("additionalItems", ADDITIONAL, others, findings)?;
        let others = (reader.unevaluated, writer.unevaluated);
        self.unevaluated("unevaluatedItems", UNEVALUATED, others, findings)?;
        let limits = [
            ("maxItems", rules!("MAX_ITEMS"), (reader.max_items, writer.max_items)),
            ("minItems", rules!("MIN_ITEMS"), (reader.min_items, writer.min_items)),
            ("maxContains", rules!("MAX_CONTAINS"), (reader.max_contains, writer.max_contains)),
            ("minContains", rules!("MIN_CONTAINS"), (reader.min_contains, writer.min_contains)),
        ];
        for (keyword, rules, values) in limits {
            limit(self.policy, keyword, rules, values, findings);
        }
        if reader.is_unique && !writer.is_unique {
            findings.add(self.policy, "UNIQUE_ITEMS_ADDED", "uniqueItems");
        }
        Ok(())
    }

    fn removed_item(
        &mut self,
        reader: &Array,
        written: ShapeId,
        findings: &mut Findings,
    ) -> Result<(), Error> {
        if is_open(self.reader, reader) {
            return Ok(());
        }
        let Some(read) = partly_open(self.reader, reader) else {
            if !matches!(self.writer[written].kind, Kind::Nothing) {
                findings.add(self.policy, "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL", "");
            }
            return Ok(());
        };
        let reasons = self.compare(read, written)?;
        findings.extend(&reasons);
        if !reasons.is_empty() {
            let rule = "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL";
            findings.add(self.policy, rule, "");
        }
        Ok(())
    }

    fn added_item(
        &mut self,
        writer: &Array,
        read: ShapeId,
        findings: &mut Findings,
    ) -> Result<(), Error> {
        if is_open(self.writer, writer) {
            if !matches!(self.reader[read].kind, Kind::Any) {
                findings.add(self.policy, "ITEM_ADDED_TO_OPEN_CONTENT_MODEL", "");
            }
            return Ok(());
        }
        let Some(written) = partly_open(self.writer, writer) else { return Ok(()) };
        let reasons = self.compare(read, written)?;
        findings.extend(&reasons);
        if !reasons.is_empty() {
            let rule = "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL";
            findings.add(self.policy, rule, "");
        }
        Ok(())
    }
}

const ADDITIONAL: [&str; 2] = ["ADDITIONAL_ITEMS_REMOVED", "ADDITIONAL_ITEMS_NARROWED"];
const UNEVALUATED: [&str; 2] = ["UNEVALUATED_ITEMS_REMOVED", "UNEVALUATED_ITEMS_NARROWED"];

/// Whether additional items are unconstrained.
fn is_open(shapes: &Shapes, array: &Array) -> bool {
    let is_any = |id: ShapeId| matches!(shapes[id].kind, Kind::Any);
    array.additional == Others::Allowed && array.unevaluated.is_none_or(is_any)
}

fn partly_open(shapes: &Shapes, array: &Array) -> Option<ShapeId> {
    match array.additional {
        Others::Fitting(shape) => Some(shape),
        Others::Refused => None,
        Others::Allowed => {
            let is_fitting = |id: &ShapeId| !matches!(shapes[*id].kind, Kind::Any | Kind::Nothing);
            array.unevaluated.filter(is_fitting)
        }
    }
}
