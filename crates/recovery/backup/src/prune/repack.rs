//! Copies the needed chunks out of packs that also have deleted records. It needs no keys.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use client_core::BoxFuture;
use env::Env;
use object_storage::Store;

use crate::Error;
use crate::lock::Lock;
use crate::manifest::{Chunk, Contents, Topic};
use crate::repository::{self, CONCURRENCY, PACK_BYTES, pack_key};

/// A needed chunk. Those that will be deleted together sort together, so that few move again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Live {
    /// Whether its topic is compacted, and its retention. A new pack has one lifetime only.
    lifetime: (bool, i64),
    topic_hash: u32,
    max_timestamp: i64,
    chunk: Chunk,
}

impl Live {
    fn of(topic: &Topic) -> impl Iterator<Item = Live> {
        let lifetime = (topic.is_compacted, topic.retention_ms);
        let topic_hash = records::crc32c(topic.id.as_bytes());
        topic.chunks().map(move |&chunk| Live {
            lifetime,
            topic_hash,
            max_timestamp: chunk.max_timestamp,
            chunk,
        })
    }

    /// The files of Iceberg tables have a lifetime that no topic has, and go by their age.
    fn of_table(&chunk: &Chunk) -> Live {
        Live {
            lifetime: (true, i64::MIN),
            topic_hash: 0,
            max_timestamp: chunk.max_timestamp,
            chunk,
        }
    }
}

/// Its steps are [`Repack::collect`], [`Repack::copy`] and [`Repack::apply`].
pub(crate) struct Repack {
    packs: BTreeSet<u64>,
    /// By pack and position.
    chunks: BTreeMap<(u64, u32), Live>,
    /// From the old pack and position to the new ones.
    moves: BTreeMap<(u64, u32), (u64, u32)>,
    /// The sizes of the new packs.
    pub(super) written: BTreeMap<u64, u64>,
    /// The damaged chunks, which stay where they are.
    pub(crate) warnings: Vec<String>,
}

impl Repack {
    pub(crate) fn new(packs: &[u64]) -> Self {
        Repack {
            packs: packs.iter().copied().collect(),
            chunks: BTreeMap::new(),
            moves: BTreeMap::new(),
            written: BTreeMap::new(),
            warnings: Vec::new(),
        }
    }

    /// Adds the chunks that a manifest has in the packs.
    pub(crate) fn collect(&mut self, contents: &Contents) {
        let tables = contents.table_chunks().map(Live::of_table);
        for live in contents.logs().flat_map(Live::of).chain(tables) {
            if self.packs.contains(&live.chunk.pack) {
                self.chunks.entry((live.chunk.pack, live.chunk.position)).or_insert(live);
            }
        }
    }

    /// Writes the chunks into new packs.
    pub(crate) async fn copy(
        &mut self,
        env: &Env,
        store: &Store,
        lock: &mut Lock,
    ) -> Result<(), Error> {
        let mut chunks = Vec::from_iter(std::mem::take(&mut self.chunks).into_values());
        chunks.sort_unstable();
        let mut rest = &*chunks;
        while !rest.is_empty() {
            let (some, later) = rest.split_at(pack_length(rest));
            self.write_pack(env.random().u64(), some, store, lock).await?;
            rest = later;
        }
        Ok(())
    }

    async fn write_pack(
        &mut self,
        id: u64,
        chunks: &[Live],
        store: &Store,
        lock: &mut Lock,
    ) -> Result<(), Error> {
        let mut pack = Vec::new();
        for some in chunks.chunks(CONCURRENCY * 4) {
            lock.keep().await?;
            let mut reads: Vec<BoxFuture<'_, Result<Bytes, Error>>> = Vec::new();
            for live in some {
                reads.push(Box::pin(live.chunk.read(store)));
            }
            for (read, Live { chunk, .. }) in repository::all(reads).await.into_iter().zip(some) {
                match read {
                    Ok(bytes) => {
                        self.moves.insert((chunk.pack, chunk.position), (id, pack.len() as u32));
                        pack.extend_from_slice(&bytes);
                    }
                    Err(error @ Error::Damaged { .. }) => self.warnings.push(format!(
                        "{error}; its deleted records stay until no backup needs the object"
                    )),
                    Err(error) => return Err(error),
                }
            }
        }
        self.warnings.dedup();
        if !pack.is_empty() {
            self.written.insert(id, pack.len() as u64);
            store.create(&pack_key(id), pack.into()).await?;
        }
        Ok(())
    }

    /// Makes a manifest name the copies, and returns whether it has changed.
    pub(crate) fn apply(&self, contents: &mut Contents) -> bool {
        let mut has_changed = false;
        let mut apply = |chunk: &mut Chunk| {
            if let Some(moved) = self.moves.get(&(chunk.pack, chunk.position)) {
                (chunk.pack, chunk.position) = *moved;
                has_changed = true;
            }
        };
        let partitions = contents.logs_mut().flat_map(|topic| &mut topic.partitions);
        partitions.flat_map(|partition| &mut partition.chunks).for_each(&mut apply);
        contents.table_chunks_mut().for_each(apply);
        has_changed
    }
}

/// How many of the first chunks go into one pack.
fn pack_length(chunks: &[Live]) -> usize {
    let mut size = 0;
    let fits = |it: &&Live| {
        size += it.chunk.size as usize;
        size <= PACK_BYTES && it.lifetime == chunks[0].lifetime
    };
    chunks.iter().take_while(fits).count().max(1)
}
