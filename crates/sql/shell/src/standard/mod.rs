//! Standard SQL in one session of the server, a statement at a time, as psql runs it.
//!
//! The server rejects the rest of a transaction block after an error of its own. The shell does the
//! same after one that the server cannot know of: a rejected `BEGIN`, a lost connection, or a
//! statement that was not sent. Otherwise the next statements would commit one by one.

mod connection;
mod messages;
mod results;
mod table;

use pgwire::messages::response::TransactionStatus;
use sql_syntax::{Position, StatementText, tokenize_in};

use self::connection::Connection;
pub(crate) use self::table::Table;
use crate::Error;
use crate::session::{Session, starts_with};

const ABORTED: &str =
    "ERROR:  current transaction is aborted, commands ignored until end of transaction block";

#[derive(Default)]
pub(crate) struct Standard {
    /// `None` before the first statement, and after it was lost.
    connection: Option<Connection>,
    /// Whether a block has failed without the server knowing.
    is_aborted: bool,
}

impl Standard {
    fn status(&self) -> TransactionStatus {
        self.connection.as_ref().map_or(TransactionStatus::Idle, |it| it.status)
    }

    pub(crate) fn is_in_block(&self) -> bool {
        self.is_aborted || self.status() != TransactionStatus::Idle
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.is_aborted || self.status() == TransactionStatus::Error
    }

    /// Makes sure that an open block does not commit.
    pub(crate) fn abort_block(&mut self) {
        self.is_aborted |= self.status() == TransactionStatus::Transaction;
    }

    /// The same after an error in the prompt's input, whose `BEGIN` may not have been reached.
    pub(crate) fn abort_input(&mut self, text: &str) {
        let mut rest = StatementText { text, position: Position::START };
        let statements = std::iter::from_fn(|| rest.take_first(true)).map(|(it, _)| it.text);
        let last = statements.filter(|text| begins_block(text) || ends_block(text)).last();
        self.is_aborted |= last.is_some_and(begins_block) && !self.is_in_block();
        self.abort_block();
    }
}

fn begins_block(text: &str) -> bool {
    starts_with(text, &["BEGIN", "START"])
}

pub(crate) fn ends_block(text: &str) -> bool {
    starts_with(text, &["COMMIT", "END", "ROLLBACK", "ABORT"]) && !has_word(text, "TO")
}

fn has_word(text: &str, word: &str) -> bool {
    tokenize_in(text, Position::START, true).any(|token| token.is(word))
}

/// Says what it can mean that a server lacks the routes for standard SQL.
pub(crate) fn explained(error: sql_client::Error) -> Error {
    match error {
        sql_client::Error::NotSqlServer(_) => Error::Usage(format!(
            "{error}\nksqlDB itself needs --dialect ksql, and an older Ottla the shell of its release."
        )),
        other => other.into(),
    }
}

pub(crate) async fn run(session: &mut Session, statement: StatementText<'_>) -> Result<(), Error> {
    let is_end = ends_block(statement.text);
    let text = match (session.standard.is_aborted, is_end) {
        (true, false) => return Err(Error::Statement(ABORTED.to_owned())),
        (true, true) => "ROLLBACK".to_owned(),
        (false, _) => session.client.substitute(statement.text)?,
    };
    session.standard.is_aborted = false;
    let is_in_block = session.standard.is_in_block() || begins_block(&text);
    let ran = send(session, StatementText { text: &text, ..statement }).await;
    session.standard.is_aborted =
        ran.is_err() && is_in_block && !is_end && !session.standard.has_failed();
    ran
}

async fn send(session: &mut Session, statement: StatementText<'_>) -> Result<(), Error> {
    let mut connection = match session.standard.connection.take() {
        Some(connection) => connection,
        None => Connection::open(&mut session.client.server).await?,
    };
    let shown = results::show(session, &mut connection, statement).await;
    if connection.is_ready {
        session.standard.connection = Some(connection);
    } else if session.is_interactive {
        eprintln!("The session has ended, with its settings. The next statement opens a new one.");
    }
    shown
}
