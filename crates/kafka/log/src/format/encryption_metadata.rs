//! `encryption.metadata`: the wrapped data key of an encrypted replica.

use encryption::WrappedKey;

use crate::format::checkpoint::{Malformed, text_of};

/// Name of the file in its replica directory.
pub const ENCRYPTION_METADATA_FILE: &str = "encryption.metadata";

/// Writes the file.
pub fn encode(WrappedKey { name, text }: &WrappedKey) -> Vec<u8> {
    format!("version: 0\nkey: {name}\ndata_key: {text}\n").into_bytes()
}

/// Reads the file.
///
/// # Errors
/// [`Malformed`] for another version, or a line that is missing.
pub fn decode(bytes: &[u8]) -> Result<WrappedKey, Malformed> {
    let text = text_of(bytes)?;
    let field = |line: usize, name: &str| {
        let value = text.lines().nth(line - 1).and_then(|it| it.strip_prefix(name)).map(str::trim);
        value.map(str::to_owned).ok_or_else(|| Malformed::new(line, format!("{name} is missing")))
    };
    match field(1, "version:")?.as_str() {
        "0" => Ok(WrappedKey { name: field(2, "key:")?, text: field(3, "data_key:")? }),
        version => Err(Malformed::new(1, format!("unknown version {version:?}, expected 0"))),
    }
}
