//! Moves the needed chunks out of packs that also have deleted records. It needs no keys.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use client_core::BoxFuture;
use env::Env;
use object_storage::Store;

use crate::Error;
use crate::lock::Lock;
use crate::manifest::{Chunk, Topic};
use crate::repository::{self, CONCURRENCY, Listed, PACK_BYTES, pack_key};

/// A needed chunk. Those that will be deleted together sort together, so that few move again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Live {
    /// Whether its topic is compacted, and its retention. A new pack has one lifetime only.
    lifetime: (bool, i64),
    topic_hash: u32,
    max_timestamp: i64,
    pub(super) chunk: Chunk,
}

impl Live {
    pub(super) fn of(topic: &Topic) -> impl Iterator<Item = Live> {
        let lifetime = (topic.is_compacted, topic.retention_ms);
        let topic_hash = records::crc32c(topic.id.as_bytes());
        topic.chunks().map(move |&chunk| Live {
            lifetime,
            topic_hash,
            max_timestamp: chunk.max_timestamp,
            chunk,
        })
    }
}

/// From the old pack and position to the new ones.
type Moves = BTreeMap<(u64, u32), (u64, u32)>;

pub(super) struct Repacker<'a> {
    pub(super) env: &'a Env,
    pub(super) store: &'a Store,
    pub(super) lock: &'a mut Lock,
    pub(super) warnings: &'a mut Vec<String>,
}

impl Repacker<'_> {
    /// Writes new packs, then the manifests, and returns the keys of the packs that none names any
    /// more. `chunks` are all the needed chunks of some packs.
    pub(super) async fn run(
        mut self,
        mut chunks: Vec<Live>,
        manifests: &[Listed],
    ) -> Result<Vec<String>, Error> {
        chunks.sort_unstable();
        let (mut moves, mut rest) = (Moves::new(), &*chunks);
        while !rest.is_empty() {
            let (some, later) = rest.split_at(pack_length(rest));
            self.write_pack(some, &mut moves).await?;
            rest = later;
        }
        for listed in manifests {
            self.rewrite(listed, &moves).await?;
        }
        let mut emptied: BTreeSet<u64> = chunks.iter().map(|it| it.chunk.pack).collect();
        for Live { chunk, .. } in &chunks {
            if !moves.contains_key(&(chunk.pack, chunk.position)) {
                emptied.remove(&chunk.pack);
            }
        }
        Ok(emptied.into_iter().map(pack_key).collect())
    }

    /// A damaged chunk stays where it is.
    async fn write_pack(&mut self, chunks: &[Live], moves: &mut Moves) -> Result<(), Error> {
        let (id, mut pack) = (self.env.random().u64(), Vec::new());
        for some in chunks.chunks(CONCURRENCY * 4) {
            self.lock.keep().await?;
            let mut reads: Vec<BoxFuture<'_, Result<Bytes, Error>>> = Vec::new();
            for live in some {
                reads.push(Box::pin(live.chunk.read(self.store)));
            }
            for (read, Live { chunk, .. }) in repository::all(reads).await.into_iter().zip(some) {
                match read {
                    Ok(bytes) => {
                        moves.insert((chunk.pack, chunk.position), (id, pack.len() as u32));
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
            self.store.put(&pack_key(id), pack.into()).await?;
        }
        Ok(())
    }

    async fn rewrite(&mut self, listed: &Listed, moves: &Moves) -> Result<(), Error> {
        let (mut manifest, mut has_changed) = (listed.load(self.store).await?, false);
        for partition in manifest.contents.logs_mut().flat_map(|topic| &mut topic.partitions) {
            for chunk in &mut partition.chunks {
                if let Some(moved) = moves.get(&(chunk.pack, chunk.position)) {
                    ((chunk.pack, chunk.position), has_changed) = (*moved, true);
                }
            }
        }
        self.lock.keep().await?;
        if has_changed {
            self.store.put(&listed.object.key, manifest.encode()).await?;
        }
        Ok(())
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
