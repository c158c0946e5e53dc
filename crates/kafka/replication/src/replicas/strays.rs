//! Replicas that were set aside (`-stray`) although their partition is here.
//!
//! Release 0.1 created empty logs for partitions whose directory was unavailable, and set the old
//! ones aside when it returned. Apache Kafka does so with logs in a directory that the metadata
//! does not name.

use log::{Stray, TopicPartition};
use metadata::{Image, Topic};
use sorting::SharedSort as _;
use wire::Uuid;

use super::{Replicas, Slot};

impl Replicas {
    /// Restores non-empty stray logs of partitions whose current log never had records.
    pub(crate) fn take_back_strays(&self, image: &Image, strays: &[Stray]) {
        let mut found: Vec<(Uuid, i32, &Stray)> = strays
            .iter()
            .filter_map(|stray| {
                let index = stray.topic_partition()?.partition;
                let topic = image.topics.by_id(stray.topic_id()?)?;
                // If another replica is in sync, it has all records.
                let isr =
                    &topic.partition(index).filter(|p| p.replicas.contains(&self.node_id))?.isr;
                let is_alone = isr.iter().all(|id| *id == self.node_id);
                (is_alone && stray.has_records()).then_some((topic.id, index, stray))
            })
            .collect();
        found.shared_sort_by_key(|(topic_id, index, _)| (*topic_id, *index));
        for same in found.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1)) {
            let (topic_id, index, stray) = same[0];
            let Some(topic) = image.topics.by_id(topic_id) else { continue };
            if same.len() == 1 {
                self.take_back(image, topic, index, stray);
                continue;
            }
            for (.., stray) in same {
                tracing::warn!(
                    path = %stray.path().display(),
                    "{}-{index} has multiple stray logs; leaving them unchanged",
                    topic.name
                );
            }
        }
    }

    fn take_back(&self, image: &Image, topic: &Topic, index: i32, stray: &Stray) {
        let current = match self.slot(&topic.name, index) {
            Slot::Online(current) => Some(current),
            Slot::Elsewhere if self.copies.is_pinned(topic.id, index) => return,
            Slot::Elsewhere => None,
            Slot::Offline => return,
        };
        let (name, path) = (TopicPartition::new(&*topic.name, index), stray.path());
        let is_missing =
            topic.partition(index).is_some_and(|known| self.missing_directory(known).is_some());
        if is_missing || current.as_ref().is_some_and(|current| current.log_end_offset() > 0) {
            tracing::warn!(
                path = %path.display(),
                "this stray log of {name} contains records; leaving it unchanged because the \
                 partition has records of its own"
            );
            return;
        }
        let settings = self.settings_of(image, &topic.name);
        let taken = self.dirs().load_stray(stray, name.clone(), settings.log.clone()).and_then(
            |mut log| {
                // After a crash between these steps, the next startup finds only the stray.
                if let Some(empty) = &current {
                    self.remove(empty);
                }
                self.dirs().promote_alone(&mut log, 0)?;
                Ok(log)
            },
        );
        match taken {
            Ok(log) => {
                tracing::warn!(
                    path = %path.display(),
                    "restored {name} from its stray log, up to offset {}",
                    log.log_end_offset()
                );
                let end = log.log_end_offset();
                self.admit(image, topic, index, log, end);
            }
            Err(error) => tracing::error!(
                path = %path.display(),
                "cannot restore {name} from its stray log: {error}"
            ),
        }
    }
}
