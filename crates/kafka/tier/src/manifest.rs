//! The `.rsm-manifest` and `.indexes` objects of Aiven's layout, and its compressed chunks.
//!
//! Ottla appends a trailer to `.indexes`, which Aiven's plugin never reads: the chunk size, a
//! checksum per chunk, and a CRC-32C of the whole object. Kafka's indexes have no checksum, and a
//! damaged transaction index would expose aborted records.

use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use records::crc32c;
use replica::EpochEntry;
use serde_json::{Map, Value, json};
use sorting::SharedSort as _;

use crate::indexes::ChunkChecksums;
use crate::{Cleaned, Error, Indexes, ObjectEncryption, RemoteSegment, SegmentState};

/// The indexes in the order of the object.
const SECTIONS: [&str; 5] =
    ["offset", "timestamp", "producerSnapshot", "leaderEpoch", "transaction"];
/// Tells Ottla's encryption from that of Aiven's plugin, which has the same field of the manifest.
/// So the plugin and older releases reject the segment instead of serving ciphertext.
const ENCRYPTION_FORMAT: &str = "ottla-1";
/// The limit of Aiven's plugin for the list of chunk sizes.
const CHUNK_LIST_BYTES_MAX: usize = 10 << 20;

/// What a manifest says about the other two objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Manifest {
    sections: [Range<usize>; 5],
    pub encryption: Option<ObjectEncryption>,
    /// `None` if the `.log` object is the segment file.
    pub compressed: Option<CompressedChunks>,
}

impl Manifest {
    /// Returns the `.rsm-manifest` and `.indexes` objects of an uncompressed segment.
    pub fn encode(segment: &RemoteSegment, indexes: &Indexes, chunk_bytes: u32) -> (Bytes, Bytes) {
        let Indexes { offsets, times, producer_snapshot, leader_epochs, transactions, .. } =
            indexes;
        let (mut object, mut sections) = (Vec::new(), Map::new());
        let contents = [offsets, times, producer_snapshot, leader_epochs, transactions];
        for (name, content) in SECTIONS.into_iter().zip(contents) {
            let section = match (name, content.len()) {
                ("transaction", 0) => Value::Null,
                (_, size) => json!({ "position": object.len(), "size": size }),
            };
            sections.insert(name.to_owned(), section);
            object.extend_from_slice(content);
        }
        if let Some(checksums) = &indexes.checksums {
            object.extend(checksums.chunk_bytes.to_be_bytes());
            object.extend(checksums.values.iter().flat_map(|value| value.to_be_bytes()));
            object.extend(crc32c(&object).to_be_bytes());
        }
        let (chunk_bytes, size) = (chunk_bytes.max(1), segment.size);
        let epochs = segment.epochs.iter();
        let epochs: Map<_, _> =
            epochs.map(|it| (it.epoch.to_string(), it.start_offset.into())).collect();
        let mut manifest = json!({
            "version": "1",
            "chunkIndex": {
                "type": "fixed",
                "originalChunkSize": chunk_bytes,
                "originalFileSize": size,
                "transformedChunkSize": chunk_bytes,
                "finalTransformedChunkSize": size - size.saturating_sub(1) / chunk_bytes * chunk_bytes,
            },
            "segmentIndexes": sections,
            "compression": false,
            "remoteLogSegmentMetadata": {
                "remoteLogSegmentId": {
                    "topicIdPartition": {
                        "topicId": segment.partition.0.to_string(),
                        "topicPartition": { "topic": &*segment.topic, "partition": segment.partition.1 },
                    },
                    "id": segment.id.to_string(),
                },
                "startOffset": segment.start_offset,
                "endOffset": segment.next_offset - 1,
                "maxTimestampMs": segment.max_timestamp_ms,
                "brokerId": segment.broker_id,
                "eventTimestampMs": segment.event_timestamp_ms,
                "segmentLeaderEpochs": epochs,
            },
        });
        if segment.arrived_ms != segment.event_timestamp_ms {
            manifest["remoteLogSegmentMetadata"]["ottlaArrivedMs"] = segment.arrived_ms.into();
        }
        if let Some(Cleaned { leader_epoch, generation, clean_offset }) = segment.cleaned {
            manifest["remoteLogSegmentMetadata"]["ottlaCleaned"] =
                json!([leader_epoch, generation, clean_offset]);
        }
        if let Some(ObjectEncryption { key, data_key, salt }) = &indexes.encryption {
            manifest["encryption"] = json!({
                "format": ENCRYPTION_FORMAT,
                "key": key,
                "wrappedDataKey": data_key,
                "salt": STANDARD.encode(salt),
            });
        }
        (manifest.to_string().into(), object.into())
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let manifest: Value = serde_json::from_slice(bytes).map_err(Error::corrupt)?;
        if manifest["version"] != "1" {
            return Err(Error::Unsupported(format!("manifest version {}", manifest["version"])));
        }
        let encryption = encryption_of(&manifest["encryption"])?;
        let mut sections: [Range<usize>; 5] = Default::default();
        let mut end = 0;
        for (name, range) in SECTIONS.into_iter().zip(&mut sections) {
            let section = manifest["segmentIndexes"].get(name).ok_or_else(|| invalid(name))?;
            let (position, size) = match section {
                Value::Null if name == "transaction" => (end, 0),
                _ => (number(section, "position")? as usize, number(section, "size")? as usize),
            };
            if position != end {
                return Err(invalid("position"));
            }
            end += size;
            *range = position..end;
        }
        let compressed = match manifest["compression"].as_bool() {
            Some(true) => Some(CompressedChunks::decode(&manifest["chunkIndex"])?),
            Some(false) => None,
            None => return Err(invalid("compression")),
        };
        Ok(Self { sections, encryption, compressed })
    }

