//! Checks that the server's binlog continues a stored position, and gets every change.

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row};

use super::Flavor;
use super::binlog::{Dump, Logged};
use super::config::Config;
use super::connection::{MySqlError, one, text};
use super::position::{BinlogPosition, FileOrigin, Gtids, coordinates, maria_gtid};
use super::server::{self, binlog_files, has_gtids};
use crate::converge::Gap;
use crate::options::SnapshotMode;

pub(super) const PURGED: &str = "the server has purged its binlog";

pub(super) async fn file_origin(config: &Config, file: &str) -> Result<FileOrigin, MySqlError> {
    let mut dump = Dump::scan(config, file, 0).await?;
    while let Some(event) = dump.next().await? {
        if let Logged::FormatDescription(origin) = Logged::of(&event)? {
            return Ok(origin);
        }
    }
    Err(connector::Error::Retry(format!("the server ended the binlog within {file}")).into())
}

/// Why the changes after a position cannot be read.
pub(super) struct Discontinuity {
    pub(super) reason: &'static str,
    pub(super) gap: Gap,
}

pub(super) async fn discontinuity(
    config: &Config,
    queries: &mut Conn,
    position: &BinlogPosition,
) -> Result<Option<Discontinuity>, MySqlError> {
    let by_gtids =
        config.uses_gtids && position.has_full_gtids() && has_gtids(queries, config.flavor).await?;
    let own_id = one(queries, "SELECT @@GLOBAL.server_id").await?;
    let is_failover =
        position.file_origin.is_some_and(|it| own_id != Some(it.server_id.to_string()));
    let because = |reason: &'static str| {
        // A purge is noticed last, on a server that has everything which the connector has read.
        let gap = Gap { is_failover, may_be_stale: reason != PURGED };
        Some(Discontinuity { reason, gap })
    };
    let files = binlog_files(queries).await?;
    let has_file = files.contains(&position.file);
    let nearest = if has_file { Some(&position.file) } else { files.last() };
    if let Some((stored, file)) = position.file_origin.zip(nearest) {
        let found = file_origin(config, file).await?;
        // After a failover, only GTIDs keep their meaning.
        if found.server_id != stored.server_id && !by_gtids {
            return Ok(because(
                "without GTIDs, the connector cannot continue another server's binlog",
            ));
        }
        let is_other_log = if has_file {
            found.created != stored.created
        } else {
            coordinates(file, 0) < position.coordinates()
        };
        if found.server_id == stored.server_id && is_other_log {
            return Ok(because("the binlog was reset or replaced since the connector read it"));
        }
    }
    // Debezium's offset does not tell which server has written the file.
    let is_ahead = files.last().is_some_and(|it| coordinates(it, 0) < position.coordinates());
    if position.file_origin.is_none() && !by_gtids && !has_file && is_ahead {
        return Ok(because(
            "the binlog ends before the offset: it was reset, or is another server's",
        ));
    }
    if is_failover && by_gtids && has_lost_transactions(config, queries, position).await? {
        return Ok(because(
            "after a failover, the server lacks transactions that the connector read",
        ));
    }
    let is_kept = match (config.flavor, &position.gtids, files.first()) {
        (Flavor::MySql, Some(gtids), _) if by_gtids => {
            let query = "SELECT GTID_SUBSET(@@GLOBAL.gtid_purged, ?)";
            queries.exec_first::<i64, _, _>(query, (gtids,)).await? != Some(0)
        }
        (Flavor::MariaDb, Some(gtids), Some(oldest)) if by_gtids && is_failover => {
            let purged = Box::pin(gtids_before(config, queries, oldest)).await?;
            Gtids::read(gtids).contains(&Gtids::read(&purged))
        }
        _ => has_file,
    };
    Ok(if is_kept { None } else { because(PURGED) })
}

/// A server that still replicates may yet get what it lacks, so the task waits for it.
async fn has_lost_transactions(
    config: &Config,
    queries: &mut Conn,
    position: &BinlogPosition,
) -> Result<bool, MySqlError> {
    let executed = match config.flavor {
        Flavor::MySql => "SELECT @@GLOBAL.gtid_executed",
        Flavor::MariaDb => {
            "SELECT CONCAT(@@GLOBAL.gtid_binlog_state, ',', @@GLOBAL.gtid_slave_pos)"
        }
    };
    if position.is_within(&one(queries, executed).await?.unwrap_or_default()) {
        return Ok(false);
    }
    if is_replicating(queries).await? {
        let reason = "the server is a replica that lacks transactions of the offset; waiting until \
                      it catches up, or its replication is stopped";
        return Err(connector::Error::Retry(reason.to_owned()).into());
    }
    Ok(true)
}

