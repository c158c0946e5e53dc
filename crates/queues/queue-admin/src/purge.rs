//! Discards the unfinished records of a queue, or its dead letters.

use client_core::{Admin, BoxFuture, ErrorCode, Partitions};
use wire::Str;
use wire::parked::Action;

use crate::delete::other_user;
use crate::{Error, Queue, parked, reader};

/// The plan of a purge. Records that are written after it was made stay.
pub struct Purge {
    queue: Queue,
    ends: Partitions<i64>,
    pub records: i64,
    /// Whether records are deleted from the topics. Otherwise only the queue skips them.
    pub deletes_records: bool,
    /// The deleted records are erased. Otherwise the purge is rejected if the trash cannot keep them.
    pub erases: bool,
}

impl Purge {
    /// Plans to discard the unfinished records.
    ///
    /// # Errors
    /// The queue shares its topics and has consumers, or has parked records.
    pub fn plan<'a>(admin: &'a Admin, queue: &'a Queue) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            queue.check_complete()?;
            if !queue.parked.is_empty() {
                return Err(Error::Rejected(format!(
                    "a purge would also discard the dead letters of queue {}, which are parked in \
                     its topic; first redrive or purge those",
                    queue.name
                )));
            }
            let mut deletes_records = true;
            for topic in &queue.topics {
                deletes_records &=
                    queue.settings.owns(topic) && other_user(admin, queue, topic).await?.is_none();
            }
            let spans = reader::spans(admin, &queue.topic_names()).await?;
            let ends = spans.into_iter().map(|(at, span)| (at, span.end)).collect();
            deletes_records = deletes_records && !has_group_behind(admin, &ends).await?;
            let is_pushing = queue.push.is_some() && !queue.settings.is_true("push.paused");
            if !deletes_records && (queue.consumers > Some(0) || is_pushing) {
                return Err(is_active(queue));
            }
            let records = queue.depth.unwrap_or_default();
            Ok(Purge { queue: queue.clone(), ends, records, deletes_records, erases: false })
        })
    }

    /// Plans to delete the dead letters.
    ///
    /// # Errors
    /// The queue has no dead letter topic of its own.
    pub fn plan_dead_letters<'a>(
        admin: &'a Admin,
        queue: &'a Queue,
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            queue.check_complete()?;
            if queue.parks() {
                return Ok(Purge {
                    queue: queue.clone(),
                    ends: Partitions::new(),
                    records: parked::count(&queue.parked),
                    deletes_records: false,
                    erases: false,
                });
            }
            let topic = queue.dead_letters_name()?;
            if let Some(other) = other_user(admin, queue, &topic).await? {
                return Err(Error::Rejected(format!("queue {other} also uses the topic {topic}")));
            }
            let spans = reader::spans(admin, &[topic]).await?;
            let records = reader::count(admin, &spans).await;
            let ends = spans.into_iter().map(|(at, span)| (at, span.end)).collect();
            Ok(Purge { queue: queue.clone(), ends, records, deletes_records: true, erases: false })
        })
    }

    /// The topics that have the records.
    pub fn topics(&self) -> Vec<Str> {
        let mut topics = Vec::from_iter(self.ends.keys().map(|(topic, _)| topic.clone()));
        topics.dedup();
        topics
    }

    /// # Errors
    /// The records are to be erased, but stay in their topic.
    pub fn check(&self) -> Result<(), Error> {
        if !self.erases || self.deletes_records {
            return Ok(());
        }
        Err(Error::Rejected(format!(
            "a purge cannot erase these records of queue {}: they share their topic with other \
             readers or records, and stay in it; erase them with `ottla topic trim --erase`",
            self.queue.name
        )))
    }

    /// Purges the records.
    ///
    /// # Errors
    /// The cluster rejects it, perhaps after some partitions were purged.
    pub fn execute<'a>(&'a self, admin: &'a Admin) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.check()?;
            // Only the plan for dead letters accepts a queue with parked records.
            let queue = &self.queue;
            parked::unpark(admin, queue, Action::Purge, &queue.parked, &mut 0).await?;
            if self.ends.is_empty() {
                return Ok(());
            }
            if self.deletes_records {
                return reader::delete_below(admin, self.ends.clone(), self.erases).await;
            }
            match admin.alter_share_group_offsets(&self.queue.group(), &self.ends).await {
                Err(client_core::Error::Refused { code: ErrorCode::NonEmptyGroup, .. }) => {
                    Err(is_active(&self.queue))
                }
                altered => {
                    altered?;
                    // This makes the leaders notice the reset, so that their metrics show it.
                    _ = admin.queue_stats(&self.queue.group(), &self.queue.topic_names()).await;
                    Ok(())
                }
            }
        })
    }
}

/// Whether a consumer group, among those that the client may see, has not read up to `ends`.
async fn has_group_behind(admin: &Admin, ends: &Partitions<i64>) -> Result<bool, Error> {
    let mut groups = admin.list_groups(&[], &[]).await?;
    groups.retain(|group| !group.group_type.eq_ignore_ascii_case("share"));
    for group in groups {
        let offsets = admin.group_offsets(&group.group_id, None).await?;
        if ends.iter().any(|(at, end)| offsets.get(at).is_some_and(|it| it.offset < *end)) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn is_active(queue: &Queue) -> Error {
    Error::Rejected(format!(
        "queue {} shares its topic, so a purge resets its offsets; first stop its consumers and \
         pause its push subscription",
        queue.name
    ))
}
