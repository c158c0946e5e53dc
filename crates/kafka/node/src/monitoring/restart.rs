//! Whether the next node of the cluster may be stopped, as this node sees it.

use std::time::Duration;

use config::Value;
use env::Env;
use metadata::{Image, Provenance, ResourceType};
use reassignment::{InSync, RestartCheck, Voter};
use requests::RequestContext;
use wire::messages::DescribeQuorumRequest;
use wire::messages::describe_quorum_request::{PartitionData, TopicData};
use wire::{Response, Str};

use super::sources::Sources;

/// A probe waits at most this long for the leader of the quorum.
const QUORUM_TIMEOUT: Duration = Duration::from_millis(500);
/// The version of DescribeQuorum that is sent.
const VERSION: i16 = 1;
const MIN_IN_SYNC: &str = "min.insync.replicas";

/// What the partitions of an image say. Probes come every few seconds, so all partitions are looked
/// at only when the metadata have changed since.
#[derive(Clone)]
pub(super) struct Judged {
    provenance: Provenance,
    min_in_sync: usize,
    check: RestartCheck,
}

impl Judged {
    /// Judges an image; `min_in_sync` is for topics that do not set it. Takes `earlier` if nothing
    /// has changed.
    async fn new(image: &Image, min_in_sync: usize, earlier: Option<Self>) -> Self {
        let provenance = image.provenance;
        let is_same =
            |known: &Self| known.provenance == provenance && known.min_in_sync == min_in_sync;
        if let Some(known) = earlier.filter(is_same) {
            return known;
        }
        let mut check = RestartCheck::of(None);
        for (count, topic) in image.topics.iter().enumerate() {
            let own = image.configs.value(ResourceType::Topic, &topic.name, MIN_IN_SYNC);
            let min_in_sync =
                own.and_then(|count| count.trim().parse().ok()).unwrap_or(min_in_sync);
            for (index, partition) in topic.partitions() {
                check.partition(&InSync {
                    topic: &topic.name,
                    index,
                    replicas: partition.replicas.len(),
                    isr: &partition.isr,
                    min_in_sync: image.min_isr(&topic.name, partition, min_in_sync),
                });
            }
            if count % 256 == 255 {
                tokio::task::yield_now().await;
            }
        }
        Self { provenance, min_in_sync, check }
    }
}

/// Returns what speaks against stopping any one node now; `None` if nothing does.
pub(super) async fn obstacle(env: &Env, sources: &Sources) -> Option<String> {
    let broker = &sources.parts.broker;
    let image = broker.image();
    let default = match broker.config().value(MIN_IN_SYNC) {
        Some(Value::Int(count)) => usize::try_from(*count).unwrap_or(1),
        _ => 1,
    };
    let earlier = sources.earlier().judged.clone();
    let judged = Judged::new(&image, default, earlier).await;
    let mut check = judged.check.clone();
    sources.earlier().judged = Some(judged);
    let answered = tokio::select! {
        biased;
        voters = voters(sources) => voters,
        () = env.sleep(QUORUM_TIMEOUT) => None,
    };
    let Some(voters) = answered else {
        return Some("the quorum leader is not responding".to_owned());
    };
    check.quorum(&voters);
    check.obstacle()
}

async fn voters(sources: &Sources) -> Option<Vec<Voter>> {
    let request = DescribeQuorumRequest {
        topics: vec![TopicData {
            topic_name: Str::from_static(system_topics::CLUSTER_METADATA),
            partitions: vec![PartitionData::default()],
            ..TopicData::default()
        }],
        ..DescribeQuorumRequest::default()
    };
    let context = RequestContext::of_this_node(VERSION);
    let answer = sources.parts.broker.controller().send(request.into(), context).await.ok()?;
    let Response::DescribeQuorum(response) = answer else { return None };
    let partition = response.topics.into_iter().next()?.partitions.into_iter().next()?;
    (partition.error_code == 0).then(|| Voter::all(&partition))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use metadata::Delta;
    use wire::Uuid;
    use wire::stored::metadata::{MetadataRecord, PartitionRecord, TopicRecord};

    use super::*;

    /// The metadata at an offset, with a partition that has these replicas in sync of three.
    fn image(offset: i64, isr: &[i32]) -> Image {
        let mut delta = Delta::new(Arc::new(Image::default()));
        let topic_id = Uuid([1; 16]);
        let topic = TopicRecord { name: "t".into(), topic_id, ..TopicRecord::default() };
        let partition = PartitionRecord {
            topic_id,
            partition_id: 0,
            replicas: vec![1, 2, 3],
            isr: isr.to_vec(),
            leader: 1,
            directories: vec![Uuid([2; 16]); 3],
            ..PartitionRecord::default()
        };
        for record in [MetadataRecord::Topic(topic), MetadataRecord::Partition(partition)] {
            delta.replay(0, &record).unwrap();
        }
        let mut image = delta.image().clone();
        image.provenance.last_contained_offset = offset;
        image
    }

    #[test]
    fn partitions_are_looked_at_again_only_when_something_has_changed() {
        env::Sim::new(1).block_on(async {
            let first = Judged::new(&image(1, &[1]), 1, None).await;
            assert!(first.check.obstacle().is_some());
            // At the same offset nothing can differ; that this does shows that nobody looked.
            let same = Judged::new(&image(1, &[1, 2, 3]), 1, Some(first)).await;
            assert!(same.check.obstacle().is_some());
            let next = Judged::new(&image(2, &[1, 2, 3]), 1, Some(same)).await;
            assert_eq!(next.check.obstacle(), None);
            let stricter = Judged::new(&image(2, &[1, 2]), 2, Some(next)).await;
            assert!(stricter.check.obstacle().is_some(), "the setting has changed");
        });
    }
}
