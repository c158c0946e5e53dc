//! The start of a connection: TLS, the password, or a request to cancel another one's statement.

use std::net::IpAddr;
use std::sync::Arc;

use env::Socket;
use pgwire::messages::response::SslResponse;
use pgwire::messages::startup::{
    Authentication, BackendKeyData, NegotiateProtocolVersion, SecretKey, Startup,
};
use pgwire::messages::{
    PgWireFrontendMessage as In, ProtocolVersion, SslNegotiationMetaMessage as Ssl,
};
use web::Credentials;

use super::error::{
    INVALID_PASSWORD, NOT_AUTHORIZED, NOT_SUPPORTED, PROTOCOL_VIOLATION, PgError, Result,
    TOO_MANY_CONNECTIONS,
};
use super::socket::Wire;
use super::state::State;
use super::{Frontend, Registration};
use crate::error::Code;
use crate::session::Session;
use crate::standard::DATABASE;

/// The prefix of the parameters that ask for an extension of the protocol.
const EXTENSION: &str = "_pq_.";

/// Answers requests for encryption. Returns the connection, and whether it has TLS.
pub(super) async fn negotiate(frontend: &Frontend, socket: Socket) -> Result<(Wire, bool)> {
    let (mut wire, mut has_tls) = (Wire::new(socket.split()), false);
    loop {
        match (wire.read().await?, &frontend.tls) {
            (In::SslNegotiation(Ssl::PostgresSsl(_)), Some(acceptor)) if !has_tls => {
                wire.send(&SslResponse::Accept)?;
                wire.flush().await?;
                (wire, has_tls) = (wire.upgrade(acceptor)?, true);
            }
            (In::SslNegotiation(Ssl::PostgresSsl(_) | Ssl::PostgresGss(_)), _) => {
                wire.send(&SslResponse::Refuse)?;
                wire.flush().await?;
            }
            _ => break,
        }
    }
    wire.context.awaiting_frontend_ssl = false;
    wire.context.protocol_version = ProtocolVersion::PROTOCOL3_0;
    Ok((wire, has_tls))
}

/// Opens a session; `None` if the client only came to cancel.
pub(super) async fn open(
    frontend: &Arc<Frontend>,
    wire: &mut Wire,
    has_tls: bool,
    client: IpAddr,
) -> Result<Option<(State, Registration)>> {
    let startup = match wire.read().await? {
        In::Startup(startup) => startup,
        In::CancelRequest(request) => {
            if let SecretKey::I32(secret) = request.secret_key {
                let key = (u64::from(request.pid as u32) << 32) | u64::from(secret as u32);
                frontend.sessions.lock().get(&key).inspect(|cancelled| cancelled.notify_waiters());
            }
            return Ok(None);
        }
        _ => return Err(PgError::new(PROTOCOL_VIOLATION, "expected a startup message")),
    };
    wire.context.awaiting_frontend_startup = false;
    if frontend.requires_tls && !has_tls {
        return Err(PgError::new(NOT_AUTHORIZED, "this server requires TLS: set sslmode"));
    }
    decline_extensions(&startup, wire)?;
    let session = log_in(frontend, wire, &startup, client).await?;
    let registration = register(frontend)?;
    let key = registration.key;
    let given = |name: &str| startup.parameters.get(name).map_or(DATABASE, String::as_str);
    let identity = sql_system::Session {
        user: session.user.name().unwrap_or_else(|| given("user")).to_owned(),
        database: given("database").to_owned(),
        backend_pid: (key >> 32) as i32,
        settings: Vec::new(),
        ..sql_system::Session::default()
    };
    let mut state = State::new(session, identity);
    configure(&startup, &mut state)?;
    wire.send(&Authentication::Ok)?;
    wire.send(&BackendKeyData::new(state.identity.backend_pid, SecretKey::I32(key as i32)))?;
    Ok(Some((state, registration)))
}

fn unsupported(name: &str, value: &str) -> PgError {
    PgError::new(NOT_SUPPORTED, format!("{name}={value} is not supported"))
}

/// Applies the run-time parameters.
fn configure(startup: &Startup, state: &mut State) -> Result<()> {
    for (name, value) in &startup.parameters {
        match name.as_str() {
            "user" | "database" => {}
            "options" if value.is_empty() => {}
            _ if name.starts_with(EXTENSION) => {}
            "options" => {
                // No startup message has a zero byte, so one can stand for an escaped space.
                for word in value.replace("\\ ", "\0").split_whitespace().filter(|it| *it != "-c") {
                    let bare = word.strip_prefix("--").or_else(|| word.strip_prefix("-c"));
                    let pair = bare.unwrap_or(word).split_once('=');
                    let (name, value) = pair.ok_or_else(|| unsupported(name, word))?;
                    state.set(&name.replace('-', "_"), Some(&value.replace('\0', " ")), false)?;
                }
            }
            _ => state.set(name, Some(value), false)?,
        }
    }
    state.settings.keep_as_initial();
    Ok(())
}

fn decline_extensions(startup: &Startup, wire: &mut Wire) -> Result<()> {
    let names = startup.parameters.keys();
    let extensions: Vec<_> = names.filter(|name| name.starts_with(EXTENSION)).cloned().collect();
    if startup.protocol_number_minor > 0 || !extensions.is_empty() {
        wire.send(&NegotiateProtocolVersion::new(ProtocolVersion::PROTOCOL3_0.into(), extensions))?;
    }
    Ok(())
}

/// The server logs in to the brokers as the user, so it needs the password or token itself.
async fn log_in(
    frontend: &Frontend,
    wire: &mut Wire,
    startup: &Startup,
    client: IpAddr,
) -> Result<Session> {
    let server = &frontend.server;
    let Some(users) = &server.users else {
        return Ok(server.session(Arc::clone(&server.own)).await?);
    };
    wire.send(&Authentication::CleartextPassword)?;
    wire.flush().await?;
    let In::PasswordMessageFamily(message) = wire.read().await? else {
        return Err(PgError::new(PROTOCOL_VIOLATION, "expected a password"));
    };
    let name = startup.parameters.get("user").cloned().unwrap_or_default();
    let refused = format!("password authentication failed for user \"{name}\"");
    let credentials = Credentials { name, password: message.into_password()?.password };
    match server.log_in(Some(users.authorization(credentials, client))).await {
        Ok(user) => Ok(server.session(user).await?),
        Err(error) if error.code == Code::Unauthorized => {
            Err(PgError::new(INVALID_PASSWORD, refused))
        }
        Err(error) => Err(error.into()),
    }
}

fn register(frontend: &Arc<Frontend>) -> Result<Registration> {
    let (server, mut sessions) = (&frontend.server, frontend.sessions.lock());
    let limit = server.config.postgres_connections_max;
    if sessions.len() >= limit as usize {
        return Err(PgError::new(
            TOO_MANY_CONNECTIONS,
            format!("too many connections: the limit is {limit}"),
        ));
    }
    let mut secret = [0; 8];
    server.env.random().fill(&mut secret);
    // The upper half is shown as a process ID, which is positive.
    let key = u64::from_be_bytes(secret) >> 1;
    let cancelled = Arc::clone(sessions.entry(key).or_default());
    Ok(Registration { frontend: Arc::clone(frontend), key, cancelled })
}
