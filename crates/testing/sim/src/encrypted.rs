//! Runs with encryption at rest: the plan of a node or a cluster, with or without tiered storage, in
//! which every topic is encrypted, and keys are rotated, withdrawn or out of reach.
//!
//! It reads encrypted files by `docs/internals/stored-formats.md`, without the code that writes them.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::cipher::{AES_256, EncryptingKey, EncryptionContext, UnboundCipherKey};
use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use env::{Files, Random, SimNode, SimWrite, WriteObserver};
use parking_lot::Mutex;

use crate::history::{Event, History};
use crate::plan::Plan;
use crate::run::{self, Outcome};
use crate::{cluster, tiered, value};

pub const NO_REUSE: &str = "no position of a key stream encrypts two different bytes";
pub const NOTHING_CLEAR: &str = "no record reaches a disk or the store in clear";
const KEY_FILE: &str = "/keys";
const HEADER: usize = 128;
pub const MAGIC: &[u8] = b"OTTLAENC";
const SALT: std::ops::Range<usize> = 28..60;

/// Runs a seed. Half of them have a cluster, and a third of each half has tiered storage.
#[must_use]
pub fn run_encrypted(seed: u64) -> Outcome {
    let is_cluster = seed / 2 % 2 == 1;
    let mut plan = if is_cluster { Plan::of_cluster(seed) } else { Plan::new(seed) };
    if seed.is_multiple_of(3) {
        plan = tiered::with_store(plan);
    }
    let settings = [
        ("encryption.key.file", KEY_FILE),
        ("encryption.key.check.interval.ms", "700"),
        ("default.encryption.key", "internal"),
    ];
    plan.server.extend(settings.map(|(name, value)| (name, value.to_owned())));
    for topic in &mut plan.topics {
        topic.settings.push(("encryption.key", "data".to_owned()));
    }
    if is_cluster { cluster::run_plan(plan) } else { run::run_plan(plan) }
}

fn is_encrypted(plan: &Plan) -> bool {
    plan.server.iter().any(|(name, _)| *name == "encryption.key.file")
}

/// Version `n` of every key is 32 times the byte `n`.
fn key_file(names: &[&str], versions: u8) -> Vec<u8> {
    let line =
        |name, version| format!("{name}:{version}={}\n", BASE64_STANDARD.encode([version; 32]));
    let lines =
        names.iter().flat_map(|name| (1..=versions).map(move |version| line(name, version)));
    lines.collect::<String>().into_bytes()
}

/// Every byte that was ever written under each salt, on any node.
#[derive(Debug, Default)]
pub struct Writes {
    streams: Mutex<HashMap<Vec<u8>, Vec<Option<u8>>>>,
    violation: Mutex<Option<(&'static str, String)>>,
}

impl Writes {
    /// Gives the nodes their keys, and watches their disks.
    pub(crate) fn observe(plan: &Plan, nodes: &[SimNode]) -> Arc<Self> {
        let writes = Arc::new(Self::default());
        for disk in nodes.iter().map(SimNode::disk).filter(|_| is_encrypted(plan)) {
            // Without it no topic gets a log, which the run reports.
            _ = disk.files().write_atomically(KEY_FILE, &key_file(&["internal", "data"], 1));
            disk.observe(writes.clone());
        }
        writes
    }

    pub(crate) fn report(&self, plan: &Plan, history: &History) {
        let store = plan.store.iter().map(|it| &it.store).filter(|_| is_encrypted(plan));
        for (store, key) in store.flat_map(|it| it.keys().into_iter().map(move |key| (it, key))) {
            let object = store.object(&key).unwrap_or_default();
            let first = records::batches(&object).next();
            let is_batch = first.is_some_and(|it| it.is_ok_and(|it| it.verify_crc().is_ok()));
            if is_batch || value::is_in(&object) {
                self.violated(NOTHING_CLEAR, format!("the object {key} has a record"));
            }
        }
        if let Some((invariant, what)) = self.violation() {
            history.add(None, Event::Wrong { invariant, what });
        }
    }

    pub fn violation(&self) -> Option<(&'static str, String)> {
        self.violation.lock().take()
    }

