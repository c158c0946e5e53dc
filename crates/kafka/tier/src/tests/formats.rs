//! Keys, manifests, indexes and chunks, intact and damaged.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use records::{BatchBuilder, batches};
use serde_json::{Value, json};

use super::{PARTITION, below, segment};
use crate::owner::Marker;
use crate::{
    Catalog, ChunkIndex, Error, Event, IndexWriter, Indexes, Layout, Manifest, ObjectKind,
    RemoteSegment,
};

/// Twenty batches of two records from offset 100, with timestamps that do not ascend.
fn written() -> (RemoteSegment, Vec<u8>, Indexes) {
    let mut log = Vec::new();
    for number in 0..20 {
        let mut builder = BatchBuilder::new(100 + number * 2);
        (0..2).for_each(|_| builder.push_key_value(number * 7 % 20 + number, None, Some(b"v")));
        log.extend(builder.build());
    }
    let mut writer = IndexWriter::new(100..140, 200);
    batches(&log).for_each(|batch| writer.push(&batch.unwrap()).unwrap());
    let other = Indexes { leader_epochs: Bytes::from_static(b"0\n0\n"), ..Indexes::default() };
    let segment = RemoteSegment { size: log.len() as u32, ..segment(1, 100, 140, &[(0, 100)]) };
    (segment, log, writer.finish(other))
}

fn read_all(chunks: &ChunkIndex, log: &[u8]) -> Result<(), Error> {
    (0..chunks.count()).try_for_each(|number| {
        let bytes = chunks.bytes(number);
        chunks.verify(number, &log[bytes.start as usize..bytes.end as usize]).map(drop)
    })
}

#[test]
fn keys_are_those_of_the_plugins() {
    let mut segment = segment(251, 42, 50, &[]);
    let (topic_id, id) = ("BwcHBwcHBwcHBwcHBwcHBw", "-_v7-_v7-_v7-_v7-_v7-w");
    let aiven = Layout::Aiven { prefix: "x/y-".to_owned() };
    for (layout, expected) in [
        (&aiven, format!("x/y-a-b-{topic_id}/3/00000000000000000042-{id}.log")),
        (
            &Layout::Apache,
            format!("kafka-tiered-storage/a-b-3-{topic_id}/00000000000000000042-{id}.log"),
        ),
    ] {
        assert_eq!(layout.key(&segment, ObjectKind::Log), expected);
        assert!(expected.starts_with(layout.directory()));
        assert_eq!(layout.parse(&expected), Some((PARTITION, segment.id)));
        assert_eq!(layout.parse(&format!("{expected}.bak")), None);
        assert_eq!(layout.parse(&expected.replace("a-b", "restored/a-b")), None);
    }
    segment.custom_metadata =
        Some(Bytes::from_static(b"\x03\x00\x01\x08\x01\x03\x03p/\x02\x02\x02k"));
    assert_eq!(aiven.key(&segment, ObjectKind::Manifest), "p/k.rsm-manifest");
}

#[test]
fn every_offset_and_timestamp_is_found_from_its_chunk_on() {
    let (segment, log, indexes) = written();
    let (manifest, object) = Manifest::encode(&segment, &indexes, 200);
    assert_eq!(Manifest::decode(&manifest).unwrap().indexes(&object), Ok(indexes.clone()));
    let chunks = ChunkIndex::new(&segment, &indexes, 1 << 20).unwrap();
    assert_eq!(chunks.count(), 7);
    let mut position = 0;
    for batch in batches(&log).map(Result::unwrap) {
        let number = (0..7).find(|number| chunks.bytes(*number).contains(&position)).unwrap();
        assert!(number - chunks.first_for_offset(batch.base_offset()) <= 1);
        assert!(chunks.first_for_timestamp(batch.max_timestamp()) <= number);
        let bytes = chunks.bytes(number);
        let table = chunks.verify(number, &log[bytes.start as usize..bytes.end as usize]).unwrap();
        let start = position - bytes.start;
        let expected = Some((start..start + batch.size() as u32, batch.next_offset()));
        assert_eq!(table.slice(batch.last_offset()..i64::MAX, 1), expected);
        assert_eq!(table.slice(batch.base_offset()..batch.next_offset(), 999), expected);
        assert_eq!(table.slice(batch.base_offset()..batch.last_offset(), 999), None);
        position += batch.size() as u32;
    }
    assert!(chunks.first_for_timestamp(36) > 3);
}

