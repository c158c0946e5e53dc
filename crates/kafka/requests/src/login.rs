//! SASL authentication: SaslHandshake and SaslAuthenticate (kafka-semantics 191 to 193).

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use ldap::Directory;
use net::{Call, Reply};
use parking_lot::Mutex;
use security::{
    Mechanism, PlainMessage, Principal, Proven, SaslAnswer, SaslError, SaslServer, Secret, Source,
    Users as _,
};
use wire::messages::metadata_request::MetadataRequestTopic;
use wire::messages::metadata_response::MetadataResponseTopic;
use wire::messages::{
    MetadataRequest, MetadataResponse, SaslAuthenticateRequest, SaslAuthenticateResponse,
    SaslHandshakeRequest, SaslHandshakeResponse,
};
use wire::{ApiKey, ErrorCode, ErrorResponse, Frame, Str};

use crate::client_groups::ClientGroups;
use crate::identity;
use crate::logins::{Known, Offer, source_of};
use crate::principals::{OpenSession, Origin, Peer, Registration, Session};
use crate::received::{Answering, Received};
use crate::token_keys::KeySource;

/// The random bytes in a server's nonce.
const NONCE_BYTES: usize = 18;
/// The most characters of an unverified name that are kept.
const CLAIMED_NAME_MAX: usize = 256;
/// The expiry time of a session that never expires.
const NEVER: i64 = i64::MAX;
/// The minimum interval between the starts of two re-authentications.
const REPEAT_PAUSE_MS: i64 = 1_000;

/// The SASL state of a connection. Before authentication, the only other API served is ApiVersions.
pub(crate) struct Login {
    offer: Arc<Offer>,
    client: SocketAddr,
    origin: Origin,
    peer: Arc<Peer>,
    user: OnceLock<User>,
    registration: OnceLock<Registration>,
    groups: Option<Arc<ClientGroups>>,
    /// When the session expires, on the clock of `Offer::now_ms`.
    ends_ms: AtomicI64,
    /// When the client may next re-authenticate, on the clock of `Offer::now_ms`.
    repeats_ms: AtomicI64,
    step: Mutex<Step>,
    session: Mutex<Option<Session>>,
    claimed: Mutex<Claimed>,
}

/// What the client has said of itself in the current exchange.
#[derive(Default)]
struct Claimed {
    mechanism: Option<Mechanism>,
    source: Option<Source>,
    name: Option<String>,
}

/// A login, for the audit log.
pub(crate) struct Attempt<'a> {
    pub(crate) address: IpAddr,
    pub(crate) listener: &'a str,
    pub(crate) mechanism: Option<Mechanism>,
    pub(crate) source: Option<Source>,
    /// The name that the client gave; `None` for an invalid token or ticket.
    pub(crate) name: Option<&'a str>,
    pub(crate) outcome: Result<&'a Principal, &'a str>,
}

struct User {
    principal: Principal,
    mechanism: Mechanism,
    source: Source,
}

/// What the client may send next.
enum Step {
    /// ApiVersions or SaslHandshake.
    First,
    /// SaslHandshake: the client has already sent ApiVersions.
    Handshake,
    /// SASL messages, in SaslAuthenticate requests or raw.
    Messages { exchange: SaslServer, are_bare: bool },
    /// Any request. A client can re-authenticate while its session lasts.
    Requests,
}

/// The result of one SASL step. The error is the message for the client.
type Outcome = Result<SaslAnswer, String>;

/// The framing of the response to a SASL message.
#[derive(Clone, Copy)]
enum Form {
    /// Only a length prefix.
    Bare,
    Response(Answering),
}

impl Login {
    pub(crate) fn new(
        offer: &Arc<Offer>,
        client: SocketAddr,
        origin: Origin,
        peer: &Arc<Peer>,
        groups: Option<Arc<ClientGroups>>,
    ) -> Self {
        Self {
            offer: Arc::clone(offer),
            client,
            origin,
            peer: Arc::clone(peer),
            user: OnceLock::new(),
            registration: OnceLock::new(),
            groups,
            ends_ms: AtomicI64::new(NEVER),
            repeats_ms: AtomicI64::new(0),
            step: Mutex::new(Step::First),
            session: Mutex::default(),
            claimed: Mutex::default(),
        }
    }

    /// `None` until the client has authenticated.
    pub(crate) fn principal(&self) -> Option<&Principal> {
        self.user.get().map(|user| &user.principal)
    }

