//! The commands whose request and response are messages of `wire::extensions`.

use wire::extensions::*;
use wire::{Bytes, ErrorCode, Reader, Str};

use super::{Command, Malformed, Need, Refused, Rejection, Reply, Row, table};

/// `$refuse` turns a [`Refused`] into a [`Reply`], and `$reject` a [`Rejection`] into a [`Refused`].
macro_rules! command {
    ($row:ident, $request:ident, $response:ident, $refuse:expr, $reject:expr) => {
        impl Command for $request {
            type Request = Self;
            type Response = Result<$response, Refused>;

            const ROW: &'static Row = table::$row;

            fn decode(bytes: &Bytes) -> Result<Self, Malformed> {
                Ok(wire::Message::decode(&mut Reader::new(bytes.clone()), 0)?)
            }

            fn encode(response: Result<$response, Refused>) -> Reply {
                response.map_or_else($refuse, |response| Reply::message(&response))
            }

            fn reject(rejection: Rejection) -> Reply {
                <Self as Command>::encode(Err($reject(rejection)))
            }
        }
    };
}

/// The response has fields for an error.
macro_rules! with_own_error {
    ($($row:ident: $request:ident => $response:ident;)*) => {$(
        command!($row, $request, $response, |Refused(code, text)| {
            Reply::message(&$response {
                error_code: code.code(),
                error_message: text.map(Str::from),
                ..$response::default()
            })
        }, naming_the_permission);
    )*};
}

/// An error is that of DescribeCluster.
macro_rules! with_carrier_error {
    ($($row:ident: $request:ident => $response:ident, $reject:expr;)*) => {$(
        command!($row, $request, $response, Reply::from, $reject);
    )*};
}

with_own_error! {
    IMPORT: ImportRequest => ImportResponse;
    HOLD: HoldRequest => HoldResponse;
    STAGE_BRANCH: StageBranchRequest => StageBranchResponse;
    EXPORT_CREDENTIALS: ExportCredentialsRequest => ExportCredentialsResponse;
    CHECK_REMOTE_LOG: CheckRemoteLogRequest => CheckRemoteLogResponse;
    TRUNCATE: TruncateRequest => TruncateResponse;
    ARRIVALS: ArrivalsRequest => ArrivalsResponse;
    DIGEST: DigestRequest => DigestResponse;
    REFETCH: RefetchRequest => RefetchResponse;
    SHARE_HANDOVER: ShareHandoverRequest => ShareHandoverResponse;
    TRASHED_RECORDS: TrashedRecordsRequest => TrashedRecordsResponse;
}

with_carrier_error! {
    RELAY: Relay => Relay, acting_denied;
    ACT_AS: ActAs => ActAs, acting_denied;
    DESCRIBE_PRINCIPALS: DescribePrincipalsRequest => DescribePrincipalsResponse, Refused::from;
    PERMISSIONS: PermissionsRequest => PermissionsResponse, Refused::from;
    USER_ACCESS: UserAccessRequest => UserAccessResponse, with_text_of_code;
    LIST_TRASH: ListTrashRequest => ListTrashResponse, Refused::from;
    CHECK_COMMITS: CheckCommitsRequest => CheckCommitsResponse, Refused::from;
    METADATA_FEED: MetadataFeedRequest => MetadataFeedResponse, Refused::from;
    REPLICA_FEED: ReplicaFeedRequest => ReplicaFeedResponse, Refused::from;
    GROUP_FEED: GroupFeedRequest => GroupFeedResponse, Refused::from;
}

fn naming_the_permission(rejection: Rejection) -> Refused {
    let Rejection::Denied(_, Need::Cluster(operation)) = rejection else { return rejection.into() };
    let text = format!("this needs the permission {operation:?} on the cluster");
    Refused(ErrorCode::ClusterAuthorizationFailed, Some(text))
}

fn with_text_of_code(rejection: Rejection) -> Refused {
    let Refused(code, text) = rejection.into();
    Refused(code, text.or_else(|| Some(code.text().to_owned())))
}

/// Changing a connection's user is a login, so its denial is a failed authentication.
pub(crate) fn acting_denied(rejection: Rejection) -> Refused {
    let Rejection::Denied(..) = rejection else { return rejection.into() };
    let text = "acting as another user requires the ClusterAction permission";
    Refused(ErrorCode::SaslAuthenticationFailed, Some(text.to_owned()))
}
