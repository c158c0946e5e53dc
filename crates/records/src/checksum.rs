//! The two checksums of Kafka's formats.

use crc_fast::{CrcAlgorithm, Digest};

/// Computes CRC-32C (Castagnoli), which batches of magic 2 and producer snapshots use.
pub fn crc32c(bytes: &[u8]) -> u32 {
    if are_plain_instructions_faster(bytes.len()) {
        return crc32c::crc32c(bytes);
    }
    crc_fast::crc32_iscsi(bytes)
}

/// `crc_fast` needs carry-less multiplication, which is slow on AMD's processors before AVX-512.
/// Only AMD's have SSE4a.
#[cfg(target_arch = "x86_64")]
fn are_plain_instructions_faster(size: usize) -> bool {
    const SIZE_MIN: usize = 32 << 10;
    size >= SIZE_MIN && is_x86_feature_detected!("sse4a") && !is_x86_feature_detected!("avx512vl")
}

#[cfg(not(target_arch = "x86_64"))]
fn are_plain_instructions_faster(_size: usize) -> bool {
    false
}

/// Computes CRC-32C of two slices as if they were one.
pub(crate) fn crc32c_of_two(first: &[u8], second: &[u8]) -> u32 {
    let mut digest = Digest::new(CrcAlgorithm::Crc32Iscsi);
    digest.update(first);
    digest.update(second);
    digest.finalize() as u32
}

/// Computes CRC-32 (IEEE), which message sets of magic 0 and 1 and gzip trailers use.
pub(crate) fn crc32(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iso_hdlc(bytes)
}

#[cfg(test)]
mod tests {
    #[test]
    fn all_ways_give_the_same_checksum() {
        let bytes: Vec<u8> = (0..200_000_u32).map(|index| (index * 31 % 251) as u8).collect();
        for range in [0..0, 0..9, 1..32_768, 0..32_768, 21..200_000] {
            let bytes = &bytes[range];
            let (first, second) = bytes.split_at(bytes.len() / 3);
            let expected = super::crc32c_of_two(first, second);
            assert_eq!((super::crc32c(bytes), crc32c::crc32c(bytes)), (expected, expected));
        }
    }
}
