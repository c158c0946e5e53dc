//! The messages of one connection: the simple and the extended query protocol.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use env::{Env, Socket};
use pgwire::messages::PgWireFrontendMessage as In;
use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{Bind, BindComplete, CloseComplete, Parse, ParseComplete};
use pgwire::messages::response::{EmptyQueryResponse, ReadyForQuery, TransactionStatus};
use pgwire::messages::startup::ParameterStatus;
use sql_scalar::Error;
use tokio::sync::Notify;

use super::client::Client;
use super::columns::{Columns, Formats};
use super::error::{CONNECTION_FAILURE, PROTOCOL_VIOLATION, PgError, Result, c_string};
use super::portal::{Portal, Work};
use super::socket::{Incoming, Wire};
use super::state::State;
use super::{Frontend, administration, execution, startup};
use crate::session::Session;

/// How long a client may take to log in.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn serve(frontend: Arc<Frontend>, socket: Socket, client: IpAddr) -> Result<()> {
    let opening = async {
        let (mut wire, has_tls) = startup::negotiate(&frontend, socket).await?;
        let opened = startup::open(&frontend, &mut wire, has_tls, client).await;
        Ok::<_, PgError>((wire, opened))
    };
    let (mut wire, opened) = tokio::select! {
        biased;
        opened = opening => opened?,
        () = frontend.server.env.sleep(STARTUP_TIMEOUT) => {
            return Err(PgError::new(CONNECTION_FAILURE, "the client did not log in"));
        }
    };
    match opened {
        Ok(None) => Ok(()),
        Ok(Some((state, registration))) => {
            converse(&mut wire, state, &registration.cancelled).await
        }
        Err(error) => end(&mut wire, &frontend.server.env, error).await,
    }
}

/// Answers the messages of a client that has logged in.
pub(super) async fn converse(wire: &mut Wire, state: State, cancelled: &Notify) -> Result<()> {
    let server = Arc::clone(&state.session.server);
    let user = Arc::clone(&state.session.user);
    wire.accept_large(&server.limits.large_messages);
    let error = {
        let client = Client::new(wire, cancelled, &state.session);
        let mut connection = Connection { client, state, reported: BTreeMap::new() };
        let ended = tokio::select! {
            biased;
            ended = Box::pin(connection.run()) => ended,
            error = server.session_ended(&user) => Err(error.into()),
        };
        Box::pin(connection.state.abandon()).await;
        let Err(error) = ended else { return Ok(()) };
        error
    };
    end(wire, &server.env, error).await
}

/// Tells the client why its connection ends, and returns that error.
async fn end(wire: &mut Wire, env: &Env, error: PgError) -> Result<()> {
    wire.send(&error.fatal_response())?;
    tokio::select! {
        biased;
        _ = wire.flush() => {}
        () = env.sleep(STARTUP_TIMEOUT) => {}
    }
    Err(error)
}

async fn with_quoting_hint(session: &Session, text: &str, result: Result<()>) -> Result<()> {
    let Err(error) = result else { return Ok(()) };
    let hint = Box::pin(session.quoting_hint(text, error.message())).await;
    Err(match hint {
        Some(hint) => error.with_hint(hint),
        None => error,
    })
}

struct Connection<'a> {
    client: Client<'a>,
    state: State,
    /// The run-time parameters as the client knows them.
    reported: BTreeMap<&'static str, String>,
}

