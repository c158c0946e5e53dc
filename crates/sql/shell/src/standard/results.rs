//! Shows the response to a statement as it arrives, and cancels the statement if that is due.

use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;

use bytes::Buf as _;
use env::{Env, Instant};
use pgwire::messages::PgWireBackendMessage as Message;
use pgwire::messages::data::{DataRow, FieldDescription};
use pgwire::messages::response::TransactionStatus;
use sql_syntax::StatementText;

use super::connection::Connection;
use super::{Table, has_word, messages};
use crate::Error;
use crate::arguments::OutputFormat;
use crate::output::{Output, printable};
use crate::session::{Session, starts_with};

/// How long the first rows of a subscription wait for others, so that the columns fit them all.
const HOLD_TIME: Duration = Duration::from_millis(300);
/// A request to cancel is repeated, since it may arrive before the statement has begun.
const CANCEL_INTERVAL: Duration = Duration::from_millis(200);
const QUERY_CANCELED: &str = "57014";
/// The OIDs of the types that psql aligns to the right.
const NUMBERS: [u32; 10] = [20, 21, 23, 26, 28, 29, 700, 701, 790, 1700];
const JSON_TYPES: [u32; 2] = [114, 3802];

struct Response<'a> {
    env: &'a Env,
    output: &'a mut Output,
    statement: StatementText<'a>,
    is_subscription: bool,
    is_in_block: bool,
    /// The rows that may still be shown.
    room: u64,
    /// For JSON, the quoted name of each column, and whether its type is JSON.
    members: Vec<(String, bool)>,
    table: Option<Table>,
    has_result: bool,
    release_at: Option<Instant>,
    cancel_at: Option<Instant>,
    /// Whether a cancellation is the regular end of the statement.
    expects_cancel: bool,
    /// The first one.
    error: Option<Error>,
}

pub(super) async fn show(
    session: &mut Session,
    connection: &mut Connection,
    statement: StatementText<'_>,
) -> Result<(), Error> {
    let Session { env, output, is_interactive, .. } = session;
    connection.start(statement.text, output.format == OutputFormat::Json).await?;
    // The limits of queries must not undo a write.
    let is_query = sql_syntax::is_query(statement.text)
        && !["INSERT", "UPDATE", "DELETE"].iter().any(|word| has_word(statement.text, word));
    let is_subscription = starts_with(statement.text, &["SUBSCRIBE"]);
    let mut response = Response {
        env,
        output,
        statement,
        is_subscription,
        is_in_block: connection.status != TransactionStatus::Idle,
        room: session.row_limit.filter(|_| is_query).unwrap_or(u64::MAX),
        members: Vec::new(),
        table: None,
        has_result: false,
        release_at: None,
        cancel_at: session.timeout.filter(|_| is_query).map(|timeout| env.now() + timeout),
        expects_cancel: is_subscription,
        error: None,
    };
    let read = response.read(connection, *is_interactive).await;
    response.finish(read)
}

async fn until(env: &Env, deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => env.sleep_until(deadline).await,
        None => pending().await,
    }
}

async fn interrupted(is_interactive: bool) {
    if !is_interactive || tokio::signal::ctrl_c().await.is_err() {
        pending::<()>().await;
    }
}

