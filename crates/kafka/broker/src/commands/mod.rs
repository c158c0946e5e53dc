//! Ottla's private commands. Each is a tagged field in a request that is otherwise empty, and that
//! anyone may send.
//!
//! - A [`Row`] of the [`table`] has a command's tag, the API that carries it, and its permissions.
//! - A [`Command`] has its types, and their encodings.
//! - `admit` is the only way from bytes to a handler. It decodes the request, and checks the
//!   permissions of its row.
//!
//! The broker's own handlers are listed in `extensions`. Services add theirs to the `ServiceRegistry`.

mod messages;
mod permissions;
mod services;
pub mod table;

use requests::{AuditLog, RequestContext};
use wire::extension::Extension;
use wire::{Bytes, ErrorCode};

pub(crate) use self::messages::acting_denied;
pub use self::permissions::{Need, Permissions};
pub(crate) use self::services::ServiceCommands;
pub use self::services::{Handler, ListJobs, Responding};
pub use self::table::Row;
use crate::error_map;

/// The types of a command, and their encodings.
pub trait Command: 'static {
    type Request: Send + Sync;
    type Response;

    const ROW: &'static Row;

    /// The row of a request. A command has several if some of its requests need other permissions.
    fn row(_request: &Self::Request) -> &'static Row {
        Self::ROW
    }

    /// # Errors
    /// The bytes are not a request.
    fn decode(bytes: &Bytes) -> Result<Self::Request, Malformed>;

    fn encode(response: Self::Response) -> Reply;

    /// Encodes a rejection in the way that the command's clients read.
    fn reject(rejection: Rejection) -> Reply;

    /// Records a denied request as an action, with `web::audit`. The audit log has the denied
    /// permission in any case.
    fn audit_denial(_sender: &RequestContext, _request: &Self::Request) {}
}

/// The decoder's message. It may quote the request.
#[derive(Debug)]
pub struct Malformed(pub String);

impl<E: std::error::Error> From<E> for Malformed {
    fn from(error: E) -> Self {
        Self(error.to_string())
    }
}

/// Why a request does not reach its handler.
#[derive(Debug)]
pub enum Rejection {
    Malformed(Malformed),
    /// With the first permission of the row that the sender lacks.
    Denied(&'static Row, Need),
}

/// What a command adds to the response that carries it.
#[derive(Default)]
pub struct Reply {
    /// That of the command's tagged field.
    pub(crate) value: Option<Bytes>,
    /// For the error fields of DescribeCluster.
    pub(crate) error: Option<Refused>,
}

impl Reply {
    /// A tagged field without bytes.
    pub fn empty() -> Self {
        Vec::new().into()
    }

    pub fn message(message: &impl Extension) -> Self {
        match message.to_tags() {
            Ok(tags) => {
                Self { value: tags.as_slice().first().map(|(_, it)| it.clone()), error: None }
            }
            Err(_) => Refused::from(ErrorCode::UnknownServerError).into(),
        }
    }
}

impl From<Vec<u8>> for Reply {
    fn from(value: Vec<u8>) -> Self {
        Self { value: Some(value.into()), error: None }
    }
}

impl From<Refused> for Reply {
    fn from(error: Refused) -> Self {
        Self { value: None, error: Some(error) }
    }
}

/// The error code and message of a failed command.
pub struct Refused(pub(crate) ErrorCode, pub(crate) Option<String>);

impl From<ErrorCode> for Refused {
    fn from(code: ErrorCode) -> Self {
        Self(code, None)
    }
}

impl From<replication::AppendError> for Refused {
    fn from(error: replication::AppendError) -> Self {
        Self(error_map::extension(&error), Some(error.to_string()))
    }
}

impl From<Rejection> for Refused {
    fn from(rejection: Rejection) -> Self {
        match rejection {
            Rejection::Malformed(Malformed(text)) => Self(ErrorCode::InvalidRequest, Some(text)),
            Rejection::Denied(..) => ErrorCode::ClusterAuthorizationFailed.into(),
        }
    }
}

/// Returns the request if it is valid and its sender has the permissions, or else the reply.
pub(crate) async fn admit<C: Command>(
    audit: &AuditLog,
    sender: &RequestContext,
    bytes: &Bytes,
) -> Result<C::Request, Reply> {
    let decoded = C::decode(bytes);
    let row = decoded.as_ref().map_or(C::ROW, C::row);
    let Some(need) = row.permissions.first_missing(sender) else {
        return decoded.map_err(|error| C::reject(Rejection::Malformed(error)));
    };
    if let Ok(request) = &decoded {
        let recording = async { C::audit_denial(sender, request) };
        audit.trail("kafka").scope(sender.client_address.ip(), recording).await;
    }
    Err(C::reject(Rejection::Denied(row, need)))
}
