//! Iceberg: table metadata, manifest lists and manifests, which other programs also write.

#![cfg_attr(not(test), no_main)]

#[allow(dead_code, reason = "the crate's tests use the rest")]
#[path = "../../crates/lakehouse/iceberg/tests/format/fixture.rs"]
mod fixture;
#[path = "../../crates/lakehouse/iceberg/tests/format/parsers.rs"]
mod parsers;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    parsers::parse(data);
});
