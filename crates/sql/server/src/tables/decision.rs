//! Reads the rows of a write, and decides their records chunk by chunk. Its memory does not depend on
//! their number. Only a small chunk is decided on the statement's thread.

use std::collections::BTreeMap;
use std::sync::Arc;

use budget::Reservation;
use sql::table::Decoder;
use sql_algebra::Rel;
use sql_binder::{Insert, Modify, OnConflict};
use sql_format::standard::sql_error;
use sql_scalar::{Env, Error, Scalar, Value};

use super::changes::{Changes, Destination, Effect, first_collision, identity};
use super::layer::{self, Layer, LayerCursor};
use super::lookup::Existing;
use super::map::{Cursor, Map, Secrecy};
use super::pending::{FIRST_OFFSET, Table};
use super::statement::{Action, Write};
use super::store::{Seen, Ticket, Use};
use super::{Copied, Identity, Row, on_workers};
use crate::error::Result;
use crate::queries::{DeferredSchemas, Rows};

const INLINE_ROWS_MAX: usize = 16;
const TRUNCATED_KEYS_MAX: usize = 1_024;
/// For the chunks of a large write that are being read, decided and sent.
const WORK_BYTES: usize = 4 << 20;

/// The outcome of a statement, before its commit.
pub(super) struct Decided {
    /// `None` if it has no record.
    pub(super) table: Option<Table>,
    /// Present for a table with a key and a topic.
    pub(super) seen: Option<Seen>,
    /// That its records take in a transaction.
    pub(super) positions: i64,
    pub(super) count: u64,
    pub(super) returned: Vec<Row>,
}

enum Input {
    /// Until they are taken.
    Listed(Option<Vec<Row>>),
    Query(Box<Rows>),
    Copied(Copied),
    /// The keys of the store, and then those of the open transaction.
    Keys(Option<Box<Cursor>>, Box<LayerCursor>),
}

enum Chunk {
    Rows(Vec<Row>),
    Keys(Vec<Identity>),
}

struct Decision {
    write: Arc<Write>,
    ticket: Ticket,
    /// Those of the transaction's earlier statements.
    layers: Vec<Arc<Layer>>,
    destination: Destination,
    effect: Effect,
    /// See [`Insert::default_counts`]. They fall as serial columns are numbered.
    default_counts: Vec<usize>,
    /// For the records that an upsert finds undecoded.
    decoder: Option<(DeferredSchemas, Decoder)>,
    work: Reservation,
}

pub(super) async fn decide(write: &Arc<Write>, copied: Option<Copied>) -> Result<Decided> {
    let Write { session, lookup, .. } = &**write;
    let (first, layers) = write.earlier()?;
    let ticket = lookup.ticket();
    // A block must know which rows its query can have read. Otherwise one read of the topic serves both.
    let mut early = None;
    if session.pending.is_some() {
        early = Some(Box::pin(write.see(ticket)).await?);
    }
    let mut input = Box::pin(write.input(copied, ticket, &layers)).await?;
    let mut next = input.next().await?;
    let seen = match early {
        Some(seen) => seen,
        None => Box::pin(write.see(ticket)).await?,
    };
    let mut decision = Decision::new(write, ticket, &seen, first, layers);
    while let Some(chunk) = next {
        decision = Box::pin(decision.feed(chunk)).await?;
        next = input.next().await?;
    }
    drop(input);
    write.env.check_memory()?;
    let Effect { layer, count, positions, returned, collisions, .. } = decision.effect;
    let layer = Arc::new(layer);
    if let Action::Update(Modify { target, .. }) = &write.action
        && collisions > 0
    {
        return Err(Box::pin(first_collision(target, layer)).await?.into());
    }
    if write.usage() == Use::Rows || matches!(write.action, Action::Update(_)) {
        session.server.check_rows_are_as_stored(&lookup.topic)?;
    }
    let has_topic = write.new_partitions.is_none();
    let topic_id = has_topic.then_some(seen.topic_id);
    let seen = (has_topic && lookup.shape.key.is_some()).then_some(seen);
    let table = (positions > 0).then(|| Table {
        source: Arc::clone(&lookup.source),
        topic_id,
        stamp: seen.as_ref().map(|it| it.stamp),
        layers: vec![layer],
    });
    Ok(Decided { table, seen, positions, count, returned })
}

impl Write {
    fn usage(&self) -> Use {
        match &self.action {
            Action::Insert(Insert { on_conflict: Some(OnConflict::Update { .. }), .. }) => {
                Use::Rows
            }
            _ => Use::Keys,
        }
    }

    /// Returns the position of its first record, and the layers that its transaction has for the table.
    fn earlier(&self) -> Result<(i64, Vec<Arc<Layer>>)> {
        let Some(pending) = self.session.pending.as_ref().map(|it| it.lock()) else {
            return Ok((FIRST_OFFSET, Vec::new()));
        };
        let table = pending.tables.get(&*self.lookup.topic);
        if table.is_some_and(|it| !it.has_keys_of(&self.lookup.source)) {
            let what =
                "writing to one topic through relations with different keys in a transaction";
            return Err(Error::unsupported(what).into());
        }
        Ok((pending.position(), table.map(|it| it.layers.clone()).unwrap_or_default()))
    }

