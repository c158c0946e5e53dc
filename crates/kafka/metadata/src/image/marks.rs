//! Marks that tell things apart which their names do not.
//!
//! They are stored as cluster-wide broker settings, which Apache Kafka and older releases keep in their
//! snapshots. What those have created has no mark, and goes by its name as before.

use std::sync::Arc;

use system_topics::hidden::{
    FORMER_NAME_PREFIX, GROWING_TOPIC_PREFIX, LAST_BATCHES_PREFIX, LEFT_ACLS_PREFIX,
    MIN_ISR_OF_ONE, ORDINARY_TOPIC_PREFIX, ORIGIN_PREFIX, TOPIC_CHANGE_PREFIX,
};
use system_topics::origin::TopicOrigin;
use wire::acl::{LITERAL, USER};
use wire::extension::SERVICE_ACCOUNT_PREFIX;
use wire::stored::metadata::{ConfigRecord, MetadataRecord};
use wire::topic_change::{LastBatches, TopicMark};
use wire::{Str, Uuid};

use super::{Acl, ConfigResource, Image, Replayed, ResourceType};
use crate::shared_tree::SharedTree;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct MarksImage {
    /// The ACLs that a user had when it was deleted, and that nobody has removed or granted again.
    pub(crate) left_acls: SharedTree<Str, LeftAclsMark>,
    /// The topics that are named like a service's, but that somebody else has created.
    pub(crate) ordinary_topics: SharedTree<Uuid, ()>,
    /// The topics that get replicas as the cluster gets brokers.
    pub(crate) growing_topics: SharedTree<Uuid, ()>,
    /// A user has set the brokers' `min.insync.replicas` to 1.
    pub(crate) has_min_isr_of_one: bool,
    /// The topics that are being renamed or repartitioned, or have been.
    pub changed_topics: SharedTree<Uuid, TopicMark>,
    /// The encoded [`TopicOrigin`] of the topics that were restored or failed over.
    pub(crate) origins: SharedTree<Uuid, Str>,
    /// For a topic that has lately replaced another, what producers may send again.
    pub last_batches: SharedTree<Uuid, Arc<LastBatches>>,
    /// The names that renames have freed, each with the topic that had it.
    pub(crate) former_names: SharedTree<Str, Uuid>,
}

/// What a deleted user has left. It is stored as `ID,ID,partial,at=MS,by=PRINCIPAL`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LeftAclsMark {
    pub(crate) ids: Vec<Uuid>,
    /// The user had more ACLs than fit.
    pub(crate) is_partial: bool,
    /// When it was deleted, in ms since the Unix epoch, and by whom.
    pub(crate) deletion: Option<(i64, Str)>,
}

impl LeftAclsMark {
    fn parse(text: &str) -> Self {
        // A principal can contain commas.
        let (items, by) = text.split_once(",by=").unwrap_or((text, ""));
        let at_ms = items.split(',').find_map(|it| it.strip_prefix("at=")?.parse().ok());
        Self {
            ids: items.split(',').filter_map(|id| id.parse().ok()).collect(),
            is_partial: items.split(',').any(|it| it == "partial"),
            deletion: at_ms.map(|at_ms| (at_ms, Str::copy_from(by))),
        }
    }

    fn encode(&self) -> String {
        let mut items: Vec<String> = self.ids.iter().map(Uuid::to_string).collect();
        items.extend(self.is_partial.then(|| "partial".to_owned()));
        items.extend(self.deletion.iter().map(|(at_ms, by)| format!("at={at_ms},by={by}")));
        items.join(",")
    }
}

impl MarksImage {
    /// Without IDs, the record removes the mark.
    pub(crate) fn left_acls_record(user: &str, mark: &LeftAclsMark) -> MetadataRecord {
        record(format!("{LEFT_ACLS_PREFIX}{user}"), (!mark.ids.is_empty()).then(|| mark.encode()))
    }

    pub(crate) fn ordinary_topic_record(id: Uuid, is_marked: bool) -> MetadataRecord {
        record(format!("{ORDINARY_TOPIC_PREFIX}{id}"), is_marked.then(|| "true".to_owned()))
    }

