//! Reads of a materialized view's stores, as pull queries without a statement.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_scalar::code;
use sql_types::Value;
use streams_core::StateStore;

use super::keys::Lookup;
use super::{PullKey, PullPlan, Reading};
use crate::error::{Result, fail};
use crate::run::{Dataflow, Key};
use crate::{Catalog, Merger, RunError, Settings};

/// The part of an index that has the rows which a scan needs. Servers exchange it.
#[derive(Clone, Serialize, Deserialize)]
pub struct IndexLookup {
    pub(crate) columns: Vec<usize>,
    /// See [`sql_algebra::IndexRanges`].
    pub(crate) ranges: Vec<[Vec<u8>; 2]>,
}

impl PullPlan {
    /// Stands for the epoch of a store to which a large change is still being written.
    pub const BETWEEN_EPOCHS: i64 = -1;

    /// Whether it reads the rows of a view with epochs, which are all in partition 0.
    pub fn has_epochs(&self) -> bool {
        matches!(&self.reading, Reading::Rows(dataflow, _) if dataflow.plan.has_epochs())
    }

    /// Returns the epoch of the rows in a store, if the view has epochs.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn epoch(&self, store: &mut StateStore) -> Result<Option<i64>, RunError> {
        if !self.has_epochs() {
            return Ok(None);
        }
        Ok(Some(Dataflow::epoch_of(store)?.unwrap_or(Self::BETWEEN_EPOCHS)))
    }

    /// Lets the scan of a view leave out other rows, in each store that has the index.
    #[must_use]
    pub fn with_index(mut self, index: Option<IndexLookup>) -> Self {
        if let Reading::Rows(_, own) = &mut self.reading {
            *own = index;
        }
        self
    }

    pub fn index(&self) -> Option<&IndexLookup> {
        if let Reading::Rows(_, index) = &self.reading { index.as_ref() } else { None }
    }
}

impl Catalog {
    /// Plans to read whole rows of a materialized view: those of some keys, or all.
    ///
    /// # Errors
    /// The query does not maintain a view with a store.
    pub fn pull_view(
        &self,
        query_id: &str,
        keys: Option<&[Vec<Value>]>,
        settings: &Settings,
    ) -> Result<PullPlan> {
        let dataflow = self.dataflow(query_id)?;
        let Some(store) = dataflow.store() else {
            fail!(code::WRONG_OBJECT_TYPE, "query {query_id} does not store its rows");
        };
        let key = |values: &Vec<Value>| {
            let key = Key { values: values.iter().cloned().collect(), window: None };
            let lookup = Lookup { key, first_start: 0, last_start: 0 };
            PullKey { routing: None, lookup }
        };
        Ok(PullPlan {
            store: store.to_owned(),
            keys: keys.map(|keys| keys.iter().map(key).collect()),
            reading: Reading::Rows(Arc::clone(dataflow), None),
            ..self.pull_failures(query_id, settings)?
        })
    }

    /// Plans a scan that gives the fields of [`sql_dataflow::Failing`] for each partition of a view.
    ///
    /// # Errors
    /// The query does not maintain a view.
    pub fn pull_failures(&self, query_id: &str, settings: &Settings) -> Result<PullPlan> {
        let dataflow = self.dataflow(query_id)?;
        Ok(PullPlan {
            columns: Vec::new(),
            query_id: query_id.to_owned(),
            store: dataflow.stage_store(dataflow.plan.depth()),
            topic: dataflow.sink.topic.clone(),
            keys: None,
            source: Arc::clone(&dataflow.sink),
            reading: Reading::Failing(Arc::clone(dataflow)),
            checked_key: 0..0,
            peer_text: None,
            merger: Merger::unordered(settings),
        })
    }

    /// Plans a scan that gives the SQLSTATE and the message of one error in each task of a stage.
    /// Without a stage, it is [`Self::pull_failures`].
    ///
    /// # Errors
    /// The query does not maintain a view.
    pub fn pull_errors(
        &self,
        query_id: &str,
        stage: Option<usize>,
        settings: &Settings,
    ) -> Result<PullPlan> {
        let counts = self.pull_failures(query_id, settings)?;
        let Some(stage) = stage else { return Ok(counts) };
        let dataflow = self.dataflow(query_id)?;
        let store = dataflow.stage_store(stage.min(dataflow.plan.depth()));
        Ok(PullPlan { store, reading: Reading::FirstFailure, ..counts })
    }

    fn dataflow(&self, query_id: &str) -> Result<&Arc<Dataflow>> {
        let query = self.query(query_id).map(|query| query.plan()).transpose()?;
        match query.and_then(|query| query.dataflow()) {
            Some(dataflow) => Ok(dataflow),
            None => fail!(
                code::UNDEFINED_TABLE,
                "the materialized view of query {query_id} does not exist"
            ),
        }
    }
}
