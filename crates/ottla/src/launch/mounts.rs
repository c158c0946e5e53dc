//! The file systems that this process sees, and which of them outlast it.

use std::path::{Path, PathBuf};

/// The length of the hexadecimal IDs that container engines give to anonymous volumes.
const ID_LENGTH: usize = 64;

/// A line of proc_pid_mountinfo(5).
#[derive(Debug)]
struct Mount {
    point: PathBuf,
    /// The directory of the file system that is mounted.
    source: String,
    /// Whether this is the root, or in memory.
    is_temporary: bool,
}

impl Mount {
    fn parse(root: &Path, line: &str) -> Option<Self> {
        let (fields, file_system) = line.split_once(" - ")?;
        let mut fields = fields.split(' ').skip(3);
        let source = fields.next()?.to_owned();
        let point = fields.next()?.replace("\\040", " ");
        let is_temporary = point == "/" || file_system.starts_with("tmpfs ");
        Some(Self { point: root.join(point.trim_start_matches('/')), source, is_temporary })
    }

    /// Whether the engine has created it for a `VOLUME` of the image. The next container gets another.
    /// Only the end of the path counts: in kind or Docker in Docker, every volume is inside such a one.
    fn is_anonymous(&self) -> bool {
        let name = self.source.trim_end_matches("/_data").rsplit('/').next().unwrap_or_default();
        name.len() == ID_LENGTH && name.bytes().all(|it| it.is_ascii_hexdigit())
    }

    fn is_volume(&self) -> bool {
        !self.is_temporary && !self.is_anonymous()
    }
}

/// The mount table. It is empty on systems other than Linux.
#[derive(Debug)]
pub(super) struct Mounts(Vec<Mount>);

impl Mounts {
    /// Reads the table of the process whose root directory is `root`.
    pub(super) fn read(root: &Path) -> Self {
        let table = std::fs::read_to_string(root.join("proc/self/mountinfo")).unwrap_or_default();
        Self::parse(root, &table)
    }

    pub(super) fn parse(root: &Path, table: &str) -> Self {
        Self(table.lines().filter_map(|line| Mount::parse(root, line)).collect())
    }

    /// Returns the mount that holds a path. Of several at one point, the last hides the others.
    fn holding(&self, path: &Path) -> Option<&Mount> {
        let above = self.0.iter().filter(|it| path.starts_with(&it.point));
        above.max_by_key(|it| it.point.components().count())
    }

    pub(super) fn is_mount_point(&self, path: &Path) -> bool {
        self.0.iter().any(|it| it.point == path)
    }

    /// Whether a path in a container is in a volume that its user has mounted.
    pub(super) fn is_in_volume(&self, path: &Path) -> bool {
        self.holding(path).is_some_and(Mount::is_volume)
    }

    /// Returns the mount points of an anonymous volume that holds `path`, and of the user's volume
    /// around that.
    pub(super) fn hidden_volume(&self, path: &Path) -> Option<(&Path, &Path)> {
        let inner = self.holding(path).filter(|it| it.is_anonymous())?;
        let outer = self.holding(inner.point.parent()?).filter(|it| it.is_volume())?;
        Some((inner.point.as_path(), outer.point.as_path()))
    }

    /// Whether a path is in the `PrivateTmp` of a systemd unit.
    pub(super) fn is_in_private_tmp(&self, path: &Path) -> bool {
        self.holding(path).is_some_and(|it| it.source.contains("/systemd-private-"))
    }
}