    /// The principal, and how it authenticated.
    pub(crate) fn proven(&self) -> Option<(&Principal, Source)> {
        self.user.get().map(|user| (&user.principal, user.source))
    }

    pub(crate) fn mechanism(&self) -> Option<Mechanism> {
        self.user.get().map(|user| user.mechanism)
    }

    /// Checks that what the client has authenticated with is still valid.
    pub(crate) fn check_session(&self) -> Result<(), String> {
        self.session.lock().as_mut().map_or(Ok(()), |session| session.check(&self.offer))
    }

    /// The maximum message size before authentication.
    pub(crate) fn message_bytes_max(&self) -> usize {
        self.offer.message_bytes_max
    }

    /// Handles the frames of the SASL exchange, and returns other requests.
    pub(crate) fn receive(
        self: &Arc<Self>,
        frame: Bytes,
        unstable_versions: bool,
    ) -> Result<Received, Call> {
        let is_known = self.user.get().is_some();
        if !is_known && self.expects_bare_messages() {
            return Err(self.take_message(frame, Form::Bare));
        }
        let received = Received::read(frame, unstable_versions)?;
        match received.api() {
            ApiKey::SaslHandshake if !is_known || self.may_repeat() => {
                Err(self.handshake(received))
            }
            ApiKey::SaslAuthenticate if self.expects_messages() => Err(self.authenticate(received)),
            api if !is_known => {
                let mut step = self.step.lock();
                if api == ApiKey::ApiVersions && matches!(*step, Step::First) {
                    *step = Step::Handshake;
                    return Ok(received);
                }
                let is_between = matches!(*step, Step::Messages { .. });
                drop(step);
                let text = format!("Unexpected Kafka request of type {api} during SASL handshake.");
                // Some clients mistake a token's rejection for success, and send Metadata next.
                if api == ApiKey::Metadata && is_between {
                    return Err(self.end(received.answer_now(refuse_metadata), &text));
                }
                Err(Reply::close(text).into())
            }
            _ if self.now_ms() > self.ends_ms.load(Ordering::Relaxed) => {
                Err(Reply::close("the SASL session has expired (connections.max.reauth.ms)").into())
            }
            _ => Ok(received),
        }
    }

    fn now_ms(&self) -> i64 {
        self.offer.now_ms()
    }

    /// Only sessions that expire allow re-authentication (kafka-semantics 193).
    fn may_repeat(&self) -> bool {
        let now = self.now_ms();
        let may = self.ends_ms.load(Ordering::Relaxed) != NEVER
            && now >= self.repeats_ms.load(Ordering::Relaxed);
        if may {
            self.repeats_ms.store(now.saturating_add(REPEAT_PAUSE_MS), Ordering::Relaxed);
        }
        may
    }

    fn expects_messages(&self) -> bool {
        let step = self.step.lock();
        matches!(*step, Step::Messages { .. })
    }

    fn handshake(&self, received: Received) -> Call {
        let are_bare = received.version() == 0;
        let mut refusal = None;
        let reply = received.answer_now(|message: SaslHandshakeRequest| {
            let mechanisms = self.offer.mechanisms.iter();
            let mut response = SaslHandshakeResponse {
                mechanisms: mechanisms.map(|offered| offered.name.clone()).collect(),
                ..SaslHandshakeResponse::default()
            };
            match self.offer.find(&message.mechanism) {
                Some(offered) => {
                    let exchange = SaslServer::new(offered.mechanism);
                    let (mechanism, source) =
                        (Some(offered.mechanism), Some(source_of(offered.mechanism)));
                    *self.claimed.lock() = Claimed { mechanism, source, name: None };
                    let mut step = self.step.lock();
                    *step = Step::Messages { exchange, are_bare };
                }
                None => {
                    response.error_code = ErrorCode::UnsupportedSaslMechanism.code();
                    refusal = Some(format!("Unsupported SASL mechanism {}", &*message.mechanism));
                }
            }
            response
        });
        match refusal {
            Some(why) => self.end(reply, &why),
            None => reply.into(),
        }
    }

    fn authenticate(self: &Arc<Self>, received: Received) -> Call {
        match received.open::<SaslAuthenticateRequest>() {
            Ok((message, answering)) => {
                self.take_message(message.auth_bytes, Form::Response(answering))
            }
            Err(reply) => reply.into(),
        }
    }

