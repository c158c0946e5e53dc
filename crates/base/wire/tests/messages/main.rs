//! Tests all messages and stored records in all versions.

#![allow(clippy::unwrap_used, reason = "tests")]

mod encoding;
mod fill;
mod generated;
mod hostile;

use fill::{MODES, hash};
use generated::CASES;

#[test]
fn every_version_reads_back() {
    for case in CASES {
        for version in case.versions() {
            for mode in MODES {
                let bytes = (case.encode)(version, mode).flatten().unwrap();
                (case.reads_back)(bytes.clone(), version, mode);
                assert_eq!((case.again)(bytes.clone(), version), Ok(bytes), "{}", case.name);
            }
            (case.default_reads_back)(version);
        }
    }
}

/// `golden/golden.txt` has hashes of the bytes that Apache Kafka 4.4.0 writes for the same values,
/// one line per message: `NAME VERSION:FULL,SPARSE ...`. `golden/Golden.java` generates it.
#[test]
fn bytes_are_those_of_apache_kafka() {
    let mut golden = include_str!("golden/golden.txt").lines();
    let mut wrong = Vec::new();
    // Apache Kafka does not have Ottla's own messages.
    let own = include_str!("../../messages/extensions.def").lines();
    let own: Vec<_> =
        own.filter(|line| !line.starts_with([' ', '#'])).flat_map(str::split_whitespace).collect();
    for case in CASES.iter().filter(|case| !own.contains(&case.name)) {
        let mut words = golden.next().expect("a line per message").split(' ');
        assert_eq!(words.next(), Some(case.name));
        for version in case.versions() {
            let hashes = MODES.map(|mode| {
                let hash = hash(&(case.encode)(version, mode).flatten().unwrap());
                format!("{:08x}", (hash ^ (hash >> 32)) as u32)
            });
            if words.next() != Some(&format!("{version}:{}", hashes.join(","))) {
                wrong.push(format!("{} {version}", case.name));
            }
        }
        assert_eq!(words.next(), None, "{}: Kafka has more versions", case.name);
    }
    assert_eq!(golden.next(), None);
    assert!(wrong.is_empty(), "{wrong:?}");
}
