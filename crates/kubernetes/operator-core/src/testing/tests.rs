//! Compares each transcript with what the controllers do.

use std::fs;
use std::path::Path;

use super::World;

fn run(transcript: &str) -> String {
    let (mut world, mut output) = (World::new(), String::new());
    let mut lines = transcript.lines().peekable();
    while let Some(line) = lines.next() {
        if line.is_empty() || line.starts_with('#') {
            output.extend([line, "\n"]);
        } else if let Some(command) = line.strip_prefix("> ") {
            let mut command = command.to_owned();
            while let Some(more) = lines.next_if(|line| line.starts_with(' ')) {
                command.extend(["\n", more]);
            }
            output.extend(["> ", &command, "\n", &world.command(&command)]);
        }
    }
    output
}

#[test]
fn transcripts_match() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("transcripts");
    let mut differing = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let expected = fs::read_to_string(&path).unwrap();
        let actual = run(&expected);
        if actual == expected {
            continue;
        }
        if std::env::var_os("UPDATE_TRANSCRIPTS").is_some() {
            fs::write(&path, actual).unwrap();
            continue;
        }
        let lines = expected.lines().chain(["(end)"]).zip(actual.lines().chain(["(end)"]));
        if let Some((at, (expected, actual))) = lines.enumerate().find(|(_, (e, a))| e != a) {
            let place = format!("{}:{}", path.display(), at + 1);
            differing.push(format!("{place}\n  expected: {expected}\n  actual:   {actual}"));
        }
    }
    assert!(differing.is_empty(), "{}", differing.join("\n"));
}
