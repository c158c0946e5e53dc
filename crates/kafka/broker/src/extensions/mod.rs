//! Ottla's extensions of the protocol (`wire::extension`): the handler of each of the broker's own
//! [commands](crate::commands) here, and one row per report in `reports`.

mod arrivals;
mod branch;
mod export;
mod handover;
mod hold;
mod import;
mod reports;
mod tier;
mod truncate;
mod verify;

use requests::RequestContext;
use wire::extensions::*;
use wire::parked::Unpark;
use wire::{ApiKey, Bytes, TaggedFields};

pub(crate) use self::hold::Holds;
pub(crate) use self::reports::report;
use crate::commands::{Command, Refused, Reply, Responding, admit};
use crate::deleted_fetches::{self, AnnounceFetches};
use crate::handlers::principals::{self, Principal};
use crate::handlers::topic_change::{self, TopicStatus};
use crate::handlers::{list_trash, trashed_records};
use crate::history::{self, ListChanges, MarkUndo, StoreChanges};
use crate::request::Request;
use crate::{Broker, commit_checks, feed};

/// Runs the commands among the tagged fields of a request of `api`, and adds their replies to `replies`.
/// Returns the error for the whole response, after which no command runs.
pub(crate) async fn answer(
    request: &Request,
    api: ApiKey,
    tags: &TaggedFields,
    replies: &mut TaggedFields,
) -> Option<Refused> {
    for (tag, bytes) in tags.as_slice() {
        let reply = match start(request, api, *tag, bytes) {
            Some(running) => running.await,
            None if api == ApiKey::DescribeCluster => {
                let value = request.broker.run_service_command(request, *tag, bytes).await;
                value.map(Reply::from).unwrap_or_default()
            }
            None => continue,
        };
        if let Some(value) = reply.value {
            replies.push(*tag, value);
        }
        if reply.error.is_some() {
            return reply.error;
        }
    }
    None
}

/// `None` if the tag is not that of one of the broker's own commands.
fn start<'a>(
    request: &'a Request,
    api: ApiKey,
    tag: u32,
    bytes: &'a Bytes,
) -> Option<Responding<'a, Reply>> {
    macro_rules! serve {
        ($($command:ident => $handle:path;)*) => {$(
            if api == $command::ROW.api && tag == $command::ROW.tag {
                return Some(Box::pin(async move {
                    match admit::<$command>(&request.broker.identity.audit, request, bytes).await {
                        Ok(message) => <$command as Command>::encode($handle(request, message).await),
                        Err(reply) => reply,
                    }
                }));
            }
        )*};
    }
    serve! {
        ImportRequest => import::handle;
        HoldRequest => hold::handle;
        StageBranchRequest => branch::handle;
        ExportCredentialsRequest => export::handle;
        CheckRemoteLogRequest => tier::handle;
        TruncateRequest => truncate::handle;
        ArrivalsRequest => arrivals::handle;
        DigestRequest => verify::digest;
        RefetchRequest => verify::refetch;
        ShareHandoverRequest => handover::handle;
        Principal => principals::principal;
        Relay => principals::relay;
        ActAs => principals::act_as;
        DescribePrincipalsRequest => principals::describe;
        PermissionsRequest => principals::permissions;
        UserAccessRequest => principals::access;
        ListChanges => history::list_changes;
        StoreChanges => history::store_changes;
        MarkUndo => history::mark_undo;
        ListTrashRequest => list_trash::handle;
        TrashedRecordsRequest => trashed_records::handle;
        CheckCommitsRequest => commit_checks::handle;
        AnnounceFetches => deleted_fetches::handle;
        TopicStatus => topic_change::status;
        Unpark => crate::share::unpark;
        MetadataFeedRequest => feed::read_metadata;
        ReplicaFeedRequest => feed::read_replicas;
        GroupFeedRequest => feed::read_groups;
    }
    None
}

impl Broker {
    /// Runs a command of the node's services. `None` if none of them serves the tag.
    pub async fn run_service_command(
        &self,
        sender: &RequestContext,
        tag: u32,
        bytes: &Bytes,
    ) -> Option<Vec<u8>> {
        self.services.commands.run(&self.identity.audit, sender, tag, bytes).await
    }
}
