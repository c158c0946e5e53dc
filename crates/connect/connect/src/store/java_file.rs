//! The file with offsets of Kafka Connect's standalone mode: a `HashMap` of byte arrays as Java
//! serializes objects.

use std::collections::BTreeMap;

use bytes::Bytes;

/// Everything before the counts of the map: the header of the stream, the class `HashMap` with its
/// two fields, and its load factor of 0.75.
const HEAD: &[u8] = b"\xac\xed\x00\x05sr\x00\x11java.util.HashMap\x05\x07\xda\xc1\xc3\x16\x60\xd1\
    \x03\x00\x02F\x00\x0aloadFactorI\x00\x09thresholdxp\x3f\x40\x00\x00";
/// An array, with the class `byte[]` as it stands where it comes first.
const FIRST_ARRAY: &[u8] = b"ur\x00\x02[B\xac\xf3\x17\xf8\x06\x08\x54\xe0\x02\x00\x00xp";
/// An array whose class stood before.
const ARRAY: &[u8] = b"uq\x00\x7e\x00\x02";
/// The head of a block with the two counts.
const BLOCK: &[u8] = b"w\x08";
const NULL: &[u8] = b"p";
const END: &[u8] = b"x";

/// Reads such a file.
///
/// # Errors
/// It is none.
pub(super) fn read(bytes: &[u8]) -> Result<BTreeMap<Bytes, Bytes>, &'static str> {
    const WRONG: &str = "not a Kafka Connect offsets file";
    let mut rest = bytes.strip_prefix(HEAD).ok_or(WRONG)?;
    let number = |rest: &mut &[u8]| -> Option<usize> {
        let (head, tail) = rest.split_first_chunk::<4>()?;
        *rest = tail;
        usize::try_from(i32::from_be_bytes(*head)).ok()
    };
    number(&mut rest).ok_or(WRONG)?;
    rest = rest.strip_prefix(BLOCK).ok_or(WRONG)?;
    number(&mut rest).ok_or(WRONG)?;
    let count = number(&mut rest).ok_or(WRONG)?;
    let array = |rest: &mut &[u8]| -> Option<Option<Bytes>> {
        if let Some(tail) = rest.strip_prefix(NULL) {
            *rest = tail;
            return Some(None);
        }
        *rest = rest.strip_prefix(FIRST_ARRAY).or_else(|| rest.strip_prefix(ARRAY))?;
        let length = number(rest)?;
        let (content, tail) = rest.split_at_checked(length)?;
        *rest = tail;
        Some(Some(Bytes::copy_from_slice(content)))
    };
    let mut found = BTreeMap::new();
    for _ in 0..count {
        let key = array(&mut rest).ok_or(WRONG)?;
        let value = array(&mut rest).ok_or(WRONG)?;
        if let (Some(key), Some(value)) = (key, value) {
            found.insert(key, value);
        }
    }
    if rest == END { Ok(found) } else { Err(WRONG) }
}

/// Writes such a file.
pub(super) fn write(content: &BTreeMap<Bytes, Bytes>) -> Vec<u8> {
    // Java's map has as many buckets, and grows when it is three quarters full.
    let mut buckets = 16_usize;
    while content.len() * 4 > buckets * 3 {
        buckets *= 2;
    }
    let number = |number: usize| i32::try_from(number).unwrap_or(i32::MAX).to_be_bytes();
    let mut out = HEAD.to_vec();
    out.extend(number(buckets / 4 * 3));
    out.extend(BLOCK);
    out.extend(number(buckets));
    out.extend(number(content.len()));
    for (at, array) in content.iter().flat_map(|(key, value)| [key, value]).enumerate() {
        out.extend(if at == 0 { FIRST_ARRAY } else { ARRAY });
        out.extend(number(array.len()));
        out.extend(&array[..]);
    }
    out.extend(END);
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What Java writes for a map with one entry, `a` to `bc`.
    const OF_JAVA: &str = "aced0005737200116a6176612e7574696c2e486173684d61700507dac1c31660d103000246000a6c6f6164466163746f724900097468726573686f6c6478703f4000000000000c77080000001000000001757200025b42acf317f8060854e0020000787000000001617571007e000200000002626378";

    #[test]
    fn files_are_those_of_java() {
        let content = BTreeMap::from([(Bytes::from("a"), Bytes::from("bc"))]);
        let written = write(&content);
        let hex: String = written.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, OF_JAVA);
        assert_eq!(read(&written), Ok(content));
        let many = (0..100_u8).map(|n| (Bytes::from(vec![n]), Bytes::from(vec![n; 300])));
        let many: BTreeMap<_, _> = many.collect();
        assert_eq!(read(&write(&many)), Ok(many));
        for end in 0..written.len() {
            assert!(read(&written[..end]).is_err());
        }
    }
}
