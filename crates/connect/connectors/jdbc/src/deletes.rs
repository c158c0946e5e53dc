//! Decides whether a delete, a truncate or an update applies to a table.
//!
//! A setting that the config gives always holds. Without one, a sink that writes by the record key
//! deletes by it, and any other rejects what would leave its table different from the source's.

use connector::debezium::{Operation, deletes_follow};
use connector::definition::is_announcement;
use connector::{Record, Refused};

use crate::change::Action;
use crate::settings::{Config, InsertMode, KeyMode};

/// A table that the sink has created for inserts has no primary key, which an upsert needs.
const BY_KEY: &str = "give the target table a primary key, and set insert.mode=upsert and";

/// Returns false if the record is ignored.
///
/// # Errors
/// The config does not say what to do with it.
pub(crate) fn applies(
    config: &Config,
    record: &Record,
    action: Action,
    operation: Option<Operation>,
) -> Result<bool, Refused> {
    let only_inserts = config.has_insert_mode && config.insert == InsertMode::Insert;
    let keeps_rows = config.delete.map_or(only_inserts, |deletes| !deletes);
    let is_keyed = config.insert != InsertMode::Insert && config.key == KeyMode::RecordKey;
    let key_mode = config.key_mode_setting();
    match (action, config.truncate) {
        (Action::Write, _) if operation == Some(Operation::Update) && !config.has_insert_mode => {
            Err(Refused(format!(
                "the change event updates a row, but the sink would insert it beside the old one; \
                 {BY_KEY} {key_mode}=record_key, or to keep every version, insert.mode=insert"
            )))
        }
        (Action::Write, _) => Ok(true),
        (Action::Delete, _) if config.delete == Some(true) => Ok(true),
        // An announcement describes a table, and stands for no row.
        (Action::Delete, _) if keeps_rows || is_announcement(&record.headers) => Ok(false),
        (Action::Delete, _) if is_keyed => Ok(true),
        (Action::Delete, _) => Err(Refused(format!(
            "the record deletes a row, but the sink does not write by the record key; {BY_KEY} \
             {key_mode}=record_key, or to keep deleted rows, delete.enabled=false"
        ))),
        (Action::Truncate, Some(truncates)) => Ok(truncates),
        (Action::Truncate, None) if keeps_rows || deletes_follow(record) => Ok(false),
        // The table may also have the rows of other topics.
        (Action::Truncate, None) => Err(Refused(
            "the change event truncates a table; set truncate.enabled=true to empty the target \
             table too, or truncate.enabled=false to keep its rows"
                .to_owned(),
        )),
    }
}
