//! The members of plain JSON that have no column, because the sample of their topic lacked them.

use sql_scalar::Type;
use sql_types::Value;

use super::json_read::Target;
use super::text;
use crate::json::each_member;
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

impl OtherMembers {
    /// Fills [`REST`] if that is read. Otherwise a wanted member fails the record.
    pub(super) fn read(self, object: &str, target: Target<'_>, row: &mut [Value]) -> Result<()> {
        let slot = self.field.and_then(|at| target.slot(at));
        if slot.is_none() && !self.are_wanted {
            return Ok(());
        }
        let mut members = Vec::new();
        each_member(object, &mut |name, raw| {
            if raw == "null" || target.find(name).is_some_and(|at| Some(at) != self.field) {
                return Ok(());
            }
            if slot.is_none() {
                return Err(Error::Invalid(format!(
                    "* would leave out the member \"{name:.64}\", which the sampled records of the \
                     topic lack; select {REST} too, which has such members, or name the columns"
                )));
            }
            members.push(format!("{}:{raw}", serde_json::Value::from(name)));
            Ok(())
        })?;
        match slot {
            Some(slot) if members.is_empty() => row[slot] = Value::Null,
            Some(slot) => {
                let rest = text::parse(&format!("{{{}}}", members.join(",")), &Type::Jsonb);
                row[slot] = rest.map_err(|error| error.inside(REST))?;
            }
            None => {}
        }
        Ok(())
    }
}
