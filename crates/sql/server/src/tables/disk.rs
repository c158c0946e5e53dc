//! The directory of a server's stored tables and staged rows, which gives way to the brokers' logs.

use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use encryption::{KeyStream, SALT_BYTES, Secret};
use env::Env;
use ottla_streams::Caches;

/// A tenth of the disk stays free, up to this. That is twice the default reserve of a log directory.
const RESERVE_BYTES_MAX: u64 = 2 << 30;
const HIDDEN_KEY_BYTES: usize = 16;

pub(super) struct Disk {
    /// That of the queries' threads.
    pub(super) env: Env,
    pub(super) caches: Caches,
    path: PathBuf,
    cipher: OnceLock<Cipher>,
}

/// Encrypts with a key that only this process has. So nothing of it outlives an erased key of a topic.
pub(super) struct Cipher {
    secret: Secret,
    stream: KeyStream,
    /// No position of the key stream is used twice.
    position: AtomicU64,
}

impl Disk {
    pub(super) fn new(env: &Env, path: PathBuf, caches: Caches) -> Self {
        Self { env: env.clone(), caches, path, cipher: OnceLock::new() }
    }

    /// Whether the files, with `more` bytes, take at most half of the space that the logs could use.
    pub(super) fn has_room(&self, more: u64) -> bool {
        self.excess(more) == 0
    }

    /// Returns how many bytes have to go for that.
    pub(super) fn excess(&self, more: u64) -> u64 {
        let used = self.caches.disk_bytes() + more;
        // If the space is unknown, a write will tell what is wrong.
        let Ok(space) = self.env.files().space(&self.path) else { return 0 };
        let reserve = (space.total / 10).min(RESERVE_BYTES_MAX);
        used.saturating_sub(space.free.saturating_sub(reserve + more)).div_ceil(2)
    }

    pub(super) fn cipher(&self) -> &Cipher {
        self.cipher.get_or_init(|| {
            let secret = Secret::ephemeral(self.env.random());
            let stream = secret.stream(&[0; SALT_BYTES]);
            Cipher { secret, stream, position: AtomicU64::new(0) }
        })
    }
}

impl Cipher {
    pub(super) fn hide(&self, key: &[u8]) -> Vec<u8> {
        self.secret.derive("key", key)[..HIDDEN_KEY_BYTES].to_vec()
    }

    /// Encrypts bytes, and appends their position in the key stream.
    pub(super) fn seal(&self, bytes: &mut Vec<u8>) {
        // A position within a block would cost a second call of the cipher.
        let length = bytes.len().next_multiple_of(16) as u64;
        let position = self.position.fetch_add(length, Ordering::Relaxed);
        self.stream.apply(position, bytes);
        bytes.extend_from_slice(&position.to_le_bytes());
    }

    /// Replaces `plain` with what was sealed.
    pub(super) fn open(&self, sealed: &[u8], plain: &mut Vec<u8>) -> Option<()> {
        let (bytes, position) = sealed.split_last_chunk()?;
        plain.clear();
        plain.extend_from_slice(bytes);
        self.stream.apply(u64::from_le_bytes(*position), plain);
        Some(())
    }
}
