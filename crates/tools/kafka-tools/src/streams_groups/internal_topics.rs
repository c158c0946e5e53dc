//! The internal topics of Kafka Streams: the changelogs of its stores, and the topics for
//! repartitioning.

use wire::Str;
use wire::messages::streams_group_describe_response::{DescribedGroup, Subtopology};

use crate::error::Error;
use crate::group_tool::Context;

/// Returns the subtopologies; none if the group has no topology yet.
pub(super) fn subtopologies(group: &DescribedGroup) -> &[Subtopology] {
    let topology = group.topology.as_ref();
    topology.and_then(|topology| topology.subtopologies.as_deref()).unwrap_or_default()
}

/// Returns the topics that the group reads, without its internal ones.
pub(super) fn input_topics(group: &DescribedGroup) -> Vec<&Str> {
    subtopologies(group).iter().flat_map(|part| &part.source_topics).collect()
}

/// Returns the internal topics of a group. If the topology has a topic whose name is not that of an
/// internal one, prints a message and leaves it out.
pub(super) fn of(context: &mut Context<'_>, group: &DescribedGroup) -> Result<Vec<Str>, Error> {
    let inputs = input_topics(group);
    let mut internal = Vec::new();
    for part in subtopologies(group) {
        for topic in part.repartition_source_topics.iter().chain(&part.state_changelog_topics) {
            if inputs.contains(&&topic.name) || internal.contains(&topic.name) {
                continue;
            }
            if is_internal(&topic.name, &group.group_id) {
                internal.push(topic.name.clone());
            } else {
                context.tell_error(format!(
                    "The internal topic '{}' is not inferred as internal and thus will not be \
                     deleted with the group '{}'.",
                    topic.name, group.group_id
                ))?;
            }
        }
    }
    Ok(internal)
}

/// Deletes topics.
///
/// # Errors
/// The error of the first topic that cannot be deleted.
pub(super) async fn delete(
    context: &Context<'_>,
    topics: &[Str],
) -> Result<(), client_core::Error> {
    let results = context.admin.delete_topics(topics).await?;
    results.into_iter().try_for_each(|(_, result)| result)
}

/// Tells whether the topic's name is that of an internal topic of this application.
pub(crate) fn is_internal(topic: &str, application: &str) -> bool {
    let rest = topic.strip_prefix(application).and_then(|rest| rest.strip_prefix('-'));
    let ends = [
        "-changelog",
        "-repartition",
        "-subscription-registration-topic",
        "-subscription-response-topic",
    ];
    rest.is_some() && (ends.iter().any(|end| topic.ends_with(end)) || is_of_join(topic))
}

/// Tells whether it is one of the two topics of a foreign-key join, whose names contain a number.
fn is_of_join(topic: &str) -> bool {
    let Some(rest) = topic.strip_suffix("-topic") else { return false };
    let Some((begin, number)) = rest.rsplit_once('-') else { return false };
    let is_number = !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit());
    let kinds =
        ["-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION", "-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE"];
    is_number && kinds.iter().any(|kind| begin.len() > kind.len() && begin.ends_with(kind))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_topics_are_known_by_their_names() {
        for name in [
            "app-store-changelog",
            "app-by-key-repartition",
            "app-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic",
            "app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-12-topic",
        ] {
            assert!(is_internal(name, "app"), "{name}");
            assert!(!is_internal(name, "other"), "{name}");
        }
        for name in ["app", "app-orders", "apple-changelog", "app-FK-JOIN-1-topic"] {
            assert!(!is_internal(name, "app"), "{name}");
        }
    }
}