    pub(crate) fn growing_topic_record(id: Uuid, is_marked: bool) -> MetadataRecord {
        record(format!("{GROWING_TOPIC_PREFIX}{id}"), is_marked.then(|| "true".to_owned()))
    }

    pub(crate) fn min_isr_of_one_record(is_marked: bool) -> MetadataRecord {
        record(MIN_ISR_OF_ONE.to_owned(), is_marked.then(|| "true".to_owned()))
    }

    /// The default mark removes the stored one.
    pub(crate) fn topic_change_record(id: Uuid, mark: &TopicMark) -> MetadataRecord {
        let value = Some(mark.encode()).filter(|it| !it.is_empty());
        record(format!("{TOPIC_CHANGE_PREFIX}{id}"), value)
    }

    /// Without batches, the record removes the stored ones.
    pub(crate) fn last_batches_record(id: Uuid, batches: Option<&LastBatches>) -> MetadataRecord {
        record(format!("{LAST_BATCHES_PREFIX}{id}"), batches.map(LastBatches::to_string))
    }

    /// Without an ID, the record removes the mark.
    pub(crate) fn former_name_record(name: &str, id: Option<Uuid>) -> MetadataRecord {
        record(format!("{FORMER_NAME_PREFIX}{name}"), id.map(|it| it.to_string()))
    }

    pub(crate) fn origin_record(id: Uuid, origin: Option<&Str>) -> MetadataRecord {
        record(format!("{ORIGIN_PREFIX}{id}"), origin.map(Str::to_string))
    }

    /// The ID of the topic whose [`TopicMark`] or [`LastBatches`] a record sets or removes.
    fn changed_topic_of(record: &ConfigRecord) -> Option<Uuid> {
        if record.resource_type != ResourceType::Broker.code() || !record.resource_name.is_empty() {
            return None;
        }
        let mut prefixes = [TOPIC_CHANGE_PREFIX, LAST_BATCHES_PREFIX].into_iter();
        prefixes.find_map(|prefix| record.name.strip_prefix(prefix))?.parse().ok()
    }

    pub(crate) fn to_records(&self) -> impl Iterator<Item = MetadataRecord> {
        let acls = self.left_acls.iter().map(|(user, mark)| Self::left_acls_record(user, mark));
        let ordinary = self.ordinary_topics.keys().map(|id| Self::ordinary_topic_record(*id, true));
        let changed = self.changed_topics.iter().map(|it| Self::topic_change_record(*it.0, it.1));
        let batches = self.last_batches.iter();
        let batches = batches.map(|it| Self::last_batches_record(*it.0, Some(&**it.1)));
        let origins = self.origins.iter().map(|(id, text)| Self::origin_record(*id, Some(text)));
        let names = self.former_names.iter();
        let names = names.map(|(name, id)| Self::former_name_record(name, Some(*id)));
        let growing = self.growing_topics.keys().map(|id| Self::growing_topic_record(*id, true));
        let min_isr = self.has_min_isr_of_one.then(|| Self::min_isr_of_one_record(true));
        acls.chain(growing)
            .chain(min_isr)
            .chain(ordinary)
            .chain(changed)
            .chain(origins)
            .chain(batches)
            .chain(names)
    }
}

impl Image {
    /// Returns each deleted user that has left ACLs, with their number.
    pub fn left_acls(&self) -> impl Iterator<Item = (&Str, usize)> {
        self.marks.left_acls.iter().filter_map(|(user, mark)| {
            // A controller that does not know the mark may have removed some.
            let count = mark.ids.iter().filter(|id| self.acls.acls.contains_key(*id)).count();
            (count > 0).then_some((user, count))
        })
    }

    /// Whether the topic exists, and its name gives it no exemption.
    pub(crate) fn is_ordinary_topic(&self, name: &str) -> bool {
        self.topics.id(name).is_some_and(|id| self.marks.ordinary_topics.contains_key(&id))
    }

