//! The texts that clients send about a topic: its name, its origin, a rename or repartition, and the
//! metadata of a committed offset. What parses is written and read again.

#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use system_topics::origin::{BYTES_MAX, TopicOrigin};
use system_topics::{Names, commit_metadata, jobs, roles};
use wire::topic_change::{Request, Status};

fn classify(name: &str) {
    _ = Names::default().classify(name, true, 1);
    _ = system_topics::tenant_of(name);
    _ = jobs::of_query(name);
    _ = jobs::of_group(name, true).count();
    // The candidates differ in length, and a topic's name has at most 249 bytes.
    assert!(roles::control_topics(name).is_none_or(|control| control.names.len() < 250));
}

fn read_origin(text: &str) {
    let Some(origin) = TopicOrigin::parse(text) else { return };
    assert!(origin.gaps.count_within(0, &(0..i64::MAX)) >= 0);
    // A longer one is written without its gaps.
    if text.len() < BYTES_MAX {
        assert_eq!(TopicOrigin::parse(&origin.encode()), Some(origin));
    }
}

fn read_change(text: &str) {
    if let Some(request) = Request::parse(text) {
        assert_eq!(Request::parse(&request.to_string()), Some(request));
    }
    let status = Status::parse(text);
    assert_eq!(Status::parse(&status.encode()), status);
}

fn read_commit(metadata: &str) {
    let copy = commit_metadata::for_copy(metadata);
    assert_eq!(commit_metadata::first_offset(&copy), commit_metadata::first_offset(metadata));
    _ = commit_metadata::producers(metadata);
    _ = commit_metadata::with_entry(metadata, commit_metadata::INEXACT, 1);
}

fuzz_target!(|data: &[u8]| {
    let Ok(text) = str::from_utf8(data) else { return };
    classify(text);
    read_origin(text);
    read_change(text);
    read_commit(text);
});
