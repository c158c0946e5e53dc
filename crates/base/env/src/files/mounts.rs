//! Finds file systems that should be mounted and are not.

use std::path::{Path, PathBuf};

pub(super) fn missing(path: &Path) -> Option<PathBuf> {
    let fstab = std::fs::read_to_string("/etc/fstab").ok()?;
    let path = std::path::absolute(path).ok()?;
    let existing = path.ancestors().find_map(|ancestor| {
        Some(ancestor.canonicalize().ok()?.join(path.strip_prefix(ancestor).ok()?))
    })?;
    missing_in(&fstab, &crate::platform::files::mount_points_above(&existing)?, &existing)
}

/// `mounted` has the mount points at or above `path`.
fn missing_in(fstab: &str, mounted: &[PathBuf], path: &Path) -> Option<PathBuf> {
    let expected =
        entries(fstab).filter(|(_, _, options)| !options.split(',').any(|o| o == "noauto"));
    let expected = expected.map(|(point, ..)| point.canonicalize().unwrap_or(point));
    // The root is always there, even where no line names it, as in a chroot.
    let above = expected.filter(|point| point.parent().is_some() && path.starts_with(point));
    let point = above.max_by_key(|point| point.components().count())?;
    // A file system that is mounted further down holds the path, whatever is above it.
    (!mounted.iter().any(|at| at.starts_with(&point))).then_some(point)
}

/// Returns the mount points, types and options of a table in the format of fstab(5).
pub(crate) fn entries(table: &str) -> impl Iterator<Item = (PathBuf, &str, &str)> {
    table.lines().filter(|line| !line.trim_start().starts_with('#')).filter_map(|line| {
        let mut fields = line.split_whitespace();
        let point = fields.nth(1).filter(|point| point.starts_with('/'))?;
        let mut next = || fields.next().unwrap_or_default();
        Some((PathBuf::from(point.replace("\\040", " ")), next(), next()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const FSTAB: &str = "\
# /dev/sdz /vol/old ext4 defaults
UUID=1 / ext4 defaults 0 1
UUID=2 none swap sw 0 0
UUID=3\t/vol/kafka/\txfs\tnoatime,nofail 0 2
UUID=4 /vol/my\\040disk xfs defaults
UUID=5 /vol/usb vfat noauto,user
";

    #[test]
    fn only_mount_points_above_the_path_are_listed() {
        let mut points =
            crate::platform::files::mount_points_above(Path::new("/dev/no/such")).unwrap();
        points.retain(|point| point.parent().is_some());
        points.dedup();
        assert_eq!(points, [Path::new("/dev")]);
    }

    #[test]
    fn a_directory_below_an_unmounted_entry_is_found() {
        let missing = |mounted: &str, path| missing_in(FSTAB, &[mounted.into()], Path::new(path));
        let root = "/";
        assert_eq!(missing(root, "/vol/kafka/data"), Some("/vol/kafka".into()));
        assert_eq!(missing(root, "/vol/my disk"), Some("/vol/my disk".into()));
        assert_eq!(missing("/vol/kafka", "/vol/kafka/data"), None);
        assert_eq!(missing("/vol/kafka/data", "/vol/kafka/data"), None);
        for other in ["/vol/kafka2", "/vol/old/data", "/vol/usb/data", "/srv"] {
            assert_eq!(missing(root, other), None, "{other}");
        }
    }
}