    fn violated(&self, invariant: &'static str, what: String) {
        self.violation.lock().get_or_insert((invariant, what));
    }
}

impl WriteObserver for Writes {
    fn written(&self, &SimWrite { path, offset, bytes, head }: &SimWrite<'_>) {
        let (name, end) = (path.to_string_lossy(), offset as usize + bytes.len());
        if value::is_in(bytes) {
            return self.violated(NOTHING_CLEAR, format!("{name} gets the value of a record"));
        }
        let has_records = name.contains(".log") && !name.contains(system_topics::CLUSTER_METADATA)
            || name.contains("remote-log-cache");
        if !has_records || end <= HEADER {
            return;
        }
        let Some(salt) = head.get(SALT).filter(|_| head.starts_with(MAGIC)) else {
            return self.violated(NOTHING_CLEAR, format!("{name} has no encryption header"));
        };
        let mut streams = self.streams.lock();
        let stream = streams.entry(salt.to_vec()).or_default();
        stream.resize(stream.len().max(end), None);
        let differs =
            |(before, byte): (&mut Option<u8>, &u8)| *before.get_or_insert(*byte) != *byte;
        if stream[offset as usize..].iter_mut().zip(bytes).any(differs) {
            self.violated(NO_REUSE, format!("{name} is written again at byte {offset}"));
        }
    }
}

/// Changes the key files of the nodes, up to the end of the plan's faults.
pub(crate) async fn disturb(plan: &Plan, nodes: &[SimNode], history: &History) {
    if !is_encrypted(plan) {
        return;
    }
    let (random, mut versions) = (Random::seeded(plan.seed ^ 0x6b_6579), 1);
    let pause = |ms| tokio::time::sleep(Duration::from_millis(random.below(ms)));
    let write = |node: &SimNode, content: &[u8]| {
        node.disk().files().write_atomically(KEY_FILE, content).is_ok()
    };
    let whole = |versions| key_file(&["internal", "data"], versions);
    let mut lacks_key = false;
    let all = async {
        loop {
            pause(8_000).await;
            let nth = random.below(nodes.len() as u64) as usize;
            let (what, content) = match random.below(3) {
                0 => ("is malformed", b"?".to_vec()),
                1 => {
                    lacks_key = true;
                    ("lacks the key of the topics", key_file(&["internal"], versions))
                }
                _ => {
                    versions = versions.saturating_add(1);
                    ("has new versions", whole(versions))
                }
            };
            history.add(None, Event::Note(format!("the key file of node {} {what}", nth + 1)));
            write(&nodes[nth], &content);
            pause(4_000).await;
            nodes.iter().for_each(|node| _ = write(node, &whole(versions)));
            if std::mem::take(&mut lacks_key) {
                history.add(None, Event::KeyRestored);
            }
        }
    };
    _ = tokio::time::timeout(plan.faults_for, all).await;
    if lacks_key {
        history.add(None, Event::KeyRestored);
    }
    // A disk may be full until its faults are healed.
    while !nodes.iter().all(|node| write(node, &whole(versions))) {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Returns the batches of a segment file, and the position in the file at which they begin.
pub(crate) fn read_segment(files: &Files, path: &Path) -> Option<(Vec<u8>, u64)> {
    let mut bytes = files.read(path).ok()?;
    let Ok(metadata) = files.read(path.with_file_name("encryption.metadata")) else {
        return Some((bytes, 0));
    };
    let metadata = String::from_utf8(metadata).ok()?;
    let field = |name| metadata.lines().find_map(|line| line.strip_prefix(name));
    let (version, sealed) = field("data_key: file:v")?.split_once(':')?;
    let key =
        LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &[version.parse::<u8>().ok()?; 32]).ok()?);
    let mut sealed = BASE64_STANDARD.decode(sealed).ok()?;
    let (nonce, sealed) = sealed.split_first_chunk_mut()?;
    let (nonce, name) = (Nonce::assume_unique_for_key(*nonce), Aad::from(field("key: ")?));
    let data_key = hmac::Key::new(hmac::HMAC_SHA256, key.open_in_place(nonce, name, sealed).ok()?);
    let file_key = hmac::sign(&data_key, &[b"stream\0", bytes.get(SALT)?].concat());
    let stream =
        EncryptingKey::ctr(UnboundCipherKey::new(&AES_256, file_key.as_ref()).ok()?).ok()?;
    let content = bytes.get_mut(HEADER..)?;
    stream.less_safe_encrypt(content, EncryptionContext::Iv128([0_u8; 16].into())).ok()?;
    Some((content.to_vec(), HEADER as u64))
}
