//! The offset ranges of a topic's partitions.

use std::ops::Range;

use client_core::{Admin, Partitions};
use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

pub(crate) async fn spans(
    admin: &Admin,
    topic: &Str,
) -> Result<Partitions<Range<i64>>, client_core::Error> {
    let read = || async {
        let found = admin.cluster().partitions(topic, false).await?;
        let all: Vec<_> = found.iter().map(|it| (topic.clone(), it.partition_index)).collect();
        let starts = admin.offsets(all.clone(), EARLIEST, false).await?;
        let ends = admin.offsets(all, LATEST, false).await?;
        let mut spans = Partitions::new();
        for ((at, start), end) in starts.into_iter().zip(ends.into_values()) {
            spans.insert(at, start?..end?);
        }
        Ok::<_, client_core::Error>(spans)
    };
    admin.cluster().retrying(read).await
}

pub(crate) async fn start_offset(
    admin: &Admin,
    topic: &str,
    partition: i32,
) -> Result<i64, client_core::Error> {
    let read = || async {
        let found =
            admin.offsets(vec![(Str::copy_from(topic), partition)], EARLIEST, false).await?;
        found.into_values().next().unwrap_or(Ok(i64::MAX))
    };
    admin.cluster().retrying(read).await
}

/// Whether a topic has ever had records. Removed ones may still be in the trash.
pub(crate) async fn is_written(admin: &Admin, topic: &Str) -> Result<bool, client_core::Error> {
    Ok(spans(admin, topic).await?.values().any(|it| it.end > 0))
}
