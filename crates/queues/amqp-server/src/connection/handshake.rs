//! From the protocol header to `connection.open-ok`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use amqp_codec::{
    FRAME_BYTES_MIN, FRAME_OVERHEAD, Method, MethodId, PROTOCOL_HEADER, Payload, Table, Value, id,
};
use amqp_core::Code;
use bytes::{Buf, Bytes};

use super::Ending;
use super::login::Login;
use super::socket::{Input, Output};
use crate::account::Account;
use crate::queues::Client;
use crate::server::Frontend;

/// The proposals of `connection.tune`, which are RabbitMQ's.
const CHANNEL_MAX: u16 = 2_047;
pub(super) const FRAME_MAX: usize = 128 << 10;
const HEARTBEAT_SECONDS: u16 = 60;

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
    pub(super) peer: SocketAddr,
    pub(super) is_tls: bool,
    pub(super) mechanism: String,
    /// What the client says about itself.
    pub(super) properties: Table,
    pub(super) channel_max: u16,
    pub(super) heartbeat: Option<Duration>,
    /// The client understands a `basic.cancel` from the server.
    pub(super) takes_cancels: bool,
    /// The client understands `connection.blocked`.
    pub(super) takes_blocks: bool,
}

pub(super) struct Handshake<'a> {
    pub(super) frontend: &'a Frontend,
    pub(super) peer: SocketAddr,
    pub(super) tls: Option<tls::Peer>,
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

impl Handshake<'_> {
    pub(super) async fn run(mut self) -> Result<(Client, Terms, Login), Ending> {
        self.protocol_header().await?;
        let tls = self.tls.as_ref().filter(|_| self.frontend.node.config.certificate_logins);
        let certified = tls.and_then(tls::Peer::name);
        let mechanisms: &[u8] =
            if certified.is_some() { b"PLAIN AMQPLAIN EXTERNAL" } else { b"PLAIN AMQPLAIN" };
        let (properties, locales) = (server_properties(), b"en_US");
        let start = Method::ConnectionStart { major: 0, minor: 9, properties, mechanisms, locales };
        let (id, arguments) = self.call(&start).await?;
        let Method::ConnectionStartOk { properties, mechanism, response, .. } =
            Method::read(id, &arguments)?
        else {
            return Err(unexpected("connection.start-ok"));
        };
        let login =
            Login::new(self.frontend, (mechanism, response), (certified, self.peer.ip())).await?;
        let (channel_max, heartbeat) = self.tune().await?;
        let client = self.open(&login.account).await?;
        let is_capable = |name| match properties.get("capabilities") {
            Some(Value::Table(all)) => all.get(name) == Some(&Value::Bool(true)),
            _ => false,
        };
        let terms = Terms {
            takes_cancels: is_capable("consumer_cancel_notify"),
            takes_blocks: is_capable("connection.blocked"),
            user: login.user.clone(),
            peer: self.peer,
            is_tls: self.tls.is_some(),
            mechanism: mechanism.to_owned(),
            properties,
            channel_max,
            heartbeat,
        };
        Ok((client, terms, login))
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

    async fn open(&mut self, account: &Arc<Account>) -> Result<Client, Ending> {
        let (id, arguments) = self.receive().await?;
        let Method::ConnectionOpen { virtual_host } = Method::read(id, &arguments)? else {
            return Err(unexpected("connection.open"));
        };
        self.frontend.await_start().await?;
        let node = &self.frontend.node;
        node.check_active()?;
        let find = || crate::tenants::virtual_host(node, account, virtual_host);
        if find().is_err() {
            // Another node may just have created it.
            node.catalog.sync().await?;
        }
        let vhost = find()?;
        self.output.method(0, &Method::ConnectionOpenOk);
        Ok(Client::new(node, account, vhost))
    }
}
