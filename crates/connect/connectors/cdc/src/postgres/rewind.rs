//! Notices a server that was restored from a copy of its files, and whose WAL has passed the offset again.
//!
//! Such a server has the same system identifier and timeline, and a slot may also fall back in a crash.
//! But only after a restore does the WAL before the offset have a commit that is younger than the offset.

use super::catalog;
use super::config::Config;
use super::connection::Connection;
use super::error::PgError;
use super::position::{PgPosition, lsn_text};
use super::quote;
use super::slot::Slot;
use super::stream::EPOCH;

/// How far the clock of a commit may be ahead, as on the primary of a standby.
const CLOCK_SKEW_MICROS: i64 = 60_000_000;
const STARTED: &str = "SELECT (extract(epoch FROM pg_postmaster_start_time()) * 1e6)::bigint";
/// A Begin message is `B`, the LSN of the commit, and its time, each big-endian.
const YOUNGER_COMMIT: &str = "SELECT 1 FROM pg_logical_slot_peek_binary_changes($1::name, \
    $2::pg_lsn, NULL, 'proto_version', '1', 'publication_names', $3::text) \
    WHERE get_byte(data, 0) = 66 AND substr(data, 2, 8) < pg_lsn_send($2::pg_lsn) \
    AND substr(data, 10, 8) > int8send($4::bigint) LIMIT 1";

/// Returns why streaming from `position` would miss changes, if the server was restored.
pub(super) async fn discontinuity(
    connection: &mut Connection,
    config: &Config,
    slot: &Slot,
    position: &PgPosition,
) -> Result<Option<String>, PgError> {
    // A slot that the connector does not confirm may be any amount of WAL behind.
    let is_behind = config.confirms && !slot.is_active && slot.confirmed < Some(position.start());
    let Some(sent_at) = position.sent_at.filter(|_| is_behind) else { return Ok(None) };
    let rows = connection.query(STARTED, &[]).await?;
    let started: i64 =
        catalog::number(rows.first().ok_or_else(|| PgError::malformed("answer"))?, 0)?;
    if started <= sent_at {
        return Ok(None);
    }
    let limit =
        started.min(sent_at.saturating_add(CLOCK_SKEW_MICROS)).saturating_sub(EPOCH).to_string();
    let (end, publication) = (lsn_text(position.start()), quote::name(&config.publication));
    let reason =
        "the server's WAL has new transactions before the offset: the database was restored";
    match connection.query(YOUNGER_COMMIT, &[&config.slot, &end, &publication, &limit]).await {
        Ok(rows) => Ok(rows.first().map(|_| reason.to_owned())),
        // Class 53: the result does not fit the server's memory or temporary files.
        Err(error)
            if error.is_refusal() || ["53100", "53200", "53400"].iter().any(|it| error.is(it)) =>
        {
            tracing::warn!("cannot check whether the database was restored: {error}");
            Ok(None)
        }
        Err(error) => Err(error),
    }
}
