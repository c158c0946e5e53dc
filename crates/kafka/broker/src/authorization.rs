//! Authorization of the individual topics and groups in a request.

use requests::Operation::{self, Describe, Read};
use requests::{RequestContext, Resource};
use wire::{Str, Uuid};

use crate::request::Request;

/// Maps a topic to its client-visible name, if the client may describe the topic.
pub(crate) type VisibleName<'a> = &'a dyn Fn(&str) -> Option<&str>;

/// The error message for a group whose topics the client may not describe.
pub(crate) const HIDDEN_TOPICS: Str = Str::from_static(
    "The group has described topic(s) that the client is not authorized to describe.",
);

/// Removes and returns the groups on which the client is not authorized for `operation`.
pub(crate) fn take_denied_groups(
    context: &RequestContext,
    operation: Operation,
    groups: &mut Vec<Str>,
) -> Vec<Str> {
    if !context.access.is_restricted() {
        return Vec::new();
    }
    groups.extract_if(.., |group| !context.may(operation, Resource::Group(group))).collect()
}

/// Whether the client may describe all of `topics`. Consecutive duplicates are checked once.
pub(crate) fn may_describe_all<'a>(
    context: &RequestContext,
    topics: impl IntoIterator<Item = &'a Str>,
) -> bool {
    if !context.access.is_restricted() {
        return true;
    }
    let mut last: Option<&Str> = None;
    topics.into_iter().all(|topic| {
        last.replace(topic) == Some(topic) || context.may(Describe, Resource::Topic(topic))
    })
}

/// Whether the client may read a topic. An unknown topic ID passes: it gets its own error.
pub(crate) fn may_read(request: &Request, topic_id: Uuid) -> bool {
    !request.access.is_restricted()
        || request
            .image
            .topics
            .by_id(topic_id)
            .is_none_or(|topic| request.may(Read, Resource::Topic(&topic.name)))
}
