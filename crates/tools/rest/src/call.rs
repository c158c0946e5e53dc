//! What the handlers of the proxy receive.

use bytes::Bytes;
use web::api::{CallError, Context as _};

use crate::error::Error;
use crate::proxy::Proxy;

pub(crate) type Call = web::api::Call<Context>;
pub(crate) type Action = web::api::Action<Context>;

pub(crate) struct Context {
    pub(crate) proxy: Proxy,
    /// The URL by which the client reached the proxy, without a trailing slash.
    pub(crate) base: String,
    pub(crate) content_type: String,
    pub(crate) accept: String,
    /// Whether the body is a stream of records, which has no size limit.
    pub(crate) is_stream: bool,
}

impl web::api::Context for Context {
    type Error = Error;
    const BODY_BYTES_MAX: usize = 64 << 20;
}

/// The responses of Confluent's REST Proxy.
impl From<CallError> for Error {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Argument(_) => Self::no_path(),
            CallError::NoBody => Self::no_body(),
            CallError::Json(error) => Self::invalid_json(400, &error),
            error => Self::new(error.status().into(), error.to_string()),
        }
    }
}

/// Reads a body of which no tree is built.
pub(crate) async fn read_flat(call: &mut Call) -> Result<Bytes, CallError> {
    let body = std::mem::replace(&mut call.body, Bytes::new().into());
    Ok(body.read_flat(Context::BODY_BYTES_MAX).await?)
}

/// Appends `count` path parameters that are the wildcard `-`.
pub(crate) fn with_wildcards(mut call: Call, count: usize) -> Call {
    call.arguments.extend(std::iter::repeat_n("-".to_owned(), count));
    call
}
