//! Encrypted logs: they roll where a key stream would repeat, and never change without their key.

use std::collections::BTreeMap;
use std::sync::Arc;

use encryption::{HEADER_BYTES, KeyStore, Keyring, Wanted};
use env::{DiskFault, DiskOperation, SimNode};
use log::{Error, Log, LogDirs, LogSettings, OffsetCheckpoint, TopicPartition};

use crate::compaction::{Model, append_random, clean_with, compacted, options};
use crate::support::*;

const KEYS: &[u8] = b"k:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
const FIRST: &str = "00000000000000000000.log";

pub(crate) fn settings(base: LogSettings) -> Arc<LogSettings> {
    Arc::new(LogSettings { encryption_key: Some("k".to_owned()), ..base })
}

fn dirs_with(node: &Node, keys: &[u8]) -> LogDirs {
    node.env.files().create_dir_all(&node.dir).unwrap();
    node.env.files().sync_dir(node.dir.parent().unwrap()).unwrap();
    let path = node.dir.join("keys");
    node.write_file(&path, keys);
    let store = KeyStore::of_file(&node.env, path.to_str().unwrap());
    LogDirs::open_with_keys(&node.env, node.options(&["d"]), Keyring::new(&node.env, Some(store)))
        .unwrap()
}

pub(crate) fn open(node: &Node, settings: &Arc<LogSettings>) -> (LogDirs, Log) {
    let dirs = dirs_with(node, KEYS);
    let mut loaded = node.load(&dirs, settings);
    assert!(loaded.failed.is_empty() && loaded.locked.is_empty(), "{loaded:?}");
    let log = loaded.logs.pop().map(|loaded| loaded.log).unwrap_or_else(|| {
        let keyring = dirs.keyring().clone();
        node.env
            .block_on(async move { keyring.fetch(&Wanted::AnyOf("k".to_owned())).await })
            .unwrap();
        dirs.create(&dirs.dirs()[0], &partition(), TOPIC_ID, settings.clone()).unwrap()
    });
    (dirs, log)
}

pub(crate) fn host(world: &World) -> &SimNode {
    let World::Sim { node } = world else { unreachable!() };
    node
}

fn files(node: &Node) -> BTreeMap<String, Vec<u8>> {
    let names = node.file_names(node.path("")).into_iter();
    names.map(|name| (name.clone(), node.read_file(node.path(&name)))).collect()
}

fn fill(log: &mut Log, count: usize) {
    (0..count).for_each(|_| _ = append(log, batch(2, 60, NOW), 0));
}

fn is_marked(node: &Node) -> bool {
    let meta = String::from_utf8(node.read_file(node.dir.join("d/meta.properties"))).unwrap();
    assert!(meta.ends_with("version=1\n") || meta.ends_with("version=ottla-encrypted-1\n"));
    meta.contains("encrypted")
}

#[test]
fn records_are_read_back_and_are_not_in_the_files() {
    everywhere(|world| {
        let (node, settings) = (world.start(), settings(small()));
        let (dirs, mut log) = open(&node, &settings);
        assert!(is_marked(&node));
        fill(&mut log, 60);
        let written = read_all(&log);
        close(&dirs, &mut log);
        drop((dirs, log));
        assert!(files(&node).values().all(|bytes| !bytes.windows(8).any(|it| it == b"aaaaaaaa")));
        let node = world.start();
        let (dirs, log) = open(&node, &settings);
        assert!(is_marked(&node) && read_all(&log) == written);
        dirs.delete(&log).unwrap();
        dirs.dirs()[0].mark_clean(5).unwrap();
        assert!(!is_marked(&node), "Apache Kafka may have the directory back");
    });
}

#[test]
fn it_rolls_after_a_restart_a_truncation_and_a_failed_write() {
    let (world, settings) = (World::sim(1), settings(small()));
    let (dirs, mut log) = open(&world.start(), &settings);
    fill(&mut log, 2);
    dirs.close_unused_files();
    dirs.close_unused_files();
    fill(&mut log, 1);
    assert_eq!(log.active_segment_base_offset(), 0, "a file that was only closed goes on");
    host(&world).kill();
    drop((dirs, log));
    let (_dirs, mut log) = open(&world.start(), &settings);
    fill(&mut log, 3);
    assert_eq!(log.active_segment_base_offset(), 6);
    log.truncate_to(10, NOW).unwrap();
    fill(&mut log, 1);
    assert_eq!(log.active_segment_base_offset(), 10);
    for _ in 0..2 {
        host(&world).disk().inject(DiskFault::full().on(".log").times(1));
        let mut next = batch(2, 60, NOW);
        next.stamp(12, 0);
        assert!(log.append(&next, NOW).is_err());
    }
    host(&world).disk().clear_faults();
    fill(&mut log, 1);
    assert_eq!((log.active_segment_base_offset(), read_all(&log).len()), (12, 7));
}

