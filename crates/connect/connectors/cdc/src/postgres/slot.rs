//! The replication slot, and whether it still has every change after an offset.

use connector::{RetainedLog, Settings};
use env::Env;

use super::catalog;
use super::config::{Config, OffsetMismatch};
use super::connection::Connection;
use super::error::PgError;
use super::position::{PgPosition, lsn_text, read_lsn};
use super::quote;
use super::timeline::{Lineage, Timelines};

pub(super) const SET_WAL_LEVEL: &str = "set wal_level = logical in postgresql.conf (on RDS and \
    Aurora rds.logical_replication, on Cloud SQL cloudsql.logical_decoding) and restart the server";
/// The expression for [`WalEnd::lsn`].
pub(super) const WAL_END: &str = "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() \
    ELSE pg_current_wal_flush_lsn() END";

/// A slot as the server has it.
#[derive(Debug, PartialEq)]
pub(crate) struct Slot {
    /// Up to where changes were confirmed. The server sends nothing before it.
    pub(crate) confirmed: Option<u64>,
    /// Whether the server has thrown away changes that the slot needs.
    pub(crate) is_lost: bool,
    /// Why it has, from PostgreSQL 17 on.
    invalidation: Option<String>,
    pub(crate) is_active: bool,
    /// Whether the database has no other logical slot, and so no other reader of a publication.
    pub(crate) is_alone: bool,
}

/// A slot that was just made, with the snapshot that fits it.
#[derive(Debug)]
pub(crate) struct NewSlot {
    pub(crate) start: u64,
    pub(crate) snapshot: String,
}

/// The end of the server's WAL.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WalEnd {
    pub(crate) lsn: u64,
    /// A standby may yet replay what an offset refers to.
    pub(crate) is_standby: bool,
}

pub(crate) async fn wal_end(connection: &mut Connection) -> Result<WalEnd, PgError> {
    let rows = connection.query(&format!("SELECT {WAL_END}, pg_is_in_recovery()"), &[]).await?;
    let end = rows.first().and_then(|row| {
        let lsn = read_lsn(&catalog::text(row, 0)?)?;
        Some(WalEnd { lsn, is_standby: catalog::is_true(row, 1) })
    });
    end.ok_or_else(|| PgError::malformed("answer"))
}

/// Returns the position that the stream reaches at once if the WAL is flushed up to `end`. The server
/// also flushes whole pages by themselves, and may keep the rest of their last record for many seconds.
pub(super) fn streamable(end: u64) -> u64 {
    const PAGE_BYTES: u64 = 8_192;
    if end.is_multiple_of(PAGE_BYTES) { end.saturating_sub(4 * PAGE_BYTES) } else { end }
}

/// Looks for the slot.
pub(crate) async fn find(
    connection: &mut Connection,
    config: &Config,
) -> Result<Option<Slot>, PgError> {
    let status = if connection.version >= 130_000 { "wal_status" } else { "''" };
    let query = format!(
        "SELECT confirmed_flush_lsn, {status}, active, database, plugin, (SELECT count(*) = 1 FROM \
         pg_replication_slots WHERE database = current_database()), \
         to_jsonb(s) ->> 'invalidation_reason' FROM pg_replication_slots s WHERE slot_name = $1"
    );
    let rows = connection.query(&query, &[&config.slot]).await?;
    let Some(row) = rows.first() else { return Ok(None) };
    let text = |at| catalog::text(row, at).unwrap_or_default();
    let (database, plugin) = (text(3), text(4));
    if database != config.address.database || plugin != "pgoutput" {
        return Err(PgError::Value(format!(
            "replication slot {} belongs to database {database:?} and plugin {plugin:?}; give \
             this connector its own slot.name",
            config.slot
        )));
    }
    Ok(Some(Slot {
        confirmed: read_lsn(&text(0)),
        is_lost: text(1) == "lost",
        invalidation: catalog::text(row, 6),
        is_active: catalog::is_true(row, 2),
        is_alone: catalog::is_true(row, 5),
    }))
}

/// Reads how much WAL the slot retains, on a connection of its own. A lost slot retains none.
pub(super) async fn retained(
    env: &Env,
    settings: &Settings,
) -> Result<Option<RetainedLog>, PgError> {
    let config = Config::read(env, settings)?;
    let mut connection = Connection::open(env, &config.address, false).await?;
    let left = if connection.version >= 130_000 { "safe_wal_size" } else { "NULL" };
    let query = format!(
        "SELECT pg_wal_lsn_diff({WAL_END}, restart_lsn)::bigint, \
         pg_size_bytes(current_setting('max_wal_size')), {left}, active FROM pg_replication_slots \
         WHERE slot_name = $1 AND database = current_database()"
    );
    let rows = connection.query(&query, &[&config.slot]).await?;
    let offset = settings.given(RetainedLog::OFFSET).and_then(|it| serde_json::from_str(it).ok());
    let mismatch = match offset.as_ref().and_then(PgPosition::read).filter(|_| !rows.is_empty()) {
        Some(position) => Box::pin(mismatch(env, &mut connection, &config, &position)).await?,
        None => None,
    };
    Ok(rows.first().and_then(|row| {
        let number = |at| catalog::text(row, at)?.parse::<i64>().ok();
        Some(RetainedLog {
            name: config.slot.clone(),
            bytes: number(0)?.max(0),
            usual_bytes: number(1)?,
            bytes_left: number(2).map(|it| it.max(0)),
            is_active: catalog::is_true(row, 3),
            mismatch,
        })
    }))
}

