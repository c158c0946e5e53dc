//! Sets and removes the [marks](crate::MarksImage) of topics.

use std::collections::BTreeSet;

use system_topics::origin::{self, TopicOrigin};
use wire::stored::metadata::MetadataRecord;
use wire::{Str, Uuid};

use super::Controller;
use super::error::{Error, Reason, Result};
use crate::image::MarksImage;

/// A new mark removes so many of topics that are gone.
const OBSOLETE_MARKS_MAX: usize = 2;
/// A new origin or mark of growth has so many others checked for whether their topics are gone.
const CHECKED_MARKS: usize = 8;

impl Controller {
    /// Stores the origin of a topic that a restore or a mirror link has closed to clients.
    pub(super) fn mark_origin(
        &self,
        topic: &str,
        text: Option<&Str>,
    ) -> Result<Vec<MetadataRecord>> {
        let Some(id) = self.image.topics.id(topic) else {
            let text = format!("The topic '{topic}' does not exist.");
            return Err(Error::new(Reason::UnknownTopicOrPartition, text));
        };
        let configs = &self.image.configs;
        if configs.mirror_link(topic).is_none() && !configs.is_being_restored(topic) {
            let text = format!("Only a restore or a mirror link sets {}.", origin::KEY);
            return Err(Error::new(Reason::PolicyViolation, text));
        }
        let parsed = text.filter(|it| it.len() <= origin::BYTES_MAX);
        let parsed = parsed.and_then(|it| TopicOrigin::parse(it));
        if parsed.is_none_or(|it| it.topic_id != id.to_string()) {
            let text = format!("The value of {} is not an origin of topic ID {id}.", origin::KEY);
            return Err(Error::new(Reason::InvalidRequest, text));
        }
        // IDs are random, so those that follow this one are a sample.
        let origins = &self.image.marks.origins;
        let sample = origins.iter_from(|other| *other < id).take(CHECKED_MARKS);
        let obsolete = sample.filter(|(other, _)| !self.image.keeps_topic(**other));
        let removals = obsolete.map(|(other, _)| MarksImage::origin_record(*other, None));
        Ok(removals.chain([MarksImage::origin_record(id, text)]).collect())
    }

    /// Marks new topics that are to grow with the cluster. The mark outlives a stay in the trash.
    pub(super) fn mark_growing_topics(&self, ids: &[Uuid]) -> Vec<MetadataRecord> {
        let marked = &self.image.marks.growing_topics;
        let mut obsolete = BTreeSet::new();
        for id in ids {
            let sample = marked.iter_from(|other| other < id).take(CHECKED_MARKS);
            let sample = sample.map(|(other, ())| *other);
            obsolete.extend(sample.filter(|other| !self.image.keeps_topic(*other)));
        }
        let removals = obsolete.into_iter().map(|id| MarksImage::growing_topic_record(id, false));
        removals.chain(ids.iter().map(|id| MarksImage::growing_topic_record(*id, true))).collect()
    }

    /// Marks a topic whose name is to give it no exemption. The mark outlives a stay in the trash.
    pub(super) fn mark_ordinary_topic(&self, id: Uuid) -> Vec<MetadataRecord> {
        let marked = self.image.marks.ordinary_topics.keys();
        let obsolete = marked.filter(|it| !self.image.keeps_topic(**it)).take(OBSOLETE_MARKS_MAX);
        let removals = obsolete.map(|it| MarksImage::ordinary_topic_record(*it, false));
        removals.chain([MarksImage::ordinary_topic_record(id, true)]).collect()
    }
}
