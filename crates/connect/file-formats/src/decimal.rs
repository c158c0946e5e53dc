//! Decimals, as both formats store them.

/// Reads a big-endian number in two's complement, if it has 1 to 16 bytes.
pub fn unscaled(bytes: &[u8]) -> Option<i128> {
    let mut wide = [if *bytes.first()? < 0x80 { 0 } else { 0xff }; 16];
    wide[16_usize.checked_sub(bytes.len())?..].copy_from_slice(bytes);
    Some(i128::from_be_bytes(wide))
}