    /// The mark of a topic. A copy that was restored from the trash under a name of the user's choice
    /// is an ordinary topic.
    pub fn topic_mark(&self, id: Uuid) -> TopicMark {
        let Some(mut mark) = self.marks.changed_topics.get(&id).copied() else {
            return TopicMark::default();
        };
        let topic = self.topics.by_id(id);
        if !topic.is_some_and(|it| system_topics::appending::is_temporary(&it.name)) {
            mark.copy = None;
        }
        mark
    }

    /// The present name of the topic that had this one before a rename.
    pub fn renamed_to(&self, former_name: &str) -> Option<&Str> {
        let id = self.marks.former_names.get(former_name)?;
        self.topics.by_id(*id).map(|topic| &topic.name)
    }

    /// The encoded [`TopicOrigin`] of a topic that was restored or failed over, or is being restored.
    pub fn topic_origin(&self, name: &str) -> Option<Str> {
        let id = self.topics.id(name)?;
        if self.configs.is_being_restored(name) {
            let origin = TopicOrigin { topic_id: id.to_string(), ..TopicOrigin::default() };
            return Some(origin.encode().into());
        }
        self.marks.origins.get(&id).cloned()
    }

    fn replay_topic_change(&mut self, id: Uuid, value: Option<&str>) -> Replayed {
        let marks = &mut Arc::make_mut(&mut self.marks).changed_topics;
        match value {
            Some(text) => marks.insert(id, TopicMark::parse(text)),
            None => marks.remove(&id),
        };
        // A mark is part of the settings of the topic's replicas.
        let resource = self.topics.by_id(id).map(|it| ConfigResource::topic(it.name.clone()));
        resource.map_or(Replayed::Nothing, Replayed::Config)
    }

    fn replay_last_batches(&mut self, id: Uuid, value: Option<&str>) -> Replayed {
        let batches = &mut Arc::make_mut(&mut self.marks).last_batches;
        match value {
            Some(text) => batches.insert(id, Arc::new(LastBatches::parse(text))),
            None => batches.remove(&id),
        };
        Replayed::Nothing
    }

    /// `None` if the record is another setting.
    pub(super) fn replay_mark(&mut self, record: &ConfigRecord) -> Option<Replayed> {
        if record.resource_type != ResourceType::Broker.code() || !record.resource_name.is_empty() {
            return None;
        }
        if let Some(id) = MarksImage::changed_topic_of(record) {
            let value = record.value.as_deref();
            if record.name.starts_with(LAST_BATCHES_PREFIX) {
                return Some(self.replay_last_batches(id, value));
            }
            return Some(self.replay_topic_change(id, value));
        }
        if let Some(user) = record.name.strip_prefix(LEFT_ACLS_PREFIX) {
            let marks = &mut Arc::make_mut(&mut self.marks).left_acls;
            match &record.value {
                Some(text) => marks.insert(Str::copy_from(user), LeftAclsMark::parse(text)),
                None => marks.remove(user),
            };
            return Some(Replayed::Scram);
        }
        if let Some(name) = record.name.strip_prefix(FORMER_NAME_PREFIX) {
            let marks = &mut Arc::make_mut(&mut self.marks).former_names;
            match record.value.as_ref().and_then(|id| id.parse().ok()) {
                Some(id) => marks.insert(Str::copy_from(name), id),
                None => marks.remove(name),
            };
            return Some(Replayed::Nothing);
        }
        if let Some(id) = record.name.strip_prefix(ORIGIN_PREFIX) {
            let id: Uuid = id.parse().ok()?;
            let marks = &mut Arc::make_mut(&mut self.marks).origins;
            match &record.value {
                Some(text) => marks.insert(id, Str::copy_from(text)),
                None => marks.remove(&id),
            };
            return Some(Replayed::Nothing);
        }
        if record.name == *MIN_ISR_OF_ONE {
            Arc::make_mut(&mut self.marks).has_min_isr_of_one = record.value.is_some();
            return Some(Replayed::Nothing);
        }
        if let Some(id) = record.name.strip_prefix(GROWING_TOPIC_PREFIX) {
            let id: Uuid = id.parse().ok()?;
            let marks = &mut Arc::make_mut(&mut self.marks).growing_topics;
            match record.value {
                Some(_) => marks.insert(id, ()),
                None => marks.remove(&id),
            };
            return Some(Replayed::Nothing);
        }
        let id: Uuid = record.name.strip_prefix(ORDINARY_TOPIC_PREFIX)?.parse().ok()?;
        let marks = &mut Arc::make_mut(&mut self.marks).ordinary_topics;
        match record.value {
            Some(_) => marks.insert(id, ()),
            None => marks.remove(&id),
        };
        Some(Replayed::Nothing)
    }
}

