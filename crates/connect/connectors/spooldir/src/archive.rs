//! Moves a file out of the input directory.

use std::io;
use std::path::Path;

use env::{Env, Files, OpenOptions};

/// Moves a file into a directory, without replacing one of the same name.
pub(crate) fn move_into(env: &Env, file: &Path, name: &str, directory: &Path) -> io::Result<()> {
    let files = env.files();
    let mut target = directory.join(name);
    if files.exists(&target)? {
        target = directory.join(format!("{name}.{}", env.clock().wall_ms()));
    }
    match files.rename(file, &target) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
            let partial = directory.join(format!(".{name}.partial"));
            copy(files, file, &partial)?;
            files.rename(&partial, &target)?;
            // The copy must survive a crash before the original goes.
            files.sync_dir(directory)?;
            files.remove_file(file)
        }
        moved => moved,
    }
}

fn copy(files: &Files, from: &Path, to: &Path) -> io::Result<()> {
    let source = files.open(from, OpenOptions::read())?;
    let target = files.open(to, OpenOptions::truncate())?;
    let (mut buffer, mut at) = (vec![0; 256 << 10], 0);
    while let count @ 1.. = source.read_at(&mut buffer, at)? {
        target.write_all_at(&buffer[..count], at)?;
        at += count as u64;
    }
    target.set_modified_ms(files.metadata(from)?.modified_ms)?;
    target.sync_all()
}
