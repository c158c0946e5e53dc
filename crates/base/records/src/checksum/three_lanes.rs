//! CRC-32C with the `crc32` instruction of x86-64, on three parts of the bytes at once.
//!
//! The instruction takes three cycles, and a new one can begin in each. Three independent lanes keep
//! it busy; their checksums are joined after each block.

use std::arch::x86_64::{
    _mm_clmulepi64_si128, _mm_crc32_u8, _mm_crc32_u64, _mm_cvtsi64_si128, _mm_cvtsi128_si64,
};

/// Castagnoli's polynomial, with x⁰ in the highest bit.
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// Computes the checksum; `None` if the processor lacks the instructions.
#[allow(unsafe_code, reason = "only this way code for some processors can be called")]
pub(super) fn crc32c(bytes: &[u8]) -> Option<u32> {
    let is_able = is_x86_feature_detected!("sse4.2") && is_x86_feature_detected!("pclmulqdq");
    // SAFETY: The processor has the instructions that the function is compiled with.
    is_able.then(|| unsafe { compute(bytes) })
}

#[target_feature(enable = "sse4.2,pclmulqdq")]
fn compute(bytes: &[u8]) -> u32 {
    // Long lanes let the processor read ahead; short ones leave little for the last loops.
    let (crc, rest) = blocks::<{ 32 << 10 }>(u32::MAX, bytes);
    let (crc, rest) = blocks::<{ 2 << 10 }>(crc, rest);
    let (crc, rest) = blocks::<128>(crc, rest);
    let (mut crc, (words, rest)) = (crc, rest.as_chunks());
    for word in words {
        crc = _mm_crc32_u64(crc.into(), u64::from_le_bytes(*word)) as u32;
    }
    for byte in rest {
        crc = _mm_crc32_u8(crc, *byte);
    }
    !crc
}

/// Continues `crc` over all blocks of three lanes of `LANE` bytes, and returns the bytes after them.
///
/// It has no closures: those get the instructions of this function, and so are not inlined into the
/// standard library's code that calls them.
#[target_feature(enable = "sse4.2,pclmulqdq")]
fn blocks<const LANE: usize>(mut crc: u32, bytes: &[u8]) -> (u32, &[u8]) {
    let (blocks, _) = bytes.as_chunks::<LANE>().0.as_chunks::<3>();
    for [first, second, third] in blocks {
        let (mut a, mut b, mut c) = (u64::from(crc), 0, 0);
        let (first, second, third) = (words(first), words(second), words(third));
        // The compiler unrolls the inner loop, which takes a cache line of each lane.
        for line in 0..LANE / 64 {
            for word in 0..8 {
                let index = 8 * line + word;
                a = _mm_crc32_u64(a, u64::from_le_bytes(first[index]));
                b = _mm_crc32_u64(b, u64::from_le_bytes(second[index]));
                c = _mm_crc32_u64(c, u64::from_le_bytes(third[index]));
            }
        }
        crc = (after_zeros::<LANE>(after_zeros::<LANE>(a) ^ b) ^ c) as u32;
    }
    (crc, &bytes[blocks.len() * 3 * LANE..])
}

#[inline(always)]
fn words(lane: &[u8]) -> &[[u8; 8]] {
    lane.as_chunks().0
}

/// Returns what a checksum becomes over `COUNT` bytes of zeros: its product with x^(8·`COUNT`).
#[target_feature(enable = "sse4.2,pclmulqdq")]
fn after_zeros<const COUNT: usize>(crc: u64) -> u64 {
    // The multiplication adds one to the exponent, and `crc32` adds 32.
    let factor = _mm_cvtsi64_si128(const { power_of_x(8 * COUNT - 33) }.into());
    let product = _mm_clmulepi64_si128(_mm_cvtsi64_si128(crc.cast_signed()), factor, 0);
    _mm_crc32_u64(0, _mm_cvtsi128_si64(product).cast_unsigned())
}

/// Returns x^`exponent` modulo the polynomial.
const fn power_of_x(mut exponent: usize) -> u32 {
    let mut power = 1 << 31;
    while exponent > 0 {
        power = (power >> 1) ^ ((power & 1) * POLYNOMIAL);
        exponent -= 1;
    }
    power
}
