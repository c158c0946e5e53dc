//! Chooses the partition of a record like the Java client or librdkafka, so that all send a key to
//! the same partition.

use std::collections::HashMap;

use env::Random;
use wire::Str;

use super::topics::Topic;

/// The hash that maps a key to a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Partitioner {
    /// The hash of the Java client.
    #[default]
    Murmur2,
    /// The default of librdkafka.
    Crc32,
    /// The default of Sarama.
    Fnv1a,
}

impl Partitioner {
    pub const ALL: [Self; 3] = [Self::Murmur2, Self::Crc32, Self::Fnv1a];

    /// Returns the value of librdkafka's `partitioner` property.
    pub fn name(self) -> &'static str {
        match self {
            Self::Murmur2 => "murmur2_random",
            Self::Crc32 => "consistent_random",
            Self::Fnv1a => "fnv1a_random",
        }
    }

    /// Returns the partition of a key among `count` partitions.
    pub fn partition_for_key(self, key: &[u8], count: usize) -> usize {
        let hash = match self {
            Self::Murmur2 => murmur2(key) & 0x7fff_ffff,
            Self::Crc32 => crc_fast::crc32_iso_hdlc(key),
            Self::Fnv1a => fnv1a(key).cast_signed().unsigned_abs(),
        };
        (hash % count.max(1) as u32) as usize
    }
}

/// The keys that choose their partition. Other records are spread over all partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HashedKeys {
    None,
    NonEmpty,
    NonNull,
    /// A null key counts as an empty one.
    All,
}

impl HashedKeys {
    pub(super) fn select(self, key: Option<&[u8]>) -> Option<&[u8]> {
        match self {
            Self::None => None,
            Self::NonEmpty => key.filter(|key| !key.is_empty()),
            Self::NonNull => key,
            Self::All => Some(key.unwrap_or_default()),
        }
    }
}

fn fnv1a(data: &[u8]) -> u32 {
    data.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

/// Computes murmur2, the hash that Kafka's clients use for keys.
fn murmur2(data: &[u8]) -> u32 {
    const MIX: u32 = 0x5bd1_e995;
    let mut hash = 0x9747_b28c_u32 ^ data.len() as u32;
    let (words, rest) = data.as_chunks::<4>();
    for word in words {
        let mut word = u32::from_le_bytes(*word).wrapping_mul(MIX);
        word ^= word >> 24;
        hash = hash.wrapping_mul(MIX) ^ word.wrapping_mul(MIX);
    }
    if !rest.is_empty() {
        let tail = rest.iter().rev().fold(0, |tail, byte| (tail << 8) | u32::from(*byte));
        hash = (hash ^ tail).wrapping_mul(MIX);
    }
    hash ^= hash >> 13;
    hash = hash.wrapping_mul(MIX);
    hash ^ (hash >> 15)
}

/// Returns the partition of a key. `count`, the number of partitions, must be at least 1.
pub fn partition_of_key(key: &[u8], count: usize) -> i32 {
    Partitioner::Murmur2.partition_for_key(key, count) as i32
}

/// Sends records without a key to one partition until a batch is full, then to another (KIP-480,
/// KIP-794). This gives a few full batches instead of many small ones.
#[derive(Debug, Default)]
pub(crate) struct Sticky {
    current: HashMap<Str, (i32, usize)>,
}

impl Sticky {
    /// Returns the partition of `topic` for a record of `size` bytes.
    pub(crate) fn choose(
        &mut self,
        topic: &Topic,
        (size, batch_size): (usize, usize),
        random: &Random,
    ) -> i32 {
        if let Some((partition, bytes)) = self.current.get_mut(&topic.name)
            && *bytes < batch_size
            && topic.is_available(*partition)
        {
            *bytes += size;
            return *partition;
        }
        let before = self.current.get(&topic.name).map(|(partition, _)| *partition);
        let available = topic.available();
        let others: Vec<i32> =
            available.iter().copied().filter(|index| Some(*index) != before).collect();
        let among = if others.is_empty() { &available } else { &others };
        let at = random.below(among.len().max(1) as u64) as usize;
        let partition = among.get(at).copied().unwrap_or(0);
        self.current.insert(topic.name.clone(), (partition, size));
        partition
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_hash_as_in_the_java_client() {
        // The results of `Utils.murmur2` in kafka-clients 4.3.1.
        let known: [(&str, i32); 6] = [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            ("abc", 479_470_107),
        ];
        for (key, hash) in known {
            assert_eq!(murmur2(key.as_bytes()) as i32, hash, "{key}");
        }
    }

    #[test]
    fn records_without_key_change_partition_when_a_batch_is_full() {
        let random = Random::seeded(1);
        let now = env::Env::sim(1).now();
        let topic = Topic::new(Str::from("t"), wire::Uuid::ZERO, vec![1, 1, 1], now);
        let mut sticky = Sticky::default();
        let mut choose = || sticky.choose(&topic, (50, 100), &random);
        let (first, second, third) = (choose(), choose(), choose());
        assert_eq!(first, second);
        assert_ne!(second, third);
    }
}
