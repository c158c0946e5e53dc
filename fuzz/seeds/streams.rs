//! Writes a corpus for `streams_internal`: a record in each internal format, for each topic.

use std::fs;

pub(crate) fn write_corpus() -> std::io::Result<()> {
    let directory = crate::corpus("streams_internal");
    fs::create_dir_all(&directory)?;
    let (time, one, null) = (&1_i64.to_be_bytes()[..], &[0, 0, 0, 1][..], &[0xff; 4][..]);
    let buffered = [time, time, one, b"t", one, &[0; 4], null, null, one, b"a", time].concat();
    let records: [(Vec<u8>, Vec<u8>); 8] = [
        (b"a".into(), b"\x02ab\x02".into()),
        ([one, b"aa"].concat(), [&[0x81, 2], &b"a"[..], one].concat()),
        (b"a".into(), b"\x80a".into()),
        ([b"a", time, one].concat(), b"a".into()),
        ([b"a", time, time].concat(), time.into()),
        ([b"a", time].concat(), buffered.clone()),
        ([b"\0", time, b"a", one].concat(), buffered),
        ([time, b"\x01a"].concat(), [b"\x01", one, b"\0\0\0\x02\x01a"].concat()),
    ];
    for topic in 0..16 {
        for (index, (key, value)) in records.iter().enumerate() {
            let seed = [&[topic, key.len() as u8], &key[..], value].concat();
            fs::write(directory.join(format!("seed-{topic}-{index}")), seed)?;
        }
    }
    Ok(())
}
