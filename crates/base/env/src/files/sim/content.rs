//! The content of a simulated file, and the part of it that would survive a power loss.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::Random;

const PAGE: usize = 4096;
/// A disk writes a sector completely or not at all.
const SECTOR: usize = 512;

/// The beginning of a page. Its rest is zero and needs no memory, since most files are small.
type Page = Vec<u8>;
type Pages = BTreeMap<u64, Arc<Page>>;

/// Sparse content in pages. The current and the durable state share equal pages.
#[derive(Clone, Debug, Default)]
pub(super) struct Content {
    len: u64,
    live: Pages,
    durable_len: u64,
    durable: Pages,
    /// The pages that a sync would write.
    dirty: BTreeSet<u64>,
    pub(super) modified_ms: i64,
    pub(super) created_ms: i64,
    /// Whether it has ever had a second name.
    pub(super) was_linked: bool,
}

impl Content {
    pub(super) fn new(modified_ms: i64) -> Self {
        Self { modified_ms, created_ms: modified_ms, ..Self::default() }
    }

    pub(super) fn len(&self) -> u64 {
        self.len
    }

    /// Returns the disk space in bytes that the content uses. Holes use none.
    pub(super) fn allocated(&self) -> u64 {
        (self.live.len() * PAGE) as u64
    }

    pub(super) fn read(&self, buf: &mut [u8], offset: u64) -> usize {
        let available = self.len.saturating_sub(offset).min(buf.len() as u64) as usize;
        let buf = &mut buf[..available];
        for (page, start, part) in page_parts(offset, buf.len()) {
            let target = &mut buf[part];
            let content = self.live.get(&page).and_then(|content| content.get(start..));
            let content = content.unwrap_or_default();
            let known = content.len().min(target.len());
            target[..known].copy_from_slice(&content[..known]);
            target[known..].fill(0);
        }
        available
    }

    pub(super) fn write(&mut self, buf: &[u8], offset: u64) {
        for (page, start, part) in page_parts(offset, buf.len()) {
            let content = Arc::make_mut(self.live.entry(page).or_default());
            let end = start + part.len();
            content.resize(content.len().max(end), 0);
            content[start..end].copy_from_slice(&buf[part]);
            self.dirty.insert(page);
        }
        if !buf.is_empty() {
            self.len = self.len.max(offset + buf.len() as u64);
        }
    }

    pub(super) fn set_len(&mut self, len: u64) {
        if len < self.len {
            let (last, cut) = (len / PAGE as u64, (len % PAGE as u64) as usize);
            if let Some(content) = self.live.get_mut(&last) {
                Arc::make_mut(content).truncate(cut);
                self.dirty.insert(last);
            }
            let gone = self.live.split_off(&(last + 1));
            self.dirty.extend(gone.into_keys());
        }
        self.len = len;
    }

    pub(super) fn sync(&mut self) {
        for page in std::mem::take(&mut self.dirty) {
            match self.live.get(&page) {
                Some(content) => self.durable.insert(page, Arc::clone(content)),
                None => self.durable.remove(&page),
            };
        }
        self.durable_len = self.len;
    }

    /// Marks all pages as clean after a failed sync, as the kernel does: a later sync succeeds
    /// without having written them.
    pub(super) fn sync_failed(&mut self) {
        self.dirty.clear();
    }

    /// Changes the value of a byte, if the file has it, also in the durable state.
    pub(super) fn corrupt(&mut self, byte: u64) {
        let (page, start) = (byte / PAGE as u64, (byte % PAGE as u64) as usize);
        for pages in [&mut self.live, &mut self.durable] {
            if let Some(content) = pages.get_mut(&page) {
                let content = Arc::make_mut(content);
                content.resize(content.len().max(start + 1), 0);
                content[start] ^= 0xff;
            }
        }
    }

