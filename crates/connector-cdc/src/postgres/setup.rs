//! Makes what replication needs on the server: a publication and a slot.

use super::catalog::{self, CatalogTable};
use super::config::{Config, PublicationMode};
use super::connection::Connection;
use super::error::PgError;
use super::position::read_lsn;
use super::quote;

/// A slot as the server has it.
#[derive(Debug, PartialEq)]
pub(crate) struct Slot {
    /// Up to where changes were confirmed.
    pub(crate) confirmed: Option<u64>,
    /// Whether the server has thrown away changes that the slot needs.
    pub(crate) is_lost: bool,
    pub(crate) is_active: bool,
}

/// A slot that was just made, with the snapshot that fits it.
#[derive(Debug)]
pub(crate) struct NewSlot {
    pub(crate) start: u64,
    pub(crate) snapshot: String,
}

/// Lists the tables whose changes are wanted.
pub(crate) async fn tables(
    connection: &mut Connection,
    config: &Config,
) -> Result<Vec<CatalogTable>, PgError> {
    let mut tables = catalog::tables(connection).await?;
    tables.retain(|table| config.takes(&table.schema, &table.table) && config.has_rows(table));
    tables.sort_by_key(|table| config.options.tables.order(&table.name()));
    Ok(tables)
}

/// Makes the publication, or changes it, as the settings say.
pub(crate) async fn publication(
    connection: &mut Connection,
    config: &Config,
    tables: &[CatalogTable],
) -> Result<(), PgError> {
    let mut tables = tables.to_vec();
    if let (PublicationMode::Filtered, Some(signals)) =
        (config.publication_mode, &config.options.signals)
        && !tables.iter().any(|table| table.name() == *signals)
    {
        let all = catalog::tables(connection).await?;
        tables.extend(all.into_iter().find(|table| table.name() == *signals));
    }
    let query = "SELECT 1 FROM pg_publication WHERE pubname = $1";
    let exists = !connection.query(query, &[&config.publication]).await?.is_empty();
    let name = quote::name(&config.publication);
    let list = || {
        let names = tables.iter().map(|table| quote::table(&table.schema, &table.table));
        names.collect::<Vec<_>>().join(", ")
    };
    let root = match config.via_root && connection.version >= 130_000 {
        true => " WITH (publish_via_partition_root = true)",
        false => "",
    };
    let command = match (config.publication_mode, exists) {
        (PublicationMode::Disabled, false) => {
            let text = format!(
                "publication {} does not exist, and publication.autocreate.mode is disabled; \
                 create it with CREATE PUBLICATION {name} FOR TABLE …",
                config.publication
            );
            return Err(PgError::Value(text));
        }
        (PublicationMode::AllTables, false) => {
            format!("CREATE PUBLICATION {name} FOR ALL TABLES{root}")
        }
        (PublicationMode::NoTables, false) => format!("CREATE PUBLICATION {name}{root}"),
        (PublicationMode::Filtered, _) if tables.is_empty() => {
            let text = "no table matches table.include.list, so there is nothing to capture";
            return Err(PgError::Value(text.to_owned()));
        }
        (PublicationMode::Filtered, false) => {
            format!("CREATE PUBLICATION {name} FOR TABLE {}{root}", list())
        }
        (PublicationMode::Filtered, true) => {
            format!("ALTER PUBLICATION {name} SET TABLE {}", list())
        }
        (_, true) => return Ok(()),
    };
    match connection.simple(&command).await {
        // Somebody else made it in this moment.
        Err(error) if error.is("42710") => Ok(()),
        Err(error) if error.is("42501") => Err(PgError::Value(format!(
            "the user cannot create publication {}: {error}. Run this as a superuser: {command}",
            config.publication
        ))),
        made => made.map(drop),
    }
}

/// Sets the replica identities that the settings ask for.
pub(crate) async fn identities(
    connection: &mut Connection,
    config: &Config,
    tables: &[CatalogTable],
) -> Result<(), PgError> {
    for table in tables {
        let name = table.name();
        let rule = config.identities.iter().find(|(names, _)| names.matches(&name));
        if let Some((_, identity)) = rule {
            let table = quote::table(&table.schema, &table.table);
            let command = format!("ALTER TABLE {table} REPLICA IDENTITY {identity}");
            connection.simple(&command).await?;
        }
    }
    Ok(())
}

/// Looks for the slot.
pub(crate) async fn find_slot(
    connection: &mut Connection,
    config: &Config,
) -> Result<Option<Slot>, PgError> {
    let status = if connection.version >= 130_000 { "wal_status" } else { "''" };
    let query = format!(
        "SELECT confirmed_flush_lsn, {status}, active, database, plugin FROM pg_replication_slots \
         WHERE slot_name = $1"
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
        is_active: catalog::is_true(row, 2),
    }))
}

/// Makes the slot over a connection for replication. Its snapshot lasts until the next command.
pub(crate) async fn create_slot(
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
    let row = rows.first().ok_or_else(|| PgError::malformed("answer"))?;
    let start = catalog::text(row, 1).and_then(|lsn| read_lsn(&lsn));
    Ok(NewSlot {
        start: start.ok_or_else(|| PgError::malformed("answer"))?,
        snapshot: catalog::text(row, 2).unwrap_or_default(),
    })
}

/// Drops the slot, if it is there.
pub(crate) async fn drop_slot(connection: &mut Connection, config: &Config) -> Result<(), PgError> {
    let query = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots \
                 WHERE slot_name = $1";
    connection.query(query, &[&config.slot]).await.map(drop)
}

/// Adds what to do to refusals that people meet when they begin.
pub(crate) fn explained(error: PgError) -> PgError {
    let hint = match &error {
        PgError::Server { code, message } if message.contains("wal_level") || code == "55000" => {
            "set wal_level = logical in postgresql.conf and restart the server"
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
