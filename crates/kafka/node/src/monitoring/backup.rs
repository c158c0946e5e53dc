//! Scheduled backups.

use metrics::Text;
use metrics::table::backup as table;

use super::sources::Sources;

pub(crate) fn write(sources: &Sources, text: &mut Text) {
    let Some(figures) = sources.parts.broker.backups() else { return };
    text.one(&table::AGE, [], figures.age.as_secs_f64());
    text.one(&table::INTERVAL, [], figures.interval.as_secs_f64());
    text.one(&table::COUNT, [], figures.backups.len() as u64);
    text.one(&table::SIZE, [], figures.backups.last().map_or(0, |newest| newest.bytes));
    text.one(&table::FAILURES, [], figures.failures);
}
