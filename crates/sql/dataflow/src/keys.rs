//! The keys of stored entries.
//!
//! A key begins with two bytes for its operator, and one for the kind of entry. Operator 0 is the
//! task itself. Every further part is prefix-free, so parts can be concatenated.

use sql_algebra::SortKey;
use sql_scalar::{Env, Result, Scalar, Type, sort_key};
use sql_types::Value;
use twox_hash::XxHash3_64;

pub(crate) const PROGRESS: &[u8] = &[0, 0, 0];
pub(crate) const RESULTS: &[u8] = &[0, 0, 1];
pub(crate) const DELETIONS: &[u8] = &[0, 0, 2];
pub(crate) const PIECES: &[u8] = &[0, 0, 3];
pub(crate) const FRAGMENTS: &[u8] = &[0, 0, 4];
pub(crate) const EPOCHS: &[u8] = &[0, 0, 5];
pub(crate) const WAITING: &[u8] = &[0, 0, 6];
pub(crate) const HELD: &[u8] = &[0, 0, 7];
pub(crate) const FAILURES: &[u8] = &[0, 0, 8];
pub(crate) const QUEUED: &[u8] = &[0, 0, 9];
pub(crate) const SUSPENDED: &[u8] = &[0, 0, 10];
pub(crate) const TIME: &[u8] = &[0, 0, 48];
pub(crate) const INDEXES: &[u8] = &[0, 0, 32];
pub(crate) const INDEX_ENTRIES: &[u8] = &[0, 0, 33];

/// A scan of a view's rows, and of their epoch, reads only the keys below this.
pub const SCANNED_END: &[u8] = WAITING;

/// Of a key that is only tested for equality, a digest replaces the bytes after these.
const PLAIN_BYTES_MAX: usize = 256;

pub(crate) type Digest = [u8; 16];

pub(crate) fn digest(bytes: &[u8]) -> Digest {
    let half = |seed| u128::from(XxHash3_64::oneshot_with_seed(seed, bytes));
    (half(0) << 64 | half(0x9e37_79b9_7f4a_7c15)).to_be_bytes()
}

pub(crate) fn hex(digest: Digest) -> String {
    format!("{:032x}", u128::from_be_bytes(digest))
}

/// Returns the partition of a key. That of the empty key is 0, where constant rows are made.
pub(crate) fn partition(key: &[u8], partitions: usize) -> usize {
    if key.is_empty() { 0 } else { (XxHash3_64::oneshot(key) % partitions as u64) as usize }
}

/// Bounds the length of the part of `key` from `start` on.
#[inline]
pub(crate) fn shorten(key: &mut Vec<u8>, start: usize) {
    if key.len() > start + PLAIN_BYTES_MAX {
        let rest = digest(&key[start + PLAIN_BYTES_MAX..]);
        key.truncate(start + PLAIN_BYTES_MAX);
        key.extend_from_slice(&rest);
    }
}

/// Appends bytes that are equal exactly if SQL groups the values together.
pub(crate) fn append_values<'a>(
    values: impl Iterator<Item = (&'a Value, &'a Type)>,
    out: &mut Vec<u8>,
) {
    let start = out.len();
    values.for_each(|(value, ty)| sort_key(value, ty, false, false, out));
    shorten(out, start);
}

/// Replaces `out` with what [`append_values`] makes of the values of expressions.
pub(crate) fn group(by: &[Scalar], row: &[Value], env: &Env, out: &mut Vec<u8>) -> Result<()> {
    out.clear();
    for scalar in by {
        sort_key(&*scalar.eval_ref(row, env)?, &scalar.ty, false, false, out);
    }
    shorten(out, 0);
    Ok(())
}

pub(crate) fn append_order(
    by: &[SortKey],
    row: &[Value],
    env: &Env,
    out: &mut Vec<u8>,
) -> Result<()> {
    for SortKey { value, descending, nulls_first } in by {
        sort_key(&*value.eval_ref(row, env)?, &value.ty, *descending, *nulls_first, out);
    }
    Ok(())
}

pub(crate) fn number(number: i64) -> [u8; 8] {
    (number ^ i64::MIN).to_be_bytes()
}

/// Returns the sort key in a key that ends with a row's identity.
pub(crate) fn without_identity(key: &[u8]) -> &[u8] {
    &key[..key.len().saturating_sub(size_of::<Digest>())]
}

/// Returns the least key that is greater than `key`.
pub(crate) fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// Returns the least key that is greater than all with this prefix.
pub(crate) fn after(prefix: &[u8]) -> Vec<u8> {
    // The kind of entry is never 255.
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX).unwrap_or(0);
    [&prefix[..last], &[prefix[last] + 1]].concat()
}
