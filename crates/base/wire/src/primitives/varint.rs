//! Variable-length integers: seven bits per byte, the least significant first.

/// Returns the encoded size of `value` in bytes.
pub const fn unsigned_size(value: u32) -> usize {
    unsigned_long_size(value as u64)
}

/// Returns the encoded size of `value` in bytes.
pub const fn unsigned_long_size(value: u64) -> usize {
    // 1 byte for up to 7 bits, 2 for up to 14 and so on. Zero also needs one byte.
    (64 - (value | 1).leading_zeros() as usize).div_ceil(7)
}

/// Reads a number of up to 32 bits at the start of `bytes`. Returns it with its encoded size.
/// Returns `None` if the bytes end too early or the number is too large.
#[inline]
pub fn read_unsigned(bytes: &[u8]) -> Option<(u32, usize)> {
    if let Some(&first) = bytes.first()
        && first < 0x80
    {
        return Some((u32::from(first), 1));
    }
    let (value, size) = read_unsigned_long(bytes)?;
    Some((u32::try_from(value).ok()?, size)).filter(|(_, size)| *size <= 5)
}

/// Reads a number of up to 64 bits at the start of `bytes`, in the same way as [`read_unsigned`].
#[inline]
pub fn read_unsigned_long(bytes: &[u8]) -> Option<(u64, usize)> {
    let mut value = 0_u64;
    for (index, &byte) in bytes.iter().take(10).enumerate() {
        if index == 9 && byte > 1 {
            return None;
        }
        value |= u64::from(byte & 0x7f) << (7 * index);
        if byte < 0x80 {
            return Some((value, index + 1));
        }
    }
    None
}

/// Appends `value` to `out`.
#[inline]
pub fn write_unsigned(value: u32, out: &mut impl bytes::BufMut) {
    write_unsigned_long(u64::from(value), out);
}

/// Appends `value` to `out`.
#[inline]
pub fn write_unsigned_long(mut value: u64, out: &mut impl bytes::BufMut) {
    while value >= 0x80 {
        out.put_u8(value as u8 | 0x80);
        value >>= 7;
    }
    out.put_u8(value as u8);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_read_back_in_the_size_promised() {
        let mut values = vec![0_u64, u64::MAX];
        for bit in 0..64 {
            values.extend([1 << bit, (1 << bit) - 1]);
        }
        for value in values {
            let mut out = Vec::new();
            write_unsigned_long(value, &mut out);
            assert_eq!(out.len(), unsigned_long_size(value));
            assert_eq!(read_unsigned_long(&out), Some((value, out.len())));
            let narrow = u32::try_from(value).ok();
            assert_eq!(read_unsigned(&out), narrow.map(|value| (value, out.len())));
        }
    }

    #[test]
    fn endless_numbers_are_refused() {
        assert_eq!(read_unsigned(&[0x80; 12]), None);
        assert_eq!(read_unsigned_long(&[0xff; 12]), None);
        assert_eq!(read_unsigned(&[0xff, 0xff, 0xff, 0xff, 0x1f]), None);
        assert_eq!(read_unsigned(&[0x80]), None);
        assert_eq!(read_unsigned(&[]), None);
    }
}