impl Connection<'_> {
    /// Returns when the client says goodbye, or with a fatal error.
    async fn run(&mut self) -> Result<()> {
        self.ready().await?;
        // After an error in the extended protocol, messages are skipped up to the next Sync.
        let mut is_skipping = false;
        loop {
            let message = self.client.wire.read_or_discard().await?;
            let ends_exchange = matches!(
                message,
                Incoming::Message(In::Query(_) | In::Sync(_)) | Incoming::Discarded(b'Q', _)
            );
            let mut result = match message {
                Incoming::Message(In::Terminate(_)) => return Ok(()),
                Incoming::Message(In::Sync(_)) => Ok(()),
                _ if is_skipping => continue,
                Incoming::Message(message) => self.answer(message).await,
                // The rest of a COPY that has failed.
                Incoming::Discarded(b'd', _) => continue,
                Incoming::Discarded(_, error) => Err(error),
            };
            let is_implicit = self.state.transaction.is_some() && !self.state.is_in_block();
            if ends_exchange && is_implicit && result.is_ok() {
                result = Box::pin(self.state.commit(&mut self.client)).await;
                self.client.send_notices()?;
            }
            if let Err(error) = result {
                if error.is_fatal {
                    return Err(error);
                }
                Box::pin(self.state.fail()).await;
                self.client.send_notices()?;
                self.client.wire.send(&error.response())?;
                self.client.wire.flush().await?;
                is_skipping = true;
            }
            if ends_exchange {
                is_skipping = false;
                self.ready().await?;
            }
            self.client.wire.flush_if_full().await?;
        }
    }

    async fn ready(&mut self) -> Result<()> {
        let Self { client: Client { wire, .. }, state, reported } = self;
        let status = match &state.transaction {
            Some(block) if block.has_failed => TransactionStatus::Error,
            Some(_) => TransactionStatus::Transaction,
            None => {
                state.end_transaction();
                TransactionStatus::Idle
            }
        };
        for (name, value) in state.settings.reported() {
            if reported.get(name).is_none_or(|known| known != value) {
                reported.insert(name, value.to_owned());
                wire.send(&ParameterStatus::new(name.to_owned(), c_string(value)))?;
            }
        }
        wire.send(&ReadyForQuery::new(status))?;
        wire.flush().await
    }

    async fn answer(&mut self, message: In) -> Result<()> {
        let Self { client, state, .. } = self;
        client.begin_message();
        client.begin_statement(&state.settings);
        match message {
            In::Query(query) => {
                let result = self.simple_query(&query.query).await;
                with_quoting_hint(&self.state.session, &query.query, result).await
            }
            In::Parse(mut parse) => {
                let text = std::mem::take(&mut parse.query);
                let result = self.parse(&text, parse).await;
                with_quoting_hint(&self.state.session, &text, result).await
            }
            In::Bind(bind) => self.bind(bind).await,
            In::Describe(it) if it.target_type == b'S' => {
                let name = it.name.unwrap_or_default();
                let (oids, columns) = client.wait(Box::pin(state.describe(&name))).await?;
                client.wire.send(&ParameterDescription::new(oids))?;
                self.describe(columns.as_ref(), &Formats::default())
            }
            In::Describe(it) => {
                let name = it.name.unwrap_or_default();
                let mut portal = state.take_portal(&name)?;
                if matches!(&portal.work, Work::Administration(text) if administration::returns_rows(text))
                {
                    execution::start(client, state, &mut portal).await?;
                }
                self.describe(portal.columns.as_ref(), &portal.formats)?;
                self.state.portals.insert(name, portal);
                Ok(())
            }
            In::Execute(it) => {
                let name = it.name.unwrap_or_default();
                let limit = if it.max_rows > 0 { it.max_rows as u64 } else { u64::MAX };
                let mut portal = state.take_portal(&name)?;
                if portal.work.may_change() {
                    let is_last = !state.is_in_block() && client.wire.is_sync_next().await?;
                    state.begin_statement(is_last);
                }
                execution::execute(client, state, &mut portal, limit).await?;
                state.portals.insert(name, portal);
                Ok(())
            }
            In::Close(it) => {
                match (it.target_type, it.name.unwrap_or_default()) {
                    (b'S', name) => drop(state.prepared.remove(&name)),
                    (_, name) => drop(state.portals.remove(&name)),
                }
                client.wire.send(&CloseComplete::new())
            }
            In::Flush(_) => client.wire.flush().await,
            // The rest of a COPY that has failed.
            In::CopyData(_) | In::CopyDone(_) | In::CopyFail(_) => Ok(()),
            _ => Err(PgError::new(PROTOCOL_VIOLATION, "unexpected message")),
        }
    }

    async fn simple_query(&mut self, script: &str) -> Result<()> {
        let Self { client, state, .. } = self;
        state.portals.remove("");
        let texts = State::split(script)?;
        if texts.is_empty() {
            return client.wire.send(&EmptyQueryResponse::new());
        }
        let count = texts.len();
        for (index, text) in texts.into_iter().enumerate() {
            state.begin_statement(index + 1 == count);
            client.begin_statement(&state.settings);
            let mut portal = client.wait(Box::pin(state.without_parameters(text))).await?;
            execution::start(client, state, &mut portal).await?;
            if let Portal { columns: Some(columns), formats, .. } = &*portal {
                client.wire.send(&columns.description(formats))?;
            }
            execution::execute(client, state, &mut portal, u64::MAX).await?;
        }
        Ok(())
    }

    async fn parse(&mut self, text: &str, parse: Parse) -> Result<()> {
        let Self { client, state, .. } = self;
        if parse.name.is_none() {
            state.prepared.remove("");
        }
        let prepared = client.wait(Box::pin(state.parse(text, parse.type_oids))).await?;
        state.add_prepared(parse.name.unwrap_or_default(), prepared)?;
        client.wire.send(&ParseComplete::new())
    }

    async fn bind(&mut self, bind: Bind) -> Result<()> {
        let Self { client, state, .. } = self;
        let [name, statement] =
            [bind.portal_name, bind.statement_name].map(Option::unwrap_or_default);
        state.portals.remove(&name);
        let formats = Formats(bind.parameter_format_codes);
        let mut portal =
            client.wait(Box::pin(state.bind(&statement, &bind.parameters, &formats))).await?;
        portal.formats = Formats(bind.result_column_format_codes);
        if portal.columns.as_ref().is_some_and(|it| !portal.formats.fit_result(it.oids().len())) {
            return Err(Error::new(PROTOCOL_VIOLATION, "the formats do not fit the columns").into());
        }
        state.add_portal(name, portal)?;
        client.wire.send(&BindComplete::new())
    }

    fn describe(&mut self, columns: Option<&Columns>, formats: &Formats) -> Result<()> {
        match columns {
            Some(columns) => self.client.wire.send(&columns.description(formats)),
            None => self.client.wire.send(&NoData::new()),
        }
    }
}
