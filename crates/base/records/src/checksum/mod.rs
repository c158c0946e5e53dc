//! The two checksums of Kafka's formats.

#[cfg(target_arch = "x86_64")]
mod three_lanes;

use crc_fast::{CrcAlgorithm, Digest};

/// Computes CRC-32C (Castagnoli), which batches of magic 2 and producer snapshots use.
pub fn crc32c(bytes: &[u8]) -> u32 {
    #[cfg(target_arch = "x86_64")]
    if is_multiplication_slow()
        && let Some(crc) = three_lanes::crc32c(bytes)
    {
        return crc;
    }
    crc_fast::crc32_iscsi(bytes)
}

/// `crc_fast` needs much carry-less multiplication, which is slow on AMD's processors before
/// AVX-512. Only AMD's have SSE4a.
#[cfg(target_arch = "x86_64")]
fn is_multiplication_slow() -> bool {
    is_x86_feature_detected!("sse4a") && !is_x86_feature_detected!("avx512vl")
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
        assert_eq!(super::crc32c(b"123456789"), 0xe306_9283);
        let bytes: Vec<u8> = (0..300_000_u32).map(|index| (index * 31 % 251) as u8).collect();
        // Each kind of block is absent, just too long, there once, and there several times.
        let around = |size: usize| [size - 1, size, size + 1, 2 * size + 200];
        let sizes = (0..400).chain(around(3 << 11)).chain(around(3 << 15)).chain([299_990]);
        for size in sizes {
            let bytes = &bytes[size % 9..][..size];
            let (first, second) = bytes.split_at(size / 3);
            let expected = super::crc32c_of_two(first, second);
            assert_eq!(super::crc32c(bytes), expected, "{size}");
            #[cfg(target_arch = "x86_64")]
            assert!(super::three_lanes::crc32c(bytes).is_none_or(|crc| crc == expected), "{size}");
        }
    }
}
