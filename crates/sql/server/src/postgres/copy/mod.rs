//! `COPY FROM STDIN` and `COPY TO STDOUT`, in the text, CSV and binary formats.

mod lines;
mod split;

use bytes::{Bytes, BytesMut};
use pgwire::messages::PgWireFrontendMessage as In;
use pgwire::messages::copy::{CopyData, CopyDone, CopyInResponse, CopyOutResponse};
use security::Operation;
use sql_binder::{CopyFormat, CopyFrom, CopyOptions};
use sql_scalar::{Env, Error, Type, Value, code};

use self::split::{SIGNATURE, Splitter};
use super::client::Client;
use super::columns::{Columns, Formats};
use super::error::{PgError, Result};
use super::portal::Portal;
use super::prepared::read_value;
use crate::error::ApiError;
use crate::session::Session;
use crate::standard::Planned;
use crate::tables::{Copied, CopySender};

/// The rows go to the table in chunks up to these sizes.
const CHUNK_ROWS: usize = 4_096;
const CHUNK_BYTES: usize = 512 << 10;
/// Far more than a record can hold.
const LINE_BYTES_MAX: usize = 64 << 20;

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

/// The client's side of `COPY FROM`.
pub(super) struct Input {
    options: CopyOptions,
    table: String,
    /// The name and the type of each field.
    columns: Vec<(String, Type)>,
    env: Env,
    sender: CopySender,
}

impl Input {
    /// Asks the client for the rows. The statement gets them from the second result.
    pub(super) async fn open(
        client: &mut Client<'_>,
        session: &Session,
        Planned { call, bound, .. }: &Planned,
        copy: &CopyFrom,
    ) -> Result<(Self, Copied)> {
        let table = bound.scope.writable(&copy.target.table).map_err(ApiError::from)?;
        session.user.require(Operation::Write, &table.topic).await?;
        let is_binary = copy.options.format == CopyFormat::Binary;
        let formats = vec![is_binary.into(); copy.columns.len()];
        client.wire.send(&CopyInResponse::new(is_binary.into(), formats.len() as i16, formats))?;
        client.wire.flush().await?;
        let relation = &copy.target.table.relation;
        let column = |at: &usize| (relation.column_names[*at].clone(), relation.types[*at].clone());
        let (sender, copied) = Copied::channel();
        let input = Self {
            options: copy.options.clone(),
            table: relation.name.clone(),
            columns: copy.columns.iter().map(column).collect(),
            env: call.env.clone(),
            sender,
        };
        Ok((input, copied))
    }

    /// Passes the rows on until their end, or until the statement takes no more.
    pub(super) async fn receive(self, client: &mut Client<'_>) -> Result<()> {
        let mut splitter = Splitter::new(&self.options);
        let mut line = 1 + u64::from(self.options.has_header);
        let mut rows = Vec::new();
        let mut bytes = 0;
        loop {
            let data = next_data(client).await?;
            splitter.push(data.as_deref());
            while let Some(values) = self.next_row(&mut splitter).map_err(|it| self.at(line, it))? {
                line += 1;
                bytes += values.iter().map(Value::memory_bytes).sum::<usize>();
                rows.push(values);
                if rows.len() >= CHUNK_ROWS || bytes >= CHUNK_BYTES {
                    bytes = 0;
                    if !self.pass(client, Some(std::mem::take(&mut rows))).await? {
                        return Ok(());
                    }
                }
            }
            if splitter.buffered() > LINE_BYTES_MAX {
                let message = format!("a row of COPY has at most {LINE_BYTES_MAX} bytes");
                return Err(self.at(line, Error::new(code::PROGRAM_LIMIT_EXCEEDED, message)));
            }
            if data.is_none() {
                if rows.is_empty() || self.pass(client, Some(rows)).await? {
                    self.pass(client, None).await?;
                }
                return Ok(());
            }
            tokio::task::yield_now().await;
        }
    }

    /// Returns false if the statement has ended.
    async fn pass(&self, client: &mut Client<'_>, chunk: Option<Vec<Vec<Value>>>) -> Result<bool> {
        client.wait(Box::pin(async { Ok(self.sender.send(chunk).await.is_ok()) })).await
    }

    fn at(&self, line: u64, error: Error) -> PgError {
        PgError::from(error).within(format!("COPY {}, line {line}", self.table))
    }

    /// Returns the fields of the next whole row, with the types of their columns.
    fn next_row(&self, splitter: &mut Splitter<'_>) -> Result<Option<Vec<Value>>, Error> {
        let Some(fields) = splitter.next()? else { return Ok(None) };
        if let Some((name, _)) = self.columns.get(fields.len()) {
            return Err(malformed(format!("missing data for column \"{name}\"")));
        }
        if fields.len() > self.columns.len() {
            return Err(malformed("extra data after last expected column"));
        }
        let is_binary = self.options.format == CopyFormat::Binary;
        let values = fields.into_iter().zip(&self.columns).map(|(field, (_, ty))| {
            field.map_or(Ok(Value::Null), |it| read_value(&it, ty, is_binary, &self.env))
        });
        values.collect::<Result<_, Error>>().map(Some)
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