/// Returns MariaDB's GTID position at the start of its oldest binlog file.
async fn gtids_before(
    config: &Config,
    queries: &mut Conn,
    file: &str,
) -> Result<String, MySqlError> {
    let row: Option<Row> = queries.exec_first("SELECT BINLOG_GTID_POS(?, 4)", (file,)).await?;
    if let Some(listed) = row.and_then(|row| text(&row, 0)).filter(|it| !it.is_empty()) {
        return Ok(listed);
    }
    // The first file of a replica does not list what it got from a backup.
    let mut dump = Dump::scan(config, file, 0).await?;
    while let Some(event) = dump.next().await? {
        if let Logged::MariaGtid { id, .. } = Logged::of(&event)? {
            let first = maria_gtid(&id).filter(|it| it.1 > 1);
            return Ok(first.map(|it| format!("{}-{}", it.0, it.1 - 1)).unwrap_or_default());
        }
    }
    Ok(one(queries, "SELECT @@GLOBAL.gtid_slave_pos").await?.unwrap_or_default())
}

/// Fails if the server keeps changes of captured tables out of its binlog, unless the user accepts that.
pub(super) async fn check_complete(config: &Config, queries: &mut Conn) -> Result<(), MySqlError> {
    if config.options.snapshot == SnapshotMode::InitialOnly {
        return Ok(());
    }
    let is_selective =
        config.databases.include.is_some() || config.options.tables.include.is_some();
    let (reason, is_fatal) = if replicates_unlogged(queries).await? {
        let reason = "the server is a replica that does not log what it replicates; start it with \
                      log_slave_updates";
        (reason.to_owned(), true)
    } else if let Some(database) = filtered_database(config, queries).await? {
        // Without an include list, the server's filter is what chooses the databases.
        (
            format!("binlog_do_db or binlog_ignore_db keeps {database} out of the binlog"),
            is_selective,
        )
    } else {
        return Ok(());
    };
    if is_fatal && !config.skips_unreadable {
        return Err(MySqlError::Wrong(format!(
            "{reason}. To continue without these changes, set \
             event.deserialization.failure.handling.mode=warn"
        )));
    }
    if is_fatal {
        config.options.log.report("binlog", reason);
    } else {
        tracing::warn!("{reason}");
    }
    Ok(())
}

async fn replicates_unlogged(queries: &mut Conn) -> Result<bool, MySqlError> {
    let setting = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('log_slave_updates', \
                   'log_replica_updates') AND Value = 'OFF'";
    Ok(one(queries, setting).await?.is_some() && is_replicating(queries).await?)
}

async fn is_replicating(queries: &mut Conn) -> Result<bool, MySqlError> {
    // MariaDB and MySQL 5.7 have a status variable, which needs no privilege.
    let status = "SHOW GLOBAL STATUS WHERE Variable_name IN ('Slave_running', 'Slaves_running')";
    let rows: Vec<Row> = queries.query(status).await?;
    if !rows.is_empty() {
        return Ok(rows.iter().any(|row| !matches!(text(row, 1).as_deref(), Some("OFF" | "0"))));
    }
    let rows: Vec<Row> = match queries.query("SHOW REPLICA STATUS").await {
        Ok(rows) => rows,
        Err(_) => queries.query("SHOW SLAVE STATUS").await?,
    };
    const SQL_THREAD_RUNNING: usize = 11;
    Ok(rows.iter().any(|row| text(row, SQL_THREAD_RUNNING).as_deref() == Some("Yes")))
}

/// Returns a database with a captured table that the server does not log.
async fn filtered_database(
    config: &Config,
    queries: &mut Conn,
) -> Result<Option<String>, MySqlError> {
    let status = server::log_status(queries).await?;
    let [logged, ignored] = [2, 3].map(|at| text(&status, at).unwrap_or_default());
    if logged.is_empty() && ignored.is_empty() {
        return Ok(None);
    }
    for (database, table) in server::tables(queries).await? {
        let has = |list: &str| list.split(',').any(|name| name.eq_ignore_ascii_case(&database));
        let is_logged = if logged.is_empty() { !has(&ignored) } else { has(&logged) };
        if !is_logged && config.takes(&database, &table)? {
            return Ok(Some(database));
        }
    }
    Ok(None)
}