impl Acl {
    /// The stored names of the user that holds the ACL, and of the one that it allows to act as.
    pub(crate) fn users(&self) -> impl Iterator<Item = String> {
        let holder = self.holder().strip_prefix("User:").map(str::to_owned);
        holder.into_iter().chain(self.user_as_resource())
    }

    fn user_as_resource(&self) -> Option<String> {
        if self.resource_type != USER || self.pattern_type != LITERAL {
            return None;
        }
        let local = self.local();
        let name = &local.as_ref().unwrap_or(self).resource_name;
        let name =
            name.strip_prefix(SERVICE_ACCOUNT_PREFIX).or_else(|| name.strip_prefix("User:"))?;
        Some(self.tenant().map_or_else(|| name.to_owned(), |tenant| format!("{tenant}/{name}")))
    }
}

fn record(name: String, value: Option<String>) -> MetadataRecord {
    MetadataRecord::Config(ConfigRecord {
        resource_type: ResourceType::Broker.code(),
        name: Str::from(name),
        value: value.map(Str::from),
        ..ConfigRecord::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{id, topic};

    #[test]
    fn a_snapshot_keeps_the_marks_and_older_metadata_has_none() {
        let mut image = Image::default();
        image.replay(0, &topic("t.ottla-old", 1)).expect("a record");
        assert!(!image.is_ordinary_topic("t.ottla-old") && image.left_acls().next().is_none());
        let marks = [
            record("user.left.acls.acme/a.b".to_owned(), Some(format!("{},{}", id(2), id(3)))),
            record(
                "user.left.acls.c".to_owned(),
                Some(format!("{},partial,at=7,by=User:CN=a,O=b", id(2))),
            ),
            MarksImage::ordinary_topic_record(id(1), true),
            record(format!("topic.origin.{}", id(1)), Some("event=restore".to_owned())),
            record("topic.former.name.a.b".to_owned(), Some(id(1).to_string())),
        ];
        for mark in &marks {
            image.replay(0, mark).expect("a record");
        }
        assert!(image.is_ordinary_topic("t.ottla-old") && image.configs.is_empty());
        assert_eq!(image.renamed_to("a.b").map(Str::as_str), Some("t.ottla-old"));
        let snapshot = image.to_records();
        assert!(marks.iter().all(|mark| snapshot.contains(mark)));
    }

    #[test]
    fn the_mark_of_a_changed_topic_keeps_its_stored_form() {
        let mut image = Image::default();
        image.replay(0, &topic("t.ottla-new", 1)).expect("a record");
        assert_eq!(image.topic_mark(id(1)), TopicMark::default());
        let other = id(2);
        let text = format!("copy={other},5 seal=7,9 renamed=3 replaced={other},4,12,800,crc32");
        let stored = |text: &str| record(format!("topic.change.{}", id(1)), Some(text.to_owned()));
        image.replay(0, &stored(&format!("{text} later=1"))).expect("a record");
        let mark = image.topic_mark(id(1));
        assert!(mark.is_sealed_by(7) && mark.renamed_epoch == Some(3) && image.configs.is_empty());
        assert!(image.to_records().contains(&stored(&text)));
    }

    #[test]
    fn the_last_batches_keep_their_stored_form() {
        let mut image = Image::default();
        let text = "batches=000000000000002affffffffffffffff";
        let stored = record(format!("topic.last.batches.{}", id(1)), Some(text.to_owned()));
        image.replay(0, &stored).expect("a record");
        let batches = image.marks.last_batches.get(&id(1)).expect("the batches");
        assert!(batches.0.iter().eq(&[42, u64::MAX]) && image.configs.is_empty());
        assert!(image.to_records().contains(&stored));
    }
}
