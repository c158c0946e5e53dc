//! Java's own format for stores of keys and certificates (JKS).

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::der::{OCTETS, SEQUENCE, Values};
use crate::stores::Stores;

const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const HASH: usize = 20;
const KEY: u32 = 1;

pub(crate) fn is_jks(bytes: &[u8]) -> bool {
    bytes.starts_with(&MAGIC)
}

/// Reads a store; `None` if it is damaged, or if the password is wrong.
pub(crate) fn read(bytes: &[u8], password: &str, key_password: &str) -> Option<Stores> {
    let mut input = Input(bytes.get(MAGIC.len()..)?);
    let version = input.u32()?;
    let mut stores = Stores::default();
    for _ in 0..input.u32()? {
        let tag = input.u32()?;
        let _alias = input.text()?;
        input.take(8)?;
        if tag != KEY {
            stores.trusted.push(input.certificate(version)?);
            continue;
        }
        let length = input.u32()?;
        let key = decrypted(input.take(length as usize)?, key_password)?;
        let count = input.u32()?;
        let chain = (0..count).map(|_| input.certificate(version)).collect::<Option<Vec<_>>>()?;
        if stores.key.is_none() {
            stores.key = Some(PrivateKeyDer::try_from(key).ok()?);
            stores.chain = chain;
        }
    }
    let length = bytes.len() - input.0.len();
    let (content, seal) = (bytes.get(..length)?, input.0);
    let hash = hash(&[&utf16(password), b"Mighty Aphrodite", content]);
    (hash == seal).then_some(stores)
}

struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(taken)
    }

    fn u32(&mut self) -> Option<u32> {
        Some(u32::from_be_bytes(self.take(4)?.try_into().ok()?))
    }

    fn text(&mut self) -> Option<&'a [u8]> {
        let length = u16::from_be_bytes(self.take(2)?.try_into().ok()?);
        self.take(length.into())
    }

    fn certificate(&mut self, version: u32) -> Option<CertificateDer<'static>> {
        if version == 2 {
            self.text()?;
        }
        let length = self.u32()?;
        Some(CertificateDer::from(self.take(length as usize)?.to_vec()))
    }
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

fn hash(parts: &[&[u8]]) -> Vec<u8> {
    digest(&SHA1_FOR_LEGACY_USE_ONLY, &parts.concat()).as_ref().to_vec()
}

/// A key is hidden under a chain of hashes that begins with the password.
fn decrypted(info: &[u8], password: &str) -> Option<Vec<u8>> {
    let mut info = Values(Values(info).expect(SEQUENCE)?);
    info.expect(SEQUENCE)?;
    let hidden = info.expect(OCTETS)?;
    let (salt, hidden) = hidden.split_at_checked(HASH)?;
    let (hidden, seal) = hidden.split_at_checked(hidden.len().checked_sub(HASH)?)?;
    let password = utf16(password);
    let mut mask = salt.to_vec();
    let mut key = Vec::with_capacity(hidden.len());
    for block in hidden.chunks(HASH) {
        mask = hash(&[&password, &mask]);
        key.extend(block.iter().zip(&mask).map(|(one, other)| one ^ other));
    }
    (hash(&[&password, &key]) == seal).then_some(key)
}
