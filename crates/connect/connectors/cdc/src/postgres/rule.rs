//! Keeps the publication of a copy equal to its tables while it streams.
//!
//! A table that is not published gets no changes, so it is parked, and loaded once it is published.

use connector::TablePhase;

use super::capture::Capture;
use super::catalog::CatalogTable;
use super::config::Config;
use super::connection::Connection;
use super::error::{LOCK_NOT_AVAILABLE, PgError};
use super::pgoutput::Change;
use super::setup::{self, Alteration};
use super::stream::Stream;
use crate::parking;

const WARNING: &str = "publishing";

/// Takes the place of [`setup::watch`]. Returns the tables that are newly published, and whether the
/// publication has to be looked at again soon.
async fn watch(
    connection: &mut Connection,
    config: &Config,
    known: &mut Capture,
) -> Result<(Vec<CatalogTable>, bool), PgError> {
    let options = &config.options;
    let mut now = setup::capture(connection, config).await?;
    now.check()?;
    let mut is_locked = false;
    let mut refusal = None;
    if now.needs_publishing {
        let alteration = Alteration { may_remove: false, waits_for_writers: true };
        match setup::publish(connection, config, alteration).await {
            Ok(published) => {
                // Whoever has removed one of these from the publication has made it miss changes.
                known.tables.retain(|it| !now.lacks(it.table.oid));
                now = published.capture;
            }
            Err(error) if error.is(LOCK_NOT_AVAILABLE) => is_locked = true,
            Err(error) if error.is_of_table() => refusal = Some(error.to_string()),
            Err(error) => return Err(error),
        }
    }
    options.log.report_condition(WARNING, refusal.as_slice());
    let mut added = Vec::new();
    for table in now.tables.iter().map(|it| &it.table) {
        let was_published =
            known.table(table.oid).is_some_and(|it| it.table.path() == table.path())
                && !known.lacks(table.oid);
        match now.gap_of(table.oid) {
            Some(_) if is_locked && !was_published => {}
            Some(gap) => _ = parking::fail(options, &table.path(), &gap.message),
            None if was_published => {}
            None => added.push(table.clone()),
        }
    }
    // An added table is loading from when it is noted, and may be gone before it gets its load.
    for (_, state) in options.log.status().tables().in_phase(TablePhase::Loading) {
        if options.added.contains(&state.table)
            && now.tables.iter().all(|it| it.table.name() != state.table)
        {
            parking::forget_stale(options, &state.table);
        }
    }
    *known = now;
    Ok((added, is_locked))
}

impl Stream<'_> {
    /// Runs between two transactions. Returns the tables that have to be loaded.
    pub(super) async fn follow_rule(&mut self) -> Result<Vec<CatalogTable>, PgError> {
        let config = self.config;
        let has_new = !crate::rule::take_added(&config.options).is_empty();
        let (added, is_locked) = watch(self.queries, config, &mut self.capture).await?;
        self.drift.waits_to_publish = is_locked;
        if has_new {
            // An administrator's publication may have sent these tables, and describes each only once.
            for relation in std::mem::take(&mut self.drift.ignored).into_values() {
                if config.takes(&relation.schema, &relation.table)? {
                    Box::pin(self.change_or_park(self.seen, Change::Relation(relation), 0)).await?;
                } else {
                    self.drift.ignored.insert(relation.id, relation);
                }
            }
        }
        if !added.is_empty() {
            self.drift.look_again();
        }
        Ok(added)
    }
}