    /// Handles a SASL message: inline, or on a blocking thread if it is slow to process.
    fn take_message(self: &Arc<Self>, message: Bytes, form: Form) -> Call {
        if let Some((directory, plain)) = self.for_directory(&message) {
            return Call::exclusive(Arc::clone(self).ask_directory(directory, plain, form));
        }
        if let Some(token) = self.token_that_waits(&message) {
            return Call::exclusive(Arc::clone(self).check_token(token, message, form));
        }
        if !self.takes_long(&message) {
            let outcome = self.answer(&message);
            let (reply, refusal) = self.reply(outcome, form);
            return match refusal {
                Some(why) => self.end(reply, &why),
                None => reply.into(),
            };
        }
        let login = Arc::clone(self);
        Call::exclusive(async move {
            let worker = Arc::clone(&login);
            let outcome = login.offer.env.blocking(move || worker.answer(&message)).await;
            let (reply, refusal) = login.reply(outcome, form);
            match refusal {
                Some(why) => login.refuse(reply, why).await,
                None => reply,
            }
        })
    }

    /// The token in a message, if judging it takes a request to the identity provider or to LDAP.
    fn token_that_waits(&self, message: &[u8]) -> Option<String> {
        let step = self.step.lock();
        let Step::Messages { exchange, .. } = &*step else { return None };
        let token = exchange.token_of(message)?;
        (self.outdated_keys(token).is_some() || self.looks_up_names()).then(|| token.to_owned())
    }

    fn outdated_keys(&self, token: &str) -> Option<Arc<KeySource>> {
        self.offer.tokens.as_ref()?.outdated_keys(token)
    }

    fn looks_up_names(&self) -> bool {
        self.offer.principals.directory_for_lookups().is_some()
    }

    async fn check_token(self: Arc<Self>, token: String, message: Bytes, form: Form) -> Reply {
        // Clients give up at an authentication error, but retry a closed connection.
        if let Some(keys) = self.outdated_keys(&token)
            && !keys.refresh_for(&token).await
        {
            return self.refuse(Reply::nothing(), "the JWKS is unavailable".to_owned()).await;
        }
        if self.looks_up_names()
            && let Ok(proven) = Known(&self.offer, Mechanism::OAuthBearer).bearer(&token)
            && !Session::is_exempt(&self.offer, &proven.name, Source::Token)
            && let Err(error) = self.offer.principals.look_up(&proven).await
        {
            tracing::warn!("cannot check whether {:?} is an LDAP user: {error}", proven.name);
            return self.refuse(Reply::nothing(), "LDAP is unavailable".to_owned()).await;
        }
        match self.reply(self.answer(&message), form) {
            (reply, Some(why)) => self.refuse(reply, why).await,
            (reply, None) => reply,
        }
    }

    /// Parses the message if it is a PLAIN message whose password LDAP has to verify.
    fn for_directory(&self, message: &[u8]) -> Option<(Arc<Directory>, PlainMessage)> {
        let directory = self.offer.directory.as_ref()?;
        let step = self.step.lock();
        let Step::Messages { exchange, .. } = &*step else { return None };
        let plain =
            (exchange.mechanism() == Mechanism::Plain).then(|| PlainMessage::parse(message));
        let plain = plain?.ok().filter(|plain| !self.is_local_user(&plain.user))?;
        Some((Arc::clone(directory), plain))
    }

    /// Whether the listener's JAAS config defines the user, such as an inter-broker user.
    fn is_local_user(&self, name: &str) -> bool {
        let known = Known(&self.offer, Mechanism::Plain);
        known.plain().is_some_and(|users| PlainMessage::password_of(users, name).is_some())
    }

    async fn ask_directory(
        self: Arc<Self>,
        directory: Arc<Directory>,
        plain: PlainMessage,
        form: Form,
    ) -> Reply {
        self.claim(&plain.user, Source::Directory);
        let owner = match directory.authenticate(&plain.user, &plain.password).await {
            // `ADMIN` must not become the local user `admin`.
            Ok(owner) => owner.filter(|owner| !self.is_local_user(owner)),
            // Clients give up at an authentication error, but retry a closed connection.
            Err(error) => {
                tracing::warn!("cannot check a password with LDAP: {error}");
                return self.refuse(Reply::nothing(), "LDAP is unavailable".to_owned()).await;
            }
        };
        let proven = plain.conclude(owner).and_then(|name| {
            let told = |why| SaslError::Told(format!("Authentication failed: {name:?} {why}"));
            let tenant = directory.tenant_of(&name).map_err(told)?;
            Ok(Proven { tenant, ..Proven::user(name) })
        });
        let outcome =
            proven.map_err(|error| self.told(error, Mechanism::Plain)).and_then(|proven| {
                *self.step.lock() = Step::Requests;
                self.begin_session(&proven, Mechanism::Plain, Source::Directory)?;
                Ok(SaslAnswer { message: Vec::new(), user: Some(proven) })
            });
        match self.reply(outcome, form) {
            (reply, Some(why)) => self.refuse(reply, why).await,
            (reply, None) => reply,
        }
    }

