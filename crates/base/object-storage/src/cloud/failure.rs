//! Reads the errors of `object_store`, and decides whether to retry.

use std::error::Error as StdError;

use hyper::StatusCode;
use object_store::RetryError;
use web::client::Unreachable;

use super::credentials::ProfileMissing;
use super::tokens::NoToken;

/// How `object_store` reports the response to one delete in Azure's batch, whose error type is private:
/// `…KEY: REASON (code: STATUS)`.
const BATCH_DELETE: &str = "Bulk delete request failed for key ";

/// The error codes of write-once buckets: two of GCS, two of Azure, and one of Cloudflare R2.
const IMMUTABLE: &[&str] = &[
    "RetentionPolicyNotMet",
    "ObjectUnderActiveHold",
    "BlobImmutableDueToPolicy",
    "BlobImmutableDueToLegalHold",
    "ObjectLockedByBucketPolicy",
];

/// Error codes that come with a status of 400 or 403 although a retry can succeed.
const TRANSIENT: &[&str] = &[
    "BadDigest",
    "ExpiredToken",
    "ExpiredTokenException",
    "IDPCommunicationError",
    "IncompleteBody",
    "InternalError",
    "KMS.ThrottlingException",
    "RequestTimeout",
    "ServiceUnavailable",
    "SlowDown",
    "Throttling",
    "ThrottlingException",
    "TokenRefreshRequired",
];

/// A request was not sent, because its credentials could not be had.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct NoCredentials(#[source] pub(super) object_store::Error);

/// Why a request failed.
#[derive(Clone, Debug, Default)]
pub struct Failure {
    /// 0 if there was no response. S3 can report an error in the body of a 200.
    pub status: u16,
    /// The `Code` of the response, such as `NoSuchBucket`.
    pub code: String,
    pub message: String,
    is_unavailable: bool,
    /// Whether it was the request for credentials that failed.
    pub(super) of_credentials: bool,
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Failure { status: 0, message, .. } => f.write_str(message),
            Failure { status, code, message, .. } if code.is_empty() => {
                write!(f, "HTTP {status}: {message}")
            }
            Failure { status, code, message, .. } => write!(f, "HTTP {status} {code}: {message}"),
        }
    }
}

impl StdError for Failure {}

impl Failure {
    pub(super) fn local(message: String) -> Self {
        Failure { message, ..Failure::default() }
    }

    pub(super) fn of(error: &(dyn StdError + 'static)) -> Self {
        let causes = || std::iter::successors(Some(error), |error| (*error).source());
        let unavailable = causes().find(|it| it.is::<Unreachable>() || it.is::<ProfileMissing>());
        let failure = match unavailable {
            Some(cause) => Failure { is_unavailable: true, ..Failure::local(cause.to_string()) },
            None => causes().find_map(Failure::of_response).unwrap_or_else(|| {
                let text = error.to_string();
                Failure::of_batch_delete(&text).unwrap_or_else(|| Failure::local(text))
            }),
        };
        let of_token = causes().any(|it| it.is::<NoToken>());
        // Azure's metadata service responds with these while it is being updated.
        let is_updating = of_token && matches!(failure.status, 404 | 410);
        Failure {
            of_credentials: of_token || causes().any(|it| it.is::<NoCredentials>()),
            is_unavailable: failure.is_unavailable || is_updating,
            ..failure
        }
    }

    /// Returns the response that this cause of an error has, if any.
    fn of_response(cause: &(dyn StdError + 'static)) -> Option<Self> {
        let Some(error) = cause.downcast_ref::<RetryError>() else {
            return cause.downcast_ref::<Failure>().cloned();
        };
        Some(Failure::response(error.status()?, error.body().unwrap_or_default()))
    }

    pub(super) fn response(status: StatusCode, body: &str) -> Self {
        let message = element(body, "Message").unwrap_or_else(|| format!("{status}: {body}"));
        Failure {
            status: status.as_u16(),
            code: element(body, "Code").unwrap_or_default(),
            message: message.lines().next().unwrap_or_default().chars().take(500).collect(),
            ..Failure::default()
        }
    }

    /// `object_store` drops the error code of such a response.
    fn of_batch_delete(text: &str) -> Option<Self> {
        let (_, rest) = text.split_once(BATCH_DELETE)?;
        let (key_and_reason, status) = rest.strip_suffix(')')?.rsplit_once(" (code: ")?;
        let (_, reason) = key_and_reason.rsplit_once(": ")?;
        let status = status.parse().ok()?;
        Some(Failure { status, message: reason.to_owned(), ..Failure::default() })
    }

    pub fn is_transient(&self) -> bool {
        self.is_unavailable
            || matches!(self.status, 408 | 429 | 500 | 502..)
            || TRANSIENT.contains(&self.code.as_str())
            || matches!(self.code.as_str(), "ConditionalRequestConflict" | "OperationAborted")
    }

    pub fn is_precondition(&self) -> bool {
        self.status == 412 || self.code == "PreconditionFailed"
    }

    pub(super) fn is_immutable(&self) -> bool {
        IMMUTABLE.contains(&self.code.as_str())
            || (self.status == 409 && self.message.contains("immutable"))
    }

    pub fn is_missing_bucket(&self) -> bool {
        matches!(self.code.as_str(), "NoSuchBucket" | "ContainerNotFound")
    }

    pub fn is_wrong_credentials(&self) -> bool {
        let codes = ["SignatureDoesNotMatch", "InvalidAccessKeyId", "AuthenticationFailed"];
        self.of_credentials || self.status == 401 || codes.contains(&self.code.as_str())
    }
}

/// Finds the text of the first XML element with this name, which must have no attributes.
pub(super) fn element(xml: &str, name: &str) -> Option<String> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    let (value, _) = rest.split_once(&format!("</{name}>"))?;
    let plain = value.replace("&quot;", "\"").replace("&lt;", "<").replace("&gt;", ">");
    Some(plain.replace("&amp;", "&"))
}
