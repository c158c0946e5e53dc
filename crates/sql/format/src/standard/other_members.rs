//! The members of plain JSON that have no column, because the sample of their topic lacked them.

use sql_scalar::Type;
use sql_types::Value;

use super::json_read::Target;
use super::text;
use crate::{Error, Result};

/// The name of the column that has them, as in an Iceberg table.
pub const REST: &str = "_rest";

#[derive(Clone, Copy, Default)]
pub struct OtherMembers {
    /// The position of [`REST`] among the fields.
    pub field: Option<usize>,
    /// Whether the statement wants all members, as `*` does.
    pub are_wanted: bool,
}

/// Those of one record.
pub(super) struct Collector {
    /// The position of [`REST`] in the row, if that is read.
    slot: Option<usize>,
    are_wanted: bool,
    members: Vec<String>,
}

impl OtherMembers {
    pub(super) fn collector(self, target: Target<'_>) -> Collector {
        let slot = self.field.and_then(|at| target.slot(at));
        Collector { slot, are_wanted: self.are_wanted, members: Vec::new() }
    }
}

impl Collector {
    /// Keeps a member if [`REST`] is read. Otherwise a wanted member fails the record.
    pub(super) fn add(&mut self, name: &str, raw: &str) -> Result<()> {
        if raw == "null" {
            return Ok(());
        }
        if self.slot.is_some() {
            self.members.push(format!("{}:{raw}", serde_json::Value::from(name)));
        } else if self.are_wanted {
            return Err(Error::Invalid(format!(
                "* would leave out the member \"{name:.64}\", which the sampled records of the \
                 topic lack; select {REST} too, which has such members, or name the columns"
            )));
        }
        Ok(())
    }

    /// Fills [`REST`].
    pub(super) fn finish(self, row: &mut [Value]) -> Result<()> {
        if let Some(slot) = self.slot.filter(|_| !self.members.is_empty()) {
            let rest = text::parse(&format!("{{{}}}", self.members.join(",")), &Type::Jsonb);
            row[slot] = rest.map_err(|error| error.inside(REST))?;
        }
        Ok(())
    }
}
