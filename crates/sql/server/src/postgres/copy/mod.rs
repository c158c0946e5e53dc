//! `COPY FROM STDIN` and `COPY TO STDOUT`, in the text, CSV and binary formats.

mod lines;
mod split;

use bytes::{Bytes, BytesMut};
use pgwire::messages::PgWireFrontendMessage as In;
use pgwire::messages::copy::{CopyData, CopyDone, CopyInResponse, CopyOutResponse};
use security::Operation;
use sql::ResultRow;
use sql_binder::{CopyFormat, CopyFrom, CopyOptions};
use sql_scalar::{Env, Error, Value, code};

use self::split::{Fields, SIGNATURE, Splitter};
use super::client::Client;
use super::columns::{Columns, Formats};
use super::error::{PgError, Result};
use super::portal::Portal;
use super::prepared::read_value;
use crate::error::ApiError;
use crate::session::Session;
use crate::standard::Planned;

/// The memory of the rows of one `COPY FROM`, which are written all at once.
const ROWS_BYTES_MAX: usize = 256 << 20;

fn malformed(message: impl Into<String>) -> Error {
    Error::new(code::BAD_COPY_FILE_FORMAT, message)
}

/// Returns the number of rows.
pub(super) async fn send(
    client: &mut Client<'_>,
    portal: &mut Portal,
    options: &CopyOptions,
) -> Result<u64> {
    let Some(ref all @ Columns { all: ref columns, ref env }) = portal.columns.clone() else {
        return Err(Error::internal("COPY has no columns").into());
    };
    let is_binary = options.format == CopyFormat::Binary;
    let formats = Formats(vec![is_binary.into(); columns.len()]);
    client.wire.send(&CopyOutResponse::new(
        is_binary.into(),
        columns.len() as i16,
        formats.0.clone(),
    ))?;
    // Drivers expect the binary header in the message of the first row.
    let (mut data, mut count) = (BytesMut::new(), 0);
    if is_binary {
        data.extend(SIGNATURE.iter().chain(&[0; 8]));
    } else if options.has_header {
        let names: Vec<_> = columns.iter().map(|(name, _)| Some(name.clone())).collect();
        client.wire.send(&CopyData::new(lines::write(&names, options).into()))?;
    }
    while let Some(values) = portal.next(client).await? {
        if is_binary {
            all.write_fields(&values, &formats, &mut Default::default(), &mut data)?;
        } else {
            let texts = (values.iter().zip(columns)).map(|(value, (_, ty))| {
                (!value.is_null()).then(|| sql_scalar::to_text(value, ty, env))
            });
            data.extend_from_slice(&lines::write(&texts.collect::<Vec<_>>(), options));
        }
        portal.count_sent(data.len());
        client.wire.send(&CopyData::new(data.split().freeze()))?;
        client.wire.flush_if_full().await?;
        count += 1;
    }
    if is_binary {
        data.extend_from_slice(&(-1_i16).to_be_bytes());
        client.wire.send(&CopyData::new(data.freeze()))?;
    }
    client.wire.send(&CopyDone::new()).map(|()| count)
}

/// Returns the fields of each row, with the types of their columns.
pub(super) async fn receive(
    client: &mut Client<'_>,
    session: &Session,
    Planned { call, bound, .. }: &Planned,
    copy: &CopyFrom,
) -> Result<Vec<Vec<Value>>> {
    let table = bound.scope.writable(&copy.target.table).map_err(ApiError::from)?;
    session.user.require(Operation::Write, &table.topic).await?;
    let (is_binary, count) = (copy.options.format == CopyFormat::Binary, copy.columns.len());
    client.wire.send(&CopyInResponse::new(
        is_binary.into(),
        count as i16,
        vec![is_binary.into(); count],
    ))?;
    client.wire.flush().await?;
    let (mut splitter, mut rows, mut bytes) = (Splitter::new(&copy.options), Vec::new(), 0);
    loop {
        let data = next_data(client).await?;
        splitter.push(data.as_deref());
        let mut next = || splitter.next()?.map(|fields| row(fields, copy, &call.env)).transpose();
        while let Some(values) = next().map_err(|error| {
            let line = rows.len() + 1 + usize::from(copy.options.has_header);
            PgError::from(error)
                .within(format!("COPY {}, line {line}", copy.target.table.relation.name))
        })? {
            let row = ResultRow { values, tombstone: false };
            bytes += row.bytes();
            rows.push(row.values);
        }
        if bytes + splitter.buffered() > ROWS_BYTES_MAX {
            let message =
                format!("the rows of one COPY take at most {ROWS_BYTES_MAX} bytes of memory");
            let error = Error::new(code::PROGRAM_LIMIT_EXCEEDED, message);
            return Err(error.with_hint("Split the input among several statements.").into());
        }
        if data.is_none() {
            return Ok(rows);
        }
        tokio::task::yield_now().await;
    }
}

/// Returns `None` at the end.
async fn next_data(client: &mut Client<'_>) -> Result<Option<Bytes>> {
    loop {
        return match client.read().await? {
            In::CopyData(it) => Ok(Some(it.data)),
            In::CopyDone(_) => Ok(None),
            In::CopyFail(it) => Err(PgError::new(
                code::QUERY_CANCELED,
                format!("COPY from stdin failed: {}", it.message),
            )),
            // The client sent these before it knew that the statement is a COPY.
            In::Flush(_) | In::Sync(_) => continue,
            _ => Err(PgError::new(code::PROTOCOL_VIOLATION, "unexpected message during COPY")),
        };
    }
}

fn row(fields: Fields, copy: &CopyFrom, env: &Env) -> Result<Vec<Value>, Error> {
    let (relation, is_binary) =
        (&copy.target.table.relation, copy.options.format == CopyFormat::Binary);
    if let Some(column) = copy.columns.get(fields.len()) {
        return Err(malformed(format!(
            "missing data for column \"{}\"",
            relation.column_names[*column]
        )));
    }
    if fields.len() > copy.columns.len() {
        return Err(malformed("extra data after last expected column"));
    }
    let values = fields.into_iter().zip(&copy.columns).map(|(field, column)| {
        field
            .map_or(Ok(Value::Null), |it| read_value(&it, &relation.types[*column], is_binary, env))
    });
    values.collect()
}
