//! The responses that a stream gets from leaders, and lost locks.

use std::collections::BTreeSet;
use std::time::Duration;

use wire::extension::Extension;
use wire::extensions::QueueProbe;
use wire::messages::share_fetch_response::PartitionData;
use wire::{ErrorCode, Str, Uuid};

use super::super::answer::{Delivered, is_of_session};
use super::ShareEvent;
use super::link::{Offsets, Reply};
use super::task::{StreamTask, key_of};
use crate::error::{Error, check};

impl StreamTask {
    pub(super) fn take_reply(&mut self, leader: i32, reply: Reply) -> Result<(), Error> {
        let (code, message, lock_ms) = match &reply {
            Reply::Fetched(r, _) => (r.error_code, &r.error_message, r.acquisition_lock_timeout_ms),
            Reply::Acknowledged(r, _) => {
                (r.error_code, &r.error_message, r.acquisition_lock_timeout_ms)
            }
        };
        if let Err(error) = check(code, message.as_deref()) {
            self.drop_link(leader, &error);
            return if error.may_pass() || is_of_session(&error) { Ok(()) } else { Err(error) };
        }
        self.retries.remove(&leader);
        let renew_at =
            self.now() + Duration::from_millis(u64::from(lock_ms.unsigned_abs()).max(300) / 3);
        if let Some(link) = self.links.get_mut(&leader) {
            link.renew_at.get_or_insert(renew_at);
        }
        match reply {
            Reply::Fetched(response, is_single) => {
                if let Some(link) = self.links.get_mut(&leader) {
                    link.is_queue =
                        QueueProbe::from_tags(&response.unknown_tagged_fields).is_some();
                }
                for topic in response.responses {
                    let Some(name) = self.name_of(topic.topic_id) else { continue };
                    for partition in topic.partitions {
                        self.take_partition(leader, &name, partition)?;
                    }
                }
                let has_failed = self.links.get(&leader).is_none_or(|it| it.paused_until.is_some());
                if let Some(single) =
                    self.single_fetches.front_mut().filter(|_| is_single && !has_failed)
                {
                    single.asked.insert(leader);
                }
            }
            Reply::Acknowledged(response, mut renewed) => {
                for topic in response.responses {
                    let Some(name) = self.name_of(topic.topic_id) else { continue };
                    for refused in topic.partitions.iter().filter(|it| it.error_code != 0) {
                        let at = (name.clone(), refused.partition_index);
                        tracing::debug!(code = refused.error_code, "cannot acknowledge in {at:?}");
                        self.lose(leader, renewed.remove_entry(&at).into_iter().collect());
                    }
                }
            }
        }
        Ok(())
    }

    fn name_of(&self, id: Uuid) -> Option<Str> {
        self.ids.iter().find_map(|(name, known)| (*known == id).then(|| name.clone()))
    }

    fn take_partition(
        &mut self,
        leader: i32,
        name: &Str,
        data: PartitionData,
    ) -> Result<(), Error> {
        let at = (name.clone(), data.partition_index);
        if let Err(error) = check(data.error_code, data.error_message.as_deref()) {
            if matches!(error, Error::Refused { code: ErrorCode::TopicAuthorizationFailed, .. }) {
                return Err(error);
            }
            tracing::debug!("cannot fetch {at:?}: {error}");
            self.pause(leader);
            return Ok(());
        }
        let Delivered { records, missing, failed } = Delivered::read(name, data, &self.config);
        if let Some(error) = failed {
            tracing::warn!("{error}");
            self.pause(leader);
        }
        let now = self.now();
        for (offset, kind) in missing {
            self.acknowledge(leader, (at.clone(), offset), kind, now);
        }
        // A record that comes again has lost its lock.
        let holders: Vec<i32> = self.links.keys().copied().collect();
        for holder in holders {
            let locked = self.links.get(&holder).and_then(|link| link.locked.get(&at));
            let offsets = records.iter().map(|record| record.offset);
            let again = offsets.filter(|offset| locked.is_some_and(|all| all.contains(offset)));
            let again: BTreeSet<i64> = again.collect();
            if !again.is_empty() {
                self.lose(holder, Offsets::from([(at.clone(), again)]));
            }
        }
        if let Some(link) = self.links.get_mut(&leader) {
            link.locked.entry(at).or_default().extend(records.iter().map(|record| record.offset));
            self.surplus.extend(records.into_iter().map(|record| (leader, record)));
        }
        Ok(())
    }

    /// Delays the next fetch from a leader, and looks for new leaders meanwhile.
    fn pause(&mut self, leader: i32) {
        self.refresh_soon();
        let until = self.now() + self.config.retry_backoff;
        if let Some(link) = self.links.get_mut(&leader) {
            link.paused_until = Some(until);
        }
    }

    /// Closes a connection, which releases its records.
    pub(super) fn drop_link(&mut self, leader: i32, why: &dyn std::fmt::Display) {
        let (now, group) = (self.now(), self.config.group_id.clone().unwrap_or_default());
        let log = self.retries.entry(leader).or_default();
        log.failed(now, format_args!("share session of {group} with broker {leader}: {why}"));
        if let Some(link) = self.links.remove(&leader) {
            self.lose(leader, link.locked);
        }
        self.failed.insert(leader);
        self.refresh_soon();
    }

    /// Forgets records of a leader, and tells the caller about those that it holds.
    fn lose(&mut self, leader: i32, lost: Offsets) {
        for (partition, offsets) in lost {
            let link = self.links.get_mut(&leader);
            if let Some(locked) = link.and_then(|link| link.locked.get_mut(&partition)) {
                locked.retain(|offset| !offsets.contains(offset));
            }
            self.surplus.retain(|(from, record)| {
                let (at, offset) = key_of(record);
                *from != leader || at != partition || !offsets.contains(&offset)
            });
            let mut offsets: Vec<i64> = offsets.into_iter().collect();
            offsets.retain(|offset| {
                let key = (partition.clone(), *offset);
                self.held.get(&key) == Some(&leader) && self.held.remove(&key).is_some()
            });
            if !offsets.is_empty() {
                let event = ShareEvent::Lost { partition, offsets };
                self.mailbox.tell_stream(|mail| mail.events.push_back(event));
            }
        }
    }
}
