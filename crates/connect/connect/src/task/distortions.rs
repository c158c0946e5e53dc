//! The runtime's part of the [policy for distortions](connector::distortion).

use connector::{Distortion, Error, Errors, SinkRecord, SinkTask};

/// Keeps a sink from replacing a real value with the placeholder for an unchanged TOAST value.
///
/// # Errors
/// A record would do that, and the config does not accept it.
pub(super) fn screen(
    task: &dyn SinkTask,
    errors: &dyn Errors,
    records: &mut Vec<SinkRecord>,
) -> Result<(), Error> {
    let mut result = Ok(());
    records.retain(|SinkRecord { record, origin, offset, .. }| {
        let Some(found) = task.placeholders(&record.topic).destructive(record) else { return true };
        if found.is_superseded {
            // A later record replaces the row. A target that keeps each change may still want this one.
            return errors.policy().accepts(Distortion::ToastPlaceholder);
        }
        if result.is_ok() {
            let column = found.column.map(|it| format!(" of column {it}")).unwrap_or_default();
            let text = format!(
                "topic {} has a placeholder for an unchanged TOAST value{column}, which this sink \
                 stores in place of the real value; set converge.enabled=true in the source or \
                 REPLICA IDENTITY FULL on the table, take a new snapshot, and let the sink pass the \
                 older records",
                origin.topic
            );
            result = errors.distort(Distortion::ToastPlaceholder, &origin.topic, &text).map_err(|stop| {
                errors.blame(&origin.topic);
                Error::Failed(format!("record {}-{} at offset {offset}: {stop}", origin.topic, origin.partition))
            });
        }
        true
    });
    result
}
