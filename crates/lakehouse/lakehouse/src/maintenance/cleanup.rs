//! Expires snapshots, and deletes the files that nothing names.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use iceberg::maintenance::{Expiry, Sweep, is_obsolete_metadata};

use super::{CONCURRENT_REQUESTS, DAY_MS, Turn, now_ms};
use crate::error::Error;
use crate::table::Table;

const READS_PER_STEP: usize = 64;
/// Twice the files that one compaction replaces, so that deletion keeps up.
const DELETES_PER_STEP: usize = 2000;
/// Further orphans wait for the next day.
const ORPHANS_MAX: usize = 20_000;

#[derive(Default)]
pub(super) struct Cleanup {
    /// There is only one, since an expiry deletes the manifests that another sweep would read.
    sweep: Option<Sweep>,
    /// The metadata log at the previous step.
    metadata_files: BTreeSet<String>,
    listed_ms: Option<i64>,
}

impl Cleanup {
    /// Returns whether there may be more to do.
    pub(super) async fn step(&mut self, table: &mut Table, turn: &Turn<'_>) -> Result<bool, Error> {
        let has_more = self.advance(table, turn).await;
        let logged =
            table.metadata.metadata_log.iter().map(|it| it.metadata_file.clone()).collect();
        let before = std::mem::replace(&mut self.metadata_files, logged);
        let dropped = before.difference(&self.metadata_files);
        let obsolete: Vec<_> =
            dropped.filter(|it| is_obsolete_metadata(&table.metadata, it)).cloned().collect();
        delete(table, &obsolete).await?;
        has_more
    }

    async fn advance(&mut self, table: &mut Table, turn: &Turn<'_>) -> Result<bool, Error> {
        let now_ms = now_ms(table);
        let mut sweep = if let Some(sweep) = self.sweep.take() {
            sweep
        } else if self.listed_ms.is_none_or(|at| !(0..DAY_MS).contains(&(now_ms - at))) {
            self.listed_ms = Some(now_ms);
            let listed = list_old_files(table, now_ms).await?;
            // Another writer may have committed some of them.
            table.refresh().await?;
            Sweep::of_orphans(&table.metadata, &table.files, &listed, now_ms)
        } else if let Some(expiry) = Expiry::plan(&table.metadata, turn.retention_ms, now_ms) {
            let result = table.commit(&expiry.commit).await;
            // Whatever the response was, only the catalog's metadata tells what has expired.
            if expiry.snapshots.iter().all(|it| table.metadata.snapshot(it.snapshot_id).is_some()) {
                return result.map(|()| false);
            }
            if let Some(reason) = &expiry.early {
                (turn.warn)(&format!(
                    "snapshots of {} expire before iceberg.snapshot.retention.ms: {reason}",
                    table.name
                ));
            }
            Sweep::after_expiry(&table.metadata, &table.files, &expiry.snapshots)
        } else {
            return Ok(false);
        };
        for _ in 0..READS_PER_STEP {
            let Some(location) = sweep.wanted() else { break };
            let bytes = table.get(location).await?;
            sweep.supply(&bytes)?;
        }
        let unused: Vec<_> =
            std::iter::from_fn(|| sweep.next_unused()).take(DELETES_PER_STEP).collect();
        delete(table, &unused).await?;
        if sweep.wanted().is_some() || unused.len() == DELETES_PER_STEP {
            self.sweep = Some(sweep);
        }
        Ok(true)
    }
}

/// Lists the files that may be orphans. Only one page of the others is in memory at a time.
async fn list_old_files(table: &Table, now_ms: i64) -> Result<Vec<String>, Error> {
    let root = format!("{}/", table.metadata.location.trim_end_matches('/'));
    let (store, directory) = table.lake.warehouse.resolve(&root)?;
    let live: BTreeSet<&str> = table.files.entries().map(|entry| &*entry.file.path).collect();
    let (store, mut found, mut next) = (store.child(&directory), Vec::new(), None);
    loop {
        let page = store.list_page("", next).await?;
        for object in page.objects {
            let location = format!("{root}{}", object.key);
            if Sweep::may_be_orphan(&table.metadata, &location, now_ms)
                && !live.contains(&*location)
            {
                found.push(location);
            }
        }
        next = page.next;
        if next.is_none() || found.len() >= ORPHANS_MAX {
            return Ok(found);
        }
    }
}

async fn delete(table: &Table, locations: &[String]) -> Result<(), Error> {
    for some in locations.chunks(CONCURRENT_REQUESTS) {
        let deletes: Vec<_> = some.iter().map(|it| table.lake.warehouse.delete(it)).collect();
        try_join_all(deletes).await?;
    }
    Ok(())
}
