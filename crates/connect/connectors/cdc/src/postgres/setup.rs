//! Creates and alters the publication and replica identities, and watches the publication.

use std::collections::{BTreeMap, HashSet};

use connector::TablePhase;

use super::capture::{Capture, Gap, Selection};
use super::catalog::{self, Catalog, CatalogTable};
use super::config::Config;
use super::connection::Connection;
use super::error::{LOCK_NOT_AVAILABLE, PgError};
use super::identity::Identities;
use super::publication::Publication;
use super::quote;

/// How often the publication is planned again after another connector changed it concurrently.
const ATTEMPTS: usize = 3;
/// The SQLSTATEs `duplicate_object` and `unique_violation`.
const CONFLICTS: [&str; 2] = ["42710", "23505"];
/// Other sessions queue behind a statement that waits for a lock, so it gives up and is retried.
const LOCK_TIMEOUT: &str = "SET LOCAL lock_timeout = '2s'";
/// Shorter than `deadlock_timeout`, after which the server would cancel an autovacuum for a trial.
const TRIAL_LOCK_TIMEOUT: &str = "SET LOCAL lock_timeout = '100ms'";
/// The releases of May 2025. In earlier ones, a transaction that is writing a table while it is added
/// makes the server skip its later changes too.
const SAFE_ADDITION: [u32; 5] = [130_021, 140_018, 150_013, 160_009, 170_005];
const HAS_DELETED: &str = "SELECT sum(pg_stat_get_tuples_deleted(relid)) > 0 FROM \
    (SELECT relid::oid FROM pg_partition_tree($1::oid) UNION SELECT $1::oid) tree";

/// What [`publish`] may do to an existing publication.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Alteration {
    /// No other connector reads it, so it may lose the tables that are not captured.
    pub(crate) may_remove: bool,
    /// Added tables get a snapshot, so each of their writes has to be in it or be published.
    pub(crate) waits_for_writers: bool,
}

/// The state of the publication after [`publish`].
#[derive(Debug)]
pub(crate) struct Published {
    pub(crate) capture: Capture,
    /// The captured tables that an existing publication lacked before.
    pub(crate) added: Vec<CatalogTable>,
}

/// Returns what the publication sends now.
pub(crate) async fn capture(
    connection: &mut Connection,
    config: &Config,
) -> Result<Capture, PgError> {
    let catalog = Catalog::read(connection).await?;
    let Some(publication) = Publication::read(connection, &config.publication).await? else {
        return Err(PgError::PublicationMissing);
    };
    Ok(Selection::new(config, &catalog)?.capture(&publication))
}

/// Creates or alters the publication. It changes nothing if the result would have a fatal gap.
pub(crate) async fn publish(
    connection: &mut Connection,
    config: &Config,
    alteration: Alteration,
) -> Result<Published, PgError> {
    Box::pin(withdraw(connection, config)).await?;
    let mut attempt = 0;
    loop {
        attempt += 1;
        let catalog = Catalog::read(connection).await?;
        let existing = Publication::read(connection, &config.publication).await?;
        let selection = Selection::new(config, &catalog)?;
        let plan = selection.plan(existing.as_ref(), connection.version, alteration.may_remove)?;
        let capture = selection.capture(&plan.publication);
        capture.check()?;
        let identities =
            Box::pin(Identities::plan(connection, config, &catalog, &selection, &plan.publication))
                .await?;
        config.options.log.report_condition("identity", &identities.warnings);
        // First, because a published table without a replica identity rejects updates.
        for (table, identity) in identities.changes {
            let (table, identity) = (quote::table(&table.schema, &table.table), identity.sql());
            let statement = format!("ALTER TABLE {table} REPLICA IDENTITY {identity}");
            connection.simple(&format!("{LOCK_TIMEOUT}; {statement}")).await?;
        }
        let before = existing.map(|existing| selection.capture(&existing)).unwrap_or_default();
        let tables = capture.tables.iter().map(|captured| &captured.table);
        let added = tables.filter(|table| before.lacks(table.oid) && !capture.lacks(table.oid));
        let added: Vec<CatalogTable> = added.cloned().collect();
        // The read of an added table waits for its writers without a lock, and they pass that of ADD TABLE.
        let needs_lock = alteration.waits_for_writers && !adds_safely(connection.version);
        let locks = added.iter().filter(|_| needs_lock).map(|table| {
            format!("LOCK TABLE {} IN SHARE MODE; ", quote::table(&table.schema, &table.table))
        });
        // The statements of one query are one transaction.
        let (locks, statements) = (locks.collect::<String>(), plan.statements.join("; "));
        match connection.simple(&format!("{LOCK_TIMEOUT}; {locks}{statements}")).await {
            Err(error) if CONFLICTS.iter().any(|code| error.is(code)) && attempt < ATTEMPTS => {}
            Err(error) if error.is("42501") => return Err(denied(config, &error, &statements)),
            Err(error) => return Err(error),
            Ok(_) => {
                report_failed(config, &capture, None);
                if alteration.waits_for_writers {
                    report_deleted(connection, config, &added).await?;
                }
                return Ok(Published { capture, added });
            }
        }
    }
}

