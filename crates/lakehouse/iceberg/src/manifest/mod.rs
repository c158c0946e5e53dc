//! Manifests, which list data files or delete files, and manifest lists.
//!
//! The numbers in these modules are the field IDs of the specification.

mod decode;
mod encode;
mod entry;
mod list;
mod partition;
mod writer;

pub use entry::{Entry, Status};
pub(crate) use list::write_manifest_list;
pub use list::{FieldSummary, ManifestFile, read_manifest_list};
pub(crate) use writer::ManifestWriter;

use crate::Error;

/// What is kept of a manifest in memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    pub file: ManifestFile,
    /// The live entries, without their column statistics, which would take most of the memory.
    pub entries: Vec<Entry>,
}

impl Manifest {
    pub fn read(file: ManifestFile, bytes: &[u8]) -> Result<Self, Error> {
        let mut entries = Vec::new();
        Self::scan(&file, bytes, &mut |entry| {
            entries.push(entry.without_statistics());
            Ok(())
        })?;
        entries.shrink_to_fit();
        Ok(Manifest { file, entries })
    }

    /// Passes each live entry to `visit`, with its statistics.
    pub fn scan(
        file: &ManifestFile,
        bytes: &[u8],
        visit: &mut dyn FnMut(Entry) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut found = 0;
        let result = decode::records(bytes, &mut |row| {
            let Some(entry) = entry::read(row, file)? else { return Ok(()) };
            found += 1;
            visit(entry)
        });
        // An Avro file that is cut off between two blocks looks complete.
        let expected = file.files[0].saturating_add(file.files[1]);
        let problem = match result {
            Ok(()) if found >= expected => return Ok(()),
            Ok(()) => format!("it lists {found} files instead of {expected}"),
            Err(error) => error.to_string(),
        };
        Err(Error::Invalid(format!("cannot read the manifest {}: {problem}", file.path)))
    }
}