    /// Returns the finished segment that a manifest describes. `named` has what its key says.
    pub fn segment(bytes: &[u8], named: RemoteSegment) -> Result<RemoteSegment, Error> {
        let decoded = Self::decode(bytes)?;
        let manifest: Value = serde_json::from_slice(bytes).map_err(Error::corrupt)?;
        let metadata = &manifest["remoteLogSegmentMetadata"];
        let long = |name| metadata[name].as_i64().ok_or_else(|| invalid(name));
        if metadata["remoteLogSegmentId"]["id"] != named.id.to_string()
            || long("startOffset")? != named.start_offset
        {
            return Err(Error::corrupt("the manifest does not describe this segment"));
        }
        let next_offset = long("endOffset")?.checked_add(1).filter(|it| *it > named.start_offset);
        let epochs = metadata["segmentLeaderEpochs"].as_object().into_iter().flatten();
        let epochs = epochs.map(|(epoch, offset)| {
            Some(EpochEntry { epoch: epoch.parse().ok()?, start_offset: offset.as_i64()? })
        });
        let epochs = epochs.collect::<Option<Vec<_>>>().filter(|all| !all.is_empty());
        let mut epochs = epochs.ok_or_else(|| invalid("segmentLeaderEpochs"))?;
        epochs.shared_sort_by_key(|entry| entry.epoch);
        let cleaned: Option<(i32, i32, i64)> =
            serde_json::from_value(metadata["ottlaCleaned"].clone()).map_err(Error::corrupt)?;
        Ok(RemoteSegment {
            next_offset: next_offset.ok_or_else(|| invalid("endOffset"))?,
            max_timestamp_ms: long("maxTimestampMs")?,
            arrived_ms: long("ottlaArrivedMs").or_else(|_| long("eventTimestampMs"))?,
            size: number(&manifest["chunkIndex"], "originalFileSize")?,
            epochs,
            txn_index_empty: decoded.sections[4].is_empty(),
            broker_id: number(metadata, "brokerId")? as i32,
            event_timestamp_ms: long("eventTimestampMs")?,
            state: SegmentState::CopyFinished,
            // It also says that the log object is not compressed.
            image_offset: named.image_offset.filter(|_| decoded.compressed.is_none()),
            cleaned: cleaned.map(|(leader_epoch, generation, clean_offset)| Cleaned {
                leader_epoch,
                generation,
                clean_offset,
            }),
            ..named
        })
    }

    /// Returns a manifest with another wrapping of its data key.
    pub fn with_data_key(bytes: &[u8], data_key: &str) -> Result<Bytes, Error> {
        let mut manifest: Value = serde_json::from_slice(bytes).map_err(Error::corrupt)?;
        let field = manifest.pointer_mut("/encryption/wrappedDataKey");
        *field.ok_or_else(|| invalid("wrappedDataKey"))? = data_key.into();
        Ok(manifest.to_string().into())
    }

    /// Splits and verifies the `.indexes` object.
    pub fn indexes(&self, object: &Bytes) -> Result<Indexes, Error> {
        let corrupt = || Error::corrupt("the indexes have a wrong size or checksum");
        let trailer = object.get(self.sections[4].end..).ok_or_else(corrupt)?;
        let checksums = match trailer.as_chunks::<4>() {
            ([], []) => None,
            ([chunk_bytes, values @ .., crc], [])
                if crc32c(&object[..object.len() - 4]) == u32::from_be_bytes(*crc) =>
            {
                let values = values.iter().map(|value| u32::from_be_bytes(*value)).collect();
                Some(ChunkChecksums { chunk_bytes: u32::from_be_bytes(*chunk_bytes), values })
            }
            _ => return Err(corrupt()),
        };
        let [offsets, times, producer_snapshot, leader_epochs, transactions] =
            self.sections.clone().map(|range| object.slice(range));
        let encryption = self.encryption.clone();
        Ok(Indexes {
            offsets,
            times,
            producer_snapshot,
            leader_epochs,
            transactions,
            checksums,
            encryption,
        })
    }
}

