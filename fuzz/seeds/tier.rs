//! Writes a corpus for the `tier_objects` target: one valid input of each kind.

use std::fs;

use tier::{Catalog, Event, Indexes, Layout, Manifest, ObjectKind, RemoteSegment, SegmentState};

pub(crate) fn write_corpus() -> std::io::Result<()> {
    let folder = crate::corpus("tier_objects");
    fs::create_dir_all(&folder)?;
    let segment = RemoteSegment { next_offset: 9, image_offset: Some(1), ..Default::default() };
    let update = Event::update(&segment, SegmentState::DeleteStarted, 1, 2);
    let mut catalog = Catalog::default();
    catalog.apply(0, Event::Add(segment.clone()));
    let mut snapshot = catalog.encode().unwrap_or_default();
    snapshot.truncate(snapshot.len().saturating_sub(4));
    let inputs = [
        (0, Event::Add(segment.clone()).encode().unwrap_or_default().to_vec()),
        (0, update.encode().unwrap_or_default().to_vec()),
        (1, snapshot),
        (2, Layout::Apache.key(&segment, ObjectKind::Log).into_bytes()),
        (3, Manifest::encode(&segment, &Indexes::default(), 100).0.to_vec()),
        (4, [[0, 0, 0, 5, 0, 0, 0, 16]; 4].concat()),
    ];
    for (number, (kind, input)) in inputs.into_iter().enumerate() {
        fs::write(folder.join(number.to_string()), [&[kind], &input[..]].concat())?;
    }
    Ok(())
}