/// Returns why the slot is not the one that `position` came from, or has had another reader since.
/// A slot has no ID, but one that was re-created begins after the offset.
async fn mismatch(
    env: &Env,
    connection: &mut Connection,
    config: &Config,
    position: &PgPosition,
) -> Result<Option<String>, PgError> {
    let mut replication = Connection::open(env, &config.address, true).await?;
    if Timelines::read(&mut replication).await?.lineage(position) == Lineage::Unrelated {
        return Ok(Some("it is on another server than the one that the connector has read".into()));
    }
    let confirmed = find(connection, config).await?.and_then(|slot| slot.confirmed);
    let is_ahead = confirmed > Some(position.confirmable());
    let cause = "it is ahead of the connector's offset, so it was re-created, or another client \
                 has read it";
    Ok(is_ahead.then(|| cause.to_owned()))
}

/// Returns why streaming from `position` would miss changes, if it would.
pub(crate) fn discontinuity(
    name: &str,
    slot: Option<&Slot>,
    position: &PgPosition,
    end: WalEnd,
    mismatch: OffsetMismatch,
) -> Option<String> {
    let Some(slot) = slot else { return Some(format!("replication slot {name} no longer exists")) };
    if slot.is_lost {
        return Some(match slot.invalidation.as_deref() {
            None | Some("wal_removed") => format!(
                "the server has removed WAL that slot {name} still needed (max_slot_wal_keep_size)"
            ),
            Some("idle_timeout") => format!(
                "the server has invalidated slot {name}, which was not read for \
                 idle_replication_slot_timeout"
            ),
            Some(reason) => format!("the server has invalidated slot {name} ({reason})"),
        });
    }
    if position.start() > end.lsn && !end.is_standby {
        return Some(format!(
            "the server's WAL ends at {}, before the offset: the database was restored or replaced",
            lsn_text(end.lsn)
        ));
    }
    let allowed = position.confirmable();
    let confirmed = slot.confirmed.filter(|confirmed| *confirmed > allowed)?;
    let ahead = format!(
        "replication slot {name} is at {}, ahead of the offset: it was re-created, advanced or \
         read by another client, or the offset was restored from a backup, or comes from a standby \
         that lagged by more than lsn.flush.delay.ms",
        lsn_text(confirmed)
    );
    match mismatch {
        OffsetMismatch::Fail => Some(ahead),
        OffsetMismatch::FailIfKnown if position.slot_limit.is_some() => Some(ahead),
        // Debezium and earlier releases may confirm more than they store.
        OffsetMismatch::FailIfKnown | OffsetMismatch::Resume => {
            tracing::warn!(
                "replication slot {name} is at {}, ahead of the offset {}; resuming from the slot",
                lsn_text(confirmed),
                lsn_text(allowed)
            );
            None
        }
    }
}

/// Returns what to do about a [`discontinuity`].
pub(crate) fn advice(name: &str, slot: Option<&Slot>, position: &PgPosition) -> String {
    let remedy = "To take a new snapshot, set snapshot.mode to when_needed; to resume without the \
                  missing changes, drop the slot if it exists, delete the connector's offsets, and \
                  set snapshot.mode to no_data";
    if slot.is_some_and(|slot| slot.confirmed > Some(position.confirmable())) {
        format!(
            "First check that no other connector has slot.name={name}; if one does, leave the \
             slot to it and give this connector its own. {remedy}"
        )
    } else {
        remedy.to_owned()
    }
}

/// Makes the slot over a connection for replication. Its snapshot lasts until the next command.
pub(crate) async fn create(
    connection: &mut Connection,
    config: &Config,
) -> Result<NewSlot, PgError> {
    let name = quote::name(&config.slot);
    let options = match connection.version {
        170_000.. if config.failover => "(SNAPSHOT 'export', FAILOVER)",
        _ => "EXPORT_SNAPSHOT",
    };
    let command = format!("CREATE_REPLICATION_SLOT {name} LOGICAL pgoutput {options}");
    let rows = connection.simple(&command).await.map_err(explained)?;
    // Only a slot that the connector has created is dropped together with it.
    let at = &config.address;
    let identity =
        RetainedLog::identity(&config.slot, &at.host, &at.port.to_string(), &at.database);
    config.options.log.status().assume(RetainedLog::CREATED, &identity);
    let row = rows.first().ok_or_else(|| PgError::malformed("answer"))?;
    let start = catalog::text(row, 1).and_then(|lsn| read_lsn(&lsn));
    Ok(NewSlot {
        start: start.ok_or_else(|| PgError::malformed("answer"))?,
        snapshot: catalog::text(row, 2).unwrap_or_default(),
    })
}

