//! What each release stored opens whole: its data directory, and its backup.
//!
//! A release's directory has an archive with the files of a node that uses every product, and a
//! transcript of what that release responded on them. `record.py` made both. Never record them again
//! to make a test pass: a change of format needs a migration.

mod site;
mod transcript;

use std::thread;

use env::{Env, OsOptions};
use site::Site;
use transcript::Section;

/// Replays the sections at the same time, since most of it is waiting.
fn replay(site: &Site, sections: &[Section]) {
    let env = Env::os(&OsOptions::default()).expect("an environment");
    let failures: Vec<String> = thread::scope(|scope| {
        let threads: Vec<_> =
            sections.iter().map(|it| scope.spawn(|| it.replay(&env, site))).collect();
        threads.into_iter().filter_map(|it| it.join().expect("no panic")).collect()
    });
    assert!(failures.is_empty(), "{}\n\n{}", failures.join("\n\n"), site.warnings());
}

fn open_directory(release: &str) {
    let mut site = Site::unpack(release, "directory");
    site.start("source", "start_source");
    site.start("node", "start_node");
    replay(&site, &transcript::read(release));
}

fn recover_from_backup(release: &str) {
    let mut site = Site::unpack(release, "backup");
    site.start("node", "start_replacement");
    if let Err(failure) = site.run("recover") {
        panic!("{failure}\n\n{}", site.warnings());
    }
    let mut sections = transcript::read(release);
    sections.retain(Section::is_in_backups);
    replay(&site, &sections);
}

#[test]
fn the_data_directory_of_0_1_0_opens_whole() {
    open_directory("0.1.0");
}

#[test]
fn the_backup_of_0_1_0_is_restored_whole() {
    recover_from_backup("0.1.0");
}

#[test]
fn the_data_directory_of_0_2_0_opens_whole() {
    open_directory("0.2.0");
}

#[test]
fn the_backup_of_0_2_0_is_restored_whole() {
    recover_from_backup("0.2.0");
}

#[test]
fn the_data_directory_of_0_3_0_opens_whole() {
    open_directory("0.3.0");
}

#[test]
fn the_backup_of_0_3_0_is_restored_whole() {
    recover_from_backup("0.3.0");
}