    /// The reply to a SASL message, with the reason if authentication failed.
    fn reply(&self, outcome: Outcome, form: Form) -> (Reply, Option<String>) {
        match (outcome, form) {
            (Ok(answer), Form::Bare) => {
                let length = u32::try_from(answer.message.len()).unwrap_or(0);
                let framed = [&length.to_be_bytes()[..], &answer.message].concat();
                (Reply::frame(Frame::from(Bytes::from(framed))), None)
            }
            (Err(text), Form::Bare) => (Reply::nothing(), Some(text)),
            (Ok(answer), Form::Response(answering)) => {
                let response = SaslAuthenticateResponse {
                    auth_bytes: answer.message.into(),
                    session_lifetime_ms: answer.user.map_or(0, |_| self.lifetime_ms()),
                    ..SaslAuthenticateResponse::default()
                };
                (answering.answer(&response), None)
            }
            (Err(text), Form::Response(answering)) => {
                let response = SaslAuthenticateResponse {
                    error_message: Some(Str::from(text.clone())),
                    ..SaslAuthenticateResponse::of_error(ErrorCode::SaslAuthenticationFailed)
                };
                (answering.answer(&response), Some(text))
            }
        }
    }

    /// Whether the next frame is a raw SASL message rather than a request.
    fn expects_bare_messages(&self) -> bool {
        let step = self.step.lock();
        matches!(*step, Step::Messages { are_bare: true, .. })
    }

    fn takes_long(&self, message: &[u8]) -> bool {
        let step = self.step.lock();
        matches!(&*step, Step::Messages { exchange, .. } if exchange.takes_long(message))
    }

    fn lifetime_ms(&self) -> i64 {
        match self.ends_ms.load(Ordering::Relaxed) {
            NEVER => 0,
            ends => ends.saturating_sub(self.now_ms()).max(0),
        }
    }

    fn answer(&self, message: &[u8]) -> Outcome {
        let mut step = self.step.lock();
        let Step::Messages { exchange, .. } = &mut *step else { return Err(String::new()) };
        let mechanism = exchange.mechanism();
        if let Some((name, source)) = exchange.attempted(message) {
            self.claim(&name, source);
        }
        let nonce = || {
            let mut random = [0; NONCE_BYTES];
            self.offer.env.random().fill(&mut random);
            hex::encode(random)
        };
        let answer = exchange.answer(message, &Known(&self.offer, mechanism), nonce);
        let answer = answer.map_err(|error| self.told(error, mechanism))?;
        if let Some(bad) = exchange.rejection() {
            tracing::info!("rejected the token of {}: {bad}", self.client);
        }
        if let Some(proven) = &answer.user {
            *step = Step::Requests;
            drop(step);
            let source = match proven.secret {
                Some(Secret::DelegationToken(_)) => Source::DelegationToken,
                _ => source_of(mechanism),
            };
            self.begin_session(proven, mechanism, source)?;
            if mechanism == Mechanism::Plain
                && let Some((keys, password)) = self.offer.node_password(message)
                && let Some(session) = self.session.lock().as_mut()
            {
                session.rely_on(keys, password);
            }
        }
        Ok(answer)
    }

    /// The error message for the client. Only the log reveals whether a user exists.
    fn told(&self, error: SaslError, mechanism: Mechanism) -> String {
        match error {
            SaslError::Told(text) => text,
            SaslError::Untold(reason) => {
                match mechanism {
                    // The cause is this host's keys or clock as often as the client.
                    Mechanism::Gssapi => tracing::info!("{}: Kerberos: {reason}", self.client),
                    _ => tracing::debug!(client = %self.client, "{mechanism}: {reason}"),
                }
                let what = match self.user.get() {
                    Some(_) => "re-authentication",
                    None => "authentication",
                };
                format!(
                    "Authentication failed during {what} due to invalid credentials with SASL \
                     mechanism {mechanism}"
                )
            }
        }
    }

