//! Decodes and authorizes a request, calls its handler, and encodes the response.

use std::future::poll_fn;
use std::marker::PhantomData;
use std::ops::Deref;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use metadata::Image;
use net::Call;
use pin_project_lite::pin_project;
use wire::header::RequestHeader;
use wire::{
    ApiKey, ApiRequest, ApiResponse, DecodeError, EncodeError, ErrorCode, Reader, Request,
    Response, Str, counted_response_frame,
};

use crate::actions::{self, Audited, Pending};
use crate::api_versions::{unsupported_version, versions};
use crate::audit_events::AuditLog;
use crate::bounds;
use crate::context::RequestContext;
use crate::quotas::Metered;
use crate::reply::{Handled, Reply};
use crate::tenant::{self, Mapped, Names, Tenancy};
use crate::to_controller::NoController;

/// A request whose header was read. Its body is decoded when it is handled.
#[derive(Debug)]
pub struct Received {
    api: ApiKey,
    header: RequestHeader,
    body: Reader,
    /// The length of the frame.
    bytes: usize,
    audited: Option<Audited>,
}

/// Why a request gets no response. The reason is logged and the connection is closed
/// (kafka-apis 11, 12).
#[derive(Debug, thiserror::Error)]
enum Unanswered {
    #[error("malformed request: {0}")]
    Malformed(#[from] DecodeError),
    #[error("{0} is not served on this listener")]
    NotServed(ApiKey),
    #[error("{0} is not available to tenants")]
    ClosedToTenants(ApiKey),
    #[error(transparent)]
    NoController(#[from] NoController),
    #[error("{api} version {version} is not supported; this node supports versions {min} to {max}")]
    Version { api: ApiKey, version: i16, min: i16, max: i16 },
    /// The response cannot be encoded in this version: a bug in the handler.
    #[error("cannot encode the response to {api} version {version}: {source}")]
    Response { api: ApiKey, version: i16, source: EncodeError },
}

impl From<Unanswered> for net::Reply {
    fn from(reason: Unanswered) -> Self {
        Self::close(reason.to_string())
    }
}

impl Received {
    /// Reads the header of a frame that has no length prefix.
    ///
    /// # Errors
    /// The reply to a request that cannot be served. It closes the connection, except for an
    /// unsupported ApiVersions version, whose response lists the supported ones (kafka-apis 17).
    pub fn read(frame: Bytes, unstable_versions: bool) -> Result<Self, net::Reply> {
        let bytes = frame.len();
        let mut body = bounds::reader(frame);
        let header = RequestHeader::read(&mut body).map_err(Unanswered::from)?;
        let api = header.api_key().map_err(Unanswered::from)?;
        let (min, max) = versions(api, unstable_versions);
        let version = header.request_api_version;
        match api {
            _ if (min..=max).contains(&version) => {
                Ok(Self { api, header, body, bytes, audited: None })
            }
            ApiKey::ApiVersions => {
                Err(encode(api, 0, header.correlation_id, &unsupported_version()))
            }
            api => Err(Unanswered::Version { api, version, min, max }.into()),
        }
    }

    /// Has an admin request recorded with its result. `image` is the current metadata.
    #[must_use]
    pub fn audited(mut self, log: &AuditLog, image: &Arc<Image>) -> Self {
        if log.is_enabled() && actions::is_described(self.api) {
            self.audited = Some(Audited { log: log.clone(), image: Arc::clone(image) });
        }
        self
    }

    pub fn api(&self) -> ApiKey {
        self.api
    }

    pub fn version(&self) -> i16 {
        self.header.request_api_version
    }

    /// The client ID; null counts as empty (kafka-apis 4).
    pub fn client_id(&self) -> Str {
        self.header.client_id.clone().unwrap_or_default()
    }

    /// The bytes of the message, not decoded yet.
    pub fn body(&self) -> &[u8] {
        self.body.unread()
    }

    /// The reply to an API that has no row in the listener's table.
    pub fn not_served(&self) -> net::Reply {
        Unanswered::NotServed(self.api).into()
    }

    /// Rejects an API that is closed to tenants, without reading its message.
    pub(crate) fn check_open_to_tenants(&self) -> Result<(), net::Reply> {
        if tenant::is_open(self.api) {
            return Ok(());
        }
        Err(match tenant::rejection(self.api, ErrorCode::ClusterAuthorizationFailed) {
            // ElectLeaders v0 has no top-level error code.
            Some(response) if (self.api, self.version()) != (ApiKey::ElectLeaders, 0) => {
                self.answering().answer(&response)
            }
            _ => Unanswered::ClosedToTenants(self.api).into(),
        })
    }

    /// Decodes the message, authorizes it with `rights`, and calls the handler.
    pub fn answer<C, M, T, F>(
        self,
        context: C,
        rights: impl Fn(&M, &RequestContext) -> Result<(), M::Response>,
        handle: impl FnOnce(C, M) -> F,
    ) -> Call
    where
        C: Deref<Target = RequestContext>,
        M: ApiRequest + Mapped + Into<Request>,
        M::Response: Mapped + Into<Response> + 'static,
        F: Future<Output = T> + Send + 'static,
        Reply<M::Response>: From<T>,
    {
        self.answer_soon(context, rights, |context, message| {
            Handled::Waits(handle(context, message))
        })
    }

    /// Like [`Self::answer`], but allocates no future if the handler completes without waiting.
    pub fn answer_soon<C, M, T, F>(
        mut self,
        context: C,
        rights: impl Fn(&M, &RequestContext) -> Result<(), M::Response>,
        handle: impl FnOnce(C, M) -> Handled<M::Response, F>,
    ) -> Call
    where
        C: Deref<Target = RequestContext>,
        M: ApiRequest + Mapped + Into<Request>,
        M::Response: Mapped + Into<Response> + 'static,
        F: Future<Output = T> + Send + 'static,
        Reply<M::Response>: From<T>,
    {
        // Ignore trailing bytes, as Kafka does: librdkafka has sent them in Metadata requests.
        let version = self.version();
        let mut message = match M::decode(&mut self.body, version) {
            Ok(message) => message,
            Err(error) => return net::Reply::from(Unanswered::Malformed(error)).into(),
        };
        let mut accepted = Accepted {
            answering: self.answering(),
            metered: Metered::new(context.limits.clone(), M::API, self.bytes),
            tenancy: context.access.tenancy().cloned(),
            action: None,
        };
        if let Some(tenancy) = &accepted.tenancy {
            message.map_names(Names::of_request(&tenancy.tenant));
        }
        if const { actions::is_described(M::API) } {
            accepted.action =
                self.audited.and_then(|it| it.begin(&context, message.clone().into()));
        }
        if let Err(denied) = rights(&message, &context) {
            return accepted.reply(Reply::Send(denied)).into();
        }
        match accepted.metered.time(|| handle(context, message)) {
            Handled::Done(reply) => accepted.reply(reply).into(),
            Handled::Waits(rest) => Call::pending(Rest { rest, accepted, response: PhantomData }),
        }
    }

    pub(crate) fn answering(&self) -> Answering {
        let (version, correlation_id) = (self.version(), self.header.correlation_id);
        Answering { api: self.api, version, correlation_id }
    }

    /// Decodes the message and handles it synchronously.
    pub(crate) fn answer_now<M: ApiRequest>(
        self,
        handle: impl FnOnce(M) -> M::Response,
    ) -> net::Reply {
        match self.open() {
            Ok((message, answering)) => answering.answer(&handle(message)),
            Err(reply) => reply,
        }
    }

    /// Decodes the message, for a caller that responds later.
    ///
    /// # Errors
    /// The reply to a malformed request.
    pub(crate) fn open<M: ApiRequest>(mut self) -> Result<(M, Answering), net::Reply> {
        let version = self.version();
        let message = M::decode(&mut self.body, version).map_err(Unanswered::from)?;
        Ok((message, self.answering()))
    }

    /// Decodes the message and forwards it to `handle`, which returns `None` if the API is not
    /// served. The client is throttled by both the controller's quotas and this node's.
    pub async fn pass_on<F>(
        mut self,
        context: RequestContext,
        handle: impl FnOnce(RequestContext, Request) -> F + Send,
    ) -> net::Reply
    where
        F: Future<Output = Result<Option<Response>, NoController>> + Send,
    {
        let (api, version, correlation_id) = (self.api, self.version(), self.header.correlation_id);
        let mut metered = Metered::new(context.limits.clone(), api, self.bytes);
        let decoded = Request::decode(api, &mut self.body, version);
        let audited = self.audited.take();
        drop(self);
        let mut message = match decoded {
            Ok(message) => message,
            Err(error) => return Unanswered::Malformed(error).into(),
        };
        let tenancy = context.access.tenancy().cloned();
        if let Some(tenancy) = &tenancy {
            message.map_names(Names::of_request(&tenancy.tenant));
        }
        let action = audited.and_then(|it| it.begin(&context, message.clone()));
        let mut handling = pin!(handle(context, message));
        match poll_fn(|cx| metered.time(|| handling.as_mut().poll(cx))).await {
            Ok(Some(mut response)) => {
                if let Some(mut action) = action {
                    action.response = Some(response.clone());
                }
                if let Some(tenancy) = &tenancy {
                    response.map_names(Names::of_response(&tenancy.tenant));
                }
                let of_controller = u64::try_from(response.throttle_time_ms()).unwrap_or(0);
                let mute = metered.settle().max(Duration::from_millis(of_controller));
                let mute_ms = i32::try_from(mute.as_millis()).unwrap_or(i32::MAX);
                response.set_throttle_time_ms(mute_ms);
                encode(api, version, correlation_id, &response).then_mute(mute)
            }
            Ok(None) => Unanswered::NotServed(api).into(),
            Err(error) => Unanswered::NoController(error).into(),
        }
    }
}

/// The request header fields needed to encode a response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Answering {
    api: ApiKey,
    version: i16,
    correlation_id: i32,
}

impl Answering {
    /// Encodes a response, which must be of the request's API.
    pub(crate) fn answer(self, response: &impl wire::Encode) -> net::Reply {
        encode(self.api, self.version, self.correlation_id, response)
    }
}

/// The state needed to reply to a decoded request.
struct Accepted {
    answering: Answering,
    metered: Metered,
    tenancy: Option<Arc<Tenancy>>,
    action: Option<Box<Pending>>,
}

impl Accepted {
    /// Applies quotas and tenant name mapping to a handler's reply, and encodes it.
    fn reply<R: ApiResponse + Mapped + Into<Response>>(&mut self, reply: Reply<R>) -> net::Reply {
        let action = self.action.take();
        let send = |mut response: R, mute: Duration| {
            if let Some(mut action) = action {
                action.response = Some(response.clone().into());
            }
            if let Some(tenancy) = &self.tenancy {
                response.map_names(Names::of_response(&tenancy.tenant));
            }
            if mute > Duration::ZERO {
                response.set_throttle_time_ms(i32::try_from(mute.as_millis()).unwrap_or(i32::MAX));
            }
            self.answering.answer(&response).then_mute(mute)
        };
        match reply {
            Reply::Send(response) => send(response, self.metered.settle()),
            Reply::Throttled(response, wait) => send(response, self.metered.settle().max(wait)),
            Reply::Unmetered(response) => {
                net::Reply { is_for_follower: true, ..send(response, Duration::ZERO) }
            }
            Reply::Silence => net::Reply::nothing().then_mute(self.metered.settle_unanswered()),
            Reply::Close(reason) => net::Reply::close(reason),
        }
    }
}

pin_project! {
    /// The future of a pending handler. An `async` block would store `rest` twice.
    struct Rest<F, R> {
        #[pin]
        rest: F,
        accepted: Accepted,
        response: PhantomData<fn() -> R>,
    }
}

impl<F: Future, R: ApiResponse + Mapped + Into<Response>> Future for Rest<F, R>
where
    Reply<R>: From<F::Output>,
{
    type Output = net::Reply;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<net::Reply> {
        let this = self.project();
        let handled = ready!(this.accepted.metered.time(|| this.rest.poll(cx)));
        Poll::Ready(this.accepted.reply(handled.into()))
    }
}

fn encode(
    api: ApiKey,
    version: i16,
    correlation_id: i32,
    response: &impl wire::Encode,
) -> net::Reply {
    match counted_response_frame(api, version, correlation_id, response) {
        Ok((frame, errors)) => net::Reply { errors, ..net::Reply::frame(frame) },
        Err(source) => {
            let reason = Unanswered::Response { api, version, source };
            tracing::error!("{reason}");
            reason.into()
        }
    }
}
