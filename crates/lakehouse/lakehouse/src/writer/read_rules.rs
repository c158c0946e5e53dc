//! Applies the schemas' rules for readers before records are mapped. Positions keep referring to the
//! stored records.

use std::collections::BTreeMap;

use bytes::Bytes;
use client_core::Record;
use schema_client::{Client, Part, ReadError, ReadRules, Records, schema_header};

use super::Job;
use crate::error::Error;

/// The records with rules that are handled without yielding.
const RECORDS_PER_TURN: usize = 64;

/// What the rules have made of a record.
pub(super) enum Outcome {
    Changed(Record),
    /// For the errors table, the record has an empty value: nothing has masked the stored one, and a
    /// null would be a tombstone.
    Rejected(Record, String),
    /// Neither it nor any later one can be mapped.
    Failed(Error),
}

pub(super) struct Rules {
    /// Without one, the mapper stops at a record that needs a schema.
    registry: Option<Client>,
    known: ReadRules,
    /// By offset, for the records of the last [`Rules::apply`] that are not mapped as stored.
    outcomes: BTreeMap<i64, Outcome>,
}

impl Rules {
    pub(super) fn new(job: &Job) -> Self {
        Self {
            registry: (job.shared.registries)(&job.settings).ok().flatten(),
            known: ReadRules::for_rows(&job.shared.env),
            outcomes: BTreeMap::new(),
        }
    }

    pub(super) fn outcome(&self, record: &Record) -> Option<&Outcome> {
        self.outcomes.get(&record.offset)
    }

    /// Returns the record as it may be written to a table.
    pub(super) fn visible<'a>(&'a self, record: &'a Record) -> &'a Record {
        match self.outcome(record) {
            Some(Outcome::Changed(visible) | Outcome::Rejected(visible, _)) => visible,
            Some(Outcome::Failed(_)) | None => record,
        }
    }

    /// Takes the next records of one partition.
    pub(super) async fn apply(&mut self, job: &Job, records: &[Record]) {
        self.outcomes.clear();
        let Some(client) = &self.registry else { return };
        for record in records {
            let outcome = match self.changed(client, &job.settings.topic, record).await {
                Ok(None) => continue,
                Ok(Some(value)) => {
                    Outcome::Changed(Record { value: Some(value), ..record.clone() })
                }
                Err(ReadError::Record(reason)) => Outcome::Rejected(
                    Record { value: Some(Bytes::new()), ..record.clone() },
                    reason,
                ),
                Err(ReadError::Unavailable(reason)) => {
                    Outcome::Failed(Error::Retry(format!("Schema Registry: {reason}")))
                }
                Err(ReadError::Blocked(reason)) => {
                    Outcome::Failed(Error::Stop(format!("{reason}; then run `ottla table resume`")))
                }
            };
            let is_last = matches!(outcome, Outcome::Failed(_));
            self.outcomes.insert(record.offset, outcome);
            if is_last {
                break;
            }
            if self.outcomes.len().is_multiple_of(RECORDS_PER_TURN) {
                job.shared.lake().give_way().await;
            }
        }
    }

    /// Returns the new value. No rule may change a key.
    async fn changed(
        &self,
        client: &Client,
        topic: &str,
        record: &Record,
    ) -> Result<Option<Bytes>, ReadError> {
        if let Some(key) = &record.key {
            let header = schema_header(Part::Key, &record.headers);
            self.known.apply(client, topic, Part::Key, key, header).await?;
        }
        let Some(value) = &record.value else { return Ok(None) };
        let header = schema_header(Part::Value, &record.headers);
        // The mapper reads a value without a schema ID by the subject's latest version.
        let records = Records::like(topic, Part::Value, value, header);
        self.known.find(client, records, None).await?.map_or(Ok(None), |it| it.apply(value, header))
    }
}
