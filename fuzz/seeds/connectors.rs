//! Writes a corpus for `connector_protocols`: the messages that syslog's tests read, and frames of
//! AMQP.

use std::fs;

pub(crate) fn write_corpus() -> std::io::Result<()> {
    let root = crate::fuzz_directory();
    let folder = crate::corpus("connector_protocols");
    fs::create_dir_all(&folder)?;
    let messages =
        fs::read_to_string(root.join("../crates/connect/connectors/syslog/src/messages.txt"))?;
    for (at, line) in messages.lines().filter(|line| line.contains('<')).enumerate() {
        fs::write(folder.join(format!("seed-syslog-{at}")), format!("\0{line}\n"))?;
    }
    // Content type, headers and a delivery mode; the headers have a number, a text, a list and a table.
    let values = b"\x01al\0\0\0\0\0\0\0\x07\x01bS\0\0\0\x04text\x01cA\0\0\0\x02t\x01\x01dF\0\0\0\x04\x01eb\x01";
    let headers = [&(values.len() as u32).to_be_bytes()[..], values].concat();
    let properties = [&b"\xb0\0\x04text"[..], &headers, b"\x02"].concat();
    let payload = [&b"\0\x3c\0\0\0\0\0\0\0\0\0\x02"[..], &properties].concat();
    let length = (payload.len() as u32).to_be_bytes();
    let header = [&b"\x02\0\x01"[..], &length, &payload, b"\xce"].concat();
    let body = b"\x03\0\x01\0\0\0\x02hi\xce\x08\0\0\0\0\0\0\xce";
    fs::write(folder.join("seed-amqp"), [&b"\x01"[..], &header, body].concat())
}
