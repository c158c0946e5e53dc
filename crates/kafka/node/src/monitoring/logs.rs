//! Log directories, flushes, recovery, compaction, the search for bit rot.

use std::collections::BTreeMap;
use std::path::PathBuf;

use log::LogDir;
use metrics::Text;
use metrics::table::logs as table;
use sorting::CollectMap as _;

use super::sources::Sources;

pub(crate) async fn write(sources: &Sources, text: &mut Text) {
    let parts = &sources.parts;
    let replicas = parts.broker.replicas();
    let dirs: Vec<LogDir> = replicas.dirs().dirs().to_vec();
    text.one(&table::OFFLINE_DIRECTORIES, [], dirs.iter().filter(|dir| dir.is_offline()).count());
    let names: Vec<String> = dirs.iter().map(|dir| dir.path().display().to_string()).collect();
    let named = || names.iter().map(String::as_str).zip(&dirs);
    let mut family = text.family(&table::DIRECTORY_OFFLINE);
    named().for_each(|(name, dir)| family.sample([name], dir.is_offline()));
    let (files, paths) =
        (sources.env.files().clone(), dirs.iter().map(|dir| dir.path().to_owned()));
    let paths: Vec<PathBuf> = paths.collect();
    let look = move || paths.iter().map(|path| files.space(path).ok()).collect::<Vec<_>>();
    let spaces = sources.env.blocking(look).await;
    let known =
        || names.iter().zip(&spaces).filter_map(|(name, space)| Some((name, space.as_ref()?)));
    let mut family = text.family(&table::DIRECTORY_TOTAL_BYTES);
    known().for_each(|(name, space)| family.sample([name], space.total));
    let mut family = text.family(&table::DIRECTORY_FREE_BYTES);
    known().for_each(|(name, space)| family.sample([name], space.free));
    let mut family = text.family(&table::TRASH_BYTES);
    named().for_each(|(name, dir)| family.sample([name], dir.trash_bytes()));
    let mut family = text.family(&table::TRASH_EVICTED);
    named().for_each(|(name, dir)| family.sample([name], dir.trash_evicted_bytes()));

    let mut family = text.family(&table::JOURNAL_BYTES);
    named().for_each(|(name, dir)| family.sample([name], dir.journal_bytes()));
    let flushes = replicas.flush_times();
    let (before, _) = sources.earlier().flushes.compare(sources.env.now(), &flushes);
    text.family(&table::FLUSH_TIME).summary([], &flushes.since(&before), &flushes);
    let (logs, took) = parts.loaded;
    text.one(&table::LOAD_TIME, [], took.as_secs_f64());
    text.one(&table::LOADED, [], logs);

    write_compaction(sources, &dirs, text);
    text.one(&table::INCOMPLETE, [], replicas.incomplete());
    let cold_reads = sources.env.files().cold_reads();
    text.one(&table::COLD_READ_BYTES, [], cold_reads.read_bytes);
    text.one(&table::COLD_EVICTED_BYTES, [], cold_reads.evicted_bytes);
    let searched = replicas.search_figures();
    text.one(&table::SEARCH_BYTES_READ, [], searched.bytes_read);
    text.one(&table::SEARCH_BYTES_SKIPPED, [], searched.bytes_skipped);
    text.one(&table::SEARCH_FILTER_BYTES, [], searched.filter_bytes);
    text.one(&table::SEARCH_FILTERS_EVICTED, [], searched.filters_evicted);
    let scrubbed = parts.care.scrubber.figures();
    text.one(&table::SCRUBBED_BYTES, [], scrubbed.bytes_read);
    text.one(&table::ROTTEN_BATCHES, [], scrubbed.rotten_batches);
}

fn write_compaction(sources: &Sources, dirs: &[LogDir], text: &mut Text) {
    let cleaner = sources.parts.care.cleaner.figures();
    text.one(&table::CLEANER_THREADS, [], cleaner.threads);
    text.one(&table::CLEANED_LOGS, [], cleaner.cleanings);
    text.one(&table::CLEANED_BYTES_BEFORE, [], cleaner.bytes_before);
    text.one(&table::CLEANED_BYTES_AFTER, [], cleaner.bytes_after);
    text.one(&table::CLEANER_DEAD_THREADS, [], cleaner.missing_threads);
    // Apache Kafka gives these without a fraction.
    let percent = |ratio: f64| (ratio * 100.0) as u64;
    text.one(&table::CLEANER_TIME, [], cleaner.last_took.as_secs());
    text.one(&table::CLEANER_RECOPY, [], percent(cleaner.last_kept));
    text.one(&table::CLEANER_BUFFER, [], percent(cleaner.last_table_utilization));
    text.one(&table::CLEANER_DELAY, [], cleaner.longest_overdue.as_secs());
    text.one(&table::MAX_DIRTY, [], percent(cleaner.dirtiest_ratio));
    text.one(&table::CLEANER_LAST_RUN, [], cleaner.since_last_look.as_millis() as u64);

    let mut uncleanable: BTreeMap<PathBuf, (usize, u64)> =
        dirs.iter().map(|dir| (dir.path().to_owned(), (0, 0))).collect_map();
    let now_ms = sources.env.clock().wall_ms();
    for (partition, _) in sources.parts.broker.replicas().uncleanable() {
        let (count, bytes) = uncleanable.entry(partition.place_and_size().0).or_default();
        *count += 1;
        *bytes += replication::cleanable_bytes(&partition, now_ms);
    }
    let uncleanable: Vec<(String, (usize, u64))> =
        uncleanable.into_iter().map(|(path, of)| (path.display().to_string(), of)).collect();
    let mut family = text.family(&table::UNCLEANABLE);
    uncleanable.iter().for_each(|(path, (count, _))| family.sample([path], *count));
    let mut family = text.family(&table::UNCLEANABLE_BYTES);
    uncleanable.iter().for_each(|(path, (_, bytes))| family.sample([path], *bytes));
}
