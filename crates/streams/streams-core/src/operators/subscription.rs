//! The messages of a foreign-key join, in Kafka Streams' bytes.

use crate::BoxError;
use crate::bytes_reader::Reader;
use crate::object::{AnyData, AnySerde, ErasedSerde, Object, cast};

/// Of the left value when it subscribed. A response with another hash is stale.
pub(super) type Hash = Option<[u8; 16]>;

const NO_HASH: u8 = 0x80;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Instruction {
    Delete,
    DeleteAndRespond,
    RespondAlways,
    RespondIfPresent,
}

/// A left row's interest in a foreign key.
#[derive(Clone)]
pub(crate) struct Subscription {
    pub(super) hash: Hash,
    pub(super) instruction: Instruction,
    pub(super) primary_key: Vec<u8>,
    /// Of the left row. Version 0 lacks it.
    pub(super) partition: Option<i32>,
}

/// The right value for a left row.
#[derive(Clone)]
pub(crate) struct Response {
    pub(super) hash: Hash,
    pub(super) value: Option<Object>,
    /// Where to send it; not serialized.
    pub partition: Option<i32>,
}

fn read_hash(first: u8, reader: &mut Reader<'_>) -> Option<Hash> {
    if first & NO_HASH == 0 { reader.array().map(Some) } else { Some(None) }
}

impl Subscription {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let version = u8::from(self.partition.is_some());
        out.extend([version | self.hash.map_or(NO_HASH, |_| 0), self.instruction as u8]);
        out.extend(self.hash.iter().flatten());
        out.extend_from_slice(&self.primary_key);
        out.extend(self.partition.iter().flat_map(|partition| partition.to_be_bytes()));
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        use Instruction::{Delete, DeleteAndRespond, RespondAlways, RespondIfPresent};
        let mut reader = Reader(bytes);
        let [first, instruction] = reader.array()?;
        let instructions = [Delete, DeleteAndRespond, RespondAlways, RespondIfPresent];
        let instruction = *instructions.get(usize::from(instruction))?;
        let hash = read_hash(first, &mut reader)?;
        let (primary_key, partition) = match first & !NO_HASH {
            0 => (reader.0, None),
            1 => {
                reader.0.split_last_chunk().map(|(key, at)| (key, Some(i32::from_be_bytes(*at))))?
            }
            _ => return None,
        };
        Some(Self { hash, instruction, primary_key: primary_key.to_vec(), partition })
    }
}

pub(crate) struct SubscriptionSerde;

impl ErasedSerde for SubscriptionSerde {
    fn serialize(&self, _: &str, value: &AnyData, out: &mut Vec<u8>) -> Result<(), BoxError> {
        cast::<Subscription>(value).encode(out);
        Ok(())
    }

    fn deserialize(&self, _: &str, bytes: &[u8]) -> Result<Option<Object>, BoxError> {
        Ok(Some(Object::new(Subscription::decode(bytes).ok_or("not a foreign-key subscription")?)))
    }
}

/// Holds the serde of the right values. An empty one cannot be told from a null.
pub(crate) struct ResponseSerde(pub AnySerde);

impl ErasedSerde for ResponseSerde {
    fn serialize(&self, topic: &str, value: &AnyData, out: &mut Vec<u8>) -> Result<(), BoxError> {
        let Response { hash, value, .. } = cast(value);
        out.push(hash.map_or(NO_HASH, |_| 0));
        out.extend(hash.iter().flatten());
        value.as_ref().map_or(Ok(()), |value| self.0.serialize(topic, value.any(), out))
    }

    fn deserialize(&self, topic: &str, bytes: &[u8]) -> Result<Option<Object>, BoxError> {
        let mut reader = Reader(bytes);
        let first = reader.array().map(|[first]| first).filter(|first| first & !NO_HASH == 0);
        let hash = first.and_then(|first| read_hash(first, &mut reader));
        let hash = hash.ok_or("not a foreign-key response")?;
        let value = if reader.0.is_empty() { None } else { self.0.deserialize(topic, reader.0)? };
        Ok(Some(Object::new(Response { hash, value, partition: None })))
    }
}

/// MurmurHash3, x64, 128 bits, with Kafka Streams' seed.
pub(super) fn murmur3(bytes: &[u8]) -> [u8; 16] {
    const C1: u64 = 0x87c3_7b91_1142_53d5;
    const C2: u64 = 0x4cf5_ad43_2745_937f;
    let scramble = |block: [u8; 16]| {
        let block = u128::from_le_bytes(block);
        let low = (block as u64).wrapping_mul(C1).rotate_left(31).wrapping_mul(C2);
        (low, ((block >> 64) as u64).wrapping_mul(C2).rotate_left(33).wrapping_mul(C1))
    };
    let finalize = |mut h: u64| {
        h = (h ^ h >> 33).wrapping_mul(0xff51_afd7_ed55_8ccd);
        h = (h ^ h >> 33).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
        h ^ h >> 33
    };
    let (mut h1, mut h2) = (104_729_u64, 104_729_u64);
    let (blocks, tail) = bytes.as_chunks();
    for (k1, k2) in blocks.iter().copied().map(scramble) {
        h1 = (h1 ^ k1).rotate_left(27).wrapping_add(h2).wrapping_mul(5).wrapping_add(0x52dc_e729);
        h2 = (h2 ^ k2).rotate_left(31).wrapping_add(h1).wrapping_mul(5).wrapping_add(0x3849_5ab5);
    }
    let mut last = [0; 16];
    last[..tail.len()].copy_from_slice(tail);
    let ((k1, k2), length) = (scramble(last), bytes.len() as u64);
    (h1, h2) = (h1 ^ k1 ^ length, h2 ^ k2 ^ length);
    h1 = h1.wrapping_add(h2);
    h2 = finalize(h2.wrapping_add(h1));
    h1 = finalize(h1).wrapping_add(h2);
    (u128::from(h1) << 64 | u128::from(h2.wrapping_add(h1))).to_be_bytes()
}
