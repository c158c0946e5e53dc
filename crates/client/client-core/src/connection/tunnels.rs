//! The tunnels of a node: one socket to each other broker, in which all its clients have channels.
//!
//! The first client to need a tunnel opens a socket, logs in as the node, and sends a tagged ApiVersions
//! request. If the response repeats the tag, the socket carries channels from then on. Each channel
//! logs in by itself, so a tunnel grants nothing. Apache Kafka and older releases ignore the tag, and
//! get a socket for each connection.

use std::sync::Arc;
use std::time::Duration;

use env::{Env, Executor, Instant, watch};
use parking_lot::Mutex;
use pipe::Halves;
use pipe::tunnel::Tunnel;
use wire::Str;
use wire::extension::tag::TUNNEL;

use super::{Dialing, within};
use crate::error::Error;
use crate::security::Security;

/// A tunnel that accepts no channel within this time is replaced, and so is an attempt to open one.
/// After packet loss, TCP can take minutes to resume an old socket.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// A broker that has declined a tunnel is asked again after this time.
const DECLINED_FOR: Duration = Duration::from_secs(30);
/// The timeout of each step in opening a tunnel. Each client waits only as long as it wants to.
const DIAL_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Default)]
struct Tunnels(Mutex<Vec<Attempt>>);

/// All that a channel takes over from its socket, and that the listener expects of the socket.
#[derive(PartialEq)]
struct Key {
    host: String,
    port: u16,
    tls: Option<tls::Fingerprint>,
    uses_sasl: bool,
    silence_max: Option<Duration>,
}

struct Attempt {
    key: Key,
    began: Instant,
    outcome: watch::Receiver<Option<Outcome>>,
}

#[derive(Clone)]
enum Outcome {
    Open(Tunnel),
    Declined,
    /// The node's login has failed. A client's own socket gets the error that suits that client.
    Rejected,
    Unreachable(Error),
}

impl Attempt {
    /// Whether a client that comes now shares its outcome.
    fn is_current(&self, now: Instant) -> bool {
        match &*self.outcome.borrow() {
            None => now < self.began + SILENCE_MAX,
            Some(Outcome::Open(tunnel)) => tunnel.takes_channels(),
            Some(Outcome::Declined) => now < self.began + DECLINED_FOR,
            Some(Outcome::Rejected | Outcome::Unreachable(_)) => false,
        }
    }
}

impl Dialing {
    /// Opens a channel to another broker. Returns `None` if the client has to use a socket.
    pub(super) async fn open_channel(
        &self,
        host: &str,
        port: u16,
    ) -> Result<Option<Halves>, Error> {
        let Some(security) = self.security.of_tunnel() else { return Ok(None) };
        // The first tunnel may have ended unnoticed. A new one has just responded.
        for _ in 0..2 {
            let Some(mut outcome) = self.attempt(host, port, &security) else { break };
            let tunnel = match outcome.wait_for(Option::is_some).await {
                Ok(Some(Outcome::Open(tunnel))) => tunnel,
                Ok(Some(Outcome::Unreachable(error))) => return Err(error),
                _ => break,
            };
            let opened = within(&self.env, SILENCE_MAX, tunnel.open()).await;
            match opened {
                Some(Ok(halves)) => return Ok(Some(halves)),
                Some(Err(_)) | None => tunnel.retire(),
            }
        }
        Ok(None)
    }

    /// Joins the current attempt to have a tunnel, or begins one. Returns `None` if this process has no
    /// running broker, whose data thread the tunnel needs.
    fn attempt(
        &self,
        host: &str,
        port: u16,
        security: &Security,
    ) -> Option<watch::Receiver<Option<Outcome>>> {
        let key = Key {
            host: host.to_owned(),
            port,
            tls: security.tls().map(|tls| tls.fingerprint(self.env.files())),
            uses_sasl: security.uses_sasl(),
            silence_max: self.silence_max,
        };
        let now = self.env.now();
        let tunnels = self.env.network().shared::<Tunnels>();
        let mut attempts = tunnels.0.lock();
        attempts.retain(|attempt| attempt.is_current(now));
        if let Some(current) = attempts.iter().find(|attempt| attempt.key == key) {
            return Some(current.outcome.clone());
        }
        let (thread, env) = pipe::in_process::any_listener(self.env.network())?.data_thread();
        let (sender, outcome) = watch::channel(None);
        attempts.push(Attempt { key, began: now, outcome: outcome.clone() });
        drop(attempts);
        let dialing = self.of_tunnel(env, &thread, security);
        drop(thread.spawn("tunnel", Box::pin(dialing.run_tunnel(host.to_owned(), port, sender))));
        Some(outcome)
    }

    /// A tunnel outlives the client that opens it, and that client's thread.
    fn of_tunnel(&self, env: Env, thread: &Executor, security: &Security) -> Self {
        Self {
            env,
            thread: Some(thread.clone()),
            security: security.clone(),
            client_id: Str::from_static("ottla-tunnel"),
            timeout: DIAL_TIMEOUT,
            silence_max: self.silence_max,
        }
    }

    async fn run_tunnel(self, host: String, port: u16, outcome: watch::Sender<Option<Outcome>>) {
        let negotiated = Box::pin(self.negotiate(&host, port)).await;
        let failure = match negotiated {
            Ok(Some((mut reader, mut writer))) => {
                let tunnel = Tunnel::default();
                outcome.send_replace(Some(Outcome::Open(tunnel.clone())));
                if let Err(error) = tunnel.run(&self.env, &mut reader, &mut writer, None).await {
                    tracing::debug!("the tunnel to {host}:{port} has failed: {error}");
                }
                return;
            }
            Ok(None) => Outcome::Declined,
            Err(Error::Refused { .. } | Error::Unsupported(_)) => Outcome::Rejected,
            Err(error) => Outcome::Unreachable(error),
        };
        outcome.send_replace(Some(failure));
    }

    /// Returns the socket if the broker has agreed. It sends nothing more until a channel is opened.
    async fn negotiate(&self, host: &str, port: u16) -> Result<Option<Halves>, Error> {
        let (mut reader, mut writer) = self.resolve_and_dial(host, port).await?;
        let (shared, outgoing) = self.prepare(host, port, None);
        let transport = Arc::clone(&shared.transport);
        let asking = Box::pin(async { self.introduce(shared, None).await?.echoes(TUNNEL).await });
        let running = Box::pin(async {
            transport.run(self.env.clock(), &mut reader, &mut writer, outgoing).await;
            // The request that waits now fails, with the cause.
            std::future::pending().await
        });
        let has_agreed: Result<bool, Error> = tokio::select! {
            biased;
            answer = asking => answer,
            never = running => never,
        };
        Ok(has_agreed?.then_some((reader, writer)))
    }
}