/// Returns why `slot.failover` does not make a failover safe, if it is set.
pub(super) async fn failover_warning(
    connection: &mut Connection,
    config: &Config,
) -> Result<Option<&'static str>, PgError> {
    if !config.failover {
        return Ok(None);
    }
    if connection.version < 170_000 {
        return Ok(Some("slot.failover has no effect before PostgreSQL 17"));
    }
    let query = "SELECT 1 WHERE current_setting('synchronized_standby_slots', true) <> ''";
    let warning = "synchronized_standby_slots is empty, so the connector can get ahead of a \
                   standby, and then needs a new snapshot after a failover";
    Ok(connection.simple(query).await?.is_empty().then_some(warning))
}

/// Applies `slot.failover` to a slot that was created without it, over a connection for replication.
pub(super) async fn enable_failover(
    connection: &mut Connection,
    config: &Config,
    slot: Option<&Slot>,
) -> Result<(), PgError> {
    let log = &config.options.log;
    if let Some(warning) = failover_warning(connection, config).await? {
        log.once(warning.to_owned());
    }
    if !config.failover || connection.version < 170_000 || slot.is_none_or(|it| it.is_lost) {
        return Ok(());
    }
    let command = format!("ALTER_REPLICATION_SLOT {} (FAILOVER true)", quote::name(&config.slot));
    match connection.simple(&command).await {
        Ok(_) => log.status().clear("slot.failover"),
        Err(error) if error.is_refusal() => {
            log.report("slot.failover", format!("slot.failover has no effect: {error}"));
        }
        Err(error) => return Err(error),
    }
    Ok(())
}

/// Drops the slot, if it is there.
pub(crate) async fn remove(connection: &mut Connection, config: &Config) -> Result<(), PgError> {
    let query = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots \
                 WHERE slot_name = $1 AND database = current_database()";
    connection.query(query, &[&config.slot]).await.map(drop)
}

/// Adds what to do to refusals that people meet when they begin.
pub(crate) fn explained(error: PgError) -> PgError {
    let hint = match &error {
        PgError::Server { code, message } if message.contains("wal_level") || code == "55000" => {
            SET_WAL_LEVEL
        }
        PgError::Server { code, .. } if code == "42501" => {
            "grant the permission with ALTER ROLE … REPLICATION"
        }
        PgError::Server { code, .. } if code == "53400" => {
            "all replication slots are in use; drop an unused one, or raise max_replication_slots"
        }
        _ => return error,
    };
    PgError::Value(format!("{error}; {hint}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a slot against the offset 100, on a primary whose WAL ends at `end`.
    fn check(confirmed: u64, limit: Option<u64>, end: u64, mismatch: OffsetMismatch) -> String {
        let slot = Slot {
            confirmed: Some(confirmed),
            is_lost: false,
            invalidation: None,
            is_active: false,
            is_alone: true,
        };
        let position = PgPosition { lsn: 100, slot_limit: limit, ..PgPosition::default() };
        let end = WalEnd { lsn: end, is_standby: false };
        discontinuity("s", Some(&slot), &position, end, mismatch).unwrap_or_default()
    }

    #[test]
    fn a_slot_ahead_of_the_offset_has_lost_changes() {
        assert!(check(101, Some(90), 200, OffsetMismatch::FailIfKnown).contains("ahead"));
        assert_eq!(check(100, Some(90), 200, OffsetMismatch::FailIfKnown), "");
        // A long transaction has changes before the position of the slot.
        assert_eq!(check(150, Some(150), 200, OffsetMismatch::FailIfKnown), "");
        assert_eq!(check(101, Some(90), 200, OffsetMismatch::Resume), "");
    }

    #[test]
    fn offsets_without_a_limit_are_checked_only_on_request() {
        assert_eq!(check(150, None, 200, OffsetMismatch::FailIfKnown), "");
        assert!(check(150, None, 200, OffsetMismatch::Fail).contains("ahead"));
    }

    #[test]
    fn an_offset_beyond_the_wal_would_skip_changes() {
        assert!(check(50, None, 60, OffsetMismatch::Resume).contains("restored"));
    }

    #[test]
    fn a_slot_that_is_ahead_may_belong_to_another_connector() {
        let slot = Slot {
            confirmed: Some(9),
            is_lost: false,
            invalidation: None,
            is_active: true,
            is_alone: true,
        };
        let position = PgPosition::default();
        assert!(advice("a", Some(&slot), &position).starts_with("First check that no other"));
        assert!(advice("a", None, &position).starts_with("To take a new snapshot"));
    }
}
