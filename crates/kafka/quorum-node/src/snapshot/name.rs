//! Names of snapshot files: `<20 digits end offset>-<10 digits epoch>.checkpoint`.

use quorum::SnapshotId;

/// The suffix of a complete snapshot.
pub(crate) const SUFFIX: &str = ".checkpoint";
/// The suffix of a snapshot that is being written.
pub(crate) const PARTIAL_SUFFIX: &str = ".checkpoint.part";
/// The suffix of a snapshot that is about to be removed.
pub(crate) const DELETED_SUFFIX: &str = ".checkpoint.deleted";

/// The part of the name that identifies the snapshot.
pub(crate) fn stem(id: SnapshotId) -> String {
    format!("{:020}-{:010}", id.offset, id.epoch)
}

/// Name of the complete file.
pub fn file_name(id: SnapshotId) -> String {
    stem(id) + SUFFIX
}

/// Parses the file name of a complete snapshot; `None` for any other name.
pub fn parse(name: &str) -> Option<SnapshotId> {
    let (offset, epoch) = name.strip_suffix(SUFFIX)?.split_once('-')?;
    let is_number =
        |digits: &str, len| digits.len() == len && digits.bytes().all(|b| b.is_ascii_digit());
    if !is_number(offset, 20) || !is_number(epoch, 10) {
        return None;
    }
    Some(SnapshotId::new(offset.parse().ok()?, epoch.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_read_back() {
        let id = SnapshotId::new(1234, 7);
        assert_eq!(file_name(id), "00000000000000001234-0000000007.checkpoint");
        assert_eq!(parse(&file_name(id)), Some(id));
        for other in [
            "00000000000000001234-0000000007.checkpoint.part",
            "0000000000000001234-0000000007.checkpoint",
            "0000000000000000123x-0000000007.checkpoint",
            "99999999999999999999-0000000007.checkpoint",
            "bootstrap.checkpoint",
            "",
        ] {
            assert_eq!(parse(other), None, "{other}");
        }
    }
}