    fn begin_session(
        &self,
        proven: &Proven,
        mechanism: Mechanism,
        source: Source,
    ) -> Result<(), String> {
        self.claim(&proven.name, source);
        let failed = |why| format!("Authentication failed: {why}");
        let name = identity::principal_name(
            &self.offer.image.load().tenants,
            proven,
            source.is_external(),
        );
        let principal = Principal::user(name.map_err(failed)?);
        let begun =
            Session::begin(&self.offer, principal.name.clone(), source, proven).map_err(failed)?;
        let user =
            self.user.get_or_init(|| User { principal: principal.clone(), mechanism, source });
        if user.mechanism != mechanism {
            return Err(format!(
                "SASL mechanism '{mechanism}' requested by client is not supported for \
                 re-authentication of mechanism '{}'",
                user.mechanism
            ));
        }
        if user.principal != principal || user.source != source {
            let Principal { kind, name } = &user.principal;
            return Err(format!(
                "Cannot change principals during re-authentication from {}.{}: {}.{}",
                &**kind, &**name, &*principal.kind, &*principal.name
            ));
        }
        let offered = self.offer.mechanisms.iter().find(|it| it.mechanism == mechanism);
        let session = offered.map(|offered| offered.session_ms).filter(|session| *session > 0);
        let wall = self.offer.env.clock().wall_ms();
        let of_proof = proven.expires_ms.map(|expires| expires.saturating_sub(wall).max(0));
        let shorter = session.into_iter().chain(of_proof).min();
        let ends_ms = shorter.map_or(NEVER, |left| self.now_ms().saturating_add(left));
        self.ends_ms.store(ends_ms, Ordering::Relaxed);
        if let Some(groups) = &self.groups {
            groups.set(proven);
        }
        self.registration.get_or_init(|| self.register(user, &begun));
        *self.session.lock() = Some(begun);
        self.audit(Ok(&principal));
        Ok(())
    }

    fn register(&self, user: &User, session: &Session) -> Registration {
        let open = OpenSession {
            listener: Str::copy_from(&self.offer.listener),
            address: self.client,
            origin: self.origin,
            mechanism: Some(user.mechanism),
            source: user.source,
            user_source: session.source(),
            since_ms: self.offer.env.clock().wall_ms(),
            peer: Arc::clone(&self.peer),
        };
        self.offer.principals.register(&user.principal.name, open)
    }

    fn claim(&self, name: &str, source: Source) {
        let mut claimed = self.claimed.lock();
        claimed.name = Some(name.chars().take(CLAIMED_NAME_MAX).collect());
        claimed.source = Some(source);
    }

    fn audit(&self, outcome: Result<&Principal, &str>) {
        let Claimed { mechanism, source, name } = std::mem::take(&mut *self.claimed.lock());
        let (address, listener, name) = (self.client.ip(), &*self.offer.listener, name.as_deref());
        self.offer.audit.login(&Attempt { address, listener, mechanism, source, name, outcome });
    }

    /// Sends a last response and closes the connection, after a delay that slows password guessing.
    fn end(&self, reply: Reply, why: &str) -> Call {
        Call::exclusive(self.refuse(reply, why.to_owned()))
    }

    fn refuse(&self, reply: Reply, why: String) -> impl Future<Output = Reply> + Send + use<> {
        tracing::info!("Failed authentication with {} ({why})", self.client);
        self.audit(Err(&why));
        let (env, delay) = (self.offer.env.clone(), self.offer.failure_delay);
        async move {
            env.sleep(delay).await;
            reply.then_close(why)
        }
    }
}

fn refuse_metadata(request: MetadataRequest) -> MetadataResponse {
    let refused = |topic: MetadataRequestTopic| MetadataResponseTopic {
        error_code: ErrorCode::IllegalSaslState.code(),
        name: topic.name,
        topic_id: topic.topic_id,
        ..MetadataResponseTopic::default()
    };
    let topics = request.topics.unwrap_or_default().into_iter().map(refused);
    MetadataResponse { topics: topics.collect(), ..MetadataResponse::default() }
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login").field("principal", &self.principal()).finish_non_exhaustive()
    }
}