    /// Loses data that was not synced: all of it, none, all after some point, or any sectors. The
    /// new length is the old one, the current one or one in between.
    pub(super) fn power_loss(&mut self, random: &Random) {
        let dirty = std::mem::take(&mut self.dirty);
        let effect = PowerLossEffect::draw(random, dirty.len() as u64);
        for (nth, page) in dirty.into_iter().enumerate() {
            let kept = match effect {
                PowerLossEffect::Nothing => None,
                PowerLossEffect::Everything => self.live.get(&page).cloned(),
                PowerLossEffect::Prefix(count) if (nth as u64) < count => {
                    self.live.get(&page).cloned()
                }
                PowerLossEffect::Prefix(_) => None,
                PowerLossEffect::AnySectors => Some(self.torn(page, random)),
            };
            if let Some(content) = kept {
                self.durable.insert(page, content);
            }
        }
        let (low, high) = (self.len.min(self.durable_len), self.len.max(self.durable_len));
        let len = match effect {
            PowerLossEffect::Nothing => self.durable_len,
            PowerLossEffect::Everything => self.len,
            PowerLossEffect::Prefix(_) | PowerLossEffect::AnySectors => {
                low + random.below(high - low + 1)
            }
        };
        self.live = self.durable.clone();
        self.len = high;
        self.set_len(len);
        self.sync();
    }

    fn torn(&self, page: u64, random: &Random) -> Arc<Page> {
        let whole = |pages: &Pages| {
            let mut content = pages.get(&page).map_or_else(Vec::new, |content| content.to_vec());
            content.resize(PAGE, 0);
            content
        };
        let (mut torn, new) = (whole(&self.durable), whole(&self.live));
        for sector in (0..PAGE).step_by(SECTOR) {
            if random.chance(1, 2) {
                let range = sector..sector + SECTOR;
                torn[range.clone()].copy_from_slice(&new[range]);
            }
        }
        Arc::new(torn)
    }
}

/// The effect of a power loss on the unsynced pages of one file.
#[derive(Clone, Copy)]
enum PowerLossEffect {
    Nothing,
    Everything,
    Prefix(u64),
    AnySectors,
}

impl PowerLossEffect {
    fn draw(random: &Random, dirty: u64) -> Self {
        match random.below(4) {
            0 => Self::Nothing,
            1 => Self::Everything,
            2 => Self::Prefix(random.below(dirty + 1)),
            _ => Self::AnySectors,
        }
    }
}

/// Splits `len` bytes from `offset` at page borders. Yields the page, the start in the page, and
/// the range of the bytes.
fn page_parts(
    offset: u64,
    len: usize,
) -> impl Iterator<Item = (u64, usize, std::ops::Range<usize>)> {
    let mut done = 0;
    std::iter::from_fn(move || {
        if done == len {
            return None;
        }
        let position = offset + done as u64;
        let start = (position % PAGE as u64) as usize;
        let count = (PAGE - start).min(len - done);
        let part = done..done + count;
        done += count;
        Some((position / PAGE as u64, start, part))
    })
}

#[cfg(test)]
mod tests {
    use super::{Content, Random};

    fn all(content: &Content) -> Vec<u8> {
        let mut buf = vec![9; content.len() as usize];
        assert_eq!(content.read(&mut buf, 0), buf.len());
        buf
    }

    #[test]
    fn holes_and_cut_tails_read_as_zeros() {
        let mut content = Content::default();
        content.write(b"abc", 10_000);
        assert_eq!(content.len(), 10_003);
        assert_eq!(all(&content)[..10_000], [0; 10_000]);
        content.set_len(10_001);
        content.set_len(10_003);
        assert_eq!(all(&content)[10_000..], *b"a\0\0");
        assert_eq!(content.read(&mut [0; 4], 10_003), 0);
    }

    #[test]
    fn synced_content_survives_and_the_rest_is_old_or_new_by_sector() {
        let (mut lost, mut kept, mut torn) = (0, 0, 0);
        for seed in 0..200 {
            let mut content = Content::default();
            content.write(&[1; 8192], 0);
            content.sync();
            content.write(&[2; 8192], 4096);
            content.power_loss(&Random::seeded(seed));
            let after = all(&content);
            assert!(after.len() >= 8192 && after.len() <= 12_288);
            assert_eq!(after[..4096], [1; 4096]);
            for sector in after[4096..8192].chunks(512) {
                assert!(sector == [1; 512] || sector == [2; 512]);
            }
            match (after.len(), after[4096..].iter().filter(|byte| **byte == 2).count()) {
                (8192, 0) => lost += 1,
                (12_288, 8192) => kept += 1,
                _ => torn += 1,
            }
        }
        assert!(lost > 10 && kept > 10 && torn > 10, "{lost} {kept} {torn}");
    }

    #[test]
    fn a_failed_sync_is_not_made_good_by_the_next() {
        let mut content = Content::default();
        content.write(b"old", 0);
        content.sync();
        content.write(b"new", 0);
        content.sync_failed();
        content.sync();
        content.power_loss(&Random::seeded(1));
        assert_eq!(all(&content), b"old");
    }
}
