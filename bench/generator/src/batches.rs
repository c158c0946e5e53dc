//! Prebuilt batches of JSON-like records.

use std::time::{SystemTime, UNIX_EPOCH};

use records::{BatchBuilder, Compression, StampedBatch};

use crate::Result;
use crate::options::Options;

/// Different batches are sent in turn, so that a decompressor's branches cannot be learned.
const VARIANTS: usize = 8;
/// An upper bound for the bytes of a record besides its value.
const RECORD_OVERHEAD: usize = 11;
const FIELDS: [&str; 6] = ["order_id", "customer", "status", "amount", "region", "updated_at"];
const WORDS: [&str; 6] = ["pending", "shipped", "eu-central-1", "us-east-2", "standard", "express"];

pub(crate) struct Batches {
    variants: Vec<StampedBatch>,
    /// The number of records in each batch.
    pub(crate) records: i32,
}

impl Batches {
    /// `batch_bytes` is the size before compression. A batch has at least one record.
    pub(crate) fn new(options: &Options) -> Result<Self> {
        let record_bytes: usize = options.get("record_bytes")?;
        let room = options.get::<usize>("batch_bytes")?;
        let room = room.saturating_sub(records::layout::BATCH_OVERHEAD);
        let records = i32::try_from(room / (record_bytes + RECORD_OVERHEAD))?.max(1);
        let name: String = options.get("compression")?;
        let mut known = (0..).map_while(|id| Compression::from_id(id).ok());
        let compression = known.find(|it| it.name() == name).ok_or("unknown compression")?;
        let now_ms = i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis())?;
        let (mut variants, mut seed) = (Vec::new(), 1);
        for _ in 0..VARIANTS {
            let mut batch = BatchBuilder::new(0).codec(compression);
            for _ in 0..records {
                batch.push_key_value(now_ms, None, Some(&value(record_bytes, &mut seed)));
            }
            variants.extend(StampedBatch::new(&batch.build())?);
        }
        Ok(Self { variants, records })
    }

    pub(crate) fn get(&self, number: usize) -> StampedBatch {
        self.variants[number % VARIANTS].clone()
    }
}

/// Fields with words and random numbers.
fn value(length: usize, seed: &mut u64) -> Vec<u8> {
    let mut text = String::from("{");
    for field in FIELDS.iter().cycle() {
        if text.len() >= length {
            break;
        }
        *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let random = (*seed >> 40) as usize;
        text += &match random % 2 {
            0 => format!("\"{field}\":{random},"),
            _ => format!("\"{field}\":\"{}\",", WORDS[random / 2 % WORDS.len()]),
        };
    }
    text.truncate(length);
    text.into_bytes()
}
