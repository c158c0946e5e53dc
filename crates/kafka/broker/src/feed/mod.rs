//! The change feed: what has changed on this broker since a reader's version.
//!
//! The metadata, the replicas and each group shard have a [`change_index::ChangeIndex`], whose random
//! ID ends with the process or the shard. The broker keeps no position for a reader.
//!
//! A reader gets only what it may describe. When its permissions change, it lacks things that have
//! not changed, or has things that it must forget. So the index ID that it sees includes a
//! [stamp](permissions::Stamp) of its permissions, and it starts again.

mod groups;
mod metadata;
mod mirrors;
mod permissions;
mod replicas;

use requests::{Operation, Resource};
use wire::extension::tag::{GROUP_FEED, METADATA_FEED, REPLICA_FEED};
use wire::extensions::{
    GroupFeedRequest, GroupFeedResponse, MetadataFeedRequest, MetadataFeedResponse,
    ReplicaFeedRequest, ReplicaFeedResponse,
};
use wire::{Str, TaggedFields};

pub(crate) use self::metadata::MetadataFeed;
pub(crate) use self::mirrors::MirrorHosts;
use crate::commands::Refused;
use crate::request::Request;

/// Differs after the permissions of the request's sender have changed.
pub(crate) fn permission_stamp(request: &Request) -> i64 {
    request.broker.metadata_feed.permissions.stamp(request).0
}

/// The response to such a request lists no brokers: a reader asks all of them, and would get the
/// square of their number.
pub(crate) fn is_requested(tags: &TaggedFields) -> bool {
    [METADATA_FEED, REPLICA_FEED, GROUP_FEED].into_iter().any(|tag| tags.has(tag))
}

pub(crate) async fn read_metadata(
    request: &Request,
    message: MetadataFeedRequest,
) -> Result<MetadataFeedResponse, Refused> {
    Ok(metadata::read(request, &message))
}

pub(crate) async fn read_replicas(
    request: &Request,
    message: ReplicaFeedRequest,
) -> Result<ReplicaFeedResponse, Refused> {
    request.broker.mirror_hosts.note(request);
    Ok(replicas::read(request, &message).await)
}

pub(crate) async fn read_groups(
    request: &Request,
    message: GroupFeedRequest,
) -> Result<GroupFeedResponse, Refused> {
    Ok(groups::read(request, &message).await)
}

/// The name by which the sender knows a topic, if it may describe the topic.
fn visible_topic(request: &Request, stored: &Str) -> Option<Str> {
    let (operation, resource) = (Operation::Describe, Resource::Topic(stored));
    local_name(request, stored).filter(|_| request.may_unlogged(operation, resource))
}

/// The name by which the sender knows a topic or a group.
fn local_name(request: &Request, stored: &Str) -> Option<Str> {
    match request.access.tenant() {
        None => Some(stored.clone()),
        Some(tenant) => tenant.local(stored).map(Str::copy_from),
    }
}
