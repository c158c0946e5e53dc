//! Ottla's own requests, for backup, restore, topic branches and mirrors (`wire::extension`).
//!
//! All of them need Alter on the cluster. Those about a topic also need Write or Read on it, and
//! exporting credentials needs ClusterAction, as reading them from the metadata log does.

mod branch;
mod hold;
mod import;

use requests::{Operation, Resource};
use wire::extension::{Extension, ExtensionRequest};
use wire::extensions::export_credentials_response::ExportedCredential;
use wire::extensions::{
    ExportCredentialsRequest, ExportCredentialsResponse, HoldRequest, HoldResponse, ImportRequest,
    ImportResponse, StageBranchRequest, StageBranchResponse,
};
use wire::{ErrorCode, Str, TaggedFields};

pub(crate) use self::hold::Holds;
use crate::error_map;
use crate::request::Request;

/// The error code and message of a failed extension request.
struct Refused(ErrorCode, Option<String>);

impl From<ErrorCode> for Refused {
    fn from(code: ErrorCode) -> Self {
        Refused(code, None)
    }
}

impl From<replication::AppendError> for Refused {
    fn from(error: replication::AppendError) -> Self {
        Refused(error_map::extension(&error), Some(error.to_string()))
    }
}

/// Handles the extension request in `tags`. Returns no fields if there is none.
pub(crate) async fn answer(request: &Request, tags: &TaggedFields) -> TaggedFields {
    macro_rules! serve {
        ($($message:ident => $response:ident, $handle:path;)*) => {$(
            if let Some(message) = authorized::<$message>(request, tags) {
                let result = match message {
                    Ok(message) => $handle(request, message).await,
                    Err(refused) => Err(refused),
                };
                let response = result.unwrap_or_else(|Refused(code, text)| $response {
                    error_code: code.code(),
                    error_message: text.map(Str::from),
                    ..$response::default()
                });
                return response.to_tags().unwrap_or_default();
            }
        )*};
    }
    serve! {
        ImportRequest => ImportResponse, import::handle;
        HoldRequest => HoldResponse, hold::handle;
        StageBranchRequest => StageBranchResponse, branch::handle;
        ExportCredentialsRequest => ExportCredentialsResponse, export_credentials;
    }
    TaggedFields::new()
}

fn authorized<R: ExtensionRequest>(
    request: &Request,
    tags: &TaggedFields,
) -> Option<Result<R, Refused>> {
    let message = R::from_tags(tags)?;
    Some(if request.may(Operation::Alter, Resource::Cluster) {
        message.map_err(|error| Refused(ErrorCode::InvalidRequest, Some(error.to_string())))
    } else {
        Err(denied("Alter"))
    })
}

fn denied(operation: &str) -> Refused {
    let text = format!("this needs the permission {operation} on the cluster");
    Refused(ErrorCode::ClusterAuthorizationFailed, Some(text))
}

async fn export_credentials(
    request: &Request,
    _: ExportCredentialsRequest,
) -> Result<ExportCredentialsResponse, Refused> {
    if !request.may(Operation::ClusterAction, Resource::Cluster) {
        return Err(denied("ClusterAction"));
    }
    let all = request.image.scram.credentials.iter();
    let credentials = all.map(|((mechanism, user), credential)| ExportedCredential {
        user: user.clone(),
        mechanism: *mechanism,
        iterations: credential.iterations,
        salt: credential.salt.clone(),
        stored_key: credential.stored_key.clone(),
        server_key: credential.server_key.clone(),
        ..ExportedCredential::default()
    });
    Ok(ExportCredentialsResponse { credentials: credentials.collect(), ..Default::default() })
}
