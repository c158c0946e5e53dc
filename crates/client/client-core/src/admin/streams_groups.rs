//! Groups of Kafka Streams (KIP-1071).

use wire::Str;
use wire::messages::StreamsGroupDescribeRequest;
use wire::messages::streams_group_describe_response::DescribedGroup;

use super::Admin;
use super::groups::nothing;
use crate::CallFuture;
use crate::error::check;

impl Admin {
    /// Describes a streams group: its topology, its members and their tasks.
    ///
    /// # Errors
    /// The coordinator rejects the request.
    pub fn describe_streams_group<'a>(&'a self, group: &'a Str) -> CallFuture<'a, DescribedGroup> {
        self.streams_group(group, false)
    }

    /// Also requests the description of the topology (KIP-1331). Brokers before Kafka 4.4 leave its
    /// status at [`NOT_REQUESTED`](wire::topology_description::NOT_REQUESTED).
    ///
    /// # Errors
    /// The coordinator rejects the request.
    pub fn describe_streams_topology<'a>(
        &'a self,
        group: &'a Str,
    ) -> CallFuture<'a, DescribedGroup> {
        self.streams_group(group, true)
    }

    fn streams_group<'a>(
        &'a self,
        group: &'a Str,
        with_description: bool,
    ) -> CallFuture<'a, DescribedGroup> {
        Box::pin(async move {
            let request = |version| StreamsGroupDescribeRequest {
                group_ids: vec![group.clone()],
                include_topology_description: with_description && version >= 1,
                ..StreamsGroupDescribeRequest::default()
            };
            self.call_coordinator(group, i16::MAX, request, |response| {
                let described = response.groups.into_iter().next().ok_or_else(nothing)?;
                check(described.error_code, described.error_message.as_deref())?;
                Ok(described)
            })
            .await
        })
    }
}
