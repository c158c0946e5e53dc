//! The invariants of encryption at rest detect violations.

use std::sync::Arc;

use env::{OpenOptions, SimDisk};
use sim::encrypted::{MAGIC, NO_REUSE, NOTHING_CLEAR, Writes};

#[test]
fn a_reused_key_stream_and_a_clear_segment_are_noticed() {
    let (disk, writes) = (SimDisk::new(), Arc::new(Writes::default()));
    disk.observe(writes.clone());
    let open = |name| disk.files().open(name, OpenOptions::create()).unwrap();
    let file = open("/0.log");
    file.write_all_at(&[MAGIC, &[1; 200]].concat(), 0).unwrap();
    file.write_all_at(&[1; 20], 200).unwrap();
    assert_eq!(writes.violation(), None);
    file.set_len(150).unwrap();
    file.write_all_at(&[2], 150).unwrap();
    assert_eq!(writes.violation().unwrap().0, NO_REUSE);
    open("/1.log").write_all_at(&[1; 200], 0).unwrap();
    assert_eq!(writes.violation().unwrap().0, NOTHING_CLEAR);
    open("/other").write_all_at(&[&b"7:"[..], &[b'x'; 40]].concat(), 0).unwrap();
    assert_eq!(writes.violation().unwrap().0, NOTHING_CLEAR);
}
