//! UUIDs as text.

/// Writes the form with four hyphens, in lower case.
pub fn to_text(uuid: u128) -> String {
    let hex = format!("{uuid:032x}");
    format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
}

/// Reads the form with four hyphens, in either case.
pub(crate) fn from_text(text: &str) -> Option<u128> {
    let is_hex = |group: &str| group.bytes().all(|byte| byte.is_ascii_hexdigit());
    let groups = || text.split('-');
    if !groups().map(str::len).eq([8, 4, 4, 4, 12]) || !groups().all(is_hex) {
        return None;
    }
    u128::from_str_radix(&groups().collect::<String>(), 16).ok()
}
