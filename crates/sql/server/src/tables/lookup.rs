//! One statement's access to the store of a table.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql::table::{Shape, StoredShape};
use sql::{InputRecord, Source};

use super::entry::{Kind, Projection, corrupt, newest};
use super::layer::Place;
use super::log::Log;
use super::store::{Followed, Slot, Stores, Ticket, Use, follow};
use super::{Identity, Row};
use crate::error::Result;
use crate::server::Server;

#[derive(Clone)]
pub(super) struct Lookup {
    pub(super) server: Arc<Server>,
    pub(super) source: Arc<Source>,
    pub(super) shape: Arc<Shape>,
    pub(super) stored: Arc<StoredShape>,
    pub(super) topic: Arc<str>,
    pub(super) log: Log,
    pub(super) stores: Arc<Stores>,
    /// It stays empty for a table without a key.
    pub(super) slot: Arc<Slot>,
}

/// The last record of a key, as a write finds it.
pub(super) struct Existing {
    /// Without a value, if `row` was stored instead.
    pub(super) record: InputRecord,
    /// All columns, if they were asked for and are known.
    pub(super) row: Option<Row>,
    /// False if the transaction has deleted it.
    pub(super) is_live: bool,
    /// The committed row.
    pub(super) base: Option<Place>,
}

impl Lookup {
    pub(super) async fn new(server: &Arc<Server>, source: &Arc<Source>) -> Result<Self> {
        let stores = server.tables.stores(server).await?;
        let (slot, stored) = stores.slot(source);
        Ok(Self {
            server: Arc::clone(server),
            source: Arc::clone(source),
            shape: Shape::of(source),
            stored,
            topic: Arc::from(source.topic.as_str()),
            log: Log::of_statement(server, &source.topic),
            stores: Arc::clone(stores),
            slot,
        })
    }

    pub(super) fn ticket(&self) -> Ticket {
        self.slot.ticket()
    }

    /// Locks the store, which then has at least what was committed before the ticket.
    pub(super) async fn lock(&self, ticket: Ticket, usage: Use) -> Result<Followed> {
        Box::pin(follow(self, ticket, usage)).await
    }

    /// Returns the committed rows of these keys. In their order, a read is likely to find the block of
    /// the last.
    pub(super) async fn find(
        &self,
        ticket: Ticket,
        identities: &[&Identity],
        usage: Use,
    ) -> Result<BTreeMap<Identity, Existing>> {
        let store = self.lock(ticket, usage).await?;
        let starts = store.starts();
        let width = self.shape.columns.len();
        let projection = (self.stored.columns.as_ref().filter(|_| usage == Use::Rows))
            .map(|stored| Projection::new(&self.shape, stored, &Vec::from_iter(0..width)));
        let mut found = BTreeMap::new();
        for &identity in identities {
            let Some(entry) = store.map.get(identity)? else { continue };
            let live = newest(&entry, &starts)?.map(|it| it.version);
            let Some(version) = live.filter(|it| it.kind != Kind::Deleted) else { continue };
            let mut row = None;
            if let Some(projection) = projection.as_ref().filter(|_| version.kind == Kind::Row) {
                let values = row.insert(vec![sql_types::Value::Null; width]);
                projection.read(&version, values).ok_or_else(corrupt)?;
            }
            let record = version.record(&self.topic).ok_or_else(corrupt)?;
            let base = Some((version.partition, version.offset));
            found.insert(identity.clone(), Existing { record, row, is_live: true, base });
        }
        Ok(found)
    }
}
