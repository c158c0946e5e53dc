//! Foreign-key joins. A left row subscribes to its foreign key through one internal topic; the
//! right table's task keeps the subscription and responds through another, now and on each change.
//!
//! The keys of the subscription store are the foreign key's length, that key, and the primary key.

use std::sync::Arc;
use std::task::Waker;

use super::subscription::{Hash, Instruction, Response, Subscription, murmur3};
use super::view::Lookup;
use super::{Joiner, KeySelector, Lookups, Operator, Step, Timing, serialize_for, step};
use crate::error::Result;
use crate::object::{AnySerde, Object};
use crate::record::Message;
use crate::store::{Cursor, DATA, Stored, concat};
use crate::task::{Calls, Unfinished};
use crate::topology::{StoreId, Wiring};
use crate::{Context, Error, ErrorKind};

#[derive(Clone)]
pub(crate) struct ForeignKeyJoin {
    pub left_join: bool,
    pub select: KeySelector,
    pub joiner: Joiner,
    pub primary_key: AnySerde,
    pub foreign_key: AnySerde,
    pub left_value: AnySerde,
    pub store: StoreId,
    /// The subscription topic, without the application id.
    pub topic: String,
}

/// The join in one task.
pub(crate) struct Wired {
    join: ForeignKeyJoin,
    /// What the serdes of the primary key, the foreign key and the left value get as the topic.
    topics: [String; 3],
    versioned: bool,
}

impl ForeignKeyJoin {
    pub(crate) fn wire(&self, wiring: &Wiring<'_>) -> Arc<Wired> {
        let topic = |suffix| format!("{}-{}-{suffix}", wiring.application_id, self.topic);
        let topics = ["pk", "fk", "vh"].map(topic);
        Arc::new(Wired { join: self.clone(), topics, versioned: wiring.versioned_input })
    }
}

impl Wired {
    fn hash(&self, value: Option<&Object>) -> Result<Hash> {
        let bytes = value.map(|value| serialize_for(&self.join.left_value, &self.topics[2], value));
        Ok(bytes.transpose()?.map(|bytes| murmur3(&bytes)))
    }

    /// What the store keys of a foreign key's subscriptions start with.
    fn prefix(&self, foreign_key: &Object) -> Result<Vec<u8>> {
        let bytes = serialize_for(&self.join.foreign_key, &self.topics[1], foreign_key)?;
        Ok([&(bytes.len() as u32).to_be_bytes()[..], &bytes].concat())
    }

    fn response(
        &self,
        to: &Subscription,
        value: Option<Object>,
        cause: &Message,
    ) -> Result<Message> {
        let key = self.join.primary_key.deserialize(&self.topics[0], &to.primary_key);
        let key = key.map_err(|cause| {
            Error::wrap(ErrorKind::Store, &"cannot deserialize a subscription's key", cause)
        })?;
        let response = Response { hash: to.hash, value, partition: to.partition };
        Ok(cause.derive(key, Some(Object::new(response))))
    }

    /// Turns a change of the left table into subscriptions.
    pub(crate) fn subscribe(self: Arc<Self>) -> Step {
        step(move |change, cx| {
            let Some(key) = change.key.as_ref().filter(|_| change.latest || !self.versioned) else {
                return cx.drop_record();
            };
            let select = |value: &Object| (self.join.select)(Some(key), value);
            let old = change.old.as_ref().and_then(select);
            let new = change.value.as_ref().and_then(select);
            let moved = match (&old, &new) {
                (Some(old), Some(new)) => self.prefix(old)? != self.prefix(new)?,
                (old, _) => old.is_some(),
            };
            let (leave, enter) = match &new {
                _ if change.old.is_none() && change.value.is_none() => return Ok(()),
                _ if self.join.left_join => (Instruction::Delete, Some(Instruction::RespondAlways)),
                Some(_) if moved => (Instruction::Delete, Some(Instruction::RespondAlways)),
                Some(_) => (Instruction::Delete, Some(Instruction::RespondIfPresent)),
                None => (Instruction::DeleteAndRespond, None),
            };
            if enter.is_none() && change.value.is_some() {
                cx.drop_record()?;
            }
            let hash = self.hash(change.value.as_ref())?;
            let primary_key = serialize_for(&self.join.primary_key, &self.topics[0], key)?;
            let partition = Some(cx.task.id.partition);
            let mut send = |foreign_key, instruction| {
                let primary_key = primary_key.clone();
                let subscription = Subscription { hash, instruction, primary_key, partition };
                cx.forward(change.derive(foreign_key, Some(Object::new(subscription))))
            };
            if moved {
                send(old, leave)?;
            }
            enter.map_or(Ok(()), |instruction| send(new, instruction))
        })
    }

