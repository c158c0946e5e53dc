//! From the protocol header to `connection.open-ok`.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use amqp_codec::{
    FRAME_BYTES_MIN, FRAME_OVERHEAD, Method, MethodId, PROTOCOL_HEADER, Payload, Table, Value, id,
};
use amqp_core::{Code, Exception};
use bytes::{Buf, Bytes};
use client_core::LoginError;
use web::{Authorization, Credentials};

use super::Ending;
use super::socket::{Input, Output};
use crate::account::Account;
use crate::queues::Client;
use crate::server::{Accounts, Frontend, Phase};

/// The proposals of `connection.tune`, which are RabbitMQ's.
const CHANNEL_MAX: u16 = 2_047;
pub(super) const FRAME_MAX: usize = 128 << 10;
const HEARTBEAT_SECONDS: u16 = 60;
/// How long a connection waits for a starting server. It is less than the handshake may take.
const START_TIMEOUT: Duration = Duration::from_secs(20);

const CAPABILITIES: [&str; 9] = [
    "publisher_confirms",
    "exchange_exchange_bindings",
    "basic.nack",
    "consumer_cancel_notify",
    "connection.blocked",
    "consumer_priorities",
    "authentication_failure_close",
    "per_consumer_qos",
    "direct_reply_to",
];

/// What the handshake has settled.
pub(super) struct Terms {
    pub(super) user: String,
    pub(super) login: Authorization,
    pub(super) channel_max: u16,
    pub(super) heartbeat: Option<Duration>,
    /// The client understands a `basic.cancel` from the server.
    pub(super) takes_cancels: bool,
    /// Every `basic.qos` limits the whole channel at once, as the specification has it. Celery
    /// expects that of a server that is not named RabbitMQ, and relies on it for delayed tasks.
    pub(super) has_standard_qos: bool,
}

pub(super) struct Handshake<'a> {
    pub(super) frontend: &'a Frontend,
    pub(super) client: IpAddr,
    pub(super) input: &'a mut Input,
    pub(super) output: &'a mut Output,
}

fn unexpected(expected: &str) -> Ending {
    Code::CommandInvalid.because(format!("expected {expected}")).into()
}

fn server_properties() -> Table {
    let capabilities = Table::from(CAPABILITIES.map(|name| (name, Value::Bool(true))));
    Table::from([
        ("capabilities", Value::Table(capabilities)),
        ("platform", Value::text("Rust")),
        ("product", Value::text("Ottla")),
        ("version", Value::text(env!("CARGO_PKG_VERSION"))),
    ])
}

/// Returns the user's name and password.
fn credentials(mechanism: &str, response: &[u8]) -> Option<(String, String)> {
    match mechanism {
        "PLAIN" => {
            let mut parts = str::from_utf8(response).ok()?.splitn(3, '\0');
            let (identity, user, password) = (parts.next()?, parts.next()?, parts.next()?);
            (identity.is_empty() || identity == user).then(|| (user.into(), password.into()))
        }
        "AMQPLAIN" => {
            let table = Table::from_fields(response).ok()?;
            let text = |name| table.get(name)?.as_text().map(str::to_owned);
            text("LOGIN").zip(text("PASSWORD"))
        }
        _ => None,
    }
}

fn login_refused(mechanism: &str) -> Exception {
    Code::AccessRefused
        .because(format!("Login was refused using authentication mechanism {mechanism}"))
}

