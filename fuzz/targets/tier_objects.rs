//! Reads what tiered storage gets from the metadata topic, the disk and the object store.

#![cfg_attr(not(test), no_main)]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use records::crc32c;
use tier::{Catalog, ChunkIndex, Event, Indexes, Layout, Manifest, ObjectKind, RemoteSegment};

// The first byte chooses the kind of input.
fuzz_target!(|data: &[u8]| {
    let Some((kind, input)) = data.split_first() else { return };
    let (bytes, layout) = (Bytes::copy_from_slice(input), Layout::Aiven { prefix: String::new() });
    match kind % 5 {
        0 => {
            let Ok(Some(event)) = Event::decode(bytes) else { return };
            let written = event.encode().ok().and_then(|it| Event::decode(it).ok().flatten());
            assert_eq!(written.as_ref(), Some(&event));
            if let Event::Add(segment) = event {
                layout.key(&segment, ObjectKind::Log);
                segment.matching_end(&segment.epochs);
            }
        }
        1 => drop(Catalog::decode(&[input, &crc32c(input).to_be_bytes()].concat())),
        2 => {
            let key = String::from_utf8_lossy(input);
            _ = (layout.parse(&key), Layout::Apache.parse(&key));
        }
        3 => {
            _ = tier::owner::Marker::decode(input);
            let Ok(manifest) = Manifest::decode(input) else { return };
            _ = manifest.indexes(&bytes);
            _ = manifest.compressed.map(|it| (it.stored(&(5..99)), it.extract(&(5..99), input)));
        }
        _ => {
            let size = input.len() as u32;
            let segment = RemoteSegment { next_offset: 1 << 20, size, ..RemoteSegment::default() };
            let indexes = Indexes { offsets: bytes.clone(), times: bytes, ..Indexes::default() };
            let Ok(chunks) = ChunkIndex::new(&segment, &indexes, 16) else { return };
            let range = chunks.bytes(chunks.first_for_offset(9));
            _ = chunks.verify(0, &input[range.start as usize..range.end as usize]);
        }
    }
});
