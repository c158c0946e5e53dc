//! Deletes a queue: its group, its settings, and the topics that only it uses.

use std::time::Duration;

use client_core::{Admin, BoxFuture, ErrorCode};
use wire::Str;

use crate::describe::all_settings;
use crate::{Error, Queue, amqp, settings};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The bits of Delete and AlterConfigs in "authorized operations".
const GROUP_OPERATIONS: i32 = (1 << 6) | (1 << 11);

/// The plan to delete a queue.
pub struct Deletion {
    queue: Queue,
    /// The topics that are deleted with their records.
    pub topics: Vec<String>,
    pub kept_topics: Vec<String>,
    /// The topics bypass the trash.
    pub erases: bool,
}

impl Deletion {
    /// Plans the deletion, and changes nothing.
    ///
    /// # Errors
    /// The queue has consumers, or belongs to the AMQP server.
    pub fn plan<'a>(admin: &'a Admin, queue: &'a Queue) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let name = &queue.name;
            queue.check_complete()?;
            if queue.is_amqp || amqp::has_queue(admin, &queue.group()).await? {
                let text = format!(
                    "{name} belongs to the AMQP server; delete it with an AMQP client or \
                     `ottla queue amqp delete`"
                );
                return Err(Error::Rejected(text));
            }
            if queue.consumers != Some(0) {
                return Err(Error::Rejected(format!(
                    "queue {name} has consumers; stop them first"
                )));
            }
            let (mut topics, mut kept_topics) = (Vec::new(), Vec::new());
            for topic in queue.topics.iter().chain(&queue.dead_letter_topic) {
                let is_own = queue.settings.owns(topic) || *topic == format!("dlq.{name}");
                if is_own && other_user(admin, queue, topic).await?.is_none() {
                    topics.push(topic.clone())
                } else {
                    kept_topics.push(topic.clone())
                }
            }
            Ok(Deletion { queue: queue.clone(), topics, kept_topics, erases: false })
        })
    }

    /// Deletes the queue.
    ///
    /// # Errors
    /// A step was rejected. The deletion can be planned again.
    pub fn execute<'a>(&'a self, admin: &'a Admin) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let (cluster, group) = (admin.cluster(), self.queue.group());
            let allowed = admin.share_group_operations(&group).await?;
            if allowed.is_some_and(|bits| (bits & GROUP_OPERATIONS) != GROUP_OPERATIONS) {
                return Err(Error::Rejected(format!(
                    "deleting queue {group} requires the Delete and AlterConfigs permissions on \
                     its group; nothing was deleted"
                )));
            }
            // The topics go first, because only the settings say which they are.
            let topics: Vec<Str> = self.topics.iter().map(|topic| Str::copy_from(topic)).collect();
            if !topics.is_empty() {
                let deletion = if self.erases {
                    admin.erase_topics(&topics)
                } else {
                    admin.delete_topics(&topics)
                };
                for (_, deleted) in deletion.await? {
                    ignoring(ErrorCode::UnknownTopicOrPartition, deleted)?;
                }
            }
            let changes = self.queue.settings.0.keys().map(|name| (name.clone(), None)).collect();
            settings::write(admin, &self.queue.name, &changes).await?;
            let deadline = cluster.env().now() + cluster.config().api_timeout;
            loop {
                match admin.delete_group(&group).await {
                    // The member that pushes leaves when its requests have ended.
                    Err(client_core::Error::Refused { code: ErrorCode::NonEmptyGroup, .. })
                        if cluster.env().now() < deadline => {}
                    deleted => return Ok(ignoring(ErrorCode::GroupIdNotFound, deleted)?),
                }
                cluster.env().sleep(POLL_INTERVAL).await;
            }
        })
    }
}

/// Another queue, among those that the client may see, that reads or dead-letters into a topic.
pub(crate) async fn other_user(
    admin: &Admin,
    queue: &Queue,
    topic: &str,
) -> Result<Option<Str>, Error> {
    let mut all = all_settings(admin, true).await?.into_iter();
    Ok(all.find_map(|(name, settings)| {
        let settings = settings.ok().filter(|_| name != *queue.name)?;
        let mut used = settings.topics().chain(settings.dead_letter_topic());
        used.any(|used| used == topic).then_some(name)
    }))
}

fn ignoring(
    ignored: ErrorCode,
    result: Result<(), client_core::Error>,
) -> Result<(), client_core::Error> {
    match result {
        Err(client_core::Error::Refused { code, .. }) if code == ignored => Ok(()),
        result => result,
    }
}