impl Response<'_> {
    /// A second Ctrl-C gives up the connection, in case the server hangs.
    async fn read(
        &mut self,
        connection: &mut Connection,
        is_interactive: bool,
    ) -> Result<(), Error> {
        let mut interruption = Box::pin(interrupted(is_interactive));
        let mut was_interrupted = false;
        while !connection.is_ready {
            tokio::select! {
                biased;
                () = &mut interruption => {
                    if std::mem::replace(&mut was_interrupted, true) {
                        return Err(Error::Usage("\nInterrupted".to_owned()));
                    }
                    interruption.set(interrupted(is_interactive));
                    self.cancel_at = Some(self.env.now());
                }
                () = until(self.env, self.cancel_at) => {
                    self.cancel_at = Some(self.env.now() + CANCEL_INTERVAL);
                    connection.cancel().await?;
                }
                () = until(self.env, self.release_at) => {
                    self.release_at = None;
                    self.output.write(&self.table.as_mut().map(Table::release).unwrap_or_default())?;
                }
                message = connection.next() => self.take(message?)?,
            }
        }
        Ok(())
    }

    fn take(&mut self, message: Message) -> Result<(), Error> {
        match message {
            Message::RowDescription(description) => self.begin(&description.fields),
            Message::DataRow(row) if self.room > 0 => self.add(&row)?,
            Message::CommandComplete(complete) => self.complete(&complete.tag)?,
            Message::CopyOutResponse(copy) if copy.format == 0 => self.has_result = true,
            Message::CopyData(copy) if self.error.is_none() => {
                self.output.write(&String::from_utf8_lossy(&copy.data))?;
            }
            Message::CopyOutResponse(_) | Message::CopyInResponse(_) => {
                let message = "COPY FROM STDIN and binary COPY need psql";
                self.error = Some(Error::Usage(message.to_owned()));
                self.cancel_at = Some(self.env.now());
            }
            Message::NoticeResponse(notice) => {
                let text = messages::text(&notice.fields, self.statement);
                text.lines().for_each(|line| eprintln!("{}", printable(line)));
            }
            Message::ErrorResponse(error) => {
                let is_cancel = messages::field(&error.fields, b'C') == Some(QUERY_CANCELED)
                    && self.cancel_at.is_some()
                    && messages::field(&error.fields, b'M')
                        .is_some_and(|it| it.contains("request"));
                // In a block, it is an error that has aborted the transaction.
                if !is_cancel || !self.expects_cancel || self.is_in_block {
                    let text = messages::text(&error.fields, self.statement);
                    self.error.get_or_insert(Error::Statement(text));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn begin(&mut self, fields: &[FieldDescription]) {
        self.has_result = true;
        if self.output.format == OutputFormat::Json {
            self.members = members(fields);
            return;
        }
        let columns = fields.iter().map(|it| (it.name.clone(), NUMBERS.contains(&it.type_id)));
        self.table = Some(Table::new(columns));
        self.release_at = self.is_subscription.then(|| self.env.now() + HOLD_TIME);
    }

    fn add(&mut self, row: &DataRow) -> Result<(), Error> {
        self.room -= 1;
        // In a block, the rest of a result that ends is read and dropped.
        if self.room == 0 && (self.is_subscription || !self.is_in_block) {
            self.expects_cancel = true;
            self.cancel_at = Some(self.env.now());
        }
        let text = match &mut self.table {
            Some(table) => table.add(values(row).map(Option::unwrap_or_default)),
            None => {
                let members =
                    self.members.iter().zip(values(row)).map(|((name, is_json), value)| {
                        let value = value.unwrap_or_else(|| "null".to_owned());
                        // The server sends a value of type json in a string.
                        match is_json.then(|| serde_json::from_str::<String>(&value)) {
                            Some(Ok(json)) => format!("{name}:{}", json.replace(['\n', '\r'], " ")),
                            _ => format!("{name}:{value}"),
                        }
                    });
                format!("{{{}}}\n", Vec::from_iter(members).join(","))
            }
        };
        self.output.write(&text)
    }

    fn complete(&mut self, tag: &str) -> Result<(), Error> {
        self.output.write(&self.table.take().map(Table::end).unwrap_or_default())?;
        if self.error.is_some()
            || self.has_result && !starts_with(tag, &["INSERT", "UPDATE", "DELETE"])
        {
            return Ok(());
        }
        if self.output.format == OutputFormat::Json {
            return self.output.lines(&serde_json::json!({"@command": tag}).to_string());
        }
        self.output.lines(tag)
    }

    /// As in psql, a result that has failed is not shown, unless it is that of a subscription.
    fn finish(mut self, read: Result<(), Error>) -> Result<(), Error> {
        let outcome = self.error.take().map_or(read, Err);
        let rest = match self.table.take() {
            Some(table) if outcome.is_ok() => table.end(),
            Some(mut table) if self.is_subscription => table.release(),
            _ => String::new(),
        };
        let written = self.output.write(&rest);
        outcome.and(written)
    }
}

/// A parser keeps only one of the members of a name, so a repeated name gets a number.
fn members(fields: &[FieldDescription]) -> Vec<(String, bool)> {
    let mut taken = BTreeSet::new();
    let mut members = Vec::new();
    for field in fields {
        let mut name = field.name.clone();
        let mut number = 0;
        while taken.contains(&name) || number > 0 && fields.iter().any(|it| it.name == name) {
            number += 1;
            name = format!("{}_{number}", field.name);
        }
        members.push((
            serde_json::Value::from(&*name).to_string(),
            JSON_TYPES.contains(&field.type_id),
        ));
        taken.insert(name);
    }
    members
}

/// The text of each value, or `None` for NULL.
fn values(row: &DataRow) -> impl Iterator<Item = Option<String>> {
    let mut rest = &row.data[..];
    std::iter::from_fn(move || {
        let Ok(length) = usize::try_from(rest.try_get_i32().ok()?) else { return Some(None) };
        let value = rest.split_off(..length)?;
        Some(Some(String::from_utf8_lossy(value).into_owned()))
    })
}