#[test]
fn without_its_key_a_log_stays_as_it_is_and_is_recovered_later() {
    let (world, settings) = (World::sim(2), settings(small()));
    let (dirs, mut log) = open(&world.start(), &settings);
    fill(&mut log, 30);
    flush(&mut log);
    checkpoint(&mut log);
    fill(&mut log, 3);
    let written = read_all(&log);
    host(&world).kill();
    drop((dirs, log));
    let before = files(&world.start());
    let other = b"k:1=BAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
    for (keys, settings) in [(&b""[..], &settings), (b"?", &settings), (other, &Arc::new(small()))]
    {
        let node = world.start();
        let dirs = dirs_with(&node, keys);
        let loaded = node.load(&dirs, settings);
        assert!(loaded.logs.is_empty() && loaded.locked.len() == 1, "{loaded:?}");
        let dir = &dirs.dirs()[0];
        dir.write_offsets(OffsetCheckpoint::RecoveryPoint, [].into_iter()).unwrap();
        assert_eq!(dir.read_offsets(OffsetCheckpoint::RecoveryPoint).unwrap()[&partition()], 60);
        dir.mark_clean(5).unwrap();
        assert!(!dir.is_offline() && !dir.was_clean() && files(&node) == before);
        host(&world).kill();
    }
    assert_eq!(read_all(&open(&world.start(), &settings).1), written);
}

#[test]
fn a_lost_or_foreign_key_file_locks_the_log() {
    let (world, settings) = (World::sim(3), settings(small()));
    let node = world.start();
    let (dirs, mut log) = open(&node, &settings);
    fill(&mut log, 3);
    let store = KeyStore::of_file(&node.env, "/data/keys");
    let foreign = node.env.block_on(async move { store.generate("k").await }).unwrap();
    let foreign = format!("version: 0\nkey: k\ndata_key: {}\n", foreign.wrapped().text);
    host(&world).kill();
    drop((dirs, log));
    let segment = files(&world.start()).remove(FIRST);
    for content in [Some(foreign.as_bytes()), Some(b"version: 1"), None] {
        let node = world.start();
        let path = node.path("encryption.metadata");
        match content {
            Some(content) => node.write_file(path, content),
            None => node.env.files().remove_file(path).unwrap(),
        }
        let dirs = dirs_with(&node, KEYS);
        let loaded = node.load(&dirs, &Arc::new(small()));
        assert!(loaded.locked.len() == 1 && loaded.locked[0].is_final, "{loaded:?}");
        assert!(!dirs.dirs()[0].is_offline() && files(&node).remove(FIRST) == segment);
        host(&world).kill();
    }
}

#[test]
fn a_plain_log_is_not_taken_for_an_encrypted_one() {
    let world = World::sim(4);
    let (dirs, mut log) = world.start().log(&Arc::new(small()));
    fill(&mut log, 3);
    close(&dirs, &mut log);
    drop((dirs, log));
    let (node, settings) = (world.start(), settings(small()));
    let (_dirs, log) = open(&node, &settings);
    assert_eq!(read_all(&log).len(), 3);
    assert!(matches!(log.check_key(&settings), Err(Error::NoKey { .. })) && !is_marked(&node));
}

#[test]
fn a_repair_writes_the_segment_under_a_new_salt() {
    let (world, settings) = (World::sim(5), settings(small()));
    let node = world.start();
    let (_dirs, mut log) = open(&node, &settings);
    fill(&mut log, 30);
    let (written, before) = (read_all(&log), node.read_file(node.path(FIRST)));
    let last_of_second = HEADER_BYTES + 2 * written[0].2.len() as u64 - 1;
    host(&world).disk().corrupt(node.path(FIRST), last_of_second).unwrap();
    let mut scrubbing = log.reader().scrub();
    let found: Vec<_> =
        std::iter::from_fn(|| scrubbing.step().unwrap()).flat_map(|it| it.found).collect();
    assert!(log.mend(&found[0], &written[1].2).unwrap());
    let after = node.read_file(node.path(FIRST));
    assert!(after.len() == before.len() && after[128..160] != before[128..160]);
    assert_eq!(read_all(&log), written);
}

#[test]
fn a_branch_and_its_parent_continue_in_segments_of_their_own() {
    let (world, settings) = (World::sim(6), settings(small()));
    let (dirs, mut parent) = open(&world.start(), &settings);
    fill(&mut parent, 30);
    let stage = |name| {
        let point = parent.branch_point(56).unwrap();
        dirs.stage_branch(&point, &TopicPartition::new(name, 0)).unwrap()
    };
    let plain = stage("plain").adopt(wire::Uuid([8; 16]), Arc::new(small()));
    assert!(matches!(plain, Err(Error::NoKey { .. })));
    let mut branch = stage("branch").adopt(wire::Uuid([9; 16]), settings).unwrap();
    assert_eq!(read_all(&branch), read_all(&parent)[..28]);
    fill(&mut branch, 1);
    assert_eq!(branch.active_segment_base_offset(), 56);
    branch.truncate_to(4, NOW).unwrap();
    fill(&mut branch, 1);
    assert_eq!((branch.active_segment_base_offset(), read_all(&branch).len()), (4, 3));
    assert_eq!(read_all(&parent).len(), 30);
}

#[test]
fn the_power_may_go_at_any_rename_of_a_cleaning() {
    let settings = settings(LogSettings { segment_bytes: 900, ..compacted() });
    for nth in 0..12 {
        let (world, random, mut model) =
            (World::sim(nth), env::Random::seeded(nth), Model::default());
        let (dirs, mut log) = open(&world.start(), &settings);
        (0..30).for_each(|_| append_random(&mut log, &mut model, &random, NOW));
        log.roll(NOW).unwrap();
        append_random(&mut log, &mut model, &random, NOW);
        flush(&mut log);
        host(&world).disk().inject(DiskFault::io(DiskOperation::Rename).after(nth));
        _ = clean_with(&mut log, options(NOW));
        host(&world).disk().clear_faults();
        host(&world).power_loss();
        drop((dirs, log));
        model.check(&open(&world.start(), &settings).1, &format!("rename {nth}"));
    }
}