impl Handshake<'_> {
    pub(super) async fn run(mut self) -> Result<(Client, Terms), Ending> {
        self.protocol_header().await?;
        let (mechanisms, locales) = (b"PLAIN AMQPLAIN", b"en_US");
        let properties = server_properties();
        let start = Method::ConnectionStart { major: 0, minor: 9, properties, mechanisms, locales };
        let (id, arguments) = self.call(&start).await?;
        let Method::ConnectionStartOk { properties, mechanism, response, .. } =
            Method::read(id, &arguments)?
        else {
            return Err(unexpected("connection.start-ok"));
        };
        let (name, password) =
            credentials(mechanism, response).ok_or_else(|| login_refused(mechanism))?;
        let (user, login, account) = self.log_in(Credentials { name, password }, mechanism).await?;
        let (channel_max, heartbeat) = self.tune().await?;
        let client = self.open(&account).await?;
        let takes_cancels = match properties.get("capabilities") {
            Some(Value::Table(all)) => {
                all.get("consumer_cancel_notify") == Some(&Value::Bool(true))
            }
            _ => false,
        };
        let has_standard_qos =
            properties.get("product").and_then(Value::as_text) == Some("py-amqp");
        Ok((client, Terms { user, login, channel_max, heartbeat, takes_cancels, has_standard_qos }))
    }

    async fn protocol_header(&mut self) -> Result<(), Ending> {
        while self.input.buffer.len() < PROTOCOL_HEADER.len() {
            if !self.input.fill().await {
                return Err(Ending::Lost);
            }
        }
        // Old clients announce 0-9-1 with the header of 0-9.
        if ![&PROTOCOL_HEADER[..], b"AMQP\x01\x01\0\x09"]
            .iter()
            .any(|it| self.input.buffer.starts_with(it))
        {
            self.output.frames.extend_from_slice(PROTOCOL_HEADER);
            return Err(Ending::Lost);
        }
        self.input.buffer.advance(PROTOCOL_HEADER.len());
        Ok(())
    }

    async fn call(&mut self, method: &Method<'_>) -> Result<(MethodId, Bytes), Ending> {
        self.output.method(0, method);
        self.output.flush();
        self.receive().await
    }

    async fn receive(&mut self) -> Result<(MethodId, Bytes), Ending> {
        loop {
            let frame = self.input.next().await?.ok_or(Ending::Lost)?;
            match (frame.channel, frame.payload) {
                (0, Payload::Method(id::CONNECTION_CLOSE, _)) => return Err(Ending::Asked),
                (0, Payload::Method(id, arguments)) => return Ok((id, arguments)),
                (0, Payload::Heartbeat) => {}
                _ => return Err(unexpected("a method on channel 0")),
            }
        }
    }

    /// Also returns the name that the `user-id` of messages may have.
    async fn log_in(
        &self,
        given: Credentials,
        mechanism: &str,
    ) -> Result<(String, Authorization, Arc<Account>), Exception> {
        let name = given.name.clone();
        match &self.frontend.accounts {
            Accounts::Open(account) => Ok((name, given.into(), Arc::clone(account))),
            Accounts::Users(users) => {
                let login = users.authorization(given, self.client);
                let accepted = Box::pin(users.log_in(&login)).await;
                let named = |(proven, account)| {
                    (if login.token().is_some() { proven } else { name }, login, account)
                };
                accepted.map(named).map_err(|error| match error {
                    LoginError::Refused => login_refused(mechanism),
                    LoginError::Brokers(_) => Code::InternalError.because(error),
                    _ => Code::AccessRefused.because(error),
                })
            }
        }
    }

    /// Returns the highest channel number and the heartbeat timeout.
    async fn tune(&mut self) -> Result<(u16, Option<Duration>), Ending> {
        let (channel_max, frame_max) = (CHANNEL_MAX, FRAME_MAX as u32);
        let tune = Method::ConnectionTune { channel_max, frame_max, heartbeat: HEARTBEAT_SECONDS };
        let (id, arguments) = self.call(&tune).await?;
        let Method::ConnectionTuneOk { channel_max, frame_max, heartbeat } =
            Method::read(id, &arguments)?
        else {
            return Err(unexpected("connection.tune-ok"));
        };
        let frame_max = if frame_max == 0 { FRAME_MAX } else { frame_max as usize };
        if channel_max > CHANNEL_MAX || !(FRAME_BYTES_MIN..=FRAME_MAX).contains(&frame_max) {
            let reason = format!(
                "channel_max must be at most {CHANNEL_MAX}, and frame_max from {FRAME_BYTES_MIN} to {FRAME_MAX}"
            );
            return Err(Code::NotAllowed.because(reason).into());
        }
        // Some clients do not count a frame's overhead, which RabbitMQ tolerates.
        (self.input.frame_max, self.output.frame_max) = (frame_max + FRAME_OVERHEAD, frame_max);
        let heartbeat = (heartbeat > 0).then(|| Duration::from_secs(heartbeat.into()));
        heartbeat.into_iter().for_each(|timeout| self.output.send_heartbeats(timeout / 2));
        Ok((if channel_max == 0 { CHANNEL_MAX } else { channel_max }, heartbeat))
    }

    async fn await_start(&self) -> Result<(), Exception> {
        let mut phase = self.frontend.phase.subscribe();
        tokio::select! {
            biased;
            _ = phase.wait_for(|phase| *phase != Phase::Starting) => return Ok(()),
            () = self.frontend.node.env.sleep(START_TIMEOUT) => {}
        }
        let reason = self.frontend.start_error.lock().clone();
        let reason = reason.as_deref().unwrap_or("it is waiting for the brokers");
        Err(Code::InternalError.because(format!("the server is not ready: {reason}")))
    }

    async fn open(&mut self, account: &Arc<Account>) -> Result<Client, Ending> {
        let (id, arguments) = self.receive().await?;
        let Method::ConnectionOpen { virtual_host } = Method::read(id, &arguments)? else {
            return Err(unexpected("connection.open"));
        };
        self.await_start().await?;
        let node = &self.frontend.node;
        node.check_active()?;
        let vhost = crate::tenants::virtual_host(node, account, virtual_host)?;
        self.output.method(0, &Method::ConnectionOpenOk);
        Ok(Client::new(node, account, vhost))
    }
}
