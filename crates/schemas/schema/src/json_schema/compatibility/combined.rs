//! `allOf`, `anyOf` and `oneOf`: parts of one schema are matched with parts of the other.

use std::collections::HashMap;

use super::matching::is_complete;
use super::{Comparison, Findings, target};
use crate::Error;
use crate::json::json_fingerprint;
use crate::json_schema::shape::{Combined, Kind, Rule, ShapeId, Shapes};

impl Comparison<'_> {
    pub(super) fn combined(
        &mut self,
        reader: &Combined,
        writer: &Combined,
        findings: &mut Findings,
    ) -> Result<(), Error> {
        let (one_read, one_written) = (reader.parts.len() == 1, writer.parts.len() == 1);
        let fits = reader.rule == writer.rule
            || reader.rule == Rule::Any
            || (one_written && (one_read || reader.rule == Rule::One))
            || (one_read && writer.rule == Rule::All);
        if !fits {
            findings.add(self.policy, "COMBINED_TYPE_CHANGED", "");
            return Ok(());
        }
        let (read, written) = (&reader.distinct, &writer.distinct);
        if written.len() < read.len() && reader.rule == Rule::All {
            findings.add(self.policy, "PRODUCT_TYPE_EXTENDED", "");
        } else if written.len() > read.len() && writer.rule != Rule::All {
            findings.add(self.policy, "SUM_TYPE_NARROWED", "");
        }
        self.step(read.len() + written.len())?;
        let hints = self.same_constants(read, written);
        let fits = |item: usize, slot: usize| self.reads(read[slot], written[item]);
        if !is_complete(&hints, read.len(), fits)? {
            findings.add(self.policy, "COMBINED_TYPE_SUBSCHEMAS_CHANGED", "");
        }
        Ok(())
    }

    /// For each written part, the position of a read part that probably has the same constant.
    fn same_constants(&self, read: &[ShapeId], written: &[ShapeId]) -> Vec<Option<usize>> {
        let constants = read.iter().map(|part| constant(self.reader, *part));
        let positions: HashMap<u64, usize> =
            constants.enumerate().filter_map(|(at, constant)| Some((constant?, at))).collect();
        let position = |part: &ShapeId| positions.get(&constant(self.writer, *part)?).copied();
        written.iter().map(position).collect()
    }
}

/// The fingerprint of a shape's `const`, which may have a `type` beside it.
fn constant(shapes: &Shapes, id: ShapeId) -> Option<u64> {
    let own = |id: ShapeId| match &shapes[target(shapes, id)].kind {
        Kind::Const(value) => Some(json_fingerprint(value)),
        _ => None,
    };
    match &shapes[target(shapes, id)].kind {
        Kind::Combined(all) if all.rule == Rule::All => {
            all.parts.iter().copied().take(4).find_map(own)
        }
        _ => own(id),
    }
}
