//! Writes a corpus for `iceberg_metadata` from the samples of the crate's mutation test.

#[allow(dead_code, reason = "the crate's tests use the rest")]
#[path = "../../crates/lakehouse/iceberg/tests/format/fixture.rs"]
mod fixture;
#[path = "../../crates/lakehouse/iceberg/tests/format/samples.rs"]
mod samples;

use std::fs;

pub(crate) fn write_corpus() -> std::io::Result<()> {
    let folder = crate::corpus("iceberg_metadata");
    fs::create_dir_all(&folder)?;
    for (index, sample) in samples::samples().iter().enumerate() {
        fs::write(folder.join(format!("seed-{index}")), sample)?;
    }
    Ok(())
}