/// Takes out the tables that have lost their replica identity, or gives one to those that have to stay.
/// These are transactions of their own, because the tables' updates fail until then, while the rest of a
/// plan may wait for a lock or be rejected.
async fn withdraw(connection: &mut Connection, config: &Config) -> Result<(), PgError> {
    let Some(existing) = Publication::read(connection, &config.publication).await? else {
        return Ok(());
    };
    let catalog = Catalog::read(connection).await?;
    let selection = Selection::new(config, &catalog)?;
    for table in selection.keyless_messages(&existing) {
        let name = quote::table(&table.schema, &table.table);
        let statement = format!("ALTER TABLE {name} REPLICA IDENTITY FULL");
        // Inserts queue behind it, so it gives up soon. The next check tries again.
        match connection.simple(&format!("{TRIAL_LOCK_TIMEOUT}; {statement}")).await {
            Ok(_) => tracing::info!("{name} has lost its key, so its replica identity is now FULL"),
            Err(error) if error.is(LOCK_NOT_AVAILABLE) || error.is_refusal() => {
                config.options.log.once(format!("cannot run {statement}: {error}"));
            }
            Err(error) => return Err(error),
        }
    }
    let Some(statement) = selection.withdrawal(&existing) else {
        return Ok(());
    };
    match connection.simple(&format!("{LOCK_TIMEOUT}; {statement}")).await {
        // Another connector has done it, or the table is gone.
        Err(error) if error.is("42704") || error.is("42P01") => Ok(()),
        Err(error) if error.is("42501") => Err(denied(config, &error, &statement)),
        done => done.map(drop),
    }
}

/// Reports the added tables of messages from which rows were deleted, since no read finds those. The
/// server's statistics lag by a second or more, so this can miss some.
async fn report_deleted(
    connection: &mut Connection,
    config: &Config,
    added: &[CatalogTable],
) -> Result<(), PgError> {
    let options = &config.options;
    let has_messages = !options.converge.is_enabled && !options.converge.is_turned_off();
    for table in added.iter().filter(|_| has_messages) {
        let rows = connection.query(HAS_DELETED, &[&table.oid.to_string()]).await?;
        if rows.first().is_some_and(|row| catalog::is_true(row, 0)) {
            let reason = format!(
                "rows that were deleted before it was published have no event; add a new \
                 table to publication {} in the transaction that creates it",
                config.publication
            );
            crate::converge::report_difference(options, &table.name(), &reason);
        }
    }
    Ok(())
}

fn adds_safely(version: u32) -> bool {
    let is_fixed = |fix: &u32| fix / 10_000 == version / 10_000 && *fix <= version;
    version >= 180_000 || SAFE_ADDITION.iter().any(is_fixed)
}

pub(super) fn denied(config: &Config, error: &PgError, statements: &str) -> PgError {
    PgError::Value(format!(
        "the user cannot set up publication {}: {error}. If it does not own the tables, or lacks CREATE \
         on the database, run this as a superuser: {statements}",
        config.publication
    ))
}

/// Runs statements in a transaction that is rolled back, and returns the server's refusal. Hosted
/// services let roles do more than the catalog shows, so only an attempt tells.
pub(super) async fn trial(
    connection: &mut Connection,
    statements: &str,
) -> Result<Option<PgError>, PgError> {
    let tried = connection.simple(&format!("BEGIN; {TRIAL_LOCK_TIMEOUT}; {statements}")).await;
    connection.simple("ROLLBACK").await?;
    Ok(tried.err().filter(|error| error.is_refusal() && !CONFLICTS.iter().any(|it| error.is(it))))
}

/// Shows the tables that a source runs without as failed. A copy parks them instead.
fn report_failed(config: &Config, capture: &Capture, refusal: Option<&PgError>) {
    let options = &config.options;
    if options.is_copy {
        return;
    }
    let mut failed = BTreeMap::new();
    for gap in &capture.gaps {
        if let Some([schema, table]) = &gap.failed {
            failed.insert(options.topic(schema, table), (format!("{schema}.{table}"), gap));
        }
    }
    let states = options.log.status().tables();
    for (topic, _) in states.in_phase(TablePhase::Failed) {
        if !failed.contains_key(&topic) {
            states.forget(&topic);
        }
    }
    for (topic, (table, gap)) in failed {
        states.fail(&topic, &table, &cause(gap, refusal));
    }
}

/// The message of a gap, with the reason why the publication could not be altered.
fn cause(gap: &Gap, refusal: Option<&PgError>) -> String {
    match refusal.filter(|_| gap.obstacle.is_none() && gap.failed.is_some()) {
        Some(refusal) => format!("{}. The connector has tried: {refusal}", gap.message),
        None => gap.message.clone(),
    }
}