    /// Keeps or deletes a subscription, on the right table's side.
    pub(crate) fn receive(self: Arc<Self>) -> Step {
        step(move |record, cx| {
            let Some(value) = &record.value else { return cx.drop_record() };
            let subscription: &Subscription = value.get();
            let Some(foreign_key) = &record.key else {
                let respond = subscription.instruction == Instruction::RespondAlways;
                return if respond { cx.forward(record) } else { cx.drop_record() };
            };
            let key = concat(&[&[DATA], &self.prefix(foreign_key)?, &subscription.primary_key]);
            let keep = matches!(
                subscription.instruction,
                Instruction::RespondAlways | Instruction::RespondIfPresent
            );
            let stored = keep.then(|| {
                let mut bytes = Vec::new();
                subscription.encode(&mut bytes);
                Stored::new(record.timestamp, &bytes)
            });
            cx.put(self.join.store, &key, stored)?;
            cx.forward(record)
        })
    }

    /// Tells the next subscriber about a change. Returns false after the last.
    fn notify(&self, work: &mut Notification, cx: &mut Context<'_>) -> Result<bool> {
        let Notification { change, subscribers } = work;
        let Some((_, stored)) = subscribers.next(cx.store(self.join.store))? else {
            return Ok(false);
        };
        let corrupt = || cx.store(self.join.store).descriptor.corrupt();
        let subscription = Subscription::decode(stored.value()).ok_or_else(corrupt)?;
        cx.forward(self.response(&subscription, change.value.clone(), change)?).map(|()| true)
    }
}

struct Notification {
    change: Message,
    subscribers: Cursor,
}

/// Tells the subscribers about the changes of the right table.
pub(crate) struct Publish {
    join: Arc<Wired>,
    unfinished: Unfinished<Notification>,
}

impl Publish {
    pub(crate) fn new(join: Arc<Wired>) -> Self {
        Self { join, unfinished: Unfinished::default() }
    }
}

impl Operator for Publish {
    fn process(&mut self, change: Message, cx: &mut Context<'_>) -> Result<()> {
        let Self { join, unfinished } = self;
        let Some(key) = change.key.as_ref().filter(|_| change.latest || !join.versioned) else {
            return cx.drop_record();
        };
        let subscribers = Cursor::prefix(&join.prefix(key)?);
        unfinished.begin(Notification { change, subscribers }, &|it, cx| join.notify(it, cx), cx)
    }

    fn poll(&mut self, _: &Waker, cx: &mut Context<'_>) -> Result<()> {
        let Self { join, unfinished } = self;
        unfinished.resume(&|it, cx| join.notify(it, cx), cx)
    }

    fn report(&self, calls: &mut Calls) {
        self.unfinished.report(calls);
    }

    fn timing(&self) -> Timing {
        Timing::Immediate
    }
}

/// Responds to a subscription with the current value of the right table.
pub(crate) struct Respond(pub Arc<Wired>, pub Box<dyn Lookup>);

impl Operator for Respond {
    fn process(&mut self, record: Message, cx: &mut Context<'_>) -> Result<()> {
        let Some(subscription) = record.value.as_ref().map(Object::get::<Subscription>) else {
            return Ok(());
        };
        let found = record.key.as_ref().map_or(Ok(None), |key| self.1.get(key, None, cx))?;
        let (value, timestamp) = found.unzip();
        let value = match subscription.instruction {
            Instruction::Delete => return Ok(()),
            Instruction::RespondIfPresent if value.is_none() => return Ok(()),
            Instruction::DeleteAndRespond => None,
            _ => value,
        };
        let response = self.0.response(subscription, value, &record)?;
        cx.forward(response.at(record.timestamp.max(timestamp.unwrap_or(-1))))
    }

    fn init(&mut self, cx: &mut Context<'_>) -> Result<()> {
        self.1.init(cx)
    }

    fn lookups(&self) -> Option<Lookups> {
        Some(Lookups::Forwarded)
    }
}

/// Joins a response with the left row, unless that has changed since it subscribed.
pub(crate) struct Resolve(pub Arc<Wired>, pub Box<dyn Lookup>);

impl Operator for Resolve {
    fn process(&mut self, mut record: Message, cx: &mut Context<'_>) -> Result<()> {
        let (Some(key), Some(response)) = (&record.key, record.value.take()) else {
            return cx.drop_record();
        };
        let Response { hash, value: right, .. } = response.get();
        let left = self.1.get(key, None, cx)?.map(|(left, _)| left);
        if self.0.hash(left.as_ref())? != *hash {
            return cx.drop_record();
        }
        if left.is_some() && (right.is_some() || self.0.join.left_join) {
            record.value = (self.0.join.joiner)(Some(key), left.as_ref(), right.as_ref());
        }
        cx.forward(record)
    }

    fn init(&mut self, cx: &mut Context<'_>) -> Result<()> {
        self.1.init(cx)
    }

    fn lookups(&self) -> Option<Lookups> {
        Some(Lookups::Forwarded)
    }
}
