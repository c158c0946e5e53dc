//! Reads the records that take a copy of a table or view to a later logical time.

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use sql::table::{Decoded, Decoder, Shape};
use sql::{InputRecord, Source};
use system_topics::commit_marks::EPOCH_HEADER;

use super::log::{Log, detached, record_bytes};
use super::{Row, on_workers};
use crate::error::{ApiError, Result};
use crate::queries::{Bound, writer_schemas};
use crate::server::Server;

pub(crate) struct Change {
    /// See [`Shape::identity`].
    pub(crate) identity: Vec<u8>,
    pub(crate) record: InputRecord,
    /// `None` for a deletion. It has columns only for a view.
    pub(crate) row: Option<Row>,
}

/// Returns the changes of these keys, or of all, from `starts` to a stable bound. `None` tells the
/// caller to scan the topic: they exceed `room`, or one cannot be read. The caller has checked the
/// permissions.
pub(crate) async fn tail(
    server: &Arc<Server>,
    source: &Arc<Source>,
    keys: Option<&[Row]>,
    starts: &[i64],
    bound: &Bound,
    room: usize,
) -> Result<Option<Vec<Change>>> {
    if starts == bound.ends {
        return Ok(Some(Vec::new()));
    }
    let (log, shape, epoch) =
        (Log::new(server, &source.topic).await?, Shape::of(source), bound.epoch);
    let wanted: Option<HashSet<_>> =
        keys.map(|keys| keys.iter().map(|key| shape.identity(key)).collect());
    let columns: Vec<_> = (0..if epoch.is_some() { shape.columns.len() } else { 0 }).collect();
    let decoder = Decoder::new(source, &columns, &writer_schemas(server, &server.own))?;
    let mut ranges = std::collections::BTreeMap::new();
    for (at, end) in bound.ends.iter().enumerate() {
        ranges.insert(at as i32, starts.get(at).copied().unwrap_or(0)..*end);
    }
    let work = async move {
        let (mut changes, mut bytes) = (Vec::new(), 0_usize);
        let mut is_readable = true;
        let mut visit = |records: Vec<InputRecord>| {
            for record in records {
                let label = record.headers.iter().rfind(|it| it.0 == EPOCH_HEADER);
                let label = label.and_then(|it| it.1.as_deref());
                if epoch.is_some_and(|epoch| Bound::is_later(label, epoch)) {
                    continue;
                }
                match decoder.decode_input(&record) {
                    Ok(None) => {}
                    Ok(Some(Decoded { key, row })) => {
                        let identity = shape.identity(&key);
                        if wanted.as_ref().is_none_or(|it| it.contains(&identity)) {
                            bytes += 2 * identity.len() + record_bytes(&record);
                            changes.push(Change { identity, record: detached(record), row });
                        }
                    }
                    Err(error @ sql_format::Error::Unavailable(_)) => {
                        return Err(ApiError::server(error));
                    }
                    Err(_) => {
                        is_readable = false;
                        return Ok(ControlFlow::Break(()));
                    }
                }
            }
            Ok(if bytes > room { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        };
        log.read(ranges, &mut visit).await?;
        Ok((is_readable && bytes <= room).then_some(changes))
    };
    on_workers(server, Box::pin(work)).await
}
