//! Serializes records and hands them to the collector.

use std::sync::Arc;

use super::Operator;
use crate::error::{Result, catch_panic};
use crate::object::{AnySerde, Object};
use crate::record::Message;
use crate::{BoxError, Context, DeferredPartitioner, Error, ErrorKind, OutputRecord, Partitioning};

pub(crate) type TopicExtractor = Arc<dyn Fn(&Message) -> String + Send + Sync>;

/// Gets the topic, the record and the topic's partition count.
pub(crate) type PartitionFn = Arc<dyn Fn(&str, &Message, i32) -> Option<i32> + Send + Sync>;

#[derive(Clone, Default)]
pub(crate) enum Partitioner {
    #[default]
    ByKey,
    /// A record without a key goes to the partition of its task.
    ByKeyOrTask,
    Custom(PartitionFn),
    /// The value says where it goes.
    ByValue(fn(&Object) -> Option<i32>),
}

#[derive(Clone)]
pub(crate) struct Sink {
    pub topic: Arc<str>,
    pub extractor: Option<TopicExtractor>,
    pub key: AnySerde,
    pub value: AnySerde,
    pub partitioner: Partitioner,
    pub buffers: [Vec<u8>; 2],
}

impl Operator for Sink {
    fn process(&mut self, message: Message, cx: &mut Context<'_>) -> Result<()> {
        if let Some(extract) = &self.extractor {
            let topic = extract(&message);
            if *self.topic != *topic {
                self.topic = topic.into();
            }
        }
        catch_panic(ErrorKind::Serialization, || self.send(&message, cx))
    }
}

impl Sink {
    fn send(&mut self, message: &Message, cx: &mut Context<'_>) -> Result<()> {
        let (topic, [key, value]) = (&self.topic, &mut self.buffers);
        let mut deferred: Option<DeferredPartitioner> = None;
        let explicit = match &self.partitioner {
            Partitioner::ByKey | Partitioner::ByKeyOrTask => None,
            Partitioner::ByValue(partition) => message.value.as_ref().and_then(partition),
            Partitioner::Custom(partition) => match cx.out.partition_count(topic) {
                Some(count) => choose(partition, topic, message, count)?,
                None => {
                    let (partition, topic, message) =
                        (Arc::clone(partition), Arc::clone(topic), message.clone());
                    deferred =
                        Some(Box::new(move |count| choose(&partition, &topic, &message, count)));
                    None
                }
            },
        };
        let key = serialize(&self.key, topic, message.key.as_ref(), key, "key")?;
        let value = serialize(&self.value, topic, message.value.as_ref(), value, "value")?;
        cx.task.pieces.count(key, value);
        let partition = match (explicit, key) {
            (Some(partition), _) => Partitioning::Exact(partition),
            (None, Some(key)) => Partitioning::Hash(self.key.partition_key(key)),
            (None, None) if matches!(self.partitioner, Partitioner::ByKeyOrTask) => {
                let count = cx.out.partition_count(topic);
                let own = count.and_then(|count| cx.task_id().partition.checked_rem(count));
                own.map_or(Partitioning::Any, Partitioning::Exact)
            }
            (None, None) => Partitioning::Any,
        };
        let (timestamp, headers) = (message.timestamp, &message.headers);
        let changelog_of = None;
        let record =
            OutputRecord { topic, partition, key, value, timestamp, headers, changelog_of };
        let sent = match deferred {
            None => cx.send_with_origin(record),
            Some(partitioner) => cx.out.defer(record, partitioner),
        };
        sent.map_err(|cause| unsent(ErrorKind::Serialization, topic, cause))
    }
}

fn choose(
    partition: &PartitionFn,
    topic: &str,
    message: &Message,
    count: i32,
) -> Result<Option<i32>> {
    match catch_panic(ErrorKind::Serialization, || Ok(partition(topic, message, count)))? {
        Some(chosen) if !(0..count).contains(&chosen) => Err(Error::new(
            ErrorKind::Serialization,
            format_args!("the partitioner chose {chosen}, but {topic} has {count}"),
        )),
        chosen => Ok(chosen),
    }
}

pub(crate) fn unsent(kind: ErrorKind, topic: &str, cause: BoxError) -> Error {
    Error::wrap(kind, &format_args!("cannot send a record to {topic}"), cause)
}

fn serialize<'a>(
    serde: &AnySerde,
    topic: &str,
    data: Option<&Object>,
    buffer: &'a mut Vec<u8>,
    what: &str,
) -> Result<Option<&'a [u8]>> {
    let Some(data) = data.map(Object::any).filter(|data| !serde.is_null(*data)) else {
        return Ok(None);
    };
    buffer.clear();
    serde.serialize(topic, data, buffer).map_err(|cause| {
        let what = format!("cannot serialize the {what} for topic {topic}");
        Error::wrap(ErrorKind::Serialization, &what, cause)
    })?;
    Ok(Some(buffer))
}
