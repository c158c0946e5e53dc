//! The lines of `COPY FROM`, on their way from a client or from the query of `CREATE TABLE AS`.

use budget::Account;
use bytes::Bytes;
use sql::ResultRow;
use sql_scalar::Error;
use sql_types::binary;
use tokio::sync::mpsc;

use super::entry::corrupt;
use super::map::{Cursor, Map, Secrecy};
use super::{Row, on_workers};
use crate::error::Result;
use crate::queries::Rows;
use crate::session::Session;

/// Their fields have the types of their columns.
pub(crate) struct Copied(Source);

enum Source {
    /// `None` ends them. If the channel closes without that, the client has failed.
    Client(mpsc::Receiver<Option<Vec<Row>>>),
    /// Each entry has the number of a chunk's rows, and their values.
    Spool(Box<(Cursor, Map)>),
}

pub(crate) type CopySender = mpsc::Sender<Option<Vec<Row>>>;

impl Copied {
    /// The sender waits while one chunk is unread.
    pub(crate) fn channel() -> (CopySender, Self) {
        let (sender, receiver) = mpsc::channel(1);
        (sender, Self(Source::Client(receiver)))
    }

    /// Runs a query to its end, and keeps its rows, on the disk if they are many. Returns `None` if it
    /// has none.
    pub(crate) async fn spool(
        session: &Session,
        account: &Account,
        mut rows: Rows,
    ) -> Result<Option<Self>> {
        let server = &session.server;
        let disk = &server.tables.stores(server).await?.disk;
        let mut map = Map::new(disk, Secrecy::Values, account);
        let mut number = 0_u64;
        while let Some(batch) = Box::pin(rows.next()).await? {
            if batch.is_empty() {
                continue;
            }
            let storing = async move {
                map.put(&number.to_be_bytes(), Some(&encode(&batch)));
                map.make_room(&Bytes::new).await?;
                Ok(map)
            };
            map = on_workers(server, Box::pin(server.env.metered(account, storing))).await?;
            number += 1;
        }
        Ok((number > 0).then(|| Self(Source::Spool(Box::new((map.cursor(), map))))))
    }

    /// Returns `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<Row>>> {
        match &mut self.0 {
            Source::Client(chunks) => {
                let chunk = chunks.recv().await;
                Ok(chunk.ok_or_else(|| Error::internal("the input of COPY has no end"))?)
            }
            Source::Spool(spool) => {
                let (cursor, _) = &mut **spool;
                let mut chunk = None;
                cursor.visit(|_, bytes| {
                    chunk = Some(decode(bytes).ok_or_else(corrupt)?);
                    Ok(false)
                })?;
                Ok(chunk)
            }
        }
    }
}

fn encode(rows: &[ResultRow]) -> Vec<u8> {
    let width = rows.first().map_or(0, |row| row.values.len());
    let mut bytes = [rows.len() as u32, width as u32].map(u32::to_le_bytes).concat();
    rows.iter().for_each(|row| binary::write(&row.values, &mut bytes));
    bytes
}

fn decode(bytes: &[u8]) -> Option<Vec<Row>> {
    let (count, bytes) = bytes.split_first_chunk()?;
    let (width, mut bytes) = bytes.split_first_chunk()?;
    let mut row = || {
        (0..u32::from_le_bytes(*width)).map(|_| binary::read(&mut bytes)).collect::<Option<Row>>()
    };
    (0..u32::from_le_bytes(*count)).map(|_| row()).collect()
}