#[test]
fn every_changed_byte_of_the_log_and_the_indexes_is_noticed() {
    let (segment, mut log, indexes) = written();
    let (manifest, object) = Manifest::encode(&segment, &indexes, 200);
    let chunks = ChunkIndex::new(&segment, &indexes, 200).unwrap();
    for position in 0..log.len() {
        log[position] ^= 1;
        assert!(read_all(&chunks, &log).is_err(), "byte {position}");
        log[position] ^= 1;
    }
    read_all(&chunks, &log).unwrap();
    for position in 0..object.len() {
        let mut changed = object.to_vec();
        changed[position] ^= 1;
        Manifest::decode(&manifest).unwrap().indexes(&changed.into()).unwrap_err();
    }
}

#[test]
fn compressed_segments_are_readable_and_encrypted_ones_are_rejected() {
    let (segment, log, indexes) = written();
    let frames: Vec<_> = log.chunks(300).map(|it| zstd::bulk::compress(it, 3).unwrap()).collect();
    let (last, others) = frames.split_last().unwrap();
    let mut list = [(frames.len() as u32).to_be_bytes(), 20_u32.to_be_bytes()].concat();
    list.push(2);
    list.extend(others.iter().flat_map(|frame| (frame.len() as u16 - 20).to_be_bytes()));
    list.extend((last.len() as u32).to_be_bytes());
    let mut manifest: Value =
        serde_json::from_slice(&Manifest::encode(&segment, &indexes, 300).0).unwrap();
    manifest["compression"] = true.into();
    manifest["chunkIndex"] = json!({
        "type": "variable",
        "originalChunkSize": 300,
        "originalFileSize": log.len(),
        "transformedChunks": STANDARD.encode(zstd::bulk::compress(&list, 3).unwrap()),
    });
    let compressed = Manifest::decode(manifest.to_string().as_bytes()).unwrap().compressed.unwrap();
    for bytes in [0..1, 0..300, 299..301, 300..600, 450..log.len() as u32] {
        let stored = compressed.stored(&bytes).unwrap();
        let stored = &frames.concat()[stored.start as usize..stored.end as usize];
        let original = &log[bytes.start as usize..bytes.end as usize];
        assert_eq!(compressed.extract(&bytes, stored).unwrap(), original);
    }
    manifest["encryption"] = json!({ "dataKey": "k:AA==", "aad": "AA==" });
    let error = Manifest::decode(manifest.to_string().as_bytes()).unwrap_err();
    assert_eq!(error.to_string(), "a segment written with encryption.enabled is not supported");
}

#[test]
fn damaged_input_never_panics() {
    let (segment, log, indexes) = written();
    let (manifest, _) = Manifest::encode(&segment, &indexes, 200);
    let event = Event::Add(segment.clone()).encode().unwrap();
    let mut seed = 0;
    let mut damage = |bytes: &[u8]| {
        let mut bytes = bytes[..bytes.len() - below(&mut seed, 3) as usize].to_vec();
        for _ in 0..=below(&mut seed, 3) {
            let at = below(&mut seed, bytes.len() as u64) as usize;
            bytes[at] = below(&mut seed, 256) as u8;
        }
        Bytes::from(bytes)
    };
    for _ in 0..2_000 {
        _ = Event::decode(damage(&event));
        _ = Marker::decode(&damage(super::owners::MARKER.as_bytes()));
        _ = Catalog::decode(&damage(&event));
        _ = Manifest::decode(&damage(&manifest)).map(|it| it.indexes(&event));
        let (offsets, times) = (damage(&indexes.offsets), damage(&indexes.times));
        let damaged = Indexes { offsets, times, ..Indexes::default() };
        _ = ChunkIndex::new(&segment, &damaged, 200).map(|chunks| read_all(&chunks, &log));
    }
}
