//! Moves dead letters back into the partitions that they came from.
//!
//! **Invariant:** a dead letter is deleted only after its copy is acknowledged. An interrupted
//! redrive can repeat records, but loses none.
//!
//! A log deletes only from its start. To take out single dead letters, those before them are
//! appended to their partition again. So no reader needs a list of what was redriven.
//!
//! Parked records need no copy: their leader delivers them again where they are.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use client_core::queue::{DEAD_LETTER_COPY, header};
use client_core::{
    Admin, BoxFuture, ConsumedRecord, Isolation, Partitions, Producer, ProducerConfig,
    ProducerRecord,
};
use wire::Str;
use wire::parked::Action;

use crate::delete::other_user;
use crate::peek::header_text;
use crate::reader::{self, Reader};
use crate::{Error, Queue, parked};

/// Topics limit the size of records; the producer only must not be stricter.
const RECORD_BYTES_MAX: usize = 16 << 20;
/// A step copies and deletes between this many and twice as many dead letters. Kafka has no lock
/// for this, so a redrive notices another by its deletions; steps of random length keep two from
/// making the same ones.
const STEP_MIN: usize = 100;
const SELECTED_MAX: usize = 100;

/// The plan of a redrive. Records that fail again while it runs stay dead letters.
pub struct Redrive {
    queue: Queue,
    spans: Partitions<Range<i64>>,
    /// The partitions and offsets to move, unless all of `spans` move.
    selected: Option<Vec<(i32, i64)>>,
    /// The dead letters to move, if they are parked.
    parked: parked::Offsets,
    pub records: i64,
    /// The dead letters that stay, but get new offsets.
    pub renumbered: i64,
    /// Whether other readers of the queue's topics may exist. They get the records again, too.
    pub has_shared_topics: bool,
}

