//! A stage's store, as pull queries read it.

use bytes::Bytes;
use sql_dataflow::Store;
use sql_scalar::{Error, Result};
use streams_core::{KeyValueStore, StateStore};

use crate::RunError;

pub(super) struct Entries<'a>(KeyValueStore<'a, Bytes, Bytes>);

pub(super) fn to_sql(error: &streams_core::Error) -> Error {
    Error::internal(error.to_string())
}

impl Entries<'_> {
    pub(super) fn read<T>(
        store: &mut StateStore,
        read: impl FnOnce(&mut dyn Store) -> Result<T>,
    ) -> Result<T, RunError> {
        read(&mut Entries(store.key_value()?)).map_err(|error| RunError(error.message.clone()))
    }
}

impl Store for Entries<'_> {
    fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        self.0.get_bytes(key).map_err(|error| to_sql(&error))
    }

    fn put(&mut self, _: &[u8], _: Option<&[u8]>) -> Result<()> {
        Err(Error::internal("a pull query cannot write to a store"))
    }

    fn scan(
        &mut self,
        range: (&[u8], &[u8]),
        reverse: bool,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        self.0.scan_bytes(range, reverse, limit).map_err(|error| to_sql(&error))
    }
}