    /// Without a store, only the topic's ID and the number of its partitions are known.
    async fn see(&self, ticket: Ticket) -> Result<Seen> {
        let is_keyed = self.lookup.shape.key.is_some();
        let (topic_id, count) = match self.new_partitions {
            Some(count) => (wire::Uuid::ZERO, count),
            None if is_keyed => return Ok(self.lookup.lock(ticket, Use::Keys).await?.seen()),
            None => {
                self.lookup.log.describe().await.map(|(id, partitions)| (id, partitions.end))?
            }
        };
        // That costs less than asking whether the topic is encrypted.
        let secrecy = if is_keyed { Secrecy::All } else { Secrecy::Values };
        Ok(Seen { topic_id, ends: vec![0; count.max(1) as usize], stamp: 0, secrecy })
    }

    async fn input(
        &self,
        copied: Option<Copied>,
        ticket: Ticket,
        layers: &[Arc<Layer>],
    ) -> Result<Input> {
        let query = match &self.action {
            Action::Insert(Insert { rows, .. })
            | Action::Update(Modify { rows, .. })
            | Action::Delete(Modify { rows, .. }) => rows,
            Action::Copy(_) => {
                let missing = || Error::unsupported("on this port, COPY");
                return Ok(Input::Copied(copied.ok_or_else(missing)?));
            }
            Action::Truncate(_) => {
                let mut stored = None;
                if self.new_partitions.is_none() {
                    stored = Some(self.lookup.lock(ticket, Use::Keys).await?.map.cursor().into());
                }
                return Ok(Input::Keys(stored, Box::new(LayerCursor::new(layers.to_vec()))));
            }
        };
        if self.usage() == Use::Rows {
            Box::pin(self.session.server.load_read_rules(&self.lookup.topic)).await;
        }
        if query.order.is_empty()
            && query.offset == 0
            && query.limit.is_none()
            && let Some(rows) = listed_rows(&query.rel, &self.env)?
        {
            return Ok(Input::Listed(Some(rows)));
        }
        let starting = self.session.rows_of_write(&self.scope, query.clone(), &self.env);
        let rows = Box::pin(starting).await?;
        Ok(Input::Query(Box::new(rows)))
    }
}

fn evaluated(columns: &[Scalar], row: &[Value], env: &Env) -> Result<Row, Error> {
    columns.iter().map(|it| it.eval(row, env)).collect()
}

/// Computes a short `VALUES`, which costs less than to start a query. `None` for anything else.
fn listed_rows(rel: &Rel, env: &Env) -> Result<Option<Vec<Row>>, Error> {
    let rows: Result<Vec<Row>, Error> = match rel {
        Rel::Values { rows, .. } if rows.len() <= INLINE_ROWS_MAX => {
            rows.iter().map(|row| evaluated(row, &[], env)).collect()
        }
        Rel::Project { input, columns } if matches!(**input, Rel::Values { .. }) => {
            let Some(rows) = listed_rows(input, env)? else { return Ok(None) };
            rows.iter().map(|row| evaluated(columns, row, env)).collect()
        }
        _ => return Ok(None),
    };
    rows.map(Some)
}

impl Input {
    async fn next(&mut self) -> Result<Option<Chunk>> {
        Ok(match self {
            Self::Listed(rows) => rows.take().map(Chunk::Rows),
            Self::Query(rows) => {
                let batch = Box::pin(rows.next()).await?;
                batch.map(|batch| Chunk::Rows(batch.into_iter().map(|row| row.values).collect()))
            }
            Self::Copied(copied) => copied.next().await?.map(Chunk::Rows),
            Self::Keys(Some(cursor), staged) => {
                let mut keys = Vec::new();
                cursor.visit(|identity, _| {
                    keys.push(identity.to_vec());
                    Ok(keys.len() < TRUNCATED_KEYS_MAX)
                })?;
                if keys.is_empty() { keys_of(staged)? } else { Some(Chunk::Keys(keys)) }
            }
            Self::Keys(None, staged) => keys_of(staged)?,
        })
    }
}

fn keys_of(staged: &mut LayerCursor) -> Result<Option<Chunk>> {
    let chunk = staged.next()?;
    Ok(chunk.map(|all| Chunk::Keys(all.into_iter().map(|(identity, _)| identity).collect())))
}