impl Redrive {
    /// Plans to move at most `limit` dead letters, the oldest of each partition first.
    ///
    /// # Errors
    /// The queue has no dead letters with copies of its records.
    pub fn plan<'a>(
        admin: &'a Admin,
        queue: &'a Queue,
        limit: Option<u32>,
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            queue.check_complete()?;
            if queue.parks() {
                let mut offsets = parked::retained(admin, queue).await?;
                parked::truncate(&mut offsets, limit.map_or(i64::MAX, i64::from));
                return Ok(Self::of_parked(queue, offsets));
            }
            let topic = queue.dead_letters_name()?;
            if !queue.settings.is_true(DEAD_LETTER_COPY) {
                return Err(Error::Rejected(format!(
                    "the dead letters of {} have no keys or values, because {DEAD_LETTER_COPY} is false",
                    queue.name
                )));
            }
            let mut spans = reader::spans(admin, &[topic]).await?;
            let mut left = limit.map_or(i64::MAX, i64::from);
            for span in spans.values_mut() {
                span.end = span.start + (span.end - span.start).clamp(0, left);
                left -= span.end - span.start;
            }
            spans.retain(|_, span| !span.is_empty());
            let has_shared_topics = !queue.topics.iter().all(|topic| queue.settings.owns(topic));
            let records = reader::count(admin, &spans).await;
            let queue = queue.clone();
            Ok(Redrive {
                queue,
                spans,
                selected: None,
                parked: parked::Offsets::new(),
                records,
                renumbered: 0,
                has_shared_topics,
            })
        })
    }

    fn of_parked(queue: &Queue, parked: parked::Offsets) -> Self {
        Redrive {
            queue: queue.clone(),
            spans: Partitions::new(),
            selected: None,
            records: parked::count(&parked),
            parked,
            renumbered: 0,
            has_shared_topics: false,
        }
    }

    /// Plans to move only the dead letters with these partitions and offsets.
    ///
    /// # Errors
    /// One of them does not exist or cannot be moved, or another queue uses the dead letter topic.
    pub fn plan_selected<'a>(
        admin: &'a Admin,
        queue: &'a Queue,
        letters: &'a [(i32, i64)],
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            if letters.len() > SELECTED_MAX {
                return Err(Error::Rejected(format!("select at most {SELECTED_MAX} dead letters")));
            }
            let all = Self::plan(admin, queue, None).await?;
            if queue.parks() {
                return Ok(Self::of_parked(queue, parked::select(&all.parked, letters)?));
            }
            let topic = queue.dead_letters_name()?;
            let (mut spans, mut selected) = (Partitions::<Range<i64>>::new(), Vec::new());
            for &(partition, offset) in letters {
                let at = (topic.clone(), partition);
                let missing = || {
                    Error::Rejected(format!(
                        "{topic}-{partition} has no dead letter at offset {offset}"
                    ))
                };
                let whole = all.spans.get(&at).filter(|span| span.contains(&offset));
                let (start, end) = (whole.ok_or_else(missing)?.start, offset + 1);
                let mut reader = Reader::new(admin, &at, offset..end, Isolation::ReadUncommitted);
                let found = reader.next().await?;
                all.copy(found.first().ok_or_else(missing)?)?;
                let span = spans.entry(at).or_insert(start..end);
                span.end = span.end.max(end);
                if !selected.contains(&(partition, offset)) {
                    selected.push((partition, offset));
                }
            }
            let records = selected.len() as i64;
            let renumbered = (reader::count(admin, &spans).await - records).max(0);
            if renumbered > 0
                && let Some(other) = other_user(admin, queue, &topic).await?
            {
                return Err(Error::Rejected(format!(
                    "queue {other} also uses {topic}, so only its oldest dead letters can be moved"
                )));
            }
            Ok(Redrive { spans, selected: Some(selected), records, renumbered, ..all })
        })
    }

    fn moves(&self, letter: &ConsumedRecord) -> bool {
        self.selected.as_ref().is_none_or(|all| all.contains(&(letter.partition, letter.offset)))
    }

    /// A step either moves its dead letters or keeps them, so a denied write duplicates nothing.
    fn steps<'a>(&self, letters: &'a [ConsumedRecord], max: usize) -> Vec<&'a [ConsumedRecord]> {
        let runs = letters.chunk_by(|a, b| self.moves(a) == self.moves(b));
        runs.flat_map(|run| run.chunks(max)).collect()
    }

    /// Moves the dead letters, and returns their number.
    ///
    /// # Errors
    /// A dead letter is not this queue's, or cannot be written or deleted. The text says how many
    /// were moved.
    pub fn execute<'a>(&'a self, admin: &'a Admin) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async move {
            let mut moved = 0;
            match self.move_all(admin, &mut moved).await {
                Ok(()) => Ok(moved),
                Err(error) if moved == 0 => Err(error),
                Err(error) => {
                    Err(Error::Rejected(format!("stopped after {moved} records: {error}")))
                }
            }
        })
    }

    async fn move_all(&self, admin: &Admin, moved: &mut u64) -> Result<(), Error> {
        if self.queue.parks() {
            return parked::unpark(admin, &self.queue, Action::Redrive, &self.parked, moved).await;
        }
        let config = ProducerConfig {
            linger: Duration::from_millis(5),
            request_size_max: RECORD_BYTES_MAX,
            may_create_topics: false,
            ..ProducerConfig::default()
        };
        let producer = Producer::new(admin.cluster(), config);
        for (at, span) in &self.spans {
            // This deletes nothing, but fails before any copy is written if deleting is denied.
            let mut start = reader::delete_in(admin, at, span.start).await?;
            let mut reader = Reader::new(admin, at, start..span.end, Isolation::ReadUncommitted);
            loop {
                let letters = reader.next().await?;
                if letters.is_empty() {
                    break;
                }
                let extra = admin.cluster().env().random().below(STEP_MIN as u64) as usize;
                for letters in self.steps(&letters, STEP_MIN + extra) {
                    if reader::delete_in(admin, at, start).await? > start {
                        return Err(Error::Rejected(format!(
                            "another redrive, a purge or retention is deleting the dead letters \
                             in {}; after two redrives at once, the queue may have some records twice",
                            at.0
                        )));
                    }
                    let (copied, rest) = letters.split_at(self.send(&producer, letters).await?);
                    if let Some(last) = copied.last() {
                        start = last.offset + 1;
                        reader::delete_in(admin, at, start).await?;
                    }
                    *moved += copied.iter().filter(|letter| self.moves(letter)).count() as u64;
                    rest.first().map(|letter| self.copy(letter)).transpose()?;
                }
            }
        }
        Ok(())
    }

    /// Writes copies up to the first dead letter that has none. Returns their number.
    async fn send(&self, producer: &Producer, letters: &[ConsumedRecord]) -> Result<usize, Error> {
        let mut deliveries = Vec::new();
        for copy in letters.iter().map_while(|letter| self.copy(letter).ok()) {
            deliveries.push(producer.send(copy).await?);
        }
        let count = deliveries.len();
        for delivery in deliveries {
            delivery.settled().await.map_err(Arc::unwrap_or_clone)?;
        }
        Ok(count)
    }

    fn copy(&self, letter: &ConsumedRecord) -> Result<ProducerRecord, Error> {
        if !self.moves(letter) {
            return Ok(ProducerRecord {
                topic: letter.topic.clone(),
                partition: Some(letter.partition),
                timestamp: (letter.timestamp >= 0).then_some(letter.timestamp),
                key: letter.key.clone(),
                value: letter.value.clone(),
                headers: letter.headers.clone(),
            });
        }
        let rejected = |reason: &str| {
            let ConsumedRecord { topic, partition, offset, .. } = letter;
            Error::Rejected(format!("offset {offset} of {topic}-{partition} {reason}"))
        };
        let is_own = header_text(letter, header::GROUP) == Some(&self.queue.name);
        let topic = header_text(letter, header::TOPIC);
        let topic =
            topic.filter(|topic| is_own && self.queue.topics.iter().any(|own| own == topic));
        let partition = header_text(letter, header::PARTITION).and_then(|text| text.parse().ok());
        let (Some(topic), Some(partition)) = (topic, partition) else {
            return Err(rejected(&format!("is not a dead letter of queue {}", self.queue.name)));
        };
        let mut headers = letter.headers.clone();
        headers.retain(|it| !it.key.starts_with(header::DEAD_LETTER_PREFIX.as_bytes()));
        if letter.key.is_none() && letter.value.is_none() && headers.is_empty() {
            return Err(rejected("has no copy of its record"));
        }
        let (topic, key, value) = (Str::copy_from(topic), letter.key.clone(), letter.value.clone());
        Ok(ProducerRecord {
            topic,
            partition: Some(partition),
            timestamp: None,
            key,
            value,
            headers,
        })
    }
}
