//! Lists, redrives and purges the records that a share group has parked.

use wire::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use wire::messages::{DescribeClusterRequest, DescribeShareGroupOffsetsRequest};
use wire::parked::{Listing, Parked, Unpark, tag};
use wire::{ErrorCode, Str};

use super::groups::nothing;
use super::{Admin, Partitions};
use crate::CallFuture;
use crate::error::{Error, check};

impl Admin {
    /// Returns the partitions in which a share group has parked records.
    ///
    /// # Errors
    /// The coordinator rejects the request, or cannot read the state of a partition.
    pub fn parked_records<'a>(&'a self, group: &'a Str) -> CallFuture<'a, Partitions<Parked>> {
        Box::pin(async move {
            let request = |_| DescribeShareGroupOffsetsRequest {
                groups: vec![DescribeShareGroupOffsetsRequestGroup {
                    group_id: group.clone(),
                    topics: None,
                    ..DescribeShareGroupOffsetsRequestGroup::default()
                }],
                unknown_tagged_fields: Listing::request_tags(),
            };
            self.call_coordinator(group, i16::MAX, request, |response| {
                let found = response.groups.into_iter().next().ok_or_else(nothing)?;
                check(found.error_code, found.error_message.as_deref())?;
                let mut all = Partitions::new();
                for topic in found.topics {
                    for partition in topic.partitions {
                        let at = (topic.topic_name.clone(), partition.partition_index);
                        match Listing::from_tags(&partition.unknown_tagged_fields) {
                            Some(Listing::Known(parked)) => _ = all.insert(at, parked),
                            Some(Listing::Unknown) => return Err(unreadable()),
                            None => {}
                        }
                    }
                }
                Ok(all)
            })
            .await
        })
    }

    /// Redrives or purges parked records, and returns their number. Repeating it is harmless.
    ///
    /// # Errors
    /// The partition has no leader, or its leader rejects the request or does not know it.
    pub fn unpark<'a>(&'a self, unpark: &'a Unpark) -> CallFuture<'a, i64> {
        Box::pin(async move {
            let mut request = DescribeClusterRequest::default();
            request.unknown_tagged_fields.push(tag::UNPARK, unpark.encode()?);
            let call = || async {
                let at = (unpark.topic.clone(), unpark.partition);
                let (led, without) = self.leaders([(at, ())].into()).await?;
                let Some(leader) = led.into_keys().next() else {
                    return Err(without.into_values().next().unwrap_or_else(nothing));
                };
                let response = self.cluster.broker(leader).await?.call(&request).await?;
                check(response.error_code, response.error_message.as_deref())?;
                let mut fields = response.unknown_tagged_fields.as_slice().iter();
                let count = fields.find(|(tag, _)| *tag == tag::UNPARK);
                let count = count.and_then(|(_, bytes)| bytes.first_chunk().copied());
                count.map(i64::from_be_bytes).ok_or_else(|| unsupported(leader))
            };
            self.cluster.retrying(call).await
        })
    }
}

fn unreadable() -> Error {
    let text = "the share state of a partition cannot be read";
    Error::refused(ErrorCode::CoordinatorLoadInProgress.code(), Some(text))
}

fn unsupported(leader: i32) -> Error {
    let text = format!(
        "broker {leader} runs Apache Kafka or an older Ottla, and delivers parked records once more \
         by itself"
    );
    Error::refused(ErrorCode::UnsupportedVersion.code(), Some(&text))
}
