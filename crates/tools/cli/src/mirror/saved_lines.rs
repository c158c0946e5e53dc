//! The saved records that `ottla mirror replay` reads, from a failover's topic or from a file.

use std::fmt::Display;
use std::io;

use client_core::Cluster;
use kafka_tools::error::Error;
use mirror::RemovedRecords;

use super::failed;

pub(super) struct SavedLines {
    name: String,
    origin: Origin,
    /// Of the last line, from 1.
    number: u64,
}

enum Origin {
    Topic(Box<RemovedRecords>),
    File(Box<dyn Iterator<Item = io::Result<String>> + Send>),
}

impl SavedLines {
    pub(super) async fn open(cluster: &Cluster, name: &str) -> Result<Self, Error> {
        let origin = if RemovedRecords::is_topic(name) {
            Origin::Topic(Box::new(RemovedRecords::open(cluster, name).await.map_err(failed)?))
        } else {
            let lines = backup::saved_lines(cluster.env(), name)
                .map_err(|error| Error::Refused(format!("cannot read {name}: {error}")))?;
            Origin::File(Box::new(lines))
        };
        Ok(SavedLines { name: name.to_owned(), origin, number: 0 })
    }

    pub(super) async fn next(&mut self) -> Result<Option<String>, Error> {
        self.number += 1;
        match &mut self.origin {
            Origin::Topic(records) => records.next_line().await.map_err(failed),
            Origin::File(lines) => lines.next().transpose().map_err(|error| self.error(&error)),
        }
    }

    /// Blames the last line.
    pub(super) fn error(&self, error: &dyn Display) -> Error {
        Error::Refused(format!("{}, line {}: {error}", self.name, self.number))
    }
}
