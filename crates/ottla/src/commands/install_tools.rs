//! `ottla install-tools`: links named like Apache Kafka's tools, with and without `.sh`.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use clap::Args;

/// Creates symbolic links to this binary, named after Apache Kafka's tools.
///
/// Existing links are replaced. Any other existing file is kept and reported.
///
/// Example: ottla install-tools /opt/kafka/bin
#[derive(Debug, Args)]
pub struct InstallArguments {
    /// The directory for the links. It is created if missing.
    #[arg(value_name = "DIR")]
    pub folder: PathBuf,
}

/// Makes the links for tools of these names; how many there are.
///
/// # Errors
/// The folder cannot be written to, or a file in it is no link.
pub fn run<'a>(
    arguments: &InstallArguments,
    names: impl Iterator<Item = &'a str>,
) -> io::Result<usize> {
    let program = std::env::current_exe()?;
    let InstallArguments { folder } = arguments;
    fs::create_dir_all(folder)?;
    let mut count = 0;
    for name in names.flat_map(|name| [name.to_owned(), format!("{name}.sh")]) {
        let link = folder.join(&name);
        match fs::symlink_metadata(&link) {
            Ok(found) if found.is_symlink() => fs::remove_file(&link)?,
            Ok(_) => {
                let text = format!(
                    "{} exists and is not a symbolic link; remove it first",
                    link.display()
                );
                return Err(io::Error::new(io::ErrorKind::AlreadyExists, text));
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        symlink(&program, &link)?;
        count += 1;
    }
    Ok(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_are_made_renewed_and_do_not_replace_files() {
        let place = env::TempDir::new().unwrap();
        let arguments = InstallArguments { folder: place.path().join("bin") };
        for _ in 0..2 {
            assert_eq!(run(&arguments, ["kafka-topics"].into_iter()).unwrap(), 2);
        }
        let link = fs::read_link(arguments.folder.join("kafka-topics.sh")).unwrap();
        assert_eq!(link, std::env::current_exe().unwrap());
        fs::write(arguments.folder.join("kafka-acls"), "somebody's").unwrap();
        assert!(run(&arguments, ["kafka-acls"].into_iter()).is_err());
    }
}