/// Checks while a source streams that the publication still sends what is captured, and adds new tables
/// to a filtered one. Returns the tables whose first rows came before they were added.
pub(crate) async fn watch(
    connection: &mut Connection,
    config: &Config,
    known: &mut Capture,
) -> Result<Vec<CatalogTable>, PgError> {
    let mut now = capture(connection, config).await?;
    check_removals(known, &now)?;
    let mut lacked = HashSet::new();
    let mut refusal = None;
    if now.needs_publishing {
        let alteration = Alteration { may_remove: false, waits_for_writers: true };
        match publish(connection, config, alteration).await {
            Ok(published) => {
                lacked.extend(published.added.iter().map(|table| table.oid));
                now = published.capture;
            }
            Err(error) if error.is(LOCK_NOT_AVAILABLE) => return Ok(Vec::new()),
            Err(error) if error.is_of_table() => {
                refusal = Some(error);
                now = capture(connection, config).await?;
            }
            Err(error) => return Err(error),
        }
    }
    for gap in &now.gaps {
        match gap.unpublished {
            _ if !gap.is_fatal => config.options.log.once(gap.message.clone()),
            // A migration may be about to complete its new table, or to publish it.
            Some(oid) if catalog::is_empty(connection, oid).await? => {}
            _ => return Err(PgError::Value(cause(gap, refusal.as_ref()))),
        }
    }
    report_failed(config, &now, refusal.as_ref());
    // Another connector that shares the publication may have been first.
    let failed = known.gaps.iter().filter(|gap| gap.failed.is_some());
    lacked.extend(failed.filter_map(|gap| gap.unpublished));
    let is_new = |oid: &u32| known.added.as_ref().is_none_or(|it| !it.contains(oid));
    lacked.extend(now.added.iter().flatten().copied().filter(is_new));
    let unread = unread_tables(connection, config, &now, &lacked).await?;
    report_replaced(config, known, &unread);
    *known = now;
    Ok(unread)
}

/// Returns those of the newly published tables that are captured, and may have rows from before.
pub(super) async fn unread_tables(
    connection: &mut Connection,
    config: &Config,
    now: &Capture,
    lacked: &HashSet<u32>,
) -> Result<Vec<CatalogTable>, PgError> {
    let tables = now.tables.iter().map(|it| &it.table);
    let added = tables.filter(|table| lacked.contains(&table.oid) && !now.lacks(table.oid));
    let mut unread = Vec::new();
    for table in added {
        if crate::converge::reads_again(&config.options, &table.name())
            || !is_streamed_whole(connection, config, table).await?
        {
            unread.push(table.clone());
        }
    }
    Ok(unread)
}

/// Whether one transaction has created and published a table, and has left no row in it. The system
/// column `ctid` keeps the ID of the transaction that has created its table.
async fn is_streamed_whole(
    connection: &mut Connection,
    config: &Config,
    table: &CatalogTable,
) -> Result<bool, PgError> {
    let query = "SELECT r.xmin FROM pg_publication_rel r JOIN pg_publication p ON p.oid = prpubid \
        JOIN pg_attribute a ON attrelid = prrelid AND attnum = -1 AND a.xmin = r.xmin \
        WHERE pubname = $1 AND prrelid = $2::oid";
    let rows = connection.query(query, &[&config.publication, &table.oid.to_string()]).await?;
    let Some(creator) = rows.first().and_then(|row| catalog::text(row, 0)) else {
        return Ok(false);
    };
    let query = format!("SELECT FROM {} WHERE xmin = $1::xid LIMIT 1", table.rows());
    match connection.query(&query, &[&creator]).await {
        // Its read will fail with the cause.
        Err(error) if error.is_refusal() => Ok(false),
        rows => Ok(rows?.is_empty()),
    }
}

/// Fails if somebody has taken a captured table out of the publication.
fn check_removals(known: &Capture, now: &Capture) -> Result<(), PgError> {
    for gap in now.gaps.iter().filter(|gap| gap.obstacle.is_none()) {
        let Some(then) = gap.unpublished.and_then(|oid| known.table(oid)) else { continue };
        // Detaching a partition takes it out of the publication, too.
        let is_detached =
            now.table(then.table.oid).is_some_and(|it| it.table.parent != then.table.parent);
        if !known.lacks(then.table.oid) && !is_detached {
            return Err(PgError::Value(format!(
                "a table was removed from the publication while it was captured: {}. Give each \
                 connector its own publication.name",
                gap.message
            )));
        }
    }
    Ok(())
}

/// Without convergence, the rows of a table whose name another one has taken stay in the topic.
fn report_replaced(config: &Config, known: &Capture, added: &[CatalogTable]) {
    for table in added.iter().filter(|_| !config.options.converge.is_enabled) {
        if known
            .tables
            .iter()
            .any(|it| it.table.oid != table.oid && it.table.path() == table.path())
        {
            let reason = "it is now another table, which gets a snapshot; rows that only the former \
                          one had, or that were deleted meanwhile, get no delete event";
            crate::converge::report_difference(&config.options, &table.name(), reason);
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_releases_before_may_2025_need_a_lock() {
        let versions = [120_022, 150_012, 150_013, 160_000, 170_010, 190_000];
        assert_eq!(versions.map(super::adds_safely), [false, false, true, false, true, true]);
    }
}
