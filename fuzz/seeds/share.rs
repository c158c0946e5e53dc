//! Writes a corpus for the `share_load` target: logs with snapshots, updates and tombstones.

use std::fs;

use coordinator::StoredRecord;
use share::coordinator::{Record, Snapshot, Stored, Update};
use share::{ShareKey, StateBatch};
use wire::{Str, Uuid};

pub(crate) fn write_corpus() -> std::io::Result<()> {
    let folder = crate::corpus("share_load");
    fs::create_dir_all(&folder)?;
    let batch = |first_offset, last_offset| StateBatch {
        first_offset,
        last_offset,
        delivery_state: 0,
        delivery_count: 1,
    };
    let snapshot = entry(Stored::Snapshot(Box::new(Snapshot {
        checkpoint: None,
        snapshot_epoch: 1,
        state_epoch: 1,
        leader_epoch: 2,
        start_offset: 5,
        delivery_complete_count: 0,
        create_timestamp_ms: 1,
        write_timestamp_ms: 2,
        batches: vec![batch(5, 9), batch(12, 20)],
    })));
    let update = entry(Stored::Update(Update {
        snapshot_epoch: 1,
        leader_epoch: 3,
        start_offset: 7,
        delivery_complete_count: 2,
        batches: vec![batch(8, 15)],
    }));
    let gone = entry(Stored::Tombstone);
    for (name, entries) in [
        ("snapshot", vec![&snapshot]),
        ("update", vec![&snapshot, &update, &update]),
        ("update-alone", vec![&update, &snapshot]),
        ("gone", vec![&snapshot, &update, &gone]),
    ] {
        fs::write(folder.join(name), entries.into_iter().flatten().copied().collect::<Vec<_>>())?;
    }
    Ok(())
}

fn entry(stored: Stored) -> Vec<u8> {
    let key = ShareKey { group_id: Str::from("g"), topic_id: Uuid([7; 16]), partition: 1 };
    let (key, value) = Record { key, stored }.encode().unwrap_or_default();
    let value = value.unwrap_or_default();
    let lengths = [0, key.len() as u8, value.len() as u8];
    [&lengths[..], &key, &value].concat()
}