fn encryption_of(field: &Value) -> Result<Option<ObjectEncryption>, Error> {
    if field.is_null() {
        return Ok(None);
    }
    if field["format"] != ENCRYPTION_FORMAT {
        return Err(Error::Unsupported("a segment written with encryption.enabled".to_owned()));
    }
    let text = |name| field[name].as_str().map(str::to_owned).ok_or_else(|| invalid(name));
    let salt = STANDARD.decode(text("salt")?).ok().and_then(|salt| salt.try_into().ok());
    let salt = salt.ok_or_else(|| invalid("salt"))?;
    Ok(Some(ObjectEncryption { key: text("key")?, data_key: text("wrappedDataKey")?, salt }))
}

fn invalid(field: &str) -> Error {
    Error::Corrupt(format!("the manifest has no valid {field}"))
}

fn number(object: &Value, field: &str) -> Result<u32, Error> {
    let number = object[field].as_u64().filter(|number| *number <= i32::MAX as u64);
    number.map(|number| number as u32).ok_or_else(|| invalid(field))
}

/// A `.log` object that consists of one zstd frame for every `original_bytes` of the segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompressedChunks {
    original_bytes: u32,
    /// Where each frame ends.
    ends: Vec<u64>,
}

impl CompressedChunks {
    fn decode(index: &Value) -> Result<Self, Error> {
        let original_bytes = number(index, "originalChunkSize")?.max(1);
        let bad = || invalid("transformedChunks");
        let text = index["transformedChunks"].as_str().ok_or_else(bad)?;
        let list = STANDARD.decode(text).map_err(|_| bad())?;
        let list = zstd::bulk::decompress(&list, CHUNK_LIST_BYTES_MAX).map_err(|_| bad())?;
        let sizes = frame_sizes(&list).ok_or_else(bad)?;
        let ends = sizes.into_iter().scan(0, |end, size| {
            *end += size;
            Some(*end)
        });
        Ok(Self { original_bytes, ends: ends.collect() })
    }

    /// The bytes of the object that have these bytes of the segment, which are not empty.
    pub fn stored(&self, bytes: &Range<u32>) -> Result<Range<u64>, Error> {
        let frame = |position: u32| (position / self.original_bytes) as usize;
        let end = self.ends.get(frame(bytes.end.saturating_sub(1)));
        let start =
            frame(bytes.start).checked_sub(1).map_or(Some(&0), |before| self.ends.get(before));
        start.zip(end).map(|(start, end)| *start..*end).ok_or_else(|| invalid("transformedChunks"))
    }

    /// Decompresses what [`stored`](Self::stored) names.
    pub fn extract(&self, bytes: &Range<u32>, stored: &[u8]) -> Result<Bytes, Error> {
        use std::io::{Read, copy, sink};
        let mut frames =
            zstd::stream::read::Decoder::with_buffer(stored).map_err(Error::corrupt)?;
        let skipped = u64::from(bytes.start % self.original_bytes);
        copy(&mut frames.by_ref().take(skipped), &mut sink()).map_err(Error::corrupt)?;
        let mut original = vec![0; bytes.len()];
        frames.read_exact(&mut original).map_err(Error::corrupt)?;
        Ok(original.into())
    }
}

/// A count; unless that is 1, a base, a width and all sizes but the last as differences of that
/// width; then the last size.
fn frame_sizes(list: &[u8]) -> Option<Vec<u64>> {
    let value = |bytes: &[u8]| bytes.iter().fold(0, |value, byte| value << 8 | u64::from(*byte));
    let (count, rest) = list.split_first_chunk::<4>()?;
    let Some((rest, last)) = rest.split_last_chunk::<4>() else {
        return (value(count) == 0).then(Vec::new);
    };
    let mut sizes = Vec::new();
    if let Some((base, [width @ 1..=4, differences @ ..])) = rest.split_first_chunk::<4>() {
        let differences = differences.chunks(usize::from(*width));
        sizes.extend(differences.map(|difference| value(base) + value(difference)));
    }
    sizes.push(value(last));
    (sizes.len() as u64 == value(count)).then_some(sizes)
}