impl Decision {
    fn new(
        write: &Arc<Write>,
        ticket: Ticket,
        seen: &Seen,
        first: i64,
        layers: Vec<Arc<Layer>>,
    ) -> Box<Self> {
        let Write { session, lookup, env, action, account, .. } = &**write;
        let layer =
            Layer::new(Map::new(&lookup.stores.disk, seen.secrecy, account), &lookup.topic, first);
        Box::new(Self {
            write: Arc::clone(write),
            ticket,
            layers,
            destination: Destination {
                topic: Arc::clone(&lookup.topic),
                ends: seen.ends.clone(),
                is_in_block: session.pending.is_some(),
                first_partition: (env.random() % seen.ends.len().max(1) as u64) as usize,
            },
            effect: Effect::new(layer, account.reservation()),
            default_counts: action.default_counts(),
            decoder: None,
            work: account.reservation(),
        })
    }

    async fn feed(mut self: Box<Self>, chunk: Chunk) -> Result<Box<Self>> {
        let count = match &chunk {
            Chunk::Rows(rows) => rows.len(),
            Chunk::Keys(keys) => keys.len(),
        };
        // A slow stream of small chunks can make a large layer too.
        if count <= INLINE_ROWS_MAX && self.effect.layer.bytes_in_memory().is_some() {
            Box::pin(self.take(chunk)).await?;
            return Ok(self);
        }
        if self.effect.positions > 0 {
            self.work.try_resize(WORK_BYTES).map_err(Error::from)?;
        }
        let server = Arc::clone(&self.write.session.server);
        let account = self.write.account.clone();
        let work = async move {
            Box::pin(self.take(chunk)).await?;
            Ok(self)
        };
        on_workers(&server, Box::pin(server.env.metered(&account, work))).await
    }

    async fn take(&mut self, chunk: Chunk) -> Result<()> {
        let write = Arc::clone(&self.write);
        let Write { session, lookup, env, action, .. } = &*write;
        let shape = &*lookup.shape;
        let (mut rows, mut identities) = match chunk {
            Chunk::Rows(rows) => (rows, Vec::new()),
            Chunk::Keys(keys) => (Vec::new(), keys),
        };
        if let Action::Copy(copy) = action {
            for line in &mut rows {
                *line = evaluated(&copy.row, line, env)?;
            }
        }
        if matches!(action, Action::Insert(_) | Action::Copy(_)) {
            session.number_rows(&lookup.source, &mut rows, &mut self.default_counts).await?;
        }
        if shape.key.is_some() {
            // Those of an UPDATE are two rows each.
            let all = rows.iter().flat_map(|row| row.chunks_exact(shape.columns.len()));
            identities.extend(all.map(|row| identity(shape, row)));
        }
        let existing = Box::pin(self.find(&identities)).await?;
        let mut changes = Changes {
            shape,
            plan: &write.plan,
            rules: &write.rules,
            env,
            destination: &self.destination,
            now_ms: session.server.env.clock().wall_ms(),
            existing,
            effect: &mut self.effect,
        };
        match action {
            Action::Insert(it) => {
                changes.insert(&it.target, rows, identities, it.on_conflict.as_ref())?
            }
            Action::Copy(it) => changes.insert(&it.target, rows, identities, None)?,
            Action::Update(it) => changes.update(&it.target, &rows, &identities)?,
            Action::Delete(it) => {
                for (row, key) in rows.iter().zip(&identities) {
                    if changes.delete(key)? {
                        changes.count(&it.target, row)?;
                    }
                }
            }
            Action::Truncate(_) => {
                identities.iter().try_for_each(|key| changes.delete(key).map(drop))?
            }
        }
        drop(changes);
        self.effect.layer.make_room().await
    }

    /// Returns the records of these keys as the session sees them.
    async fn find(&mut self, identities: &[Identity]) -> Result<BTreeMap<Identity, Existing>> {
        let write = Arc::clone(&self.write);
        let mut wanted = Vec::from_iter(identities);
        wanted.sort_unstable();
        wanted.dedup();
        let mut found = BTreeMap::new();
        if write.new_partitions.is_none() && !wanted.is_empty() {
            found = write.lookup.find(self.ticket, &wanted, write.usage()).await?;
        }
        for identity in wanted {
            if let Some(staged) = layer::find(&self.layers, identity)? {
                let is_live = staged.record.value.is_some();
                let existing =
                    Existing { record: staged.record, row: None, is_live, base: staged.base };
                found.insert(identity.clone(), existing);
            }
        }
        if write.usage() == Use::Keys {
            return Ok(found);
        }
        for existing in found.values_mut() {
            if existing.record.value.is_none() {
                continue;
            }
            let (schemas, decoder) = match &mut self.decoder {
                Some(known) => &*known,
                unknown => {
                    let schemas = DeferredSchemas::new(&write.session.server, &write.session.user);
                    let decoder = write.plan.decoder(schemas.get())?;
                    &*unknown.insert((schemas, decoder))
                }
            };
            let decoded = schemas.decode(|| decoder.decode_input(&existing.record)).await;
            existing.row = match decoded {
                Err(sql_format::Error::Invalid(_)) => None,
                decoded => decoded.map_err(sql_error)?.and_then(|it| it.row),
            };
        }
        Ok(found)
    }
}
