//! What the events of the binary log have in them.

use std::future::poll_fn;
use std::pin::Pin;

use mysql_async::binlog::events::{Event, GtidEvent};
use mysql_async::binlog::row::BinlogRow;
use mysql_async::binlog::value::BinlogValue;
use mysql_async::{BinlogStream, Value as Raw};

use super::connection::MySqlError;
use crate::modes::hex;

/// Waits for the next event; `None` after the last one.
pub(crate) async fn next(log: &mut BinlogStream) -> Option<Result<Event, mysql_async::Error>> {
    poll_fn(|cx| futures_core::Stream::poll_next(Pin::new(log), cx)).await
}

/// Takes the values out of a row; columns that are not in it are `None`.
pub(crate) fn raw(mut row: BinlogRow) -> Result<Vec<Option<Raw>>, MySqlError> {
    let value = |value: BinlogValue<'_>| {
        Raw::try_from(value).map_err(|error| {
            let hint = "set binlog_row_value_options = ''";
            MySqlError::Wrong(format!("cannot parse a JSON value in the binlog ({error}); {hint}"))
        })
    };
    (0..row.len()).map(|at| row.take(at).map(value).transpose()).collect()
}

/// Writes the name of a transaction as the server does.
pub(crate) fn gtid_text(gtid: &GtidEvent) -> String {
    let hex = hex(&gtid.sid());
    let server = [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-");
    match gtid.tag() {
        Some(tag) => format!("{server}:{tag}:{}", gtid.gno()),
        None => format!("{server}:{}", gtid.gno()),
    }
}
