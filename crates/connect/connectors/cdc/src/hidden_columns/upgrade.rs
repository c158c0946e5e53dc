//! Converts what 0.3.0 has noted of a table with hidden columns.
//!
//! `name ID` is the name under which the table had them. `columns TABLE` is a JSON array of lists: the
//! hidden names, and the fingerprints of those in clear text. That release stopped at a rename, so one
//! that it has not got past must not be published now.

use connector::SettingError;
use serde_json::json;

use super::{hide_as, lost_track};
use crate::options::Options;
use crate::progress::fingerprint;

/// Takes a captured table as it is now. `id` is its OID, or else its name.
pub(crate) fn upgrade_table(
    options: &Options,
    id: &str,
    table: &str,
    columns: &[String],
) -> Result<(), SettingError> {
    let (rules, record) = (&options.columns, options.log.status());
    let name_key = format!("name {id}");
    let former = record.assumed(&name_key).filter(|it| !it.is_empty());
    let former = former.as_deref().unwrap_or(table);
    for column in columns.iter().filter(|_| former != table) {
        hide_as(options, table, column, &rules.origins(former, column)?)?;
    }
    let columns_key = format!("columns {former}");
    let lists = record.assumed(&columns_key).unwrap_or_default();
    if let Ok(lists) = serde_json::from_str::<Vec<Vec<String>>>(&lists)
        && let [hidden, clear, ..] = &lists[..]
    {
        let mut has_moved = false;
        let order = lists.get(2).map_or(&[][..], |it| it);
        for name in hidden {
            let then = order.iter().position(|it| *it == fingerprint(&json!(name)));
            let now = columns.iter().position(|it| it == name);
            has_moved |=
                rules.hides(former, name)? && (now.is_none() || then.is_some() && now > then);
        }
        for column in columns.iter().filter(|_| has_moved) {
            if !clear.contains(&fingerprint(&json!(column))) && !rules.hides(table, column)? {
                let cause = format!(
                    "the new column {column} of {table} may be a masked or excluded one that was \
                     renamed before the upgrade; if so, add {table}.{column} to the setting that \
                     hides it"
                );
                lost_track(options, table, cause)?;
            }
        }
    }
    record.unassume(&name_key);
    record.unassume(&columns_key);
    Ok(())
}
